package groups

import (
	"testing"

	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

func TestNarrows(t *testing.T) {
	old := projection.Match{Category: "order", Types: []string{"A"}, Tags: []string{"x", "y"}}
	for _, m := range []struct {
		next projection.Match
		want bool
	}{
		{old, false}, {projection.Match{}, false},
		{projection.Match{Category: "order", Types: []string{"A", "B"}, Tags: []string{"x"}}, false},
		{projection.Match{Category: "cart"}, true}, {projection.Match{Types: []string{"B"}}, true}, {projection.Match{Tags: []string{"z"}}, true},
		{projection.Match{Streams: []string{"order-1"}}, true}, {projection.Match{StreamPrefix: "order-"}, true},
	} {
		if got := narrows(schema.Empty(), &old, &m.next); got != m.want {
			t.Errorf("%+v: %v", m.next, got)
		}
	}
}
