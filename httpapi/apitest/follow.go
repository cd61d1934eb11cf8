package apitest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"cairn/event"
)

// AsBrowser is a header that makes the server treat the client as a browser.
const AsBrowser = "User-Agent: Mozilla/5.0"

// Tail is an open subscription.
type Tail struct {
	T      testing.TB
	Lines  *bufio.Scanner
	Header http.Header
	Close  func()
}

// Follow opens a subscription that is closed when the test ends.
func (ts *Server) Follow(client *http.Client, path string, headers ...string) *Tail {
	ts.T.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	req, err := http.NewRequestWithContext(ctx, "GET", ts.URL+path, nil)
	if err != nil {
		ts.T.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	resp, err := client.Do(req)
	if err != nil {
		ts.T.Fatal(err)
	}
	if resp.StatusCode != 200 {
		ts.T.Fatalf("status %d", resp.StatusCode)
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 4<<20)
	var once sync.Once
	f := &Tail{T: ts.T, Lines: lines, Header: resp.Header, Close: func() { once.Do(func() { cancel(); resp.Body.Close() }) }}
	ts.T.Cleanup(f.Close)
	return f
}

// AsEventStream asks for server-sent events.
const AsEventStream = "Accept: text/event-stream"

// Message returns the next server-sent event as "name|id|data".
func (f *Tail) Message() string {
	f.T.Helper()
	var name, id, data string
	for f.Lines.Scan() {
		field, value, _ := strings.Cut(f.Lines.Text(), ": ")
		switch field {
		case "event":
			name = value
		case "id":
			id = value
		case "data":
			data = value
		case "retry":
		case "":
			return name + "|" + id + "|" + data
		default:
			f.T.Fatalf("invalid server-sent event line: %q", f.Lines.Text())
		}
	}
	f.T.Fatalf("the subscription ended: %v", f.Lines.Err())
	return ""
}

// History reads up to the caught_up message. It returns the positions of the events and the position in that message.
func (f *Tail) History() (positions []uint64, upTo uint64) {
	f.T.Helper()
	for {
		m := f.Message()
		name, rest, _ := strings.Cut(m, "|")
		id, data, _ := strings.Cut(rest, "|")
		if data == "" {
			continue // skip heartbeats
		}
		var e struct {
			Position uint64 `json:"position"`
		}
		if err := json.Unmarshal([]byte(data), &e); err != nil {
			f.T.Fatalf("%v: %s", err, m)
		}
		if want := fmt.Sprintf("%d@%s", e.Position, LogID); id != want {
			f.T.Fatalf("id is %q, not %q", id, want)
		}
		if name == "caught_up" {
			return positions, e.Position
		}
		positions = append(positions, e.Position)
	}
}

// Until returns the positions of the events up to and including the first whose JSON contains mark.
func (f *Tail) Until(mark string) (positions []uint64) {
	for f.Lines.Scan() {
		data, ok := strings.CutPrefix(f.Lines.Text(), "data: ")
		if !ok || strings.Count(data, ":") == 1 { // a data line with a single field is a caught_up message
			continue
		}
		e, err := event.DecodeEvent([]byte(data))
		if err != nil {
			f.T.Errorf("%v: %s", err, data)
			return positions
		}
		positions = append(positions, e.Position)
		if strings.Contains(data, mark) {
			return positions
		}
	}
	f.T.Errorf("the subscription ended: %v", f.Lines.Err())
	return positions
}
