package fsm_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
)

// The background loop can skip a batch in which no event matches a projection. But the first batch also writes a marker, which states
// that the projection records the creation of every row (birth records). That batch must therefore always run.
func TestFold_FirstBatchIsNotSkipped(t *testing.T) {
	l, m := NewLedgerAt(t, event.ClusterVersionNewest), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	resume := m.StopFolds()
	Outcomes(t, m, l.Logs)
	define, err := rows.DefineCommand(m.Machine, "total", []byte(TotalDefinition))
	if err != nil {
		t.Fatal(err)
	}
	Outcomes(t, m, []*raft.Log{l.Add(define)})
	if err := resume(); err != nil {
		t.Fatal(err)
	}
	if marker, _, err := m.State().Row(fold.KeysOf(m.Catalog().Newest("total")).Births()); marker == nil || err != nil {
		t.Errorf("the marker is missing: %v", err)
	}
}
