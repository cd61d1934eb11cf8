package removal_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/backup"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

const callsByEmail = `{"match":{"category":"call"},"key":"event.data.email","init":{"n":0},"when":{"Ended":"{'n': state.n + 1}"}}`

// A field leaves the extracts once the period has passed since its last reader left the catalog, also if the leader changes.
func TestExtractReducer_UnreadFields(t *testing.T) {
	const period = 24 * time.Hour
	leaves := map[string]func(*testing.T, *Ledger, *Node){
		"deleted": func(t *testing.T, l *Ledger, m *Node) {
			Decided(t, m, l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "callers"})))
		},
		"redefined without deleted events": func(t *testing.T, l *Ledger, m *Node) {
			Define(t, l, m, "callers", strings.Replace(callsByEmail, "email", "phone", 1))
		},
	}
	for name, leave := range leaves {
		for _, changesLeader := range []bool{false, true} {
			m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
			defer m.Close()
			Outcomes(t, m, l.Logs)
			Define(t, l, m, "callers", callsByEmail)
			Define(t, l, m, "minutes", minutesTotal)
			ended := One("call-1", "Ended", func(e *event.Event) { e.Data = []byte(`{"minutes":12,"email":"zq@xv.example"}`) })
			c := truncatedCall{m, l, Decided(t, m, l.Add(Appended(ended))).First}
			Deleted(t, l, m, removal.DeleteTarget{Stream: "call-1"})
			PermitDeletionWipes(t, l, m, func() {})

			r := new(removal.ExtractReducer)
			now := m.Time()
			expectAfter := func(d time.Duration, wantsAddress bool) {
				t.Helper()
				now = max(now, m.Time()) + int64(d)
				if err := r.Observe(m.Machine, now, period); err != nil {
					t.Fatal(err)
				}
				stepReducer(t, l, m, r)
				if got := c.extract(t); strings.Contains(got, "zq@") != wantsAddress || !strings.Contains(got, `"minutes":12`) {
					t.Fatalf("%s (new leader: %v): extract = %q, want the minutes, and the address: %v", name, changesLeader, got, wantsAddress)
				}
			}
			expectAfter(2*period, true)
			leave(t, l, m)
			if changesLeader {
				r = new(removal.ExtractReducer)
				now = m.Time()
			}
			expectAfter(0, true)
			expectAfter(period-time.Second, true)
			expectAfter(time.Second, false)
			ExpectState(t, m, "minutes", "all", rows.Moment{}, `{"n":12}`)
		}
	}
}

// The fields of a deleted projection leave all files of a node.
func TestDelete_RemovesFieldsOfDeletedProjection(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Define("callers", callsByEmail)
	w.Ask(t, "POST", "/v1/streams/call-1/events", `{"type":"Ended","data":{"email":"zq@xv.example"}}`, nil)
	w.Delete("call-1")
	w.AwaitRemoved()
	w.Ask(t, "DELETE", "/v1/projections/callers", "", nil)
	eventually.True(t, "the erasure of the extract", func() bool {
		position := w.Machine().Erasures().NewestPosition()
		return position > 0 && w.Machine().Storage().WipedPosition() >= position
	})
	w.Stop()
	nodetest.ExpectNoTrace(t, w.Options.Dir, "zq@xv.example")
	nodetest.WantWhole(t, w.Options.Dir)
}

// A restore must not take a reduced extract for the original one, even if the backup ends before the reduction's erasure.
func TestRestore_DuringReduction(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Parts().Eraser.Close()
	eraser := w.Parts().Eraser.ByHand()
	truncateCalls(t, w)
	_, withTotal := w.Machine().Applied()
	permitDeletions(t, w, eraser)
	w.Ask(t, "DELETE", "/v1/projections/minutes", "", nil)
	_, withoutTotal := w.Machine().Applied()

	var r removal.ExtractReducer
	if err := r.Observe(w.Machine(), w.Machine().Time(), 0); err != nil {
		t.Fatal(err)
	}
	err := r.Step(t.Context(), w.Machine(), time.Hour, func(commands []event.Command) error { return eraser.Propose(t.Context(), commands[0]) })
	if err != nil {
		t.Fatal(err)
	}

	saved, _ := w.Save()
	past, _ := nodetest.RestoreTo(t, "n2", saved, withoutTotal)
	expectRow(t, past, "callers", "call-2", `{"email":"call-2@xv.example"}`)
	files, from, err := backup.Open(t.Context(), saved)
	if err != nil {
		t.Fatal(err)
	}
	_, err = backup.Restore(t.Context(), backup.RestoreOptions{
		FS: vfs.Default, FromFS: files, From: from, Data: filepath.Join(t.TempDir(), "data"), NodeID: "n3", Raft: "127.0.0.1:7071", Now: time.Now,
		Position: withTotal,
	})
	if uncovered, ok := errors.AsType[*backup.UncoveredError](err); !ok || uncovered.Projection != "minutes" {
		t.Errorf("restore with a total that read the removed field = %v, want an error that names it", err)
	}
}
