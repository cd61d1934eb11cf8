package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// schedule sets a timer with one event for each stream, and returns its ID. The first event has the tag person:7.
func (n *processNode) schedule(streams ...string) string {
	n.t.Helper()
	var a event.Append
	for _, stream := range streams {
		a.Events = append(a.Events, event.Event{Stream: stream, Type: "Due"})
	}
	a.Events[0].Tags = []string{"person:7"}
	set, err := n.client.AppendIn(n.t.Context(), time.Hour, a)
	if err != nil {
		n.t.Fatal(err)
	}
	return set.Timer
}

func TestErase_ListsLostTimers(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.add("acme.x-1", "Opened")
	n.schedule("acme.x-1")
	own := n.schedule("acme.x-1", "acme.x-2")
	n.says("timer cancel", n.schedule("acme.x-1", "cancelled-1"))
	n.expectNo(n.says("offboard acme. --dry-run"), "pending timer")

	shared := n.schedule("acme.x-1", "globex.x-1", "stock-tea", "stock-tea")
	for command, count := range map[string]string{
		"offboard acme.":          "1 pending timer ",
		"erase --prefix acme.":    "1 pending timer ",
		"erase --stream acme.x-1": "2 pending timers ",
		"erase --tag person:7":    "2 pending timers ",
	} {
		plan := n.says(command, "--dry-run")
		n.expect(plan, count, "never be appended")
		n.expect(plan, shared, "3 events for globex.x-1, stock-tea")
	}
	n.expect(n.says("erase --tag person:7 --dry-run"), own, "1 event for acme.x-2")
	n.expectNo(n.says("erase --prefix acme. --stream globex.x-1 --stream stock-tea --dry-run"), "pending timer")

	streams := []string{"acme.x-1"}
	for i := range 21 {
		streams = append(streams, fmt.Sprint("other-", i))
	}
	for range 21 {
		n.schedule(streams...)
	}
	var plan struct{ Erasure client.ErasurePlan }
	if err := json.Unmarshal([]byte(n.ok(t, "", "offboard", "acme.", "--dry-run", "-o", "json")), &plan); err != nil {
		t.Fatal(err)
	}
	lost := plan.Erasure.LostTimers
	if lost == nil || lost.Count != 22 || len(lost.First) != 20 {
		t.Fatalf("lost timers = %+v, want 20 of 22", lost)
	}
	if got := lost.First[1]; got.Events != 21 || !slices.Equal(got.Streams, streams[1:21]) {
		t.Errorf("the second timer = %+v, want 21 events and 20 of their streams", got)
	}
	n.expect(n.says("offboard acme. --reason r --yes"), "and 2 more")
	n.expectNo(n.says("offboard acme. --dry-run"), "pending timer")
}
