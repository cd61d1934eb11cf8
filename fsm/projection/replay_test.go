package projection

import (
	"encoding/json"
	"fmt"
	"testing"

	"cairn/event"
)

// A replay parses each distinct definition once, however many erasures repeat it, and compiles only the current one.
func TestReplay_CompilesOnlyCurrentDefinitions(t *testing.T) {
	const releases, erasures = 5, 3
	c := NewCatalog()
	position := uint64(0)
	sources := map[*source]bool{}
	replay := func(stream, typ string, body any) {
		t.Helper()
		position++
		data, err := json.Marshal(body)
		if err == nil {
			c, err = c.Replay(&event.Event{Position: position, Stream: stream, Type: typ, Data: data})
		}
		if err != nil {
			t.Fatalf("%s at position %d: %v", typ, position, err)
		}
		sources[c.Newest("sums").source] = true
	}
	for release := range releases {
		definition := fmt.Appendf(nil, `{"when":{"*":"{'n': %d}"},"guards":{"*":[{"rule":"event.type != 'Closed'"}]},"init":{"n":0}}`, release)
		body := event.ProjectionDefined{Name: "sums", Definition: definition, Engine: Engine, Version: event.ClusterVersionNewest, KeepsDeleted: true}
		for erasure := range erasures + 1 {
			if erasure > 0 {
				body.Replaces = c.Newest("sums").ID
				replay(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{Projections: []string{"sums"}})
				body.Refolds = position
			}
			replay(event.StreamProjections, event.TypeProjectionDefined, body)
			replay(event.StreamProjections, event.TypeProjectionLive, event.ProjectionLive{Name: "sums", Generation: position})
		}
	}
	if err := c.Compile(); err != nil {
		t.Fatal(err)
	}

	if len(sources) != releases {
		t.Errorf("%d definitions were parsed, want %d", len(sources), releases)
	}
	for s := range sources {
		if got, want := s.compiled != nil, s == c.Newest("sums").source; got != want {
			t.Errorf("%s is compiled: %v, want %v", s.text, got, want)
		}
	}
}

func TestCompile_ReportsReplayedDefinition(t *testing.T) {
	e := &event.Event{Position: 1, Stream: event.StreamProjections, Type: event.TypeProjectionDefined}
	e.Data = fmt.Appendf(nil, `{"name":"sums","definition":{"key":"unknown()"},"engine":%d}`, Engine)
	if _, err := NewCatalog().With(e); err == nil {
		t.Error("With accepts an invalid expression")
	}
	c, err := NewCatalog().Replay(e)
	if err != nil {
		t.Fatal(err)
	}
	if c.Compile() == nil {
		t.Error("Compile accepts an invalid expression")
	}
}
