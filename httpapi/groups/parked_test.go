package groups_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// After its last attempt, an event is parked (dead-lettered). Later events with its ordering key wait or continue, depending on
// on_failure.
func TestGroup_Parked(t *testing.T) {
	for _, onFailure := range []string{"hold", "skip"} {
		w := apitest.ServeWork(t, `{"attempts":1,"on_failure":"`+onFailure+`"}`)
		w.AddEvents("a", "a", "b", "c")
		got := w.Lease(`{"max":3}`)
		for i, d := range got {
			if code := w.Settled(d, fmt.Sprintf(`"result":"retry","reason":"no address %d"`, i)); code != "" {
				t.Fatalf("retry: %s", code)
			}
		}
		a := w.Want(200, w.Get("/v1/groups/mailer/parked?limit=2"))
		var page api.ParkedEvents
		if err := json.Unmarshal([]byte(a.Body), &page); err != nil || len(page.Parked) != 2 || page.Next == "" || page.Parked[0].Reason != "no address 0" || page.Parked[1].Stream != "b" || page.Parked[0].Holds != (onFailure == "hold") {
			t.Fatalf("%s: %v", a.Body, err)
		}
		next := w.Want(200, w.Get(page.Next))
		if !strings.Contains(next.Body, "no address 2") || strings.Contains(next.Body, "next") {
			t.Errorf("the next page: %s", next.Body)
		}
		later := w.Lease(`{"max":5}`)
		if g := w.Group(); g.Parked != 3 || len(later) != map[string]int{"hold": 0, "skip": 1}[onFailure] || g.Waiting+g.UnderWay != 1 {
			t.Errorf("%s: %+v, handed out %+v", onFailure, g, later)
		}
		if a := w.Want(200, w.Post("/v1/groups/mailer/parked/retry", fmt.Sprintf(`{"positions":["%d@%s",%d]}`, got[0].Event.Position, apitest.LogID, 1))); a.Body != `{"events":1}`+"\n" {
			t.Errorf("retry: %s", a.Body)
		}
		w.Want(409, w.Post("/v1/groups/mailer/parked/drop", `{"positions":["2@before"]}`))
		again := w.Lease(`{"max":5}`)
		if len(again) != 1 || again[0].Event.Position != got[0].Event.Position || (again[0].Key == "") != (onFailure == "skip") {
			t.Errorf("after retry: %+v", again)
		}
		if a := w.Want(200, w.Post("/v1/groups/mailer/parked/drop", `{}`)); a.Body != `{"events":2}`+"\n" {
			t.Errorf("drop all: %s", a.Body)
		}
		w.Settled(again[0], apitest.Done)
		if g := w.Group(); g.Parked != 0 {
			t.Errorf("%+v", g)
		}
	}
}

// An event is also parked if its last lease expires. Its reason reports the expiry, even if workers gave reasons for other events.
func TestGroup_ParkedAfterLeaseExpiry(t *testing.T) {
	w := apitest.ServeWork(t, `{"attempts":2}`)
	w.AddEvents("a", "b", "c")
	for attempt := 1; attempt <= 2; attempt++ {
		got := w.Lease(`{"max":3}`)
		if len(got) != 3 {
			t.Fatalf("attempt %d: %+v", attempt, got)
		}
		if attempt == 2 {
			w.Settled(got[1], `"result":"retry","reason":"no address"`)
			w.Settled(got[2], `"result":"park"`)
		}
		w.Now.Add(int64(time.Minute))
	}
	if got := w.Lease(`{"max":3}`); len(got) != 0 {
		t.Fatalf("after the last attempt: %+v", got)
	}
	var page api.ParkedEvents
	if err := json.Unmarshal([]byte(w.Want(200, w.Get("/v1/groups/mailer/parked")).Body), &page); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, p := range page.Parked {
		got[p.Stream] = p.Reason
	}
	if want := map[string]string{"a": "the worker did not answer before its lease ended", "b": "no address", "c": ""}; !maps.Equal(got, want) {
		t.Errorf("the reasons are %q, want %q", got, want)
	}
}

// The reason why an event was parked can be erased, alone or together with that event.
func TestGroup_ErasedReason(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	w.AddEvents("a", "b", "c")
	for _, d := range w.Lease(`{"max":3}`) {
		w.Settled(d, fmt.Sprintf(`"result":"park","reason":"no such person in %s"`, d.Event.Stream))
	}
	var failed uint64
	for _, e := range w.Store.All() {
		if e.Type == event.TypeFailed && failed == 0 {
			failed = e.Position
		}
	}
	reasons := func(want ...string) {
		t.Helper()
		a := w.Want(200, w.Get("/v1/groups/mailer/parked"))
		if strings.Count(a.Body, "reason") != len(want) || strings.Count(a.Body, "position") != 3 {
			t.Errorf("want reasons of %s: %s", want, a.Body)
		}
		for _, stream := range want {
			if !strings.Contains(a.Body, "no such person in "+stream) {
				t.Errorf("want reasons of %s: %s", want, a.Body)
			}
		}
	}
	w.Want(202, w.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"asked for"}`, failed)))
	reasons("b", "c")
	w.Want(202, w.Post("/v1/erasures", `{"stream":"c","reason":"asked for"}`))
	reasons("b")
}

// Delayed events are listed with their retry time, and an operator can retry them early.
func TestGroup_Delayed(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	w.AddEvents("order-1", "order-1", "order-2", "order-3")
	got := w.Lease(`{"max":3}`)
	w.Settled(got[0], `"result":"retry","in":"16h","reason":"the shop is closed"`)
	w.Settled(got[1], `"result":"retry"`)
	g := w.Group()
	if g.Delayed != 2 || len(g.Delays) != 2 || g.Waiting != 3 || g.UnderWay != 1 {
		t.Fatalf("%+v", g)
	}
	if d := g.Delays[1]; d.Position != got[0].Event.Position || d.Reason != "the shop is closed" || d.Until.UnixNano() != w.Now.Load()+int64(16*time.Hour) || g.Delays[0].Attempts != 1 {
		t.Errorf("%+v", g.Delays)
	}
	var page api.DelayedEvents
	first := w.Want(200, w.Get("/v1/groups/mailer/delayed?limit=1"))
	if err := json.Unmarshal([]byte(first.Body), &page); err != nil || !slices.Equal(page.Delayed, g.Delays[:1]) {
		t.Fatalf("%s: %v", first.Body, err)
	}
	next := page.Next
	page = api.DelayedEvents{}
	if a := w.Want(200, w.Get(next)); json.Unmarshal([]byte(a.Body), &page) != nil || !slices.Equal(page.Delayed, g.Delays[1:]) || page.Next != "" {
		t.Errorf("%s: %s", next, a.Body)
	}
	retry := func(body, want string) {
		t.Helper()
		if a := w.Want(200, w.Post("/v1/groups/mailer/parked/retry", body)); strings.TrimSpace(a.Body) != want {
			t.Errorf("%s: %s, want %s", body, a.Body, want)
		}
	}
	w.Want(200, w.Post("/v1/groups/mailer/parked/drop", `{}`))
	one := fmt.Sprintf(`{"positions":[%d,%d,9999]}`, got[0].Event.Position, got[2].Event.Position)
	retry(one, `{"events":1}`)
	retry(one, `{"events":0}`)
	if again := w.Lease(`{"max":9}`); len(again) != 1 || again[0].Event.Position != got[0].Event.Position {
		t.Errorf("after its pause was ended: %+v", again)
	}
	retry(`{}`, `{"events":1}`)
	if again := w.Lease(`{"max":9}`); len(again) != 1 || again[0].Event.Stream != "order-2" || w.Group().Delayed != 0 {
		t.Errorf("after all pauses were ended: %+v", again)
	}
}

// An operator can retry any number of delayed events.
func TestGroup_ManyDelayed(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	const all = 1_000 + 2 // exceeds the limit of one request
	for i := range all {
		w.AddEvents("order-" + strconv.Itoa(i))
	}
	for left := all; left > 0; {
		var results []string
		for _, d := range w.Lease(`{"max":500}`) {
			results = append(results, fmt.Sprintf(`{"position":%d,"fence":%d,"result":"retry","in":"16h"}`, d.Event.Position, d.Fence))
		}
		w.Want(200, w.Post("/v1/groups/mailer/settle", `{"worker":"w","results":[`+strings.Join(results, ",")+`]}`))
		left -= len(results)
	}
	// Events that one append delayed have the same retry time, and appear on one page.
	listed := map[uint64]bool{}
	for next := "/v1/groups/mailer/delayed?limit=3"; next != ""; {
		var page api.DelayedEvents
		if err := json.Unmarshal([]byte(w.Want(200, w.Get(next)).Body), &page); err != nil {
			t.Fatal(err)
		}
		for _, d := range page.Delayed {
			listed[d.Position] = true
		}
		next = page.Next
	}
	if len(listed) != all {
		t.Errorf("%d of %d are listed", len(listed), all)
	}
	if a := w.Want(200, w.Post("/v1/groups/mailer/parked/retry", `{}`)); strings.TrimSpace(a.Body) != fmt.Sprintf(`{"events":%d}`, all) || w.Group().Delayed != 0 {
		t.Errorf("%s, and %d still wait", a.Body, w.Group().Delayed)
	}
}

func TestGroup_ExpiredLeasesDoNotIncreaseBackoff(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	w.AddEvents("order-1", "order-1")
	for range 12 {
		w.Lease(`{"max":2,"run":2}`)
		w.Now.Add(int64(time.Minute))
	}
	got := w.Lease(`{"max":2,"run":2}`)
	if len(got) != 2 || got[0].Attempt != 13 || got[1].Attempt != 1 {
		t.Fatalf("%+v", got)
	}
	w.Settled(got[0], `"result":"retry"`)
	if d := w.Group().Delays; len(d) != 1 || d[0].Until.UnixNano() != w.Now.Load()+int64(time.Second) {
		t.Errorf("after the first failure: %+v", d)
	}
}

// One event repeatedly crashes its worker. The events leased with it must not be parked.
func TestGroup_PoisonEventIsParkedAlone(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"},"attempts":6}`)
	bad := w.AddEvents("order-1", "order-2", "order-3", "order-bad")
	settled := 0
	for range 12 {
		var has []apitest.Delivered // leased by a worker with several handlers
		for got := w.Lease(`{}`); len(got) > 0; got = w.Lease(`{}`) {
			has = append(has, got...)
		}
		if !slices.ContainsFunc(has, func(d apitest.Delivered) bool { return d.Event.Position == bad }) { // otherwise the worker crashes
			for _, d := range has {
				w.Settled(d, apitest.Done)
				settled++
			}
		}
		w.Now.Add(int64(time.Minute))
	}
	if g := w.Group(); g.Parked != 1 || g.Waiting+g.UnderWay != 0 || settled != 3 {
		t.Errorf("%d events were done: %+v", settled, g)
	}
}

// Before the cluster version advances, nothing is written that older nodes cannot read. Afterwards, events leased under the old
// version are conservatively marked as redelivered.
func TestGroup_Upgrade(t *testing.T) {
	n := apitest.NewNodeAt(event.ClusterVersionRedelivered - 1)
	w := &apitest.WorkServer{Server: apitest.Serve(t, n)}
	w.Now.Store(1_800_000_000_000_000_000)
	n.Now = w.Now.Load
	w.Want(201, w.Do("PUT", "/v1/groups/mailer", `{"match":{"category":"order"}}`, apitest.IsJSON))
	w.AddEvents("order-1", "order-1", "order-2")
	got := w.Lease(`{"max":3,"run":2}`)
	if len(got) != 3 || got[0].Redelivered || got[2].Redelivered {
		t.Fatalf("new events: %+v", got)
	}
	if a := w.Post("/v1/groups/mailer/settle", fmt.Sprintf(`{"results":[{"position":%d,"fence":%d,"result":"extend","in":"1h"}]}`, got[0].Event.Position, got[0].Fence)); a.Status != 400 || !strings.Contains(a.Body, "cairn cluster upgrade") {
		t.Errorf("%d %s", a.Status, a.Body)
	}
	w.Settled(got[0], `"result":"retry","begun":false`)
	w.Settled(got[2], `"result":"retry","in":"1h"`)
	w.Want(200, w.Post("/v1/groups/mailer/parked/retry", `{}`)) // retrying early has no effect before the upgrade
	for _, e := range w.Store.All() {
		if strings.Contains(string(e.Data), "begun") {
			t.Errorf("older nodes get %s", e.Data)
		}
	}
	upgrade := apitest.Command(t, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionRedelivered})
	if _, err := w.Store.Apply(w.Now.Load(), upgrade); err != nil {
		t.Fatal(err)
	}
	w.AddEvents("order-1")
	if got := w.Lease(`{"max":3,"run":3}`); len(got) != 3 || !got[0].Redelivered || !got[1].Redelivered || got[2].Redelivered {
		t.Errorf("after the upgrade: %+v", got)
	}
	w.Want(200, w.Post("/v1/groups/mailer/parked/retry", `{}`))
	if got := w.Lease(`{}`); len(got) != 1 || got[0].Event.Stream != "order-2" {
		t.Errorf("after its pause was ended: %+v", got)
	}
}

// A retry reason may quote event data, so callers that can only view the group do not receive it.
func TestGroup_DelayReasonsNeedWorkPermission(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	w.AddEvents("order-1")
	w.Settled(w.Lease(`{}`)[0], `"result":"retry","in":"16h","reason":"the shop is closed"`)
	reader, worker := w.Token(t, "reader", event.Rights{Read: []string{"*"}}), w.Token(t, "worker", event.Rights{Work: []string{"mailer"}})
	w.Require()
	w.Get("/v1/groups/mailer", worker).Check(t, 200, "the shop is closed")
	if a := w.Want(200, w.Get("/v1/groups/mailer", reader)); strings.Contains(a.Body, "closed") || !strings.Contains(a.Body, `"delays":[{`) {
		t.Errorf("without the right to work on it: %s", a.Body)
	}
}
