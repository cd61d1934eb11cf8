package group

import (
	"errors"
	"testing"

	"cairn/event"
)

// If two clients change a group concurrently, the second change is rejected, even if it passed an earlier check.
func TestRegistry_Replaces(t *testing.T) {
	r := NewRegistry()
	define := func(position uint64, definition string, replaces uint64) error {
		c, err := event.SystemCommand(event.StreamGroups, event.TypeGroupDefined,
			event.GroupDefined{Name: "g", Definition: []byte(definition), NewMatch: true, Replaces: &replaces})
		if err != nil {
			t.Fatal(err)
		}
		e := c.Append.Events[0]
		e.Position = position
		next, err := r.With(&e)
		if err == nil {
			r = next
		}
		return err
	}
	for i, test := range []struct {
		definition string
		replaces   uint64
		refused    bool
	}{
		{`{"match":{"types":["A"]}}`, 7, true},
		{`{"match":{"types":["A"]}}`, 0, false}, // at position 3
		{`{"match":{"types":["A","B"]}}`, 0, true},
		{`{"match":{"types":["A","B"]}}`, 3, false},
		{`{"match":{"types":["A","C"]}}`, 3, true},
	} {
		err := define(uint64(i+2), test.definition, test.replaces)
		if refused := errors.As(err, new(*event.Refusal)); refused != test.refused || err != nil && !refused {
			t.Errorf("%s instead of that at %d: %v", test.definition, test.replaces, err)
		}
	}
}
