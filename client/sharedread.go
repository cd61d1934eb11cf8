package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"cairn/event/appendjson"
)

const (
	// sharedTarget is the longest path and query of a read that uses a shared connection.
	sharedTarget = 2 << 10
	// aloneAfterRedirect is how many reads are requests of their own after a node has redirected one. So a program
	// whose pages are all too long for a line asks twice for few of them.
	aloneAfterRedirect = 8

	// On a slow link a small answer waits for all large ones before it, while connections of their own would share the link. Sharing
	// saves nothing there. A link is slow if a read has waited slowWait, while at least slowBytes came at less than slowRate.
	slowWait  = 250 * time.Millisecond
	slowBytes = 64 << 10
	slowRate  = 2 << 20 // bytes a second
)

// readSharing lets reads of streams use one connection, as sharing does for appends. The node begins each
// read when its line arrives, so it is as consistent as a request of its own.
type readSharing struct {
	sharing
	redirected atomic.Int32 // how many of the next reads are not to use the connection
}

// sharedReads returns the open connection for reads to a node. If there is none it returns nil, and opens one in
// the background if there are enough reads.
func (c *Client) sharedReads(node string, r *call) *sharedConn {
	h := &c.reading
	// A read that names a position mostly asks for the few events since then, however long the stream is.
	if n := h.redirected.Load(); n > 0 && r.position == 0 {
		h.redirected.CompareAndSwap(n, n-1) // if another read was faster, one more goes alone
		return nil
	}
	s := h.conn.Load()
	if s != nil && s.node == node && s.usable() {
		return s
	}
	if h.alone.Add(1) > sharedAfter {
		h.alone.Store(0)
		h.open(c, node)
	}
	return nil
}

// exchangeShared is exchange for a read that may use a shared connection.
func (c *Client) exchangeShared(ctx context.Context, node string, r *call) (*response, error) {
	if s := c.sharedReads(node, r); s != nil {
		if a, err := s.read(ctx, r); !errors.Is(err, errNotShared) {
			return a, err
		}
	}
	return c.exchange(ctx, node, r)
}

// read sends a read and waits for the response. It returns errNotShared if the read must be a request of its own.
func (s *sharedConn) read(ctx context.Context, r *call) (*response, error) {
	l := s.sharing.newLine()
	w := appendjson.Encoder{B: l.b[:0]}
	w.Raw(`{"target":`)
	w.B, w.Err = jsontext.AppendQuote(w.B, r.target)
	w.Member("log", r.log)
	w.Raw("}\n")
	if l.b = w.B; w.Err != nil || len(l.b) > sharedTarget {
		return nil, errNotShared
	}
	begun, before := time.Now(), s.received.Load()
	err := s.await(ctx, l)
	if isSlow(time.Since(begun), s.received.Load()-before) {
		s.sharing.avoid(s.node, sharedAgain)
		s.retire()
	}
	if err != nil {
		return nil, err
	}
	answer, err := l.read, l.err
	s.sharing.reuse(l)
	if err != nil {
		return nil, err
	}
	header := http.Header{headerLog: {answer.Log}, headerPosition: {strconv.FormatUint(answer.Position, 10)}}
	switch answer.Status {
	case http.StatusOK:
		return &response{status: answer.Status, header: header, body: answer.Body, memory: answer.memory, node: s.node}, nil
	case http.StatusSeeOther:
		if r.position == 0 {
			s.c.reading.redirected.Add(aloneAfterRedirect)
		}
		return nil, errNotShared
	}
	header.Set(headerNode, s.name)
	err = refusal(&http.Response{StatusCode: answer.Status, Header: header, Request: &http.Request{}}, s.node, answer.Body)
	if codeOf(err) == CodeOverloaded { // only a response of its own says how long to wait
		return nil, errNotShared
	}
	return nil, err
}

// isSlow reports whether a link is slow on which so many bytes came while a read waited.
func isSlow(waited time.Duration, bytes int64) bool {
	return waited >= slowWait && bytes >= slowBytes && float64(bytes) < slowRate*waited.Seconds()
}

// receiveReads passes answers to the callers until the connection ends.
func (s *sharedConn) receiveReads() error {
	for {
		line, err := s.answers.readLine()
		if err != nil {
			return err
		}
		s.received.Add(int64(len(line)))
		a, err := decodeReadAnswer(line)
		if err != nil {
			return fmt.Errorf("%s: answer to a read: %w", s.node, err)
		}
		if l := s.queue.answer(a.Request); l != nil {
			a.memory = newPageMemory()
			*a.memory = append((*a.memory)[:0], a.Body...)
			a.Body = jsontext.Value(*a.memory)
			l.read = a
			l.finish(Result{}, nil)
		}
	}
}

// readAnswer is a node's answer to a line that asks for a read.
type readAnswer struct {
	Request  uint64         `json:"request"`
	Status   int            `json:"status"`
	Position uint64         `json:"position"`
	Log      string         `json:"log"`
	Body     jsontext.Value `json:"body"`

	memory *pageMemory // of Body
}

// decodeReadAnswer decodes a line. In the form that nodes write, the body is the end of the line. Then it is not
// checked here, because the caller of the read decodes it.
func decodeReadAnswer(line []byte) (a readAnswer, err error) {
	p := eventParser{parser: parser{rest: line}}
	p.literal(`{"request":`)
	a.Request = p.number()
	if p.failed {
		return a, fmt.Errorf("%.200s", line) // why the node ends the connection
	}
	p.literal(`,"status":200,"position":`)
	a.Status, a.Position = http.StatusOK, p.number()
	p.literal(`,"log":`)
	a.Log = string(p.plain())
	p.literal(`,"body":`)
	if end := len(p.rest) - 1; !p.failed && end > 0 && p.rest[end] == '}' {
		a.Body = p.rest[:end]
		return a, nil
	}
	var other readAnswer
	err = json.Unmarshal(line, &other)
	return other, err
}
