package removals_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// said returns events of a stream with the ids 1 to n.
func said(stream string, n int) (events []event.Event) {
	for i := range n {
		events = append(events, event.Event{Stream: stream, Type: "Said", ID: string(rune('1' + i)), IDChosen: true, Data: []byte(`{"n":1}`)})
	}
	return events
}

func TestDelete_Stream(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const path, events = "/v1/streams/thread-7", "/v1/streams/thread-7/events"
	ts.Store.AddEvents(said("thread-7", 5)...)
	before := ts.Store.Count()
	ts.Do("DELETE", path+"?dry_run=true", "").Check(t, 200, `{"stream":"thread-7","version":5,"events":5,"bytes":35}`)
	if n := ts.Store.Count(); n != before {
		t.Errorf("a dry run wrote %d events", n-before)
	}
	ts.Do("DELETE", path+"?before=3", "").Check(t, 200, `{"stream":"thread-7","events":2,"first":3}`)
	ts.Get(events).Check(t, 200, `"version":3,`, `"version":5,"basis"`)
	ts.Get(events+"?type=Said").Check(t, 200, `"version":3,`, `"version":5,"basis"`)
	ts.Get(events+"?type=Said&order=desc&from=2").Check(t, 200, `"events":[]`)
	ts.Get(events+"?from=2").Check(t, 410, `urn:cairn:error:deleted`, `"stream":"thread-7"`, `"first_version":3`)
	ts.Get(events+"?from=2&type=Said").Check(t, 410, `"first_version":3`)
	ts.Get(events+"?from=2&follow=true").Check(t, 410, `"first_version":3`)
	ts.Get(events+"?from=3").Check(t, 200, `"version":3,`)
	ts.Get(events+"/2").Check(t, 404, "version 2 of stream", "was deleted")
	ts.Get("/v1/events/3").Check(t, 404, "it was deleted")
	ts.Get(path+"/state?at_version=2").Check(t, 404, "version 2 of stream", "was deleted")
	ts.Get(path+"/state?at_position=3").Check(t, 404, "up to then were deleted: its first event is now version 3")
	// Merkle proofs remain valid after the deletion, including those of other events.
	ts.Get("/v1/events/3/record").Check(t, 200, `"payload":""`)
	ts.Get("/v1/receipts/3").Check(t, 200)
	ts.Get("/v1/tree/tile/entries/000.p/5").Check(t, 200)

	ts.Do("DELETE", path, "", `If-Match: "4"`).Check(t, 412, `"expected":4`, `"actual":5`)
	ts.Do("DELETE", path, "", `If-Match: "5"`).Check(t, 200, `{"stream":"thread-7","events":3}`)
	ts.Get(events).Check(t, 404)
	ts.Get(events+"?from=6").Check(t, 410, `"first_version":0`)
	ts.Do("HEAD", path, "").Check(t, 404)
	ts.Do("DELETE", path, "", `If-Match: "5"`).Check(t, 200, `{"stream":"thread-7","events":0}`) // a repeated request
	ts.Do("DELETE", path+"?dry_run=true", "").Check(t, 200, `{"stream":"thread-7","version":0,"events":0,"bytes":0}`)

	ts.Post(events, `{"type":"Said","id":"9"}`, "If-None-Match: *").Check(t, 201, `"version":6`)
	ts.Get(events).Check(t, 200, `"version":6,`)
	ts.Get(events+"?from=6").Check(t, 410, `"first_version":6`) // reading from 6 implies a cached state of versions that are now deleted
	ts.Get(events+"?from=7").Check(t, 200, `"events":[]`)
}

// A listing of rows at a past position omits the rows of streams that were deleted since, and reports only their keys.
func TestDelete_EarlierRows(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(said("note-1", 1)...)
	ts.Store.AddEvents(said("note-2", 1)...)
	ts.Do("PUT", "/v1/projections/notes", `{"match":{"category":"note"}}`, apitest.IsJSON).Check(t, 202)
	const rows = "/v1/projections/notes/rows"
	at := ts.Store.Count()
	ts.Get(fmt.Sprintf("%s?at_position=%d", rows, at)).Check(t, 200, `"key":"note-1"`, `"key":"note-2"`)
	ts.Do("DELETE", "/v1/streams/note-1", "").Check(t, 200)
	a := ts.Get(fmt.Sprintf("%s?at_position=%d", rows, at))
	a.Check(t, 200, `{"rows":[{"key":"note-2"`, `"deleted":{"streams":1,"stream":"note-1"}`)
	ts.Get(fmt.Sprintf("%s/note-1?at_position=%d", rows, at)).Check(t, 404, "was deleted after that moment")
	if now := ts.Get(rows); strings.Contains(now.Body, "deleted") {
		t.Errorf("rows as they are: %s", now.Body)
	}
}

// A retried deletion does not delete events that were appended after the first attempt.
func TestDelete_Retry(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const path, key = "/v1/streams/thread-7", "Idempotency-Key: k"
	ts.Store.AddEvents(said("thread-7", 3)...)
	ts.Do("DELETE", path+"?before=2", "", key).Check(t, 200, `"events":1,"first":2}`)
	ts.Do("DELETE", path, "", key, `If-Match: "3"`).Check(t, 200, `"events":2}`)
	ts.Store.AddEvents(event.Event{Stream: "thread-7", Type: "Said"})
	ts.Do("DELETE", path, "", key, `If-Match: "3"`).Check(t, 200, `"events":0,"first":4}`)
	ts.Do("DELETE", path, "", "Idempotency-Key: other").Check(t, 200, `"events":1}`)
	ts.Do("DELETE", path, "", "Idempotency-Key: ").Check(t, 400, "Idempotency-Key: must not be empty")
}

func TestDelete_Rejected(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(said("thread-7", 3)...)
	for _, test := range []struct {
		path, want string
		status     int
	}{
		{"thread-8", "does not exist", 404},
		{"thread-7?before=4", "before: must be a version of the stream, which is at version 3", 400},
		{"thread-7?before=0", "before: must be a whole number", 400},
		{"thread-7?after=1", "after: is not a parameter", 400},
		{"$log", "is a system stream", 400},
	} {
		if a := ts.Do("DELETE", "/v1/streams/"+test.path, ""); a.Status != test.status || !strings.Contains(a.Body, test.want) {
			t.Errorf("%s: %d %s", test.path, a.Status, a.Body)
		}
	}
	old := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionDeletions-1))
	old.Store.AddEvents(said("thread-7", 3)...)
	old.Do("DELETE", "/v1/streams/thread-7", "").Check(t, 400, "deleting streams needs cluster version 5, and this cluster has version 4")
}

// A late retry of an append does not restore deleted events, on any route.
func TestDelete_LateRetry(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const append1, line = `{"events":[{"stream":"thread-7","type":"Said","id":"1"}]}`, `{"request":7,"events":[{"stream":"thread-7","type":"Said","id":"1"}]}`
	ts.Post("/v1/append", append1).Check(t, 201, `"duplicate":false}`)
	ts.Do("DELETE", "/v1/streams/thread-7", "").Check(t, 200)
	ts.Post("/v1/append", append1).Check(t, 200, `"duplicate":true,"deleted":true}`)
	ts.Post("/v1/streams/thread-7/events", `{"type":"Said","id":"1"}`).Check(t, 200, `"duplicate":true,"deleted":true}`)
	ts.Do("POST", "/v1/append", append1, apitest.IsLines).Check(t, 200, `"status":200,`, `"duplicate":true,"deleted":true}`)
	ts.Do("POST", "/v1/append", line, apitest.IsLines).Check(t, 200, `"request":7,`, `"duplicate":true,"deleted":true}`)
	ts.Get("/v1/streams/thread-7/events").Check(t, 404)
}

// Deletion needs its own permission, which applies only to the matching streams.
func TestAccess_Delete(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(append(said("thread-7", 1), said("order-1", 1)...)...)
	cleaner := ts.Token(t, "cleaner", event.Rights{Delete: []string{"thread-*"}})
	writer := ts.Token(t, "writer", event.Rights{Read: []string{"*"}, Append: []string{"*"}})
	ts.Require()
	ts.Get("/v1/whoami", cleaner).Check(t, 200, `"delete":["thread-*"]`)
	ts.Do("DELETE", "/v1/streams/thread-7", "", writer).Check(t, 403, `"right":"delete thread-7"`)
	ts.Do("DELETE", "/v1/streams/order-1?dry_run=true", "", cleaner).Check(t, 403, `"right":"delete order-1"`)
	ts.Do("DELETE", "/v1/streams/thread-7", "", cleaner).Check(t, 200, `"events":1`)
	ts.Get("/v1/streams/$deletions/events", ts.Operator()).Check(t, 200, `"type":"streams-deleted"`, `"by":"cleaner"`)
}

func TestToken_DeleteNeedsVersion(t *testing.T) {
	for version, want := range map[uint32]int{event.ClusterVersionDeletions - 1: 400, event.ClusterVersionDeletions: 201} {
		ts := apitest.Serve(t, apitest.NewNodeAt(version))
		a := ts.Post("/v1/tokens", `{"name":"cleaner","delete":["thread-*"]}`, ts.Operator())
		if a.Status != want || want == 400 && !strings.Contains(a.Body, "permissions to delete streams need cluster version 5, and this cluster has version 4") {
			t.Errorf("cluster version %d: %d %s", version, a.Status, a.Body)
		}
	}
}

func TestDelete_WhileOthersAppend(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(said("thread-7", 1)...)
	appended := 0
	ts.Store.Set(func() {
		ts.Store.Defining = func() {
			if appended++; appended < 5 {
				ts.Store.AddEvents(event.Event{Stream: "thread-7", Type: "Said"})
			}
		}
	})
	ts.Do("DELETE", "/v1/streams/thread-7", "").Check(t, 200, `"events":5}`)
	ts.Get("/v1/streams/thread-7/events").Check(t, 404)
}

// A long stream is deleted in parts. An event that arrives between two parts survives, and the remaining planned events are
// deleted, even if the client has to retry.
func TestDelete_GrowsBetweenParts(t *testing.T) {
	for _, fails := range []bool{false, true} {
		ts := apitest.Serve(t, apitest.NewNode())
		for range event.MaxDeleted/1_000 + 1 {
			if _, err := ts.Store.Node.Propose(t.Context(), &event.Append{Events: slices.Repeat([]event.Event{{Stream: "thread-7", Type: "Said"}}, 1_000)}); err != nil {
				t.Fatal(err)
			}
		}
		ts.Store.Set(func() {
			ts.Store.Defining = sync.OnceFunc(func() {
				ts.Store.AddEvents(event.Event{Stream: "thread-7", Type: "Said"})
				if fails {
					ts.Store.Set(func() { ts.Store.Undefined = apitest.ErrUnknown })
				}
			})
		})
		const path, key, at = "/v1/streams/thread-7", "Idempotency-Key: k", `If-Match: "3", "101000"`
		want := `"events":101000,"first":101001}`
		if fails {
			ts.Do("DELETE", path, "", key, at).Check(t, 504)
			ts.Store.Set(func() { ts.Store.Undefined = nil })
			want = `"events":1000,"first":101001}`
		}
		ts.Do("DELETE", path, "", key, at).Check(t, 200, want)
		ts.Do("DELETE", path, "", key, at).Check(t, 200, `"events":0,"first":101001}`)
		ts.Get(path+"/events").Check(t, 200, `"version":101001,"basis"`)
	}
}

// Live subscribers continue after a deletion, and receive no event that was deleted before it was sent.
func TestFollow_AmongDeletions(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(said("thread-7", 3)...)
	f := ts.Follow(ts.HTTP1, "/v1/events?category=order", apitest.AsEventStream)
	f.History()
	for range 3 {
		ts.Store.AddEvents(event.Event{Stream: "thread-8", Type: "Said"}, event.Event{Stream: "thread-8", Type: "Said"})
		ts.Do("DELETE", "/v1/streams/thread-8", "").Check(t, 200)
		want := ts.Store.AddEvents(event.Event{Stream: "order-1", Type: "Placed"})
		if got := f.Until("order-1"); len(got) != 1 || got[0] != want {
			t.Fatalf("got %v, want %d", got, want)
		}
	}
}
