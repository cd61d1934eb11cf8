package client

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"cairn/client/internal/clienttest"
	"cairn/event"
)

// script responds to each connection of a subscription with the next of its texts. The last connection
// stays open until the client closes it.
type script struct {
	mu       sync.Mutex
	texts    []string
	log      string
	requests []string // URI and Last-Event-ID of each request
}

func (s *script) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Accept") != typeEvents {
		clienttest.Problem(w, 404, CodeNotFound, "")
		return
	}
	s.mu.Lock()
	i := len(s.requests)
	s.requests = append(s.requests, r.URL.RequestURI()+" "+r.Header.Get("Last-Event-ID"))
	s.mu.Unlock()
	text := s.texts[min(i, len(s.texts)-1)]
	if code, ok := strings.CutPrefix(text, "problem "); ok {
		clienttest.Problem(w, map[string]int{CodeNoLeader: 503, CodeLogChanged: 409}[code], code, "")
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set(headerLog, s.log)
	_, _ = io.WriteString(w, text)
	_ = http.NewResponseController(w).Flush()
	if i >= len(s.texts)-1 {
		<-r.Context().Done()
		return
	}
	clienttest.Abort()
}

func messages(from, to uint64) string {
	var b strings.Builder
	for p := from; p <= to; p++ {
		fmt.Fprintf(&b, "id: %d@L\ndata: %s\n\n", p, readEvent(p))
	}
	return b.String()
}

// Each event is delivered once and in order, however the connection fails.
func TestFollow_Resumes(t *testing.T) {
	s := &script{log: "L", texts: []string{
		messages(1, 3),
		messages(4, 5) + "id: 6@L\ndata: {\"posit", // breaks within a message
		"problem no-leader",
		messages(4, 7) + "event: caught_up\ndata: {\"position\":8}\n\n", // a node that repeats events
		": comment\n\nid: 20@L\n\n",                                     // no event up to 20 matches
		"event: of-a-newer-server\ndata: x\n\n" + messages(21, 23),
	}}
	node := clienttest.Serve(t, s.ServeHTTP)
	var caughtUp, progress []uint64
	interrupted := 0
	got, err := clienttest.Collect(t, newClient(t, nil, node), FollowOptions{
		Filter:   event.Filter{Category: "c"},
		CaughtUp: func(p uint64) { caughtUp = append(caughtUp, p) },
		Progress: func(p uint64, log string) {
			if log != "L" {
				t.Errorf("log %q", log)
			}
			progress = append(progress, p)
		},
		Interrupted: func(err error) {
			if err == nil {
				t.Error("interrupted without an error")
			}
			interrupted++
		},
	}, 23)
	if want := append(clienttest.Positions(1, 7), 21, 22, 23); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	want := []string{"/v1/events?category=c ", "/v1/events?category=c 3@L", "/v1/events?category=c 5@L",
		"/v1/events?category=c 5@L", "/v1/events?category=c 8@L", "/v1/events?category=c 20@L"}
	if !slices.Equal(s.requests, want) {
		t.Errorf("got  %q\nwant %q", s.requests, want)
	}
	if !slices.Equal(caughtUp, []uint64{8}) || interrupted != 5 || !slices.Equal(progress, append(clienttest.Positions(1, 8), 20, 21, 22)) {
		t.Errorf("caught up %v, interrupted %d times, progress %v", caughtUp, interrupted, progress)
	}
}

// A subscription never resumes at its old position if the node reports another log ID, because that position may refer to a
// different event there.
func TestFollow_LogChanged(t *testing.T) {
	tests := []struct {
		name string
		log  string // log ID in the response header
		text string
	}{
		{"refused", "L", "problem log-changed"},
		{"header", "M", messages(4, 9)},
		{"message", "", strings.ReplaceAll(messages(4, 9), "@L", "@M")},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := &script{log: test.log, texts: []string{test.text}}
			got, err := clienttest.Collect(t, newClient(t, nil, clienttest.Serve(t, s.ServeHTTP)), FollowOptions{After: 3, Log: "L"}, 9)
			if !IsLogChanged(err) || len(got) > 0 {
				t.Errorf("got %v, %v", got, err)
			}
		})
	}
}

func TestFollow_MalformedMessages(t *testing.T) {
	for _, text := range []string{"data: {\n\n", "id: x\n\n", "event: caught_up\ndata: x\n\n"} {
		s := &script{log: "L", texts: []string{text}}
		_, err := clienttest.Collect(t, newClient(t, nil, clienttest.Serve(t, s.ServeHTTP)), FollowOptions{}, 1)
		var invalid *invalidStreamError
		if !errors.As(err, &invalid) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

// A frozen node sends nothing, but keeps the connection open.
func TestFollow_Silence(t *testing.T) {
	frozen := clienttest.Serve(t, (&script{log: "L", texts: []string{messages(1, 2)}}).ServeHTTP)
	other := clienttest.Serve(t, (&script{log: "L", texts: []string{messages(1, 5)}}).ServeHTTP)
	c := newClient(t, nil, frozen, other)
	c.silence = 50 * time.Millisecond
	var why error
	got, err := clienttest.Collect(t, c, FollowOptions{Interrupted: func(err error) { why = err }}, 5)
	if err != nil || !slices.Equal(got, clienttest.Positions(1, 5)) || why == nil || !strings.Contains(why.Error(), "sent nothing for") {
		t.Errorf("got %v, %v, interrupted by %v", got, err, why)
	}
}

func TestMessageReader(t *testing.T) {
	long := strings.Repeat("x", 30_000)
	text := "\n: comment\nid: 5@L\ndata: a\ndata:b\r\n\r\n\nid:6\n\nevent: e\ndata: " + long + "\n\nfield\nretry: 3\n\ndata: cut"
	for name, r := range map[string]io.Reader{"whole": strings.NewReader(text), "bytes": iotest.OneByteReader(strings.NewReader(text))} {
		t.Run(name, func(t *testing.T) {
			m := messageReader{r: bufio.NewReaderSize(r, 16)}
			for _, want := range []message{{id: "5@L", data: []byte("a\nb")}, {id: "6"}, {event: "e", data: []byte(long)}} {
				got, err := m.next()
				if err != nil || got.id != want.id || got.event != want.event || string(got.data) != string(want.data) {
					t.Fatalf("got %.80v, %v; want %.80v", got, err, want)
				}
			}
			if _, err := m.next(); err != io.EOF {
				t.Errorf("got %v at the end", err)
			}
		})
	}
}
