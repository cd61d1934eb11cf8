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
	if got := f.ok(t, "", "why", "order-7", "--projection", "open", "-o", "text"); !strings.Contains(got, "the row ended") {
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
