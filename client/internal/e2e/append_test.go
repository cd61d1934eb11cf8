package e2e

import (
	"errors"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

func TestAppend_Request(t *testing.T) {
	const stream = "a/b c?"
	tests := []struct {
		name    string
		version uint64 // of the stream
		options []client.AppendOption
		want    map[string]string
	}{
		{"plain", 2, nil, map[string]string{"If-Match": "", "If-None-Match": "", "Content-Type": "application/json"}},
		{"version", 7, []client.AppendOption{client.ExpectVersion(7)}, map[string]string{"If-Match": `"7"`, "If-None-Match": ""}},
		{"version 0", 0, []client.AppendOption{client.ExpectVersion(0)}, map[string]string{"If-Match": "", "If-None-Match": "*"}},
		{"exists", 1, []client.AppendOption{client.Exists()}, map[string]string{"If-Match": "*"}},
		{"missing", 0, []client.AppendOption{client.Missing()}, map[string]string{"If-None-Match": "*"}},
		{"key", 1, []client.AppendOption{client.IdempotencyKey("k"), client.Exists()}, map[string]string{"Idempotency-Key": "k", "If-Match": "*"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := newNode(t)
			for range test.version {
				f.Add(event.Event{Stream: stream, Type: "T"})
			}
			f.Replace("POST /v1/streams/{stream}/events", func(w http.ResponseWriter, r *http.Request) {
				for name, want := range test.want {
					if got := r.Header.Get(name); got != want {
						t.Errorf("%s: got %q, want %q", name, got, want)
					}
				}
				f.API.ServeHTTP(w, r)
			})
			got, err := newClient(t, nil, f.URL).Append(clienttest.Context(t), stream, clienttest.OneEvent(), test.options...)
			if err != nil {
				t.Fatal(err)
			}
			e := f.All()[test.version+1]
			want := client.Result{First: e.Position, Last: e.Position, Version: test.version + 1, Versions: map[string]uint64{stream: test.version + 1},
				Time: time.Unix(0, e.Time).UTC(), IDs: []string{e.ID}}
			if test.name == "key" {
				want.IDs = nil // the node makes them
				if e.ID != "k/0" {
					t.Errorf("the event has the id %s", e.ID)
				}
			}
			if !reflect.DeepEqual(got, want) || e.Stream != stream || string(e.Data) != `{"a":1}` {
				t.Errorf("got %+v, want %+v of %+v", got, want, e)
			}
			if asked := f.Requests(""); !slices.Equal(asked, []string{"POST /v1/streams/a%2Fb%20c%3F/events"}) {
				t.Errorf("requests %q", asked)
			}
		})
	}
	if _, err := newClient(t, nil, "h:1").Append(t.Context(), "a", clienttest.OneEvent(), client.ExpectVersion(3), client.Exists()); err == nil {
		t.Error("two preconditions: no error")
	}
}

func TestAppend_FailsOver(t *testing.T) {
	hung := make(chan struct{})
	defer close(hung)
	nodes := map[string]string{
		"refused": deadNode(t),
		"hung": clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			select {
			case <-hung:
			case <-r.Context().Done():
			}
		}),
		"no leader": clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) { clienttest.Problem(w, 503, client.CodeNoLeader, "") }),
		"corrupt": clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			clienttest.Problem(w, 500, client.CodeCorrupt, `,"file":"f","offset":3`)
		}),
		"proxy": clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, "<html>bad gateway", http.StatusBadGateway)
		}),
	}
	for name, bad := range nodes {
		t.Run(name, func(t *testing.T) {
			good := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, clienttest.Accepted) })
			c := newClient(t, func(c *client.Config) { c.AttemptTimeout = 100 * time.Millisecond }, bad, good)
			for range 3 {
				if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent()); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestAppend_GivesUp(t *testing.T) {
	tests := []struct {
		name        string
		handler     http.HandlerFunc // nil = no server is there
		unknown     bool
		unavailable bool
		says        string
	}{
		{"refused", nil, false, true, "connection refused"},
		{"no leader", func(w http.ResponseWriter, r *http.Request) { clienttest.Problem(w, 503, client.CodeNoLeader, "") }, false, true, "no-leader"},
		{"unknown", func(w http.ResponseWriter, r *http.Request) {
			clienttest.Problem(w, 504, client.CodeOutcomeUnknown, "")
		}, true, false, "outcome-unknown"},
		{"broken", func(w http.ResponseWriter, r *http.Request) { clienttest.Abort() }, true, false, "EOF"},
		{"nonsense", func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "hello") }, true, false, "a response that is not Cairn's"},
		{"refusal", func(w http.ResponseWriter, r *http.Request) { clienttest.Problem(w, 400, client.CodeInvalidEvent, "") }, false, false, "what happened"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			node := deadNode(t)
			if test.handler != nil {
				node = clienttest.Serve(t, test.handler)
			}
			_, err := newClient(t, func(c *client.Config) { c.RetryFor = 20 * time.Millisecond }, node).Append(clienttest.Context(t), "a", clienttest.OneEvent())
			if err == nil || client.IsUnknown(err) != test.unknown || client.IsUnavailable(err) != test.unavailable || !strings.Contains(err.Error(), test.says) {
				t.Fatalf("got %v: unknown %v, unavailable %v", err, client.IsUnknown(err), client.IsUnavailable(err))
			}
			var unknown *client.UnknownError
			if test.unknown && (!errors.As(err, &unknown) || len(unknown.IDs) != 1) {
				t.Errorf("no ids in %v", err)
			}
		})
	}
}

// A program that appends events as it read them goes on when one of them is erased, also if it adds its
// own meta, or if the node does not know copies of erased events.
func TestAppend_ReadErased(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	read := func(stream string) []event.Event {
		return []event.Event{
			{Stream: stream, Type: "Paid", ID: "1", Data: []byte("null"), Erased: true},
			{Stream: stream, Type: "Paid", ID: "2", Data: []byte("null"), Erased: true, Meta: []byte(`{"from":"a"}`)},
		}
	}
	if _, err := c.Append(clienttest.Context(t), "one", read("")); err != nil {
		t.Error(err)
	}
	if _, err := c.AppendMany(clienttest.Context(t), event.Append{Events: read("many")}); err != nil {
		t.Error(err)
	}
	for out, err := range c.AppendStream(clienttest.Context(t), slices.Values([]event.Append{{Events: read("lines")}}), client.PipelineOptions{}) {
		if err != nil || out.Err != nil {
			t.Error(err, out.Err)
		}
	}
	for _, stream := range []string{"one", "many", "lines"} {
		if got := streamOf(f, stream); len(got) != 2 || got[0].Erased || got[1].Erased || string(got[1].Meta) != `{"from":"a"}` {
			t.Errorf("stream %s has %+v", stream, got)
		}
	}
}
