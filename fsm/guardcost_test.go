package fsm_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	. "cairn/fsm/fsmtest"
)

// An append's outcome reports the work spent on checking invariants (guards) only if it is high and the cluster version supports
// the field.
func TestApply_GuardCost(t *testing.T) {
	for _, c := range []struct {
		version uint32
		numbers int
		costs   bool
	}{{event.ClusterVersionTeams, 100, true}, {event.ClusterVersionTeams, 3, false}, {event.ClusterVersionTeams - 1, 100, false}} {
		l, m := NewLedgerAt(t, c.version), OpenMachine(t, vfs.NewMem(), nil)
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "pairs", `{"when":{"*":"{}"},"guards":{"*":[{"rule":"event.data.all(a, event.data.all(b, a == b))"}]}}`)
		a := One("a", "T", func(e *event.Event) { e.Data = []byte("[1" + strings.Repeat(",1", c.numbers-1) + "]") })
		if o := Decided(t, m, l.Add(Appended(a))); !o.OK() || (o.GuardCost > 0) != c.costs {
			t.Errorf("%+v: %+v", c, o)
		}
	}
}
