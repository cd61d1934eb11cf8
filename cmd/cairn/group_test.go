package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"cairn/event"
)

func TestGroup(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	ok := func(want string, args ...string) {
		t.Helper()
		if out := n.ok(t, "", append(args, "-o", "text")...); !strings.Contains(out, want) {
			t.Errorf("%q printed %s, without %q", args, out, want)
		}
	}
	for i := range 3 {
		n.append(event.Event{Stream: fmt.Sprint("order-", i), Type: "OrderPlaced", ID: fmt.Sprint(i)})
	}
	ok("mailer is active: 0 in flight, 3 waiting, 0 parked, the oldest from 2026-01-02T03:04:02Z\nevents after position 0 that match {\"types\":[\"OrderPlaced\"]}; delivered up to 0\n"+
		"ordered by stream; lease 24h; an event is parked after 1 attempt, and later events with its key continue\n",
		"group", "put", "mailer", "--type", "OrderPlaced", "--start", "beginning", "--lease", "24h", "--attempts", "1", "--on-failure", "skip")
	file := "name: billing\nmatch: {category: order}\nkey: tag:customer\nstart: 2\n---\nname: audit\nstart: now\n"
	if out := n.ok(t, file, "group", "put", "-f", "-", "-o", "text"); !strings.Contains(out, "events after position 2 ") || !strings.Contains(out, "audit is active") {
		t.Errorf("got %s", out)
	}
	ok("GROUP    STATE   UNDER WAY  WAITING  RETRYING  PARKED  OLDEST\naudit    active          0        0         0       0  -\nbilling  active          0        2         0       0  2026-01-02T03:04:03Z\n", "group", "list")
	ok("is paused", "group", "pause", "mailer")
	ok("mailer   paused", "group", "list")
	ok("delivers events again", "group", "resume", "mailer")
	out, errs := n.work(t, func() bool { return strings.Count(n.ok(t, "", "group", "parked", "mailer"), "\n") == 3 },
		"work", "mailer", "--parallel", "2", "--", "sh", "-c", "echo first >&2; echo no address >&2; exit 3")
	if out != "" || !strings.Contains(errs, "cairn: OrderPlaced at position 2 (order-0), attempt 1: no address\n") {
		t.Errorf("got %s%s", out, errs)
	}
	ok("order-2  OrderPlaced         1  ", "group", "parked", "mailer")
	ok("1 event is dropped", "group", "drop", "mailer", "2")
	ok("2 events are queued for redelivery", "group", "retry", "mailer", "--all")
	ok("0 in flight, 2 waiting, 0 parked", "group", "show", "mailer")
	ok("mailer delivers the events after position 3", "group", "seek", "mailer", "--after", "3")
	ok("1 waiting", "group", "show", "mailer")
	ok("mailer delivers the events from 2026-01-02T03:04:03Z on", "group", "seek", "mailer", "--from-time", "2026-01-02T03:04:03Z")
	ok("2 waiting", "group", "show", "mailer")
	ok(`match {"category":"order","types":["OrderPlaced"]}`, "group", "put", "billing", "--category", "order", "--type", "OrderPlaced", "--key", "tag:customer")
	ok("match {\"category\":\"order\",\"types\":[\"OrderPlaced\"]}; delivered up to 2\nordered by tag:customer; lease 5s; an event is parked after 20 ", "group", "put", "billing", "--lease", "5s")
	ok("lease 5s; an event is parked after 7 ", "group", "put", "billing", "--attempts", "7")
	ok("deleted group audit; to undo this, run:\n  cairn group put audit --key stream --lease 30s --attempts 20 --on-failure hold --start ", "group", "delete", "audit")
	for _, tt := range []struct {
		code int
		want string
		args string
	}{
		{1, `there is no group "audit"; 'cairn group list' lists them`, "show audit"},
		{1, "define a group with another name", "put mailer --key correlation_id"},
		{1, "lease", "put new --lease soon"},
		{2, "omit NAME", "put mailer -f mailer.yaml"},
		{2, "name a group", "put"},
		{2, "specify either positions or --all", "drop mailer"},
		{2, "specify either positions or --all", "drop mailer 2 --all"},
		{2, "specify exactly one of --after", "seek mailer"},
	} {
		if code, _, errs := n.run(t, "", append([]string{"group"}, strings.Fields(tt.args)...)...); code != tt.code || !strings.Contains(errs, tt.want) {
			t.Errorf("%s: exit %d, %s", tt.args, code, errs)
		}
	}
}

func TestTimer(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.ok(t, "", "append", "order-7", "--type", "PaymentTimedOut", "--at", "2h", "--idempotency-key", "k")
	for _, args := range [][]string{{"timer", "list"}, {"timer", "show", "k/0"}, {"timer", "cancel", "k/0"}} {
		if out := n.ok(t, "", append(args, "-o", "text")...); !strings.Contains(out, "PaymentTimedOut of order-7") {
			t.Errorf("%q printed %s", args, out)
		}
	}
}

// A delayed event is shown with its retry time, and an operator can retry it early.
func TestGroup_Delayed(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.append(event.Event{Stream: "order-a", Type: "OrderPlaced", ID: "a"})
	n.ok(t, "", "group", "put", "mailer", "--start", "beginning")
	show := func() string { return n.ok(t, "", "group", "show", "mailer", "-o", "text") }
	n.work(t, func() bool { return strings.Contains(show(), "waits for a retry") },
		"work", "mailer", "--again-in", "2d", "--", "sh", "-c", "echo the shop is closed >&2; exit 75")
	if out := show(); !strings.Contains(out, "'cairn group retry mailer --all'") || !strings.Contains(out, "OrderPlaced position 2 (order-a) until ") || !strings.Contains(out, "Z: the shop is closed\n") {
		t.Errorf("got %s", out)
	}
	if code, out, errs := n.run(t, "", "group", "parked", "mailer"); code != 0 || out != "" || !strings.Contains(errs, "1 other event waits for a retry") {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	if out := n.ok(t, "", "group", "retry", "mailer", "2", "-o", "text"); out != "1 event is queued for redelivery\n" || strings.Contains(show(), "for a retry") {
		t.Errorf("got %s, then %s", out, show())
	}
}

// Deleting a consumer group prints a shell command that recreates it. The group then resumes at its first unacknowledged event.
func TestGroup_DeletedByMistake(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	for _, id := range []string{"a", "b", "c"} {
		n.append(event.Event{Stream: "order-" + id, Type: "It's placed", ID: id, Tags: []string{"shop:1"}})
	}
	n.ok(t, "", "group", "put", "mailer", "--type", "It's placed", "--tag", "shop:1", "--start", "beginning", "--attempts", "1")
	show := func() string { return n.ok(t, "", "group", "show", "mailer", "-o", "text") }
	n.work(t, func() bool { return strings.Contains(show(), "0 in flight, 0 waiting, 1 parked") }, "work", "mailer", "--", "sh", "-c", `test "$CAIRN_KEY" != order-b`)
	before := show()
	_, back, _ := strings.Cut(n.ok(t, "", "group", "delete", "mailer", "-o", "text"), "run:\n  cairn ")
	words, err := exec.Command("sh", "-c", `printf '%s\n' `+back).Output()
	if err != nil {
		t.Fatal(err)
	}
	n.ok(t, "", strings.Split(strings.TrimSpace(string(words)), "\n")...)
	_, defined, _ := strings.Cut(before, "that match")
	if after := show(); !strings.Contains(after, "0 in flight, 2 waiting, 0 parked") || !strings.Contains(after, defined[:strings.Index(defined, ";")]) {
		t.Errorf("%s, then %s, then %s", before, back, after)
	}
}
