package fsm_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
)

// After a crash, the stored rows of a build can be ahead of the entries that are replayed. A deletion may then have removed
// the stopped row for which an activation was rejected.
func TestTakeOver_ReplayRepeatsRejection(t *testing.T) {
	const guarded = `{"when":{"Paid":"{'share': event.data.amount}"},"guards":{"Paid":[{"rule":"true"}]}}`
	l, m, replaying := NewLedger(t), OpenMachine(t, vfs.NewMem(), nil), OpenMachine(t, vfs.NewMem(), nil)
	defer func() { _, _ = m.Close(), replaying.Close() }()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "shares", guarded)
	redefinition, err := rows.DefineCommand(m.Machine, "shares", []byte(strings.Replace(guarded, "event.", "1 / event.", 1)))
	if err != nil {
		t.Fatal(err)
	}
	id := Decided(t, m, l.Add(redefinition)).First
	Decided(t, m, l.Add(Appended(Amount("a-1", "Paid", "0"))))
	replaying.Folds().Stop()
	Outcomes(t, replaying, l.Logs)

	activation := l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionLive, map[string]any{
		"name": "shares", "generation": id, "built": id, "checked_through": map[string]uint64{"shares": id},
	}))
	want := Decided(t, m, activation)
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	ahead := fold.Batch{Catalog: m.Catalog(), Generation: m.Catalog().Newest("shares"), Store: replaying.RawIndex(), Log: m.RawLog()}
	ahead.Deletions = m.Deletions()
	if err := ahead.FoldUpTo(m.RawLog(), m.Position(), func(uint64) {}); err != nil {
		t.Fatal(err)
	}
	if got := Decided(t, replaying, activation); got.Code != event.Refused || got.Reason != want.Reason {
		t.Errorf("replayed activation: got %+v, want the rejection %+v", got, want)
	}
	if got := replaying.Folds().Reached(id); got != m.Position() {
		t.Errorf("the build resumes after position %d, want its stored cursor %d, so that no event is folded twice", got, m.Position())
	}
}
