package agents

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
)

func wantText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, want := range parts {
		if !strings.Contains(got, want) {
			t.Errorf("got %s\nwant it to contain %q", got, want)
		}
	}
}

// allPages calls read_state until its result has no cursor.
func (a *agent) allPages(args arguments) string {
	text := a.ask("read_state", args)
	cursor := regexp.MustCompile(`(?m)cursor=(\S+?)\.?$`).FindStringSubmatch(text)
	if cursor == nil {
		return text
	}
	args["cursor"] = cursor[1]
	return text + a.allPages(args)
}

func TestReadState_DecisionsAndLists(t *testing.T) {
	n := node(t)
	a := overHTTP(t, n, "")
	for i := range 40 { // too large for one result
		n.Add(event.Event{Stream: fmt.Sprint("task-", i), Type: "Added", Data: fmt.Appendf(nil, `{"title":"Übersetze %d","text":"%0500d"}`, i, 0)})
	}
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.DefineProjection(t.Context(), "task", []byte(`{}`)); err != nil {
		t.Fatal(err)
	}
	decided := func(record string) uint64 {
		return n.Add(event.Event{Stream: "task-1", Type: "Claimed", Data: []byte(`{"by":"ann"}`), Meta: []byte(`{"decided_on":` + record + `}`)})
	}
	position := decided(`{"query":{"category":"task"}}`)
	wantText(t, a.ask("find_events", arguments{"position": position}), fmt.Sprint("before_event=", position))
	text := a.allPages(arguments{"before_event": fmt.Sprint(position)})
	wantText(t, text, "Selected events: 40.")
	if got := strings.Count(text, " Added "); got != 40 {
		t.Errorf("got %d events, want 40", got)
	}
	wantText(t, a.ask("read_state", arguments{"before_event": fmt.Sprint(position), "stream": "task-1"}), "at version 1:")
	position = decided(`{"row":{"projection":"task","key":"task-1"}}`)
	wantText(t, a.ask("read_state", arguments{"before_event": fmt.Sprint(position)}), "The row was:\n| {\"by\":\"ann\"")

	for search, want := range map[string]int{"übersetze": 40, "übersetze 1": 11, "absent": 0} {
		text := a.allPages(arguments{"projection": "task", "where": fmt.Sprintf("nocase(state.title).contains(nocase(%q))", search)})
		wantText(t, text, fmt.Sprintf("Matching rows: %d.", want))
		if got := strings.Count(text, "| task-"); got != want {
			t.Errorf("%s: got %d rows, want %d", search, got, want)
		}
	}
}
