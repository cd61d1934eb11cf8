package removals_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/httpapi/apitest"
)

// releaseDeleted releases the payloads of all deleted events, as the leader does.
func releaseDeleted(t *testing.T, ts *apitest.Server) {
	t.Helper()
	found, err := removal.FindPermitCandidates(t.Context(), ts.Store.Machine, 0, ts.Store.Last(), time.Hour)
	if err != nil || len(found.BlockedByProjection) > 0 {
		t.Fatalf("held by %v, %v", found.BlockedByProjection, err)
	}
	extracts, err := found.ExtractCommands()
	if err != nil {
		t.Fatal(err)
	}
	release, err := found.PermitCommand()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range append(extracts, release) {
		if o, err := ts.Store.ProposeSystem(t.Context(), c); err != nil || !o.OK() {
			t.Fatalf("%+v, %v", o, err)
		}
	}
}

// The dry run of an erasure ignores the rows that were removed with their streams, also if a stream has been recreated.
func TestErase_DryRunAfterDeletion(t *testing.T) {
	const counts = `"match":{"types":["T"]},"init":{"n":0},"when":{"T":"{\"n\":state.n+1}"}`
	const dryRun = "/v1/erasures?dry_run=true"
	e := event.Event{Stream: "a-1", Type: "T", Tags: []string{"u"}, Data: fmt.Appendf(nil, `{"mail":"ann","text":"%1000s"}`, "")}
	for _, released := range []bool{false, true} {
		t.Run(fmt.Sprint("released=", released), func(t *testing.T) {
			ts := apitest.Serve(t, apitest.NewNode())
			ts.Do("PUT", "/v1/projections/count", `{`+counts+`}`, apitest.IsJSON).Check(t, 202)
			ts.Do("PUT", "/v1/projections/email", `{"key":"event.data.mail",`+counts+`}`, apitest.IsJSON).Check(t, 202)
			ts.Store.Enforce()
			ts.Store.AddEvents(e, e, e)
			ts.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200)
			if released {
				releaseDeleted(t, ts)
			}
			for _, target := range []string{`{"stream":"a-1"}`, `{"tag":"u"}`, `{"projection":"email","row":"ann"}`} {
				ts.Post(dryRun, target).Check(t, 200, `"events":3`)
			}

			ts.Store.AddEvents(e, e)
			const row = "/v1/projections/count/rows/a-1"
			ts.Get(row).Check(t, 200, `{"n":2}`)
			last := fmt.Sprintf(`{"positions":[%d],"reason":"r"}`, ts.Store.Last())
			a := ts.Post(dryRun, last)
			if a.Check(t, 200); strings.Contains(a.Body, `"changed"`) { // the search for an example has a time limit
				a.Check(t, 200, `"key":"a-1","before":{"n":2},"after":{"n":1}`)
			}
			ts.Post("/v1/erasures", last).Check(t, 202)
			ts.Get(row).Check(t, 200, `{"n":1}`)
			ts.Get(row+"/history").Check(t, 200, `{"n":1}`)
		})
	}
}

// Archives and backups keep deleted events after their wipe permit, so an erasure must still record them. No row depends on them.
func TestErase_AfterWipePermit(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/projections/count", `{"match":{"types":["T"]},"init":{"n":0},"when":{"T":"{'n':state.n+1}"}}`, apitest.IsJSON).Check(t, 202)
	ts.Store.Enforce()
	e := event.Event{Stream: "a-1", Type: "T", Tags: []string{"u"}, Data: []byte(`"secret"`)}
	ts.Store.AddEvents(e, e)
	position := ts.Store.Last()
	ts.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200)
	releaseDeleted(t, ts)

	ts.Post("/v1/erasures", `{"tag":"u","reason":"r"}`).Check(t, 202, `"events":2`)
	if !ts.Store.Machine.Erasures().Erased(position) {
		t.Errorf("the event at position %d is not erased", position)
	}
	if got := ts.Store.Machine.Catalog().Erased("count"); got != 0 {
		t.Errorf("the projection is recomputed for the erasure at position %d, want no recomputation", got)
	}
	ts.Post("/v1/erasures?dry_run=true", `{"tag":"u"}`).Check(t, 200, `"events":0`)
}

// A rule that is added later and reads no payload counts deleted events that have no extract.
func TestErase_AfterWipePermitOfCountedEvent(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const definition = `{"match":{"category":"a"},"key":"'all'","init":{"n":0},"when":{%s"T":"{'n':state.n+1}"}}`
	ts.Do("PUT", "/v1/projections/count", fmt.Sprintf(definition, ""), apitest.IsJSON).Check(t, 202)
	ts.Store.Enforce()
	ts.Store.AddEvents(event.Event{Stream: "a-1", Type: "Viewed", Data: []byte("{}")}, event.Event{Stream: "a-2", Type: "T", Data: []byte("{}")})
	ts.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200)
	releaseDeleted(t, ts)
	ts.Do("PUT", "/v1/projections/count", fmt.Sprintf(definition, `"Viewed":"{'n':state.n+10}",`), apitest.IsJSON).Check(t, 202)
	ts.Store.Enforce()
	ts.Do("GET", "/v1/projections/count/rows/all", "").Check(t, 200, `"n":11`)

	ts.Post("/v1/erasures", `{"stream":"a-1","reason":"r"}`).Check(t, 202, `"events":1`)
	if ts.Store.Machine.Catalog().Erased("count") == 0 {
		t.Error("the projection is not recomputed, although it counts the erased event")
	}
	ts.Get("/v1/projections/count/rows/all").Check(t, 200, `"n":1}`)
}

// After a stream has been deleted and erased, no timer has a copy of its events.
func TestErase_TimersOfDeletedStream(t *testing.T) {
	for _, target := range []string{`"stream":"a-1"`, `"tag":"u"`} {
		w := apitest.ServeWork(t, "")
		const scheduled = `{"in":"1m","events":[{"stream":"a-1","type":"T","tags":["u"],"data":"secret"}]}`
		w.Post("/v1/append", scheduled, "Idempotency-Key: fired").Check(t, 202)
		w.Post("/v1/append", scheduled, "Idempotency-Key: cancelled").Check(t, 202)
		w.Post("/v1/append", strings.Replace(scheduled, "1m", "2h", 1), "Idempotency-Key: pending").Check(t, 202)
		w.Do("DELETE", "/v1/timers/cancelled%2F0", "").Check(t, 200, "secret")
		w.Now.Add(int64(time.Hour))
		if err := w.Store.FireTimers(); err != nil {
			t.Fatal(err)
		}
		w.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200, `"events":1`)
		releaseDeleted(t, w.Server)
		w.Post("/v1/erasures", `{"reason":"r",`+target+`}`).Check(t, 202)
		for _, e := range w.Store.All() {
			if strings.Contains(string(e.Data), "secret") {
				t.Errorf("%s: %s at position %d still has the payload", target, e.Type, e.Position)
			}
		}
	}
}

// timerCopyPosition returns the position of the first timer's copy of its events.
func timerCopyPosition(t *testing.T, w *apitest.WorkServer) uint64 {
	for _, e := range w.Store.All() {
		if e.Type == event.TypeTimerAppend {
			return e.Position
		}
	}
	t.Fatal("there is no timer")
	return 0
}

// Archives and backups keep a deleted timer after its wipe permit, so an erasure must select it although its copy is unreadable.
func TestErase_UnfiredTimerAfterWipePermit(t *testing.T) {
	for _, target := range []string{`"stream":"a-1"`, `"tag":"u"`, `"stream_prefix":"a-"`} {
		for _, losesIndex := range []bool{false, true} {
			w := apitest.ServeWork(t, "")
			w.Post("/v1/append", `{"in":"1m","events":[{"stream":"a-1","type":"T","tags":["u"],"data":"secret"}]}`, "Idempotency-Key: k").Check(t, 202)
			scheduled := timerCopyPosition(t, w)
			w.Do("DELETE", "/v1/timers/k%2F0", "").Check(t, 200, "secret")
			for range 2 { // the second deletion changes the timer's records in the index
				w.Store.AddEvents(event.Event{Stream: "a-1", Type: "T", Tags: []string{"u"}, Data: []byte("{}")})
				w.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200)
				releaseDeleted(t, w.Server)
				if _, err := removal.PlanTimerDeletion(t.Context(), w.Store.Machine); err != nil {
					t.Fatal(err)
				}
			}
			if !w.Store.Machine.Deletions().IsWipeable(scheduled) {
				t.Fatal("the timer's copy has no wipe permit")
			}
			if losesIndex { // as in a state rebuild
				v := w.Store.Machine.View(0)
				err := v.State().(*index.Index).DropRows(fold.Keys{}.Prefix('T'))
				v.Close()
				if err != nil {
					t.Fatal(err)
				}
			}

			w.Post("/v1/erasures", `{"reason":"r",`+target+`}`).Check(t, 202)
			if !w.Store.Machine.Erasures().Erased(scheduled) {
				t.Errorf("%s, rebuilt index %t: the timer's copy is not erased", target, losesIndex)
			}
		}
	}
}

// A timer that fired as a duplicate has a copy of the event, although the event does not refer to it.
func TestErase_DuplicatingTimer(t *testing.T) {
	w := apitest.ServeWork(t, "")
	const events = `"events":[{"stream":"a-1","type":"T","id":"0190a5b6-7c00-7000-8000-000000000007","data":"secret"}]`
	w.Post("/v1/append", `{"in":"1m",`+events+`}`, "Idempotency-Key: k").Check(t, 202)
	scheduled := timerCopyPosition(t, w)
	w.Post("/v1/append", `{`+events+`}`).Check(t, 201)
	original := w.Store.Last()
	w.Now.Add(int64(time.Hour))
	if err := w.Store.FireTimers(); err != nil {
		t.Fatal(err)
	}
	w.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"r"}`, original)).Check(t, 202)
	if !w.Store.Machine.Erasures().Erased(scheduled) {
		t.Error("the timer's copy is not erased")
	}
}

// A descending read that a truncation overtakes has returned all remaining events, so it ends normally, with a stale page.
func TestDelete_DuringDescendingRead(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.AddEvents(said("thread-7", 5)...)
	first := ts.Get("/v1/streams/thread-7/events?order=desc&limit=2")
	next := regexp.MustCompile(`"next":"([^"]+)"`).FindStringSubmatch(first.Body)
	if next == nil {
		t.Fatalf("no next page: %s", first.Body)
	}
	ts.Do("DELETE", "/v1/streams/thread-7?before=5", "").Check(t, 200)
	ts.Get(next[1]).Check(t, 200, `"events":[]`, `"stale":true`)
}

// A deletion only hides a timer's copy until its release. Erasing the event by position must therefore include the copy.
func TestErase_TimerOfRemovedEvent(t *testing.T) {
	w := apitest.ServeWork(t, "")
	w.Post("/v1/append", `{"in":"1m","events":[{"stream":"a-1","type":"T","data":"secret"},{"stream":"a-2","type":"T"}]}`, "Idempotency-Key: k").Check(t, 202)
	w.Now.Add(int64(time.Hour))
	if err := w.Store.FireTimers(); err != nil {
		t.Fatal(err)
	}
	var timer struct{ Position uint64 }
	if err := json.Unmarshal([]byte(w.Get("/v1/timers/k%2F0").Body), &timer); err != nil {
		t.Fatal(err)
	}
	w.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200)
	erased := w.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"r"}`, timer.Position))
	for _, e := range w.Store.All() {
		if e.Type == event.TypeTimerAppend && !w.Store.Machine.Erasures().Erased(e.Position) {
			t.Errorf("got the erasure %s, want it to include the timer's copy at position %d", erased.Body, e.Position)
		}
	}
}

func TestDelete_ParkedEventIsNotRetried(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	w.AddEvents("order-1", "order-2")
	for _, delivery := range w.Lease(`{"max":2}`) {
		w.Settled(delivery, `"result":"park"`)
	}
	w.Do("DELETE", "/v1/streams/order-1", "").Check(t, 200)
	w.Post("/v1/groups/mailer/parked/retry", `{}`).Check(t, 200, `{"events":1}`)
}
