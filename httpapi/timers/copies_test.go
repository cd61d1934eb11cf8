package timers_test

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
)

func TestErase_FollowsReplacementsOfSelectedTimer(t *testing.T) {
	for name, end := range map[string]func(*holds, string){
		"pending":   func(*holds, string) {},
		"cancelled": func(h *holds, id string) { h.Do("DELETE", "/v1/timers/"+id, "").Check(h.t, 200) },
		"fired":     func(h *holds, id string) { h.fire(id) },
	} {
		t.Run(name, func(t *testing.T) {
			h := serveHolds(t)
			h.schedule("k", "")
			tagged := strings.Replace(expired, `"data"`, `"tags":["customer:7"],"data"`, 1)
			a := h.Post("/v1/append", `{"replaces":"k/0","in":"2m",`+tagged+`}`)
			a.Check(t, 202)
			var set api.TimerSet
			if err := json.Unmarshal([]byte(a.Body), &set); err != nil {
				t.Fatal(err)
			}
			end(h, set.Timer)
			h.erase(`"tag":"customer:7"`)
			h.expectNoCopy("k/0", set.Timer)
		})
	}
}

func TestDelete_OutlineHasOnlyStreamsAndTypes(t *testing.T) {
	const timer = `{"in":"1m","conditions":[{"stream":"missing","exists":true}],"events":[{"stream":"hold-1","type":"T"},` +
		`{"stream":"other","type":"T","id":"private-1","tags":["private:2"],"correlation_id":"private-3"}]}`
	const key = "Idempotency-Key: k"
	h := serveHolds(t)
	h.add("Held")
	h.Post("/v1/append", timer, key).Check(t, 202)
	h.fire("k/0")
	h.delete()

	var outlines []byte
	for _, e := range h.Store.All() {
		if e.Stream == event.StreamDeletions && (bytes.Contains(e.Data, []byte("outline")) || bytes.Contains(e.Data, []byte("other"))) {
			t.Errorf("readers of %s see %s, want nothing about the timer's events", e.Stream, e.Data)
		}
		if e.Stream != event.StreamTimers || e.Type != event.TypeTimersOutlined {
			continue
		}
		var body event.TimersOutlined
		if err := json.Unmarshal(e.Data, &body); err != nil {
			t.Fatal(err)
		}
		for _, timer := range body.Timers {
			outlines = append(outlines, timer.Outline...)
		}
	}
	if len(outlines) == 0 || bytes.Contains(outlines, []byte("private")) {
		t.Errorf("got the outline %q, want one without IDs and tags", outlines)
	}
	postUnwritten(t, h.Server, timer, key).Check(t, 202)
	postUnwritten(t, h.Server, strings.Replace(timer, "other", "third", 1), key).Check(t, 409)
}

// 'cairn verify' of release 0.8 accepts a missing payload only if the streams of a deletion list it.
func TestDelete_ListsCopiesForOlderPrograms(t *testing.T) {
	h := serveHolds(t)
	h.scheduleAndCancel("k")
	timer := h.fire("k/0")
	h.delete()
	all := h.Store.All()
	deletion := all[slices.IndexFunc(all, func(e event.Event) bool { return event.IsDeletion(&e) })]
	var old struct{ Streams []event.DeletedStream }
	if err := json.Unmarshal(deletion.Data, &old); err != nil || len(old.Streams) != 1 {
		t.Fatalf("got %s, %v, want one stream", deletion.Data, err)
	}
	listed := old.Streams[0]
	if got, err := listed.Events(); err != nil || !slices.Equal(got, []uint64{timer.Position + 1}) || listed.Through != 0 {
		t.Errorf("the deletion lists %v through version %d, %v, want position %d and no version", got, listed.Through, err, timer.Position+1)
	}
}

func (h *holds) scheduleAndCancel(key string) {
	h.t.Helper()
	h.schedule(key, "")
	h.Do("DELETE", "/v1/timers/"+key+"/0", "").Check(h.t, 200, "amount")
}

func TestDelete_CoversTimersOfStreamWithoutEvents(t *testing.T) {
	for name, path := range map[string]string{"stream": "/v1/streams/hold-1", "prefix": "/v1/streams?prefix=hold-"} {
		t.Run(name, func(t *testing.T) {
			h := serveHolds(t)
			h.scheduleAndCancel("unused")
			h.Do("DELETE", "/v1/streams/hold-2", "").Check(t, 404)
			h.Do("DELETE", path, "").Check(t, 200)
			h.expectNoCopy("unused/0")

			h.add("Held")
			h.Do("DELETE", path, "", "Idempotency-Key: d").Check(t, 200)
			h.scheduleAndCancel("late")
			h.schedule("pending", "")
			h.Do("DELETE", path, "", "Idempotency-Key: d").Check(t, 200)
			h.Get("/v1/timers/late/0").Check(t, 200, "amount")
			h.Do("DELETE", path, "").Check(t, 200)
			h.Get("/v1/timers/pending/0").Check(t, 200, "amount")
			if got := h.Get("/v1/timers/late/0"); got.Status != 200 || strings.Contains(got.Body, "amount") {
				t.Errorf("got %d %s, want the timer without its events", got.Status, got.Body)
			}
		})
	}
}

func TestDelete_LeavesOtherCopiesToLeader(t *testing.T) {
	h := serveHolds(t)
	h.add("Held")
	h.schedule("k", "")
	h.delete()
	h.Do("DELETE", "/v1/timers/k/0", "").Check(t, 200)
	h.Store.Add(event.Event{Stream: "other", Type: "T"})
	h.Do("DELETE", "/v1/streams/other", "").Check(t, 200)
	if c, err := removal.PlanTimerDeletion(t.Context(), h.Store.Machine); c == nil || err != nil {
		t.Errorf("the leader plans %v, %v, want the deletion of the copy", c, err)
	}
}
