package main

import (
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// An unfinished command can be repeated although its row is gone. A mistyped key with the same reason never succeeds.
func TestErase_RepeatsByRow(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.ok(t, "", "append", "user-1", "--type", "Registered", "--data", `{"mail":"eva"}`)
	n.ok(t, `{"name":"mail","match":{"types":["Registered"]},"key":"event.data.mail"}`, "projection", "apply", "-f", "-")
	n.goneAfter(func() { n.add("user-1", "Mailed") })
	const row = "--projection mail --row eva --whole-streams --yes --wait"
	n.eraseFails(t, row, "still have data (1,")
	n.eraseFails(t, strings.Replace(row, "eva", "ewa", 1), "no such events")
	n.expect(n.says("erase --reason r "+row), "verified: ")
	n.expect(n.says("erase --stream user-1 --dry-run"), "2 events are erased already")
	n.eraseFails(t, row, "no such events") // nothing links the key to the stream any more
}

func TestErase_PlanProtectsOthers(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.ok(t, `{"name":"lockers","match":{"category":"locker"},"when":{"*":"{'used': true}"},"guards":{"Collected":[{"rule":"has(state.used)","message":"empty"}]}}`, "projection", "apply", "-f", "-")
	ann := []string{"customer:1"}
	_, _, err := n.client.AppendWithTimers(t.Context(), event.Append{Events: []event.Event{
		{Stream: "locker-1", Type: "Deposited", Tags: ann, CorrelationID: "visit", ID: "Naof-Dap_f8VpvKOxSyDSxnuXAAt9AckU47HUOT7VDg"},
		{Stream: "locker-2", Type: "Deposited", Tags: ann},
		{Stream: "locker-2", Type: "Cleaned"},
		{Stream: "reminders", Type: "Sent", CorrelationID: "visit"},
	}}, client.NewTimer{In: time.Hour, Events: []event.Event{{Stream: "reminders", Type: "Due", Tags: []string{"customer:2"}}}})
	if err != nil {
		t.Fatal(err)
	}
	plan := n.says("erase --tag customer:1 --dry-run")
	n.expect(plan, "locker-1 of lockers")
	n.expect(plan, "may belong to other people: reminders")
	for _, unwanted := range []string{"locker-2 of lockers", "same correlation id", "may identify"} {
		if strings.Contains(plan, unwanted) {
			t.Errorf("the plan has %q:\n%s", unwanted, plan)
		}
	}
}
