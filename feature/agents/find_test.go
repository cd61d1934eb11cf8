package agents

import (
	"regexp"
	"strings"
	"testing"

	"cairn/event"
)

func TestFind_ReportsUnsearchedEvents(t *testing.T) {
	n := node(t)
	n.Add(event.Event{Stream: "a-1", Type: "Opened", Data: []byte(`{"text":"hello"}`)})
	for range maxScanned + maxLines {
		n.Add(event.Event{Stream: "a-1", Type: "Said", Data: []byte(`{}`)})
	}
	a := overHTTP(t, n, "")
	for wait := range 2 {
		args := arguments{"stream": "a-1", "types": []string{"Opened"}, "wait": wait}
		got := a.ask("find_events", args)
		hint := regexp.MustCompile(`not searched.*before=(\d+)`).FindStringSubmatch(got)
		if hint == nil || strings.Contains(got, "No such event") {
			t.Fatalf("wait %d: %s", wait, got)
		}
		args["before"] = hint[1]
		if got := a.ask("find_events", args); !strings.Contains(got, "hello") || strings.Contains(got, "before=") {
			t.Errorf("after following the hint: %s", got)
		}
	}
}
