package workload

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
)

// maxMessage is the longest line that a follower accepts: the largest event as JSON.
const maxMessage = 4 << 20

// follower subscribes to the log over plain HTTP, without the Go client.
type follower struct {
	of     *Run
	who    history.Follower
	rng    *rand.Rand
	http   *http.Client
	stop   context.CancelFunc
	ended  chan struct{}
	wanted atomic.Uint64 // the position that it must reach before it ends; 0 = not known yet
	// hangUp closes the connection, because an idle one reports the log's position only with its next heartbeat.
	hangUp atomic.Pointer[context.CancelFunc]

	connection int
	asOf       uint64 // minimum position that this connection asked for
	lastID     string // the last SSE event ID, as received
	through    uint64 // it has everything up to this position
}

// follow starts subscribers with various formats and filters.
func (r *Run) follow(ctx context.Context) {
	subscriptions := []history.Follower{
		{Form: "sse"},
		{Form: "ndjson"},
		{Form: "sse", Prefix: "append-"},
		{Form: "ndjson", Types: []string{"Left", "Arrived", "PaidIn"}},
		{Form: "sse", Types: []string{"Begun", "NameTaken"}, Prefix: "streams-"},
	}

	var transport http.RoundTripper = &http.Transport{
		DisableKeepAlives:     true,
		ResponseHeaderTimeout: AttemptTimeout,
		DialContext:           r.opts.Dial,
	}
	scope := r.opts.Scope
	if scope != nil {
		subscriptions = []history.Follower{{Form: "sse", Prefix: scope.Prefix(), After: scope.After}, {Form: "ndjson", Prefix: scope.Prefix(), After: scope.After}}
		transport = scope.Transport
	}

	for i, who := range subscriptions {
		who.ID = i + 1
		running, stop := context.WithCancel(ctx)
		f := &follower{
			of: r, who: who, stop: stop, ended: make(chan struct{}), rng: rand.New(rand.NewPCG(r.opts.Seed, uint64(1000+i))),
			http: &http.Client{Transport: transport}, through: who.After,
		}
		r.followers = append(r.followers, f)
		go f.run(running) // finish waits for it
	}
}

// finish waits until the follower has reached position or ctx is done.
func (f *follower) finish(ctx context.Context, position uint64) history.Follower {
	f.wanted.Store(position)
	defer f.stop()
	defer context.AfterFunc(ctx, f.stop)()
	<-f.ended
	f.who.Through = f.through
	f.who.Done = f.through >= position
	return f.who
}

// run connects repeatedly, each time to any node and for some seconds at most, to test what happens
// between two connections.
func (f *follower) run(ctx context.Context) {
	defer close(f.ended)
	for ctx.Err() == nil && !f.done() {
		lifetime := time.Second + time.Duration(f.rng.Int64N(int64(9*time.Second)))
		if f.wanted.Load() > 0 {
			lifetime = 2 * time.Second
		}
		connectionCtx, cancel := context.WithTimeout(ctx, lifetime)
		f.hangUp.Store(&cancel)
		_ = f.connect(connectionCtx) // connections are expected to fail, and the next one continues at the same position
		cancel()
		_ = sleep.For(ctx, time.Duration(f.rng.Int64N(int64(200*time.Millisecond)))) // the loop checks ctx
	}
}

// done reports whether the subscriber has reached its target position.
func (f *follower) done() bool {
	wanted := f.wanted.Load()
	return wanted > 0 && f.through >= wanted
}

// connect follows the log at one node until the connection ends.
func (f *follower) connect(ctx context.Context) error {
	node := f.of.opts.Nodes[f.rng.IntN(len(f.of.opts.Nodes))]
	f.connection++
	query := url.Values{"type": f.who.Types}
	if f.who.Prefix != "" {
		query.Set("stream_prefix", f.who.Prefix)
	}

	scope := f.of.opts.Scope
	if scope != nil {
		query.Set("category", scope.Category)
	}
	sse := f.who.Form == "sse"
	if !sse {
		query.Set("follow", "true")
	}
	if f.lastID == "" { // otherwise resume with Last-Event-ID alone
		query.Set("after", strconv.FormatUint(f.through, 10))
	}
	f.asOf = 0
	if f.rng.IntN(2) == 0 { // otherwise it may get erased or deleted events from a node that does not know that yet
		f.asOf = f.of.hidden.Load()
		query.Set("min_position", strconv.FormatUint(f.asOf, 10))
	}

	request, err := node.request(ctx, "/v1/events?"+query.Encode())
	if err != nil {
		return err
	}
	if sse {
		request.Header.Set("Accept", "text/event-stream")
		if f.lastID != "" {
			request.Header.Set("Last-Event-ID", f.lastID)
		}
	}

	response, err := f.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return f.statusError(response)
	}

	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxMessage)
	lines.Split(wholeLines)
	if sse {
		return f.messages(node.Name, lines)
	}
	for !f.done() && lines.Scan() {
		if err := f.line(node.Name, lines.Bytes()); err != nil {
			return err
		}
	}
	return lines.Err()
}

// statusError returns the error for a response other than 200. It records the response as invalid unless an unavailable
// node, a proxy or a corrupt file explains it.
func (f *follower) statusError(response *http.Response) error {
	status := response.StatusCode
	problem, _ := io.ReadAll(io.LimitReader(response.Body, 4096)) // the body is only additional detail
	byProxy := f.of.opts.Scope != nil && (status > http.StatusInternalServerError || status == http.StatusTooManyRequests)
	if status == http.StatusServiceUnavailable || byProxy || bytes.Contains(problem, []byte(`"corrupt"`)) {
		return fmt.Errorf("status %d: %s", status, problem)
	}
	return f.invalid("status %d: %s", status, problem)
}

// maxFaults is how many invalid responses are kept.
const maxFaults = 5

// invalid records a response that no node may send to a follower, in contrast to a connection that ended or a node that
// is unavailable. It returns the description as an error.
func (f *follower) invalid(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if len(f.who.Faults) < maxFaults {
		f.who.Faults = append(f.who.Faults, err.Error())
	}
	return err
}

// wholeLines is bufio.ScanLines, but it drops an incomplete last line of a broken connection.
func wholeLines(data []byte, atEOF bool) (advance int, token []byte, err error) {
	if atEOF && !bytes.ContainsRune(data, '\n') {
		return len(data), nil, nil
	}
	return bufio.ScanLines(data, atEOF)
}

// messages reads server-sent events.
func (f *follower) messages(node string, lines *bufio.Scanner) error {
	var id, name, data string
	for !f.done() && lines.Scan() {
		field, value, _ := strings.Cut(lines.Text(), ": ")
		switch field {
		case "id":
			id = value
		case "event":
			name = value
		case "data":
			data = value
		case "": // the end of a message
			if name == "problem" {
				return errors.New(data)
			}
			at, _, _ := strings.Cut(id, "@")
			position, err := strconv.ParseUint(at, 10, 64)
			if err != nil {
				return f.invalid("a message with id %q", id)
			}
			if name == "" && data != "" {
				if err := f.given(node, []byte(data)); err != nil {
					return err
				}
			}
			f.lastID = id
			f.through = max(f.through, position)
			name, data = "", ""
		}
	}
	return lines.Err()
}

// line handles one NDJSON line, which is an event or a progress marker.
func (f *follower) line(node string, text []byte) error {
	var message struct {
		Position  uint64                     `json:"position"`
		CaughtUp  *struct{ Position uint64 } `json:"caught_up"`
		Heartbeat *struct{ Position uint64 } `json:"heartbeat"`
	}
	if err := json.Unmarshal(text, &message); err != nil {
		return f.invalid("%v: %.80s", err, text)
	}

	position := message.Position
	switch {
	case message.CaughtUp != nil:
		position = message.CaughtUp.Position
	case message.Heartbeat != nil:
		position = message.Heartbeat.Position
	case position == 0:
		return f.invalid("a line that is neither an event nor a position: %.80s", text)
	default:
		if err := f.given(node, text); err != nil {
			return err
		}
	}

	f.through = max(f.through, position)
	return nil
}

// given records an event.
func (f *follower) given(node string, text []byte) error {
	e, err := event.DecodeEvent(text)
	if err != nil {
		return f.invalid("%v: %.80s", err, text)
	}
	f.of.opts.Recorder.Delivery(history.Delivery{
		Follower: f.who.ID, Connection: f.connection, Node: node, At: f.of.opts.Recorder.Now(), AsOf: f.asOf, Event: Seen(&e),
	})
	return nil
}
