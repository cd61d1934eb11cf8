package agents

import (
	"regexp"
	"strings"
	"testing"

	"cairn/client"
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

func TestFind_RenamedType(t *testing.T) {
	n := node(t)
	n.Add(event.Event{Stream: "a-1", Type: "Done", Data: []byte(`{"text":"hello"}`)})
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const rename = `{"schema":{},"renamed":"Completed","upcast":"data","examples":[{"old":{},"new":{}}]}`
	if _, err := c.RegisterSchema(t.Context(), "Done", 1, []byte(rename)); err != nil {
		t.Fatal(err)
	}
	a := overHTTP(t, n, "")
	for _, name := range []string{"Done", "Completed"} {
		for _, stream := range []string{"a-1", "a-*"} {
			if got := a.ask("find_events", arguments{"stream": stream, "types": []string{name}}); !strings.Contains(got, "hello") {
				t.Errorf("%s in %s: got %s, want the event", name, stream, got)
			}
		}
		if got := a.ask("describe_log", arguments{"about": name}); !strings.Contains(got, "hello") || !strings.Contains(got, "Schema 1") {
			t.Errorf("about %s: got %s, want the schema and the event", name, got)
		}
	}
}

func TestFind_WarnsOfPattern(t *testing.T) {
	got := overHTTP(t, node(t), "").ask("find_events", arguments{"tags": []string{"acme*"}})
	if want := `the tag "acme*" is not a pattern`; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDescribe_ShowsVersionOfAgent(t *testing.T) {
	n := node(t)
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i, schema := range []string{
		`{"schema":{"description":"in euros"}}`,
		`{"schema":{"description":"in cents"},"upcast":"{'n': data.n * 100}","downcast":"{'n': data.n / 100}","unnamed":1,"examples":[{"old":{"n":1},"new":{"n":100}}]}`,
	} {
		if _, err := c.RegisterSchema(t.Context(), "Quoted", uint32(i+1), []byte(schema)); err != nil {
			t.Fatal(err)
		}
	}
	got := overHTTP(t, n, "").ask("describe_log", arguments{"about": "Quoted"})
	if !strings.Contains(got, "Schema 1 of the type. You read and append") || !strings.Contains(got, "in euros") || strings.Contains(got, "in cents") {
		t.Errorf("got %s, want only the schema in euros", got)
	}
}
