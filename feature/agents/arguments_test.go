package agents

import (
	"encoding/json"
	"strings"
	"testing"

	"cairn/event"
)

// JSON Schema treats 1.0 as an integer, and models do send such values.
func TestArguments_Integers(t *testing.T) {
	n := node(t)
	n.Add(event.Event{Stream: "a-1", Type: "Said", Data: []byte(`{"text":"hello"}`)})
	a := overHTTP(t, n, "")
	for _, args := range []arguments{
		{"stream": "a-1", "wait": json.Number("1.0"), "after": json.Number("1.0")},
		{"position": json.Number("2.0"), "skip": json.Number("0e0")},
	} {
		if got := a.ask("find_events", args); !strings.Contains(got, "hello") {
			t.Errorf("%v: %s", args, got)
		}
	}
	if got, _ := a.try("find_events", arguments{"wait": 1.5}); !strings.Contains(got, "wait: must be a whole number") {
		t.Errorf("1.5: %s", got)
	}
}

func TestArguments_Empty(t *testing.T) {
	a := overHTTP(t, node(t), "?append=a-*")
	add := arguments{"as": "ann", "looked_at": "", "tags": []string{""}, "because": "", "events": []arguments{
		{"stream": "a-1", "type": "Said", "data": json.RawMessage(`{"text":"","list":[""],"n":1.10}`), "tags": "", "undoes": ""},
		{"stream": "a-1", "type": "Left", "data": ""},
	}}
	if got, failed := a.try("append_events", add); !failed || !strings.Contains(got, "looked_at") {
		t.Errorf("with an empty required argument: %s", got)
	}
	add["looked_at"] = "1"
	a.ask("append_events", add)
	if got := a.ask("find_events", nil); !strings.Contains(got, `{"text":"","list":[""],"n":1.10}`) {
		t.Errorf("the event data has changed: %s", got)
	}
	for tool, names := range map[string]string{
		"find_events": "types tags correlation_id after before wait position skip",
		"read_state":  "projection key as_of why skip",
	} {
		args := arguments{"stream": "a-1"}
		want := a.ask(tool, args)
		for name := range strings.FieldsSeq(names) {
			args[name] = ""
		}
		if got := a.ask(tool, args); got != want {
			t.Errorf("%s: got %s, want %s", tool, got, want)
		}
	}
	if got, failed := a.try("find_events", arguments{"tag": ""}); !failed {
		t.Errorf("with an unknown argument: %s", got)
	}
}
