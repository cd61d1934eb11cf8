package fsm_test

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/internal/testutil/sample"
)

func compareState(t Failer, fs vfs.FS, dir string) []string {
	t.Helper()
	return CompareStateWith(t, fs, dir, MainGeneration+"/log")
}

// The state that Apply produces matches its log, regardless of when savepoints occur.
func TestStateCheck_AgreesWithApply(t *testing.T) {
	sample.Checks(t, 25)
	rapid.Check(t, func(t *rapid.T) {
		logs := rafted(anyEntries(t))
		logs = append(logs, memberRemoval(t, logs[len(logs)-1].Index+1, "node-8"))
		fs := vfs.NewMem()
		m := OpenMachine(t, fs, func(o *fsm.Options) { o.SavepointEvents = rapid.Uint64Range(5, 100).Draw(t, "savepoint every") })
		Outcomes(t, m, logs)
		if err := m.Close(); err != nil {
			t.Fatalf("close: %v", err)
		}
		if found := compareState(t, fs, "logs/main/gen-000001/state"); len(found) > 0 {
			t.Fatalf("found %q", found)
		}
	})
}

// The check finds each kind of state that does not follow from the log.
func TestStateCheck_FindsDifferences(t *testing.T) {
	logs, _ := script()
	logs = append(logs, memberRemoval(t, logs[len(logs)-1].Index+1, "node-8"))
	for name, change := range fsm.WrongStates {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			m := OpenMachine(t, fs, nil)
			Outcomes(t, m, logs)
			change(m.Machine)
			m.BeginSavepoint()
			m.AwaitSavepoint()
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
			found := compareState(t, fs, "logs/main/gen-000001/state")
			if len(found) != 1 || !strings.HasPrefix(found[0], name) {
				t.Errorf("found %q, want one about %s", found, name)
			}
		})
	}
}

// The check finds an event that is missing from a posting list of the stored index.
func TestStateCheck_FindsMissingPostings(t *testing.T) {
	logs, _ := script()
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	Outcomes(t, m, logs)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	// Build a second index in which one event has a different tag.
	x, _, err := index.Open(index.Options{FS: fs, Dir: "other"})
	if err != nil {
		t.Fatal(err)
	}
	m = OpenMachine(t, fs, nil)
	_, position := m.Applied()
	for p := uint64(1); p <= position; p++ {
		e := mustEvent(t, m, p)
		if p == 4 {
			e.Tags = []string{"z"}
		}
		x.Add(&e)
	}
	x.Freeze()
	if err := x.Commit(m.StateToSave()); err != nil {
		t.Fatal(err)
	}
	if err := x.Close(); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if found := compareState(t, fs, "other"); len(found) != 1 || !strings.HasPrefix(found[0], "tags:") {
		t.Errorf("found %q, want one about tags", found)
	}
}

// The check reports rows and row checkpoints that do not follow from the log.
func TestStateCheck_FindsWrongRows(t *testing.T) {
	for name, test := range map[string]struct {
		change func(m *Node, account, total fold.Keys) []index.Pair
		want   []string
	}{
		"nothing": {func(*Node, fold.Keys, fold.Keys) []index.Pair { return nil }, nil},
		"guarded row": {func(_ *Node, account, _ fold.Keys) []index.Pair {
			row := projection.Row{State: []byte(`{"balance":9}`), Events: 300, Last: 305}
			return []index.Pair{{Key: account.Row("a-1"), Value: row.Encode(nil)}}
		}, []string{`projection account: row "a-1": the state has {"balance":9} (events: 300, the last at position 305), but folding the log gives {"balance":600}`}},
		"missing row": {func(_ *Node, _, total fold.Keys) []index.Pair {
			return []index.Pair{{Key: total.Row("Deposited")}}
		}, []string{`projection total: row "Deposited": the state has nothing, but folding the log gives {"last":2,"n":300,"sum":600}`}},
		"index entry of another state": {func(_ *Node, _, total fold.Keys) []index.Pair {
			return []index.Pair{{Key: append(total.Prefix('i'), "\x00\x01Deposited"...), Value: []byte{9}}}
		}, []string{`projection total: row "Deposited": its index entries do not match its state`}},
		"row too many": {func(_ *Node, _, total fold.Keys) []index.Pair {
			return []index.Pair{{Key: total.Row("X"), Value: (&projection.Row{State: []byte(`{}`), Events: 1, Last: 2}).Encode(nil)}}
		}, []string{`projection total: row "X": the state has {} (events: 1, the last at position 2), but folding the log gives nothing`}},
		"event and kept state": {func(m *Node, account, total fold.Keys) []index.Pair {
			kept, _, _, err := m.RawIndex().Rows(account.OfRow(fold.KeptPrefix, "a-1"), nil, 1, nil)
			if err != nil || len(kept) != 1 {
				t.Fatalf("kept states %v, %v", kept, err)
			}
			return []index.Pair{{Key: kept[0].Key, Value: []byte("x")}, {Key: total.Event("Deposited", 9)}}
		}, []string{`projection account: row "a-1": its record for position 261 `, `projection total: row "Deposited": its record for position 9 `}},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			m := OpenMachine(t, fs, nil)
			l := NewLedger(t)
			Outcomes(t, m, l.Logs)
			Define(t, l, m, "account", AccountDefinition)
			Define(t, l, m, "total", `{"indexes":{"sum":["sum"]},`+TotalDefinition[1:])
			for range 3 {
				var a event.Append
				for range 100 {
					a.Events = append(a.Events, Amount("a-1", "Deposited", "2").Events...)
				}
				Decided(t, m, l.Add(Appended(a)))
			}
			_, position := m.Applied()
			if _, err := m.Row(context.Background(), "total", "Deposited", rows.Moment{}, position); err != nil { // waits until the projection has caught up
				t.Fatal(err)
			}
			m.BeginSavepoint() // flush, or in-memory changes would hide the direct writes
			m.AwaitSavepoint()
			account, _ := m.Catalog().Find("account")
			total, _ := m.Catalog().Find("total")
			if err := m.RawIndex().WriteRows(test.change(m, fold.KeysOf(account), fold.KeysOf(total))); err != nil {
				t.Fatal(err)
			}
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
			found := compareState(t, fs, StateOfFirst)
			if !slices.EqualFunc(found, test.want, strings.HasPrefix) {
				t.Errorf("found %q, want %q", found, test.want)
			}
		})
	}
}

// A crash may leave rows that were folded after a wipe permit, beside a savepoint that lacks it. Only then may history be missing.
func TestStateCheck_RowsAheadOfWipePermit(t *testing.T) {
	for name, test := range map[string]struct {
		isAhead, hasEndedRow bool
		differences          int
	}{
		"ahead with a deleted row":    {true, true, 0},
		"ahead without a deleted row": {true, false, 1},
		"not ahead":                   {false, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			m, l := OpenMachine(t, fs, nil), NewLedger(t)
			Outcomes(t, m, l.Logs)
			Define(t, l, m, "last", `{}`)
			position := Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "2")))).First
			g := m.Catalog().Newest("last")
			if err := m.Folds().WaitFolded(t.Context(), g, position); err != nil {
				t.Fatal(err)
			}
			m.BeginSavepoint()
			m.AwaitSavepoint()

			keys := fold.KeysOf(g)
			changes := []index.Pair{{Key: keys.Birth(position, "a-1")}}
			if test.isAhead {
				changes = append(changes, index.Pair{Key: keys.Cursor(), Value: binary.AppendUvarint(nil, position+2)})
			}
			if test.hasEndedRow {
				ended := append(binary.BigEndian.AppendUint64(keys.Prefix('x'), position+1), "a-1"...)
				changes = append(changes, index.Pair{Key: ended, Value: []byte{0}})
			}
			if err := errors.Join(m.RawIndex().WriteRows(changes), m.Close()); err != nil {
				t.Fatal(err)
			}
			if found := compareState(t, fs, StateOfFirst); len(found) != test.differences {
				t.Errorf("found %q, want %d differences", found, test.differences)
			}
		})
	}
}
