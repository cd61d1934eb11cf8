package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/event"
	"cairn/httpapi/memserver"
	"cairn/internal/freeport"
)

// serve starts a node with this handler, which speaks HTTP/1.1 and HTTP/2 without TLS.
func serve(t testing.TB, handler http.HandlerFunc) string {
	t.Helper()
	var order sync.Mutex // each request sees what the handler has changed before, also after a connection that broke
	pass := func() {
		order.Lock()
		defer order.Unlock()
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		pass()
		defer pass()
		handler(w, r)
	}))
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s.URL
}

// direct calls handler without a network, for tests in a synctest bubble.
func direct(handler http.HandlerFunc) roundTripper {
	return func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		handler(w, r)
		return w.Result(), r.Context().Err()
	}
}

// deadNode returns an address without a server.
func deadNode(t *testing.T) string {
	t.Helper()
	return "http://" + freeport.Loopback(t)
}

// newClient returns a client with short pauses that uses only these nodes.
func newClient(t *testing.T, change func(*Config), nodes ...string) *Client {
	t.Helper()
	cfg := Config{Nodes: nodes, Fixed: true, MinBackoff: time.Millisecond, MaxBackoff: 5 * time.Millisecond, AttemptTimeout: time.Minute, RetryFor: time.Minute}
	if change != nil {
		change(&cfg)
	}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c.delay = time.Minute
	t.Cleanup(c.Close)
	return c
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// problem responds with a problem document. members is added to it unchanged.
func problem(w http.ResponseWriter, status int, code, members string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type":"urn:cairn:error:%s","title":"T","status":%d,"detail":"what happened"%s}`, code, status, members)
}

const accepted = `{"first_position":5,"last_position":6,"version":3,"versions":{"a":3},"time":"2026-01-02T03:04:05.000000006Z","duplicate":false}`

// abort closes the connection without a response.
func abort() { panic(http.ErrAbortHandler) }

// readEvent returns the event at a position as nodes send it.
func readEvent(position uint64) string {
	return string(event.AppendJSON(nil, &event.Event{Position: position, Version: position, Time: int64(position), Stream: "a",
		Type: "T", ID: fmt.Sprint("id-", position), Data: fmt.Appendf(nil, `{"n":%d}`, position)}))
}

func positions(from, to uint64) []uint64 {
	var list []uint64
	for p := from; p <= to; p++ {
		list = append(list, p)
	}
	return list
}

// otherLog is the log that continues that of a node after [memserver.Server.Restore].
const otherLog = "0192f0c1-0000-7000-8000-000000000002"

func newNode(t testing.TB) *memserver.Server { return memserver.New(t, nil) }

// streamOf returns the events of a stream.
func streamOf(s *memserver.Server, name string) []event.Event {
	return slices.DeleteFunc(s.All(), func(e event.Event) bool { return e.Stream != name })
}

// idsOf returns the ids of the events of a stream.
func idsOf(s *memserver.Server, name string) (ids []string) {
	for _, e := range streamOf(s, name) {
		ids = append(ids, e.ID)
	}
	return ids
}

// ask returns a node's response to a request, before anything of it is sent.
func ask(s *memserver.Server, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.API.ServeHTTP(w, r)
	return w
}

func send(w http.ResponseWriter, answer *httptest.ResponseRecorder) {
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	_, _ = w.Write(answer.Body.Bytes())
}

// Instead of an answer to a line.
const (
	breaks = ""  // the connection breaks
	silent = "-" // there is none
)

// decideLine returns the node's answer to one line of an NDJSON append.
func decideLine(s *memserver.Server, r *http.Request, line []byte) string {
	one := httptest.NewRequest(r.Method, r.URL.RequestURI(), bytes.NewReader(line))
	one.Header, one.Host = r.Header, r.Host
	return strings.TrimSpace(ask(s, one).Body.String())
}

// meddle has the node decide each line of NDJSON appends by itself. answer may call decide, which returns
// the node's answer, and returns what the client gets. id is that of the line's first event.
func meddle(s *memserver.Server, answer func(id string, decide func() string) string) {
	s.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Type") != typeLines {
			s.API.ServeHTTP(w, r)
			return
		}
		control := http.NewResponseController(w)
		_, at := s.Machine.Applied()
		w.Header().Set(headerLog, s.Machine.LogID())
		w.Header().Set(headerPosition, fmt.Sprint(at))
		_ = control.Flush()
		lines := bufio.NewScanner(r.Body)
		lines.Buffer(nil, 4<<20)
		for lines.Scan() {
			var line struct {
				Request json.RawMessage
				Events  []struct{ ID string }
			}
			if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
				panic(err)
			}
			text := answer(line.Events[0].ID, func() string { return decideLine(s, r, lines.Bytes()) })
			if line.Request != nil && strings.HasPrefix(text, `{"type"`) { // the test's own answer
				text = fmt.Sprintf(`{"request":%s,%s`, line.Request, text[1:])
			}
			switch text {
			case breaks:
				abort()
			case silent:
			default:
				fmt.Fprintln(w, text)
				_ = control.Flush()
			}
		}
	})
}
