package main

import (
	"strings"
	"testing"

	"cairn/event"
)

// The table shows agent conversations readably, whichever framework wrote them.
func TestRead_Conversation(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	var events []event.Event
	for _, meta := range []string{
		`{"said":[{"who":"user","text":"A train?\nTo Lisbon."}]}`,
		`{"said":[]}`,
		`{"said":[{"who":"planner","tool":"find","text":"{}","model":"m-1","duration":"1.2s"},{"who":"tool","tool":"find","text":"9:05","duration":"80ms"}]}`,
		`{"said":"nothing"}`, `{"said":[{"text":"x"}]}`, `{"said":null}`, `{}`,
	} {
		e := caused("chat-7", "Saved", "", "")
		e.Meta, e.Data = []byte(meta), []byte(`{"n":1}`)
		events = append(events, e)
	}
	f.Add(events...)
	want := []string{"DATA", "user: A train? To Lisbon.", "", `planner calls find {} (m-1, 1.2s) · find returns 9:05 (80ms)`,
		`{"n":1}`, `{"n":1}`, `{"n":1}`, `{"n":1}`}
	for _, args := range [][]string{{"read", "chat-7"}, {"trace", "order-7"}, {"tail", "chat-7", "--from-start", "--limit", "7"}} {
		lines := strings.Split(strings.TrimRight(f.ok(t, "", append(args, "-o", "text")...), "\n"), "\n")
		for i, line := range lines {
			if len(lines) != len(want) || !strings.HasSuffix(line, want[i]) || strings.Contains(line, `"n"`) != strings.Contains(want[i], `"n"`) {
				t.Errorf("%s: line %d of %d is %q, want %q", args[0], i, len(lines), line, want[i])
			}
		}
		if got := f.ok(t, "", append(args, "-o", "json")...); strings.Count(got, `"data":{"n":1}`) != 7 {
			t.Errorf("%s: %s", args[0], got)
		}
	}
}

// A message is found once, in its original event, even if the data is compressed or later checkpoints repeat it.
func TestFind_Conversation(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.Add(
		event.Event{Stream: "langgraph-7", Type: "CheckpointSaved", Data: []byte(`{"bytes":"eAEr"}`), Meta: []byte(`{"said":[{"who":"user","text":"To Lisbon?"}]}`)},
		event.Event{Stream: "langgraph-8", Type: "CheckpointSaved", Data: []byte(`{"value":["To Lisbon?"]}`), Meta: []byte(`{"said":[{"who":"lisbon","text":"Yes."}]}`)},
		event.Event{Stream: "trip-9", Type: "Booked", Data: []byte(`{"to":"Lisbon"}`), Meta: []byte(`{"said":[{"who":"planner","text":"Booked."}]}`)},
	)
	got := f.ok(t, "", "find", "lisbon", "-o", "text")
	if !strings.Contains(got, "user: To Lisbon?") || strings.Contains(got, "eAEr") || strings.Contains(got, "langgraph-8") || !strings.Contains(got, "trip-9") {
		t.Errorf("%s", got)
	}
}
