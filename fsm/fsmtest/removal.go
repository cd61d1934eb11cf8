package fsmtest

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/fsm/removed"
)

// LedgerProjection sums the amounts of Paid events, and joins their names. So a row shows which payloads were folded into it.
const LedgerProjection = `{"match":{"category":"account"},"key":"event.stream","init":{"sum":0,"names":""},
 "when":{"Paid":"{'sum': state.sum + event.data.amount, 'names': state.names + event.data.name}"}}`

// Paid returns an append of one event for LedgerProjection. name is used as the event ID and in the data.
func Paid(stream, name string) event.Append {
	return One(stream, "Paid", WithID(name), func(e *event.Event) { e.Data = []byte(`{"amount":1,"name":"` + name + `"}`) })
}

// Erasing plans the erasure of the payloads at positions, as a node does, and returns its command.
func Erasing(t Failer, m *Node, positions ...uint64) event.Command {
	t.Helper()
	p, err := m.PlanErasure(context.Background(), removal.EraseTarget{Positions: positions})
	if err != nil {
		t.Fatalf("plan: %v", err)
	}
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: "test", Positions: p.Positions, Projections: p.Projections, Through: p.AsOfPosition,
	})
	if err != nil {
		t.Fatalf("command: %v", err)
	}
	return c
}

// NextErasureToPermit returns the position of the latest erasure whose payloads no projection needs any more.
func NextErasureToPermit(m *Node) (through uint64) {
	for part := range m.Erasures().PartsAfter(0) {
		if part.Position < m.Catalog().ErasuresAppliedBefore() {
			through = part.Position
		}
	}
	return through
}

// Deleted applies the deletion of one target, which must be accepted.
func Deleted(t Failer, l *Ledger, m *Node, target removal.DeleteTarget) {
	t.Helper()
	for _, c := range Deleting(t, m, target) {
		if o := Decided(t, m, l.Add(c)); o.Code != event.Accepted {
			t.Fatalf("delete %+v: %+v", target, o)
		}
	}
}

// Deleting plans the deletion or truncation of streams, as a node does, and returns its commands.
func Deleting(t Failer, m *Node, targets ...removal.DeleteTarget) []event.Command {
	t.Helper()
	p, err := removal.PlanDeletion(context.Background(), m.Machine, targets...)
	if err != nil {
		t.Fatalf("plan: %v", err)
	}
	commands, err := p.Commands(event.History{Log: m.LogID()}, "test", "")
	if err != nil {
		t.Fatalf("commands: %v", err)
	}
	return commands
}

// AnyDeletion deletes or truncates random streams, in an entry that also contains appends.
func AnyDeletion(t *rapid.T, l *Ledger, m *Node, streams ...string) {
	var targets []removal.DeleteTarget
	for _, stream := range rapid.SliceOfNDistinct(rapid.SampledFrom(streams), 1, 2, rapid.ID).Draw(t, "deleted") {
		v := m.View(0)
		version, err := v.Version(stream)
		v.Close()
		if err != nil {
			t.Fatalf("%v", err)
		}
		target := removal.DeleteTarget{Stream: stream}
		if version > 0 && rapid.IntRange(0, 2).Draw(t, "a part") == 0 {
			target.BeforeVersion = rapid.Uint64Range(1, version).Draw(t, "before")
		}
		targets = append(targets, target)
	}
	commands := Deleting(t, m, targets...)
	if len(commands) == 0 {
		return
	}
	deposit := Stamped(t, m, Amount(rapid.SampledFrom(streams).Draw(t, "stream"), "Deposited", "3"))
	if rapid.Bool().Draw(t, "after an append") { // an append to one of the targets can invalidate the deletion
		commands = append([]event.Command{deposit}, commands...)
	}
	Outcomes(t, m, []*raft.Log{l.Add(append(commands, deposit)...)})
}

// PermitDeletionWipes allows deleted payloads to be wiped, as the leader does: it stores the fields that projections still
// read, and then appends the wipe permit. It calls between before each command. It returns false if there is nothing to
// permit or a concurrent change interfered.
func PermitDeletionWipes(t Failer, l *Ledger, m *Node, between func()) bool {
	t.Helper()
	_, through := m.Applied()
	found, err := removal.FindPermitCandidates(context.Background(), m.Machine, 0, through, time.Hour)
	if err != nil {
		t.Fatalf("look for deletions to release: %v", err)
	}
	if len(found.Positions) == 0 {
		return false
	}
	commands, err := found.ExtractCommands()
	if err != nil {
		t.Fatalf("extracts: %v", err)
	}
	last, err := found.PermitCommand()
	if err != nil {
		t.Fatalf("release: %v", err)
	}
	for _, c := range append(commands, last) {
		between()
		if o := Decided(t, m, l.Add(c)); o.Code != event.Accepted {
			if o.Code != event.NotNow {
				t.Fatalf("release: %+v", o)
			}
			return false
		}
	}
	return true
}

// PermitErasureWipes returns the entries that allow the payloads of the erasures up to position through to be overwritten.
func PermitErasureWipes(t Failer, l *Ledger, m *Node, through uint64) (entries []*raft.Log) {
	t.Helper()
	commands, err := removal.ErasurePermitCommands(context.Background(), m.Machine, removed.ErasedPart{ID: event.NewID(), Position: through})
	if err != nil {
		t.Fatalf("release erasures: %v", err)
	}
	for _, c := range commands {
		entries = append(entries, l.Add(c))
	}
	return entries
}

// Wipe overwrites the removable erased and deleted payloads in the machine's files. It reports whether there were any
// and their removal completed.
func Wipe(t Failer, m *Node) bool {
	t.Helper()
	through, since := m.Storage().WipeTarget()
	if _, durable := m.Durable(); since == 0 || durable < since || m.Storage().WipedPosition() >= through {
		return false
	}
	err := WipeSegments(m.Storage(), through)
	dropped := false
	if err == nil {
		dropped, err = m.Storage().DropDeletedRowHistory(context.Background(), through, fsm.AllRows)
	}
	if err == nil && dropped {
		err = m.Storage().RecordWiped(through, m.Storage().ReplacementCount())
	}
	if err != nil {
		t.Fatalf("wipe: %v", err)
	}
	return dropped
}

// WipeSegments removes both the erased and the deleted payloads up to position through from the segments.
func WipeSegments(storage *fsm.Storage, through uint64) error {
	if err := storage.WipeSegments(context.Background(), through); err != nil {
		return err
	}
	return storage.ReclaimSegments(context.Background(), through, storage.ReplacementCount(), nil)
}
