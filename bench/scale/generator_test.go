package main

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
)

// sentEvent is an event of an append as a node sees it.
type sentEvent struct {
	ID, Stream, Type string
	Data             json.RawMessage
	Tags             []string
}

func decodeBody(t *testing.T, body []byte) []sentEvent {
	t.Helper()
	var a struct{ Events []sentEvent }
	if err := json.Unmarshal(body, &a); err != nil {
		t.Fatalf("%v: %.200s", err, body)
	}
	return a.Events
}

func TestGenerator_StreamsTagsAndSizes(t *testing.T) {
	const events = 40_000
	g := newGenerator([]int{20_000, events})
	perStream := map[string]int{}
	ids := map[string]bool{}
	var body []byte
	for n := range events / batchEvents {
		body = g.batch(body, n)
		sent := decodeBody(t, body)
		if len(sent) != batchEvents {
			t.Fatalf("append %d has %d events", n, len(sent))
		}
		for _, e := range sent {
			if len(e.Tags) != 2 || !strings.HasPrefix(e.Tags[0], "customer:") || !strings.HasPrefix(e.Tags[1], "region:") {
				t.Fatalf("tags %q", e.Tags)
			}
			if got := len(e.Data); got != eventSize || !slices.Contains([]string{"Opened", "ItemAdded", "Closed"}, e.Type) {
				t.Fatalf("%d bytes of data, type %q", got, e.Type)
			}
			if u, err := uuid.Parse(e.ID); err != nil || u.Version() != 4 || ids[e.ID] {
				t.Fatalf("ID %q is malformed or repeated", e.ID)
			}
			ids[e.ID] = true
			perStream[e.Stream]++
		}
	}
	for step := range 2 {
		for i := range hundreds {
			name := string(appendHundred(nil, step, i))
			if got := perStream[name]; got != hundredSize {
				t.Errorf("%s has %d events", name, got)
			}
			delete(perStream, name)
		}
	}
	if got, want := len(perStream), events/10; got != want {
		t.Errorf("%d streams, want %d", got, want)
	}
	maps.DeleteFunc(perStream, func(name string, _ int) bool { return !strings.HasPrefix(name, "session-") })
	if got, want := len(perStream), events/10/3; got != want {
		t.Errorf("%d sessions, want %d", got, want)
	}
}

func TestGenerator_SameAppendEveryTime(t *testing.T) {
	first := newGenerator([]int{20_000}).batch(nil, 77)
	again := newGenerator([]int{20_000}).batch(nil, 77)
	other := newGenerator([]int{20_000}).batch(nil, 78)
	if string(first) != string(again) || string(first) == string(other) {
		t.Error("append 77 is not the same twice, or the same as append 78")
	}
}

func TestGenerator_SortedIDsCoverTheWholeRange(t *testing.T) {
	const digits = "0123456789abcdef"
	g := newGenerator([]int{20_000})
	g.sorted = len(digits)
	firstDigits := func(n int) string {
		var found []byte
		for _, e := range decodeBody(t, g.batch(nil, n)) {
			found = append(found, e.ID[0])
		}
		slices.Sort(found)
		return string(slices.Compact(found))
	}
	for n, want := range digits {
		if got := firstDigits(n); got != string(want) {
			t.Errorf("the IDs of append %d start with one of %q, want only %q", n, got, want)
		}
	}
	if got := firstDigits(g.sorted); got != digits {
		t.Errorf("the IDs of the first unsorted append start with one of %q, want all digits", got)
	}
}

func TestDueHundreds_SpreadOverTheWholeLoad(t *testing.T) {
	for _, events := range []int{20_000, 1_000_000, 20_000_000} {
		count, last := [hundreds]int{}, 0
		for n := range events/batchEvents + 10 {
			for _, i := range dueHundreds(n, events) {
				count[i]++
				last = n
			}
		}
		for i, got := range count {
			if got != hundredSize {
				t.Errorf("of %d events stream %d has %d", events, i, got)
			}
		}
		if batches := events / batchEvents; last < batches*99/100 || last >= batches {
			t.Errorf("the last one is in append %d of %d", last, batches)
		}
	}
}

func TestGenerator_Single(t *testing.T) {
	events := decodeBody(t, newGenerator(nil).single())
	if len(events) != 1 || events[0].Stream != "single" || len(events[0].Tags) != 2 || len(events[0].Data) != eventSize {
		t.Errorf("%+v", events)
	}
}
