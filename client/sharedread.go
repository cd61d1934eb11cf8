package client

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"cairn/event/appendjson"
	"cairn/event/frames"
)

const (
	// sharedTarget is the longest path and query of a read that uses a shared connection.
	sharedTarget = 2 << 10
	// aloneAfterRedirect is the number of reads that bypass the shared connection after a node redirects one because
	// its page is too large for a line. This limits duplicate requests in applications whose pages are all large.
	aloneAfterRedirect = 8
	// maxSharedRows is the highest limit of a page of rows that uses a shared connection. Larger pages often exceed a line.
	maxSharedRows = 100

	// On a slow link, multiplexing causes head-of-line blocking and saves nothing. A link counts as slow if a read
	// waited for slowWait while at least slowBytes arrived at less than slowRate.
	slowWait  = 250 * time.Millisecond
	slowBytes = 64 << 10
	slowRate  = 2 << 20 // bytes per second
)

// readSharing multiplexes reads of streams and rows over one connection, as sharing does for appends. The node starts each read when
// its line arrives, so consistency is the same as for a standalone request.
type readSharing struct {
	sharing
	redirected atomic.Int32 // number of upcoming reads that bypass the shared connection
	http2      atomic.Bool  // the next connection uses HTTP/2, because one with HTTP/1.1 could not be opened
}

// sharedReads returns the open connection for reads to a node. If there is none it returns nil, and opens one in
// the background if there are enough reads.
func (c *Client) sharedReads(node string, r *call) *sharedConn {
	h := &c.reading
	if n := h.redirected.Load(); n > 0 && !r.resumes {
		h.redirected.CompareAndSwap(n, n-1) // losing this race only causes one extra standalone read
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

// read sends a read and waits for the response. It returns errNotShared if the read must be sent as a standalone
// request.
func (s *sharedConn) read(ctx context.Context, r *call) (*response, error) {
	if r.readsRows && s.rejectsRows.Load() {
		return nil, errNotShared
	}
	line := s.sharing.newLine()
	w := appendjson.Encoder{B: line.b[:0]}
	w.Raw(`{"target":`)
	w.B, w.Err = jsontext.AppendQuote(w.B, r.target)
	w.Member("log", r.log)
	w.Raw("}\n")
	line.b = w.B
	if w.Err != nil || len(line.b) > sharedTarget {
		return nil, errNotShared
	}

	begun := time.Now()
	receivedBefore := s.received.Load()
	err := s.await(ctx, line)
	if isSlow(time.Since(begun), s.received.Load()-receivedBefore) {
		s.sharing.avoid(s.node, sharedAgain)
		s.retire()
	}
	if err != nil {
		return nil, err
	}
	answer, err := line.read, line.err
	s.sharing.reuse(line)
	if err != nil {
		return nil, err
	}

	// Rebuild the response that a standalone request would have received.
	header := http.Header{headerLog: {answer.Log}, headerPosition: {strconv.FormatUint(answer.Position, 10)}}
	header[headerRewritten] = []string{string(answer.Rewritten)}
	header[headerSystemVersions] = []string{answer.System}
	if answer.Applied > 0 {
		header[headerApplied] = []string{strconv.FormatUint(answer.Applied, 10)}
	}
	switch answer.Status {
	case http.StatusOK:
		return &response{status: answer.Status, header: header, body: answer.Body, memory: answer.memory, node: s.node}, nil
	case http.StatusSeeOther:
		if !r.resumes {
			s.c.reading.redirected.Add(aloneAfterRedirect)
		}
		return nil, errNotShared
	}
	header.Set(headerNode, s.name)
	err = refusal(&http.Response{StatusCode: answer.Status, Header: header, Request: &http.Request{}}, s.node, answer.Body)
	if codeOf(err) == CodeOverloaded { // only a standalone response has a Retry-After header
		return nil, errNotShared
	}
	if p, ok := errors.AsType[*Problem](err); ok && r.readsRows && strings.HasPrefix(p.Detail, "target:") {
		s.rejectsRows.Store(true)
		return nil, errNotShared
	}
	return nil, err
}

// isSlow reports whether the link counts as slow, given how long a read waited and how many bytes arrived in that time.
func isSlow(waited time.Duration, bytes int64) bool {
	return waited >= slowWait && bytes >= slowBytes && float64(bytes) < slowRate*waited.Seconds()
}

// receiveReads dispatches read responses to their callers until the connection closes.
func (s *sharedConn) receiveReads() error {
	for {
		memory := newPageMemory()
		page, err := frames.ReadPage((*memory)[:0], s.answers.r)
		if err != nil {
			return err
		}
		s.received.Add(int64(len(page)))
		_, framesSize := frames.Measure(page)
		answer, err := decodeReadAnswer(bytes.TrimSpace(page[framesSize:]))
		if err != nil {
			return fmt.Errorf("%s: decode read response: %w", s.node, err)
		}
		if l := s.queue.answer(answer.Request); l != nil {
			answer.memory = memory
			answer.Body = append(page[:framesSize], answer.Body...) // the frames and the body form a page
			l.read = answer
			l.finish(Result{}, nil)
		}
	}
}

// readAnswer is a node's response line for a multiplexed read.
type readAnswer struct {
	Request   uint64         `json:"request"`
	Status    int            `json:"status"`
	Position  uint64         `json:"position"`
	Log       string         `json:"log"`
	Rewritten jsontext.Value `json:"rewritten"` // a number; nil if absent
	System    string         `json:"system_versions"`
	Applied   uint64         `json:"applied"`
	Body      jsontext.Value `json:"body"`

	memory *pageMemory // pooled buffer that backs Body
}

// decodeReadAnswer decodes a response line. Nodes write the body last, so the fast path slices it out without
// validating it; the caller of the read decodes it anyway.
func decodeReadAnswer(line []byte) (a readAnswer, err error) {
	p := eventParser{parser: parser{rest: line}}
	p.literal(`{"request":`)
	a.Request = p.number()
	if p.failed {
		return a, fmt.Errorf("%.200s", line) // an unnumbered line explains why the node is closing the connection
	}
	p.literal(`,"status":200,"position":`)
	a.Status = http.StatusOK
	a.Position = p.number()
	p.literal(`,"log":`)
	a.Log = string(p.plain())
	if p.optional(`,"rewritten":`) {
		a.Rewritten = strconv.AppendUint(nil, p.number(), 10)
	}
	if p.optional(`,"system_versions":`) {
		a.System = string(p.plain())
	}
	if p.optional(`,"applied":`) {
		a.Applied = p.number()
	}
	p.literal(`,"body":`)
	if end := len(p.rest) - 1; !p.failed && end > 0 && p.rest[end] == '}' {
		a.Body = p.rest[:end]
		return a, nil
	}
	var other readAnswer
	err = json.Unmarshal(line, &other)
	return other, err
}
