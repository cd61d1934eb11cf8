package httpapi

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"cairn/event"
)

func checkDeletions(check func(method, path, target, body string, headers ...string)) {
	const stream = "/v1/streams/{stream}"
	check("DELETE", stream, "/v1/streams/new?dry_run=true", "")
	check("DELETE", stream, "/v1/streams/new?before=2", "")
	check("DELETE", stream, "/v1/streams/new", "")
	check("DELETE", stream, "/v1/streams/none", "")
	check("GET", stream+"/events", "/v1/streams/new/events?from=2", "")
}

// said returns events of a stream with the ids 1 to n.
func said(stream string, n int) (events []event.Event) {
	for i := range n {
		events = append(events, event.Event{Stream: stream, Type: "Said", ID: string(rune('1' + i)), IDChosen: true, Data: []byte(`{"n":1}`)})
	}
	return events
}

func TestDelete_Stream(t *testing.T) {
	ts := serve(t, newNode())
	const path, events = "/v1/streams/thread-7", "/v1/streams/thread-7/events"
	ts.store.add(said("thread-7", 5)...)
	before := ts.store.count()
	ts.do("DELETE", path+"?dry_run=true", "").check(t, 200, `{"stream":"thread-7","version":5,"events":5,"bytes":35}`)
	if n := ts.store.count(); n != before {
		t.Errorf("a dry run wrote %d events", n-before)
	}
	ts.do("DELETE", path+"?before=3", "").check(t, 200, `{"stream":"thread-7","events":2,"first":3}`)
	ts.get(events).check(t, 200, `"version":3,`, `"version":5}`)
	ts.get(events+"?type=Said").check(t, 200, `"version":3,`, `"version":5}`)
	ts.get(events+"?type=Said&order=desc&from=2").check(t, 200, `"events":[]`)
	ts.get(events+"?from=2").check(t, 410, `urn:cairn:error:deleted`, `"stream":"thread-7"`, `"first_version":3`)
	ts.get(events+"?from=2&type=Said").check(t, 410, `"first_version":3`)
	ts.get(events+"?from=2&follow=true").check(t, 410, `"first_version":3`)
	ts.get(events+"?from=3").check(t, 200, `"version":3,`)
	ts.get(events+"/2").check(t, 404, "version 2 of stream", "was deleted")
	ts.get("/v1/events/3").check(t, 404, "it was deleted")
	ts.get(path+"/state?at_version=2").check(t, 404, "version 2 of stream", "was deleted")
	ts.get(path+"/state?at_position=3").check(t, 404, "up to then were deleted: its first event is now version 3")
	// Proofs stay whole, also those of the other events.
	ts.get("/v1/events/3/record").check(t, 200, `"payload":""`)
	ts.get("/v1/receipts/3").check(t, 200)
	ts.get("/v1/tree/tile/entries/000.p/5").check(t, 200)

	ts.do("DELETE", path, "", `If-Match: "4"`).check(t, 412, `"expected":4`, `"actual":5`)
	ts.do("DELETE", path, "", `If-Match: "5"`).check(t, 200, `{"stream":"thread-7","events":3}`)
	ts.get(events).check(t, 404)
	ts.get(events+"?from=6").check(t, 410, `"first_version":0`)
	ts.do("HEAD", path, "").check(t, 404)
	ts.do("DELETE", path, "", `If-Match: "5"`).check(t, 200, `{"stream":"thread-7","events":0}`) // a repeated request
	ts.do("DELETE", path+"?dry_run=true", "").check(t, 200, `{"stream":"thread-7","version":0,"events":0,"bytes":0}`)

	ts.post(events, `{"type":"Said","id":"9"}`, "If-None-Match: *").check(t, 201, `"version":6`)
	ts.get(events).check(t, 200, `"version":6,`)
	ts.get(events+"?from=6").check(t, 410, `"first_version":6`) // which says that the program has those before
	ts.get(events+"?from=7").check(t, 200, `"events":[]`)
}

// A list as of an earlier position has all rows but those of streams that were deleted since, and names these. Nobody gets what they were.
func TestDelete_EarlierRows(t *testing.T) {
	ts := serve(t, newNode())
	ts.store.add(said("note-1", 1)...)
	ts.store.add(said("note-2", 1)...)
	ts.do("PUT", "/v1/projections/notes", `{"match":{"category":"note"}}`, isJSON).check(t, 202)
	const rows = "/v1/projections/notes/rows"
	at := ts.store.count()
	ts.get(fmt.Sprintf("%s?at_position=%d", rows, at)).check(t, 200, `"key":"note-1"`, `"key":"note-2"`)
	ts.do("DELETE", "/v1/streams/note-1", "").check(t, 200)
	a := ts.get(fmt.Sprintf("%s?at_position=%d", rows, at))
	a.check(t, 200, `{"rows":[{"key":"note-2"`, `"deleted":{"streams":1,"stream":"note-1"}`)
	ts.get(fmt.Sprintf("%s/note-1?at_position=%d", rows, at)).check(t, 404, "was deleted after that moment")
	if now := ts.get(rows); strings.Contains(now.body, "deleted") {
		t.Errorf("rows as they are: %s", now.body)
	}
}

// A deletion whose response was lost is sent again. Meanwhile the stream may have begun anew: these events stay.
func TestDelete_Again(t *testing.T) {
	ts := serve(t, newNode())
	const path, key = "/v1/streams/thread-7", "Idempotency-Key: k"
	ts.store.add(said("thread-7", 3)...)
	ts.do("DELETE", path+"?before=2", "", key).check(t, 200, `"events":1,"first":2}`)
	ts.do("DELETE", path, "", key, `If-Match: "3"`).check(t, 200, `"events":2}`)
	ts.store.add(event.Event{Stream: "thread-7", Type: "Said"})
	ts.do("DELETE", path, "", key, `If-Match: "3"`).check(t, 200, `"events":0,"first":4}`)
	ts.do("DELETE", path, "", "Idempotency-Key: other").check(t, 200, `"events":1}`)
	ts.do("DELETE", path, "", "Idempotency-Key: ").check(t, 400, "Idempotency-Key: must not be empty")
}

func TestDelete_Refused(t *testing.T) {
	ts := serve(t, newNode())
	ts.store.add(said("thread-7", 3)...)
	for _, test := range []struct {
		path, want string
		status     int
	}{
		{"thread-8", "does not exist", 404},
		{"thread-7?before=4", "before: must be a version of the stream, which is at version 3", 400},
		{"thread-7?before=0", "before: must be a whole number", 400},
		{"thread-7?after=1", "after: is not a parameter", 400},
		{"$log", "is one of the store's own streams", 400},
	} {
		if a := ts.do("DELETE", "/v1/streams/"+test.path, ""); a.status != test.status || !strings.Contains(a.body, test.want) {
			t.Errorf("%s: %d %s", test.path, a.status, a.body)
		}
	}
	old := serve(t, newNodeAt(event.ClusterVersionDeletions-1))
	old.store.add(said("thread-7", 3)...)
	old.do("DELETE", "/v1/streams/thread-7", "").check(t, 400, "deleting streams needs cluster version 5, and this cluster has version 4")
}

// A late retry brings no events back, in whichever way it comes.
func TestDelete_LateRetry(t *testing.T) {
	ts := serve(t, newNode())
	const append1, line = `{"events":[{"stream":"thread-7","type":"Said","id":"1"}]}`, `{"request":7,"events":[{"stream":"thread-7","type":"Said","id":"1"}]}`
	ts.post("/v1/append", append1).check(t, 201, `"duplicate":false}`)
	ts.do("DELETE", "/v1/streams/thread-7", "").check(t, 200)
	ts.post("/v1/append", append1).check(t, 200, `"duplicate":true,"deleted":true}`)
	ts.post("/v1/streams/thread-7/events", `{"type":"Said","id":"1"}`).check(t, 200, `"duplicate":true,"deleted":true}`)
	ts.do("POST", "/v1/append", append1, isLines).check(t, 200, `"status":200,`, `"duplicate":true,"deleted":true}`)
	ts.do("POST", "/v1/append", line, isLines).check(t, 200, `"request":7,`, `"duplicate":true,"deleted":true}`)
	ts.get("/v1/streams/thread-7/events").check(t, 404)
}

// A deletion takes its own right, which says nothing about other streams.
func TestAccess_Delete(t *testing.T) {
	ts := serve(t, newNode())
	ts.store.add(append(said("thread-7", 1), said("order-1", 1)...)...)
	cleaner := ts.token(t, "cleaner", event.Rights{Delete: []string{"thread-*"}})
	writer := ts.token(t, "writer", event.Rights{Read: []string{"*"}, Append: []string{"*"}})
	ts.require()
	ts.get("/v1/whoami", cleaner).check(t, 200, `"delete":["thread-*"]`)
	ts.do("DELETE", "/v1/streams/thread-7", "", writer).check(t, 403, `"right":"delete thread-7"`)
	ts.do("DELETE", "/v1/streams/order-1?dry_run=true", "", cleaner).check(t, 403, `"right":"delete order-1"`)
	ts.do("DELETE", "/v1/streams/thread-7", "", cleaner).check(t, 200, `"events":1`)
	ts.get("/v1/streams/$deletions/events", ts.operator()).check(t, 200, `"type":"streams-deleted"`, `"by":"cleaner"`)
}

func TestToken_DeleteNeedsVersion(t *testing.T) {
	for version, want := range map[uint32]int{event.ClusterVersionDeletions - 1: 400, event.ClusterVersionDeletions: 201} {
		ts := serve(t, newNodeAt(version))
		a := ts.post("/v1/tokens", `{"name":"cleaner","delete":["thread-*"]}`, ts.operator())
		if a.status != want || want == 400 && !strings.Contains(a.body, "rights to delete streams need cluster version 5, and this cluster has version 4") {
			t.Errorf("cluster version %d: %d %s", version, a.status, a.body)
		}
	}
}

// A stream that others append to all the time is deleted all the same.
func TestDelete_WhileOthersAppend(t *testing.T) {
	ts := serve(t, newNode())
	ts.store.add(said("thread-7", 1)...)
	appended := 0
	ts.store.set(func() {
		ts.store.defining = func() {
			if appended++; appended < 5 {
				ts.store.add(event.Event{Stream: "thread-7", Type: "Said"})
			}
		}
	})
	ts.do("DELETE", "/v1/streams/thread-7", "").check(t, 200, `"events":5}`)
	ts.get("/v1/streams/thread-7/events").check(t, 404)
}

// A long stream is deleted in parts. If it gets an event between two of them, the rest of what was agreed on is deleted, too, and
// the new event stays. It is the same if the client has to repeat the request for the rest.
func TestDelete_GrowsBetweenParts(t *testing.T) {
	for _, fails := range []bool{false, true} {
		ts := serve(t, newNode())
		for range event.MaxDeleted/1_000 + 1 {
			if _, err := ts.store.Node.Propose(t.Context(), &event.Append{Events: slices.Repeat([]event.Event{{Stream: "thread-7", Type: "Said"}}, 1_000)}); err != nil {
				t.Fatal(err)
			}
		}
		ts.store.set(func() {
			ts.store.defining = sync.OnceFunc(func() {
				ts.store.add(event.Event{Stream: "thread-7", Type: "Said"})
				if fails {
					ts.store.set(func() { ts.store.undefined = errUnknown })
				}
			})
		})
		const path, key, at = "/v1/streams/thread-7", "Idempotency-Key: k", `If-Match: "3", "101000"`
		want := `"events":101000,"first":101001}`
		if fails {
			ts.do("DELETE", path, "", key, at).check(t, 504)
			ts.store.set(func() { ts.store.undefined = nil })
			want = `"events":1000,"first":101001}`
		}
		ts.do("DELETE", path, "", key, at).check(t, 200, want)
		ts.do("DELETE", path, "", key, at).check(t, 200, `"events":0,"first":101001}`)
		ts.get(path+"/events").check(t, 200, `"version":101001}`)
	}
}

// Followers that are up to date get the events after a deletion, and none that was deleted before it was sent.
func TestFollow_AmongDeletions(t *testing.T) {
	ts := serve(t, newNode())
	ts.store.add(said("thread-7", 3)...)
	f := ts.follow(ts.h1, "/v1/events?category=order", asEventStream)
	f.history()
	for range 3 {
		ts.store.add(event.Event{Stream: "thread-8", Type: "Said"}, event.Event{Stream: "thread-8", Type: "Said"})
		ts.do("DELETE", "/v1/streams/thread-8", "").check(t, 200)
		want := ts.store.add(event.Event{Stream: "order-1", Type: "Placed"})
		if got := f.until("order-1"); len(got) != 1 || got[0] != want {
			t.Fatalf("got %v, want %d", got, want)
		}
	}
}
