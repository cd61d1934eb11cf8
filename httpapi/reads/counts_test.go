package reads_test

import (
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// For any filter, each histogram bucket counts the same events as a read of its time range.
func TestCounts(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	type counts struct {
		Parts []struct {
			Time          string
			After, Events uint64
		}
		Until  string
		Events uint64
	}
	for _, filter := range []string{
		"", "system=false", "type=T1", "type=T1&type=T2", "tag=mod:3", "tag=mod:3&type=T1", "category=a", "category=b&type=T0", "stream_prefix=a-1",
		"stream_prefix=a-", "stream_prefix=b", "stream_prefix=none", "correlation_id=c1", "correlation_id=c1&system=false",
		"category=a&from_time=2023-11-14T22:13:30Z&to_time=2023-11-14T22:14:00Z", "from_time=2023-11-14T22:13:30Z&to_time=2030-01-01T00:00:00Z",
	} {
		var got counts
		a := ts.Get("/v1/counts?parts=7&" + filter)
		a.Check(t, 200)
		if err := json.Unmarshal([]byte(a.Body), &got); err != nil || len(got.Parts) != 7 {
			t.Fatalf("%s: %v: %s", filter, err, a.Body)
		}
		total := uint64(0)
		for i, part := range got.Parts {
			until := got.Until
			if i < 6 {
				until = got.Parts[i+1].Time
			}
			rest := strings.NewReplacer("&from_time=2023-11-14T22:13:30Z", "", "from_time=2023-11-14T22:13:30Z", "", "&to_time=2023-11-14T22:14:00Z", "", "&to_time=2030-01-01T00:00:00Z", "").Replace(filter)
			events := pageOf(t, ts.Get(fmt.Sprintf("/v1/events?limit=1000&from_time=%s&to_time=%s&%s", part.Time, until, rest))).Events
			if uint64(len(events)) != part.Events || len(events) > 0 && events[0].Position <= part.After {
				t.Errorf("%s: part %d is %+v, but a read has %d events", filter, i, part, len(events))
			}
			total += part.Events
		}
		if total != got.Events {
			t.Errorf("%s: %d events, the parts have %d", filter, got.Events, total)
		}
	}
	ts.Get("/v1/counts?from_time=2030-01-01T00:00:00Z").Check(t, 200, `{"parts":[],"events":0}`)
	ts.Get("/v1/counts?parts=0").Check(t, 400, "parts")
	ts.Get("/v1/counts?parts=1&at_position=10").Check(t, 200, `"events":10}`)

	some := ts.Token(t, "some", event.Rights{Read: []string{"a-1*"}})
	ts.Require()
	ts.Get("/v1/counts", some).Check(t, 403)
	ts.Get("/v1/counts?category=a", some).Check(t, 403)
	ts.Get("/v1/counts?parts=1&stream_prefix=a-1", some).Check(t, 200, `"events":12}`)
}

// A listing by size finds the streams or other names with the most events and counts them exactly, wherever they sort
// alphabetically.
func TestNames_Largest(t *testing.T) {
	store := apitest.NewNode()
	store.AddEvents(event.Event{Stream: "y-1", Type: "Y"})
	for i := range 2000 {
		store.AddEvents(event.Event{Stream: fmt.Sprint("a", i), Type: fmt.Sprint("A", i), Tags: []string{fmt.Sprint("a:", i)}},
			event.Event{Stream: "z-1", Type: "Z", Tags: []string{"z"}})
	}
	ts := apitest.Serve(t, store)
	for kind, name := range map[string]string{"category": "z", "type": "Z", "tag": "z"} {
		ts.Get("/v1/names?order=events&limit=1&kind="+kind).Check(t, 200, fmt.Sprintf(`{"names":[{"name":%q,"events":2000,"position":4002}]}`, name))
	}
	some := ts.Token(t, "some", event.Rights{Read: []string{"y-*"}})
	ts.Require()
	ts.Get("/v1/names?order=events&kind=category", some).Check(t, 200, `{"names":[{"name":"y","events":1,"position":2}]}`)
}

// A request times out if it waits too long for the read scheduler.
func TestCounts_Timeout(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(5))
	turns := int64(max(1, runtime.GOMAXPROCS(0)/2))
	if err := ts.RequestNode().Turns.Sem.Acquire(t.Context(), turns); err != nil {
		t.Fatal(err)
	}
	ts.Get("/v1/counts?timeout=20ms").Check(t, 503, "urn:cairn:error:timeout")
	ts.RequestNode().Turns.Sem.Release(turns)
	ts.Get("/v1/counts").Check(t, 200)
}

func TestNames(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(60))
	ts.Get("/v1/names?kind=type").Check(t, 200, `{"names":[{"name":"T0","events":20,"position":59},{"name":"T1","events":20,"position":60},{"name":"T2","events":20,"position":61}]}`)
	ts.Get("/v1/names?kind=category").Check(t, 200, `{"names":[{"name":"$log","events":1,"position":1},{"name":"a","events":54,"position":60},{"name":"b","events":6,"position":61}]}`)
	ts.Get("/v1/names?kind=tag&prefix=mod:3").Check(t, 200, `{"names":[{"name":"mod:3","events":9,"position":61}]}`)
	ts.Get("/v1/names?kind=type&at_position=2").Check(t, 200, `{"names":[{"name":"T0","events":1,"position":2}]}`)
	var all []string
	for path := "/v1/names?kind=tag&limit=2"; path != ""; {
		a := ts.Get(path)
		var page struct {
			Names []struct{ Name string }
			Next  string
		}
		if err := json.Unmarshal([]byte(a.Body), &page); err != nil || a.Status != 200 {
			t.Fatalf("%v: %s", err, a.Body)
		}
		for _, n := range page.Names {
			all = append(all, n.Name)
		}
		path = page.Next
	}
	if got := strings.Join(all, " "); got != "mod:0 mod:1 mod:2 mod:3 mod:4 mod:5 mod:6" {
		t.Errorf("the pages have %s", got)
	}
	ts.Get("/v1/names?kind=category&order=events&limit=2").Check(t, 200, `{"names":[{"name":"a","events":54,"position":60},{"name":"b","events":6,"position":61}]}`)
	ts.Get("/v1/names?kind=category&order=events&prefix=a").Check(t, 400, "order")
	ts.Get("/v1/names").Check(t, 400, "kind")
	ts.Get("/v1/names?kind=stream").Check(t, 400, "kind")

	some := ts.Token(t, "some", event.Rights{Read: []string{"b", "b-*", "a-1*"}})
	ts.Require()
	ts.Get("/v1/names?kind=type", some).Check(t, 403, "read *")
	ts.Get("/v1/names?kind=category", some).Check(t, 200, `{"names":[{"name":"b","events":6,"position":61}]}`)
	ts.Get("/v1/names?kind=category&order=events", some).Check(t, 200, `{"names":[{"name":"b","events":6,"position":61}]}`)
	if a := ts.Get("/v1/names?kind=category&limit=1", some); a.Status != 200 || strings.Contains(a.Body, "after=") || !strings.Contains(a.Body, `"b"`) {
		t.Errorf("the page names a category that the caller may not read: %d %s", a.Status, a.Body)
	}
}
