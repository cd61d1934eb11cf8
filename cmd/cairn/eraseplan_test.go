package main

import (
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// The command resumes an erasure that was requested elsewhere, if the reason identifies it.
func TestErase_RepeatsByRow(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.goneAfter(func() {})
	n.ok(t, "", "append", "user-1", "--type", "Registered", "--data", `{"mail":"eva"}`)
	n.ok(t, "", "append", "user-2", "--type", "Registered", "--data", `{"mail":"bo"}`)
	n.ok(t, `{"name":"mail","match":{"types":["Registered"]},"key":"event.data.mail"}`, "projection", "apply", "-f", "-")
	e, err := n.client.Erase(t.Context(), client.ErasureRequest{Projection: "mail", Row: "eva", WholeStreams: true, Reason: "r", By: "colleague"})
	if err != nil {
		t.Fatal(err)
	}
	const row = "--projection mail --whole-streams --yes --wait --row "
	out := n.says("erase --reason r " + row + "eva")
	for _, want := range []string{"verified: ", "cannot confirm that it was for this row", "--certificate " + e.ID} {
		n.expect(out, want)
	}
	if code, _, errs := n.run(t, "", strings.Fields("erase --reason other "+row+"ewa")...); code != 1 || !strings.Contains(errs, "no such events") {
		t.Errorf("a mistyped key with a new reason: exit %d, %s", code, errs)
	}

	n.add("user-1", "Mailed") // is reported, but not erased on the evidence of a reason alone
	n.eraseFails(t, row+"eva", "still have data (1,")
	n.erase(t, "--stream", "user-1")
	n.expect(n.says("erase --reason r "+row+"eva"), "verified: ")

	if out := n.says("erase --reason r " + row + "bo"); strings.Contains(out, e.ID) {
		t.Errorf("another row resumed the erasure:\n%s", out)
	}
	n.eraseFails(t, row+"ewa", "several erasures have this reason")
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
