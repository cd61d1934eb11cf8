package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// transcribe applies an event by recording it in the state, so that tests can see exactly what was read.
func transcribe(s *[]string, e *event.Event) error {
	*s = append(*s, string(e.Data))
	return nil
}

// copying returns a decider that appends everything it has read from stream a to another stream.
func copying() client.Decider[[]string] {
	return client.Decider[[]string]{Streams: []string{"a"}, Fold: transcribe, Decide: func(s *[]string) ([]event.Event, error) {
		return []event.Event{{Stream: "copy", Type: "Copied", Data: fmt.Appendf(nil, "%q", strings.Join(*s, " "))}}, nil
	}}
}

// registerUpcast registers a schema version of type T that adds 100 to the data of older events.
func registerUpcast(t *testing.T, c *client.Client, number uint32) {
	if number == 2 {
		must(c.RegisterSchema(t.Context(), "T", 1, []byte(`{"schema":{}}`)))
	}
	must(c.RegisterSchema(t.Context(), "T", number, []byte(`{"schema":{},"upcast":"data + 100","examples":[{"old":1,"new":101}]}`)))
}

// lagging returns a node with two events in stream a, and a client whose local reads never see anything later.
func lagging(t *testing.T) (*memserver.Server, *client.Client) {
	leader, stale := newNode(t), newNode(t)
	for _, f := range []*memserver.Server{leader, stale} {
		f.Add(moved("a", "T", 1), moved("a", "T", 2))
	}
	for _, route := range []string{"GET /v1/streams/a/events", "POST /v1/query"} {
		leader.Replace(route, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("consistency") == "local" {
				stale.ServeHTTP(w, r)
			} else {
				leader.API.ServeHTTP(w, r)
			}
		})
	}
	return leader, readingLocally(t, leader)
}

// readingLocally returns a client whose Decide calls start with a local (possibly stale) read. A client does that only after a
// first read has shown that the cluster can reject appends based on stale reads.
func readingLocally(t *testing.T, f *memserver.Server) *client.Client {
	c := newClient(t, nil, f.URL)
	load(t, c, client.Decider[[]string]{Streams: []string{"missing"}})
	return c
}

// A decision reflects every change that preceded it, even if the node that serves its first read has missed the change.
func TestDecide_LaggingNode(t *testing.T) {
	ctx := clienttest.Context(t)
	for want, change := range map[string]func(*client.Client){
		"1 2":   func(*client.Client) {},
		"1 2 3": func(c *client.Client) { must(c.Append(ctx, "a", []event.Event{moved("", "T", 3)})) },
		"null 2": func(c *client.Client) {
			must(c.Erase(ctx, client.ErasureRequest{Positions: []uint64{2}, Reason: "test"}))
		},
		"2":       func(c *client.Client) { must(c.Delete(ctx, "a", client.DeleteOptions{Before: 2})) },
		"":        func(c *client.Client) { must(c.Delete(ctx, "a", client.DeleteOptions{})) },
		"101 102": func(c *client.Client) { registerUpcast(t, c, 2) },
	} {
		for _, query := range []bool{false, true} {
			f, c := lagging(t)
			change(newClient(t, nil, f.URL))
			d := copying()
			if query {
				d.Streams, d.Query.Streams = nil, d.Streams
			}
			must(client.Decide(ctx, c, d))
			if got := streamOf(f, "copy"); len(got) != 1 || string(got[0].Data) != `"`+want+`"` {
				t.Errorf("query %t: appended %d events, the first with %s, want %q", query, len(got), got[0].Data, want)
			}
			reads := append(f.Requests("/a/events?"), f.Requests("/query")...)
			if len(f.Requests("consistency=local")) != 1 || want == "1 2" && len(reads) != 1 {
				t.Errorf("query %t, %q: read %q", query, want, reads)
			}
		}
	}
}

func TestDecide_ConfirmsOutcomesThatNoConditionValidates(t *testing.T) {
	third := event.Event{ID: "third", Type: "T", Data: []byte("3")}
	for name, stale := range map[string]struct {
		events []event.Event
		err    error
	}{
		"refusal": {err: errNoFunds}, "no events": {}, "duplicate": {events: []event.Event{third}}, "invalid event": {events: []event.Event{{}}},
	} {
		f, c := lagging(t)
		must(newClient(t, nil, f.URL).Append(t.Context(), "a", []event.Event{third}))
		d := copying()
		d.Decide = func(s *[]string) ([]event.Event, error) {
			if len(*s) < 3 {
				return stale.events, stale.err
			}
			return copying().Decide(s)
		}
		if made, err := client.Decide(t.Context(), c, d); err != nil || made.Tries != 2 || len(streamOf(f, "copy")) != 1 {
			t.Errorf("%s: got %+v, %v", name, made, err)
		}
	}
	_, c := lagging(t)
	if made, err := client.Decide(t.Context(), c, withdraw("a")); !errors.Is(err, errNoFunds) || made.Tries != 1 {
		t.Errorf("a refusal in the current state: got %+v, %v", made, err)
	}
}

func TestDecide_LocalReadFollowsEarlierResponses(t *testing.T) {
	f := newNode(t)
	c := readingLocally(t, f)
	for name, observe := range map[string]func(){
		"append":         func() { must(c.Append(t.Context(), "b", []event.Event{{Type: "T"}})) },
		"read":           func() { must(c.Head(t.Context(), "a")) },
		"missing stream": func() { must(c.Head(t.Context(), "missing")) },
	} {
		f.Add(moved("a", "T", 1))
		observe()
		want := fmt.Sprintf("min_position=%d%%40", len(f.All()))
		if must(client.Decide(t.Context(), c, copying())); len(f.Requests(want)) != 1 {
			t.Errorf("%s: no %s in %q", name, want, f.Requests("/a/events"))
		}
	}
}

// Decide needs no linearizable read even if its local read spans several pages, because the append is rejected if any of them was
// stale.
func TestDecide_LocalReadOfSeveralPages(t *testing.T) {
	f := newNode(t)
	c := readingLocally(t, f)
	addDeposits(t, c, "a", testhook.PageSize+1)
	made := must(client.Decide(t.Context(), c, withdraw("a")))
	if reads := f.Requests("/a/events?"); made.State.events != testhook.PageSize+1 || len(reads) != 2 || !strings.Contains(reads[0], "local") {
		t.Errorf("folded %d events from %q", made.State.events, reads)
	}
}

func TestDecide_RetryDropsErasedData(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "T", 1))
	c, d := newClient(t, nil, f.URL), copying()
	d.Decide = func(s *[]string) ([]event.Event, error) {
		if len(*s) == 1 {
			must(c.Erase(t.Context(), client.ErasureRequest{Stream: "a", Reason: "test"}))
			f.Add(moved("a", "T", 2))
		}
		return copying().Decide(s)
	}
	if got := must(client.Decide(t.Context(), c, d)).Events[0].Data; string(got) != `"null 2"` {
		t.Errorf("appended %s", got)
	}
}
