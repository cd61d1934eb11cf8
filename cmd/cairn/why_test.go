package main

import (
	"strings"
	"testing"
)

// A row that its projection has removed (ended) is not listed, but its history is readable.
func TestWhy_EndedRow(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "name: open\nwhen: {Placed: event.data}\nends: {Shipped: true}\n", "projection", "apply", "-f", "-")
	for _, typ := range []string{"Placed", "Shipped"} {
		f.ok(t, "", "append", "order-7", "--type", typ, "--data", `{"n":1}`)
	}
	if got := f.ok(t, "", "projection", "rows", "open"); got != "" {
		t.Errorf("rows: %s", got)
	}
	got := f.ok(t, "", "why", "order-7", "--projection", "open")
	if !strings.Contains(got, `"type":"Placed","changes":[{"path":"/n","new":1}]}`) || !strings.Contains(got, `"type":"Shipped","ended":true,"changes":[]}`) {
		t.Errorf("history: %s", got)
	}
	if got := f.ok(t, "", "why", "order-7", "--projection", "open", "-o", "text"); !strings.Contains(got, "the row was deleted") {
		t.Errorf("history: %s", got)
	}
	if code, _, errs := f.run(t, "", "why", "order-8", "--projection", "open"); code == 0 || !strings.Contains(errs, "order-8") {
		t.Errorf("a row that never was: exit %d, %s", code, errs)
	}
}

// A row keeps the effects of deleted events, and they are not attributed to other events.
func TestWhy_DeletedEvents(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "name: sum\nkey: \"'all'\"\ninit: {n: 0}\nwhen: {Paid: \"{'n': state.n + event.data.n}\"}\n", "projection", "apply", "-f", "-")
	for _, stream := range []string{"a-1", "a-2", "a-3", "a-4"} {
		f.ok(t, "", "append", stream, "--type", "Paid", "--data", `{"n":5}`)
	}
	for _, stream := range []string{"a-1", "a-3"} {
		if code, _, errs := f.run(t, "", "delete", stream, "--yes"); code != 0 {
			t.Fatal(errs)
		}
	}
	got := f.ok(t, "", "why", "all", "--projection", "sum", "-o", "text")
	if strings.Count(got, "/n ") != 2 || !strings.Contains(got, "/n 5 -> 10") || !strings.Contains(got, "/n 15 -> 20") {
		t.Errorf("history: %s", got)
	}
}

func TestWhy_Event(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "", "append", "budget", "--type", "Funded", "--data", `{"left":9}`)
	f.ok(t, "", "append", "task-1", "--type", "Added", "--data", `{"cost":5}`)
	f.ok(t, "", "append", "task-1", "--type", "Claimed", "--id", "c", "--data", `{"by":"ann"}`, "--meta", `{"decided_on":{"streams":["task-1","budget"]}}`)
	f.ok(t, "", "append", "task-1", "--type", "Released", "--compensates", "c")
	f.ok(t, "{name: task, match: {category: task}}", "projection", "apply", "-f", "-") // a YAML flow mapping
	shows := func(args string, parts ...string) {
		t.Helper()
		got := f.ok(t, "", strings.Fields(args)...)
		for _, want := range parts {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %s\nwant it to contain %q", args, got, want)
			}
		}
	}
	shows("why --event 4 -o text", `stream task-1: {"cost":5}`, `row task-1 of task: {"cost":5}`, "Compensated by event 5", "had 2 events", "Funded")
	shows("why --event 4", `{"as_of":3,`, "\n"+`{"position":2,`)
	shows("why --event 2 -o text", "stream budget: none", "did not record")
	if code, _, errs := f.run(t, "", "delete", "budget", "--yes"); code != 0 {
		t.Fatal(errs)
	}
	shows("why --event 4 -o text", "Deleted since: 1 event.")
	for _, wrong := range []string{"why task-1 --event 4", "why --event 0", "why --event 99", "why task-1 --raw"} {
		if code, _, _ := f.run(t, "", strings.Fields(wrong)...); code == 0 {
			t.Errorf("%s: got exit code 0, want a failure", wrong)
		}
	}
}
