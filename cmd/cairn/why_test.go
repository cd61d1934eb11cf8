package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/go-json-experiment/json"
	"pgregory.net/rapid"

	"cairn/client"
	"cairn/cmd/cairn/jsondiff"
	"cairn/event"
)

// anyMembers draws the members of a merge patch, nested to a depth.
func anyMembers(t *rapid.T, depth int) map[string]any {
	members := map[string]any{}
	for _, name := range []string{"a", "b", "c/d"} {
		switch rapid.IntRange(0, 5).Draw(t, name) {
		case 0:
			members[name] = nil
		case 1:
			members[name] = rapid.IntRange(0, 2).Draw(t, "number")
		case 2:
			members[name] = []any{rapid.IntRange(0, 2).Draw(t, "element"), "x"}
		case 3, 4:
			if depth > 0 {
				members[name] = anyMembers(t, depth-1)
			}
		}
	}
	return members
}

// What an event changes is what differs between the whole states before and after it.
func TestMergeData_SaysWhatDiffers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state := map[string]any{}
		whole := func() []byte {
			b, err := json.Marshal(state, json.Deterministic(true))
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
		for range 8 {
			data, err := json.Marshal(anyMembers(t, 2))
			if err != nil {
				t.Fatal(err)
			}
			before := whole()
			got, err := mergeData(state, &event.Event{Data: data})
			if err != nil {
				t.Fatal(err)
			}
			if want, err := jsondiff.Of(before, whole()); err != nil || jsondiff.Text(got) != jsondiff.Text(want) {
				t.Fatalf("%s merged into %s: %s; want %s", data, before, jsondiff.Text(got), jsondiff.Text(want))
			}
		}
	})
}

// A row that has ended is in no list, but its history can be read.
func TestWhy_EndedRow(t *testing.T) {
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

// A row keeps what it has counted of deleted events. No other event gets their share.
func TestWhy_DeletedEvents(t *testing.T) {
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

// An event costs what it touches, however much there is beside it.
func TestTouched(t *testing.T) {
	items := map[string]any{}
	for i := range 1000 {
		items[fmt.Sprint(i)] = i
	}
	got := affected(map[string]any{"items": items, "n": 1}, map[string]any{"items": map[string]any{"7": nil, "new": 1}, "m": 2})
	if want := (map[string]any{"items": map[string]any{"7": 7}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Who is interrupted stops at once, also in the middle of a page.
func TestWhy_Interrupted(t *testing.T) {
	f := accounts(t)
	c, err := client.New(client.Config{Nodes: []string{f.url}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, s := range []subject{{key: "account-42"}, {key: "account-42", projection: "account"}} {
		state, err := s.read(t.Context(), c, client.StateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var seen []error
		for _, err := range s.steps(ctx, c, &state) {
			seen = append(seen, err)
			cancel()
		}
		if len(seen) != 2 || seen[0] != nil || !errors.Is(seen[1], context.Canceled) {
			t.Errorf("%+v: steps ended with %v", s, seen)
		}
	}
}

// BenchmarkMergeData merges events that add a member each to a state with many.
func BenchmarkMergeData(b *testing.B) {
	state := map[string]any{}
	add := func(i int) {
		if _, err := mergeData(state, &event.Event{Data: fmt.Appendf(nil, `{"m%d":"some text"}`, i)}); err != nil {
			b.Fatal(err)
		}
	}
	for i := range 10_000 {
		add(i)
	}
	for i := 0; b.Loop(); i++ {
		add(i % 10_000)
	}
}
