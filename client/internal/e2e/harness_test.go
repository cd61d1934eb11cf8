package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
	"cairn/internal/testutil/testnode"
)

// Header names and media types of the HTTP API.
const (
	headerLog      = "Cairn-Log"
	headerPosition = "Cairn-Position"
	headerRequest  = "Cairn-Request"
	typeLines      = "application/x-ndjson"
	typeEvents     = "text/event-stream"
)

// deadNode returns an address without a server.
func deadNode(t *testing.T) string {
	t.Helper()
	return "http://" + testnode.FreeAddress(t)
}

// newClient returns a client with short pauses that uses only these nodes.
func newClient(t *testing.T, change func(*client.Config), nodes ...string) *client.Client {
	t.Helper()
	cfg := client.Config{Nodes: nodes, Fixed: true, MinBackoff: time.Millisecond, MaxBackoff: 5 * time.Millisecond, AttemptTimeout: time.Minute, RetryFor: time.Minute}
	if change != nil {
		change(&cfg)
	}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	*testhook.Of(c).ProbeDelay = time.Minute
	*testhook.Of(c).FastPage = 0
	t.Cleanup(c.Close)
	return c
}

// otherLog is the ID that a node's log gets when a test calls [memserver.Server.Restore].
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

// ask records a node's response to a request without sending it.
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

// The callback of meddle returns one of these values to inject a fault instead of responding.
const (
	breaks = ""  // the connection breaks
	silent = "-" // no response is sent
)

// decideLine returns the node's response to one line of an NDJSON append.
func decideLine(s *memserver.Server, r *http.Request, line []byte) string {
	one := httptest.NewRequest(r.Method, r.URL.RequestURI(), bytes.NewReader(line))
	one.Header, one.Host = r.Header, r.Host
	return strings.TrimSpace(ask(s, one).Body.String())
}

// meddle intercepts each line of NDJSON appends. answer receives the ID of the line's first event, and returns the response
// for the client. It can call decide to apply the line and get the node's response.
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
			if line.Request != nil && strings.HasPrefix(text, `{"type"`) { // a response that the test fabricated
				text = fmt.Sprintf(`{"request":%s,%s`, line.Request, text[1:])
			}
			switch text {
			case breaks:
				clienttest.Abort()
			case silent:
			default:
				fmt.Fprintln(w, text)
				_ = control.Flush()
			}
		}
	})
}

// bubble returns a client with default timeouts that is connected to handler, for use in a synctest bubble.
func bubble(t *testing.T, handler http.HandlerFunc) (*client.Client, *clienttest.Link) {
	t.Helper()
	c, err := client.New(client.Config{Nodes: []string{"localhost"}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	return c, clienttest.Connect(t, c, handler)
}

// newLinkedClient is like newClient, but connects to handler in memory, for use in a synctest bubble.
func newLinkedClient(t *testing.T, change func(*client.Config), handler http.HandlerFunc) *client.Client {
	t.Helper()
	c := newClient(t, change, "localhost")
	clienttest.Connect(t, c, handler)
	return c
}

// codeOf returns the code of the problem that err wraps, or "" if there is none.
func codeOf(err error) string {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return p.Code
	}
	return ""
}
