package removal_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

const (
	callerRows   = `{"match":{"category":"call"},"when":{"Ended":"{'email': event.data.email}"}}`
	minutesTotal = `{"match":{"category":"call"},"key":"'all'","init":{"n":0},"when":{"Ended":"{'n': state.n + event.data.minutes}"}}`
)

// reduceExtracts runs one step of r, and returns the number of its commands.
func reduceExtracts(t Failer, l *Ledger, m *Node, r *removal.ExtractReducer) (count int) {
	t.Helper()
	if err := r.Observe(m.Machine, m.Time(), 0); err != nil {
		t.Fatalf("observe the projections: %v", err)
	}
	return stepReducer(t, l, m, r)
}

// stepReducer is reduceExtracts without its call of Observe.
func stepReducer(t Failer, l *Ledger, m *Node, r *removal.ExtractReducer) (count int) {
	t.Helper()
	err := r.Step(context.Background(), m.Machine, time.Hour, func(commands []event.Command) error {
		count = len(commands)
		for _, c := range commands {
			if o := Decided(t, m, l.Add(c)); !o.OK() {
				return fmt.Errorf("rejected: %+v", o)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatalf("reduce extracts: %v", err)
	}
	return count
}

// expectRow waits until a row has the given state.
func expectRow(t *testing.T, w *nodetest.Node, projection, key, want string) {
	t.Helper()
	eventually.True(t, "the row "+want, func() bool {
		_, position := w.Machine().Applied()
		s, err := rows.NewReader(w.Machine()).Row(t.Context(), projection, key, rows.Moment{}, position)
		return err == nil && string(s.Row.State) == want
	})
}

// The fields that a truncation has retained for a stream's row leave the disk with the whole stream. A total keeps its own, and
// other streams keep theirs.
func TestDelete_RemovesFieldsRetainedAtTruncation(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	send := func(method, path, body string) {
		t.Helper()
		if status := w.Ask(t, method, path, body, nil); status >= 300 {
			t.Fatalf("%s %s: status %d", method, path, status)
		}
	}
	w.Define("callers", callerRows)
	w.Define("minutes", minutesTotal)
	w.Define("dropped", strings.Replace(callerRows, `"when"`, `"key":"'all'","when"`, 1))
	for stream, email := range map[string]string{"call-1": "zq@xv.example", "call-2": "kept@xv.example"} {
		send("POST", "/v1/streams/"+stream+"/events", `{"type":"Ended","data":{"minutes":12,"email":"`+email+`"}}`)
		send("POST", "/v1/streams/"+stream+"/events", `{"type":"Rated","data":{}}`)
		send("DELETE", "/v1/streams/"+stream+"?before=2", "")
	}
	w.AwaitRemoved()
	_, withDropped := w.Machine().Applied()
	send("DELETE", "/v1/projections/dropped", "")
	_, beforeDeletion := w.Machine().Applied()
	w.Compact()

	w.Delete("call-1")
	eventually.True(t, "the erasure of the larger extract", func() bool {
		position := w.Machine().Erasures().NewestPosition()
		return position > 0 && w.Machine().Storage().WipedPosition() >= position
	})
	nodetest.ExpectNowhere(t, w.Options.Dir, "zq@xv.example")

	from, _ := w.Save()
	past, _ := nodetest.RestoreTo(t, "n2", from, beforeDeletion)
	expectRow(t, past, "minutes", "all", `{"n":24}`)
	expectRow(t, past, "callers", "call-2", `{"email":"kept@xv.example"}`)
	files, from, err := backup.Open(t.Context(), from)
	if err != nil {
		t.Fatal(err)
	}
	_, err = backup.Restore(t.Context(), backup.RestoreOptions{
		FS: vfs.Default, FromFS: files, From: from, Data: filepath.Join(t.TempDir(), "data"), NodeID: "n3", Raft: "127.0.0.1:7071", Now: time.Now,
		Position: withDropped,
	})
	if uncovered, ok := errors.AsType[*backup.UncoveredError](err); !ok || uncovered.Projection != "dropped" {
		t.Errorf("restore with a total that read the removed field = %v, want an error that names it", err)
	}

	w.Stop()
	nodetest.ExpectNoTrace(t, w.Options.Dir, "zq@xv.example")
	if _, err := offline.Rebuild(t.Context(), offline.RebuildOptions{FS: vfs.Default, Dir: w.Options.Dir}); err != nil {
		t.Fatal(err)
	}
	nodetest.WantWhole(t, w.Options.Dir)
	w.Start()
	expectRow(t, w, "minutes", "all", `{"n":24}`)
	expectRow(t, w, "callers", "call-2", `{"email":"kept@xv.example"}`)
}

// truncatedCall is a machine with one call, whose first event is truncated and has an extract for a row and a total.
type truncatedCall struct {
	m        *Node
	l        *Ledger
	position uint64
}

func newTruncatedCall(t *testing.T, data string, define func(*Ledger, *Node)) truncatedCall {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	t.Cleanup(func() { _ = m.Close() })
	Outcomes(t, m, l.Logs)
	position := Decided(t, m, l.Add(Appended(One("call-1", "Ended", func(e *event.Event) { e.Data = []byte(data) })))).First
	Decided(t, m, l.Add(Appended(One("call-1", "Rated"))))
	define(l, m)
	Define(t, l, m, "callers", callerRows)
	Define(t, l, m, "minutes", minutesTotal)
	Deleted(t, l, m, removal.DeleteTarget{Stream: "call-1", BeforeVersion: 2})
	PermitDeletionWipes(t, l, m, func() {})
	return truncatedCall{m, l, position}
}

// extract returns the stored record of the truncated event's extract.
func (c truncatedCall) extract(t *testing.T) string {
	v := c.m.View(0)
	defer v.Close()
	value, _, err := v.State().Row(fold.ExtractPairs([]event.Extract{{Position: c.position}})[0].Key)
	if err != nil {
		t.Fatal(err)
	}
	return string(value)
}

// An extract is reduced only after the wipe permit of the whole deletion. It keeps the stored value behind a converted field.
func TestExtractReducer_KeepsStoredValues(t *testing.T) {
	c := newTruncatedCall(t, `{"seconds":720,"email":"zq@xv.example"}`, func(l *Ledger, m *Node) {
		PutSchema(t, l, m, "Ended", 1, `{"schema":{}}`)
		PutSchema(t, l, m, "Ended", 2, `{"schema":{},"upcast":"{'minutes': data.seconds / 60, 'email': data.email}",
			"examples":[{"old":{"seconds":60,"email":"a"},"new":{"minutes":1,"email":"a"}}]}`)
	})
	var r removal.ExtractReducer
	Deleted(t, c.l, c.m, removal.DeleteTarget{Stream: "call-1"})
	if count := reduceExtracts(t, c.l, c.m, &r); count > 0 {
		t.Fatalf("got %d commands before the wipe permit, want none", count)
	}
	PermitDeletionWipes(t, c.l, c.m, func() {})
	reduceExtracts(t, c.l, c.m, &r)
	if got := c.extract(t); strings.Contains(got, "zq@") || !strings.Contains(got, `"seconds":720`) || !strings.Contains(got, `"minutes":12`) {
		t.Errorf("extract = %q, want the seconds and the minutes, but not the address", got)
	}
	if count := reduceExtracts(t, c.l, c.m, new(removal.ExtractReducer)); count > 0 {
		t.Errorf("got %d commands from the next leader, want none", count)
	}
}

// A definition may rely on the fields of an extract, so it invalidates a reduction that was planned before it. The next leader
// completes a reduction that lacks its erasure.
func TestExtractReducer_Interrupted(t *testing.T) {
	c := newTruncatedCall(t, `{"minutes":12,"email":"zq@xv.example"}`, func(*Ledger, *Node) {})
	Deleted(t, c.l, c.m, removal.DeleteTarget{Stream: "call-1"})
	PermitDeletionWipes(t, c.l, c.m, func() {})
	proposeFirst := func(before func(), want event.OutcomeCode) {
		t.Helper()
		interrupted := errors.New("interrupted")
		var r removal.ExtractReducer
		if err := r.Observe(c.m.Machine, c.m.Time(), 0); err != nil {
			t.Fatal(err)
		}
		err := r.Step(t.Context(), c.m.Machine, time.Hour, func(commands []event.Command) error {
			before()
			if o := Decided(t, c.m, c.l.Add(commands[0])); o.Code != want {
				t.Errorf("outcome of the smaller extracts = %+v, want %v", o, want)
			}
			return interrupted
		})
		if !errors.Is(err, interrupted) {
			t.Fatalf("step = %v, want %v", err, interrupted)
		}
	}
	proposeFirst(func() { Define(t, c.l, c.m, "minutes", strings.Replace(minutesTotal, "state.n +", "1 + state.n +", 1)) }, event.NotNow)
	proposeFirst(func() {}, event.Accepted)
	if count := reduceExtracts(t, c.l, c.m, new(removal.ExtractReducer)); count != 1 || c.m.Erasures().Count() != 1 {
		t.Errorf("got %d commands and %d erased events, want only the erasure of the old batch", count, c.m.Erasures().Count())
	}
}

// A projection can hold back any wipe permit, so the permits of a stream's deletions arrive in any order. The reducer that has
// followed them must leave nothing for a new one, which examines all extracts.
func TestExtractReducer_AnyOrderOfPermits(t *testing.T) {
	t.Parallel()
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			c := newTruncatedCall(t, `{"minutes":1,"email":"kept@xv.example"}`, func(*Ledger, *Node) {})
			var deletions []uint64
			deleteCall := func(beforeVersion uint64) {
				Deleted(t, c.l, c.m, removal.DeleteTarget{Stream: "call-2", BeforeVersion: beforeVersion})
				_, position := c.m.Applied()
				deletions = append(deletions, position)
			}
			Decided(t, c.m, c.l.Add(Appended(One("call-2", "Rated"))))
			deleteCall(0)
			ended := One("call-2", "Ended", func(e *event.Event) { e.Data = []byte(`{"minutes":12,"email":"zq@xv.example"}`) })
			c.position = Decided(t, c.m, c.l.Add(Appended(ended))).First
			Decided(t, c.m, c.l.Add(Appended(One("call-2", "Rated"))))
			deleteCall(3)
			found, err := removal.FindPermitCandidates(t.Context(), c.m.Machine, 0, deletions[1], time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			extractCommands, err := found.ExtractCommands()
			if err != nil {
				t.Fatal(err)
			}
			for _, command := range extractCommands {
				Decided(t, c.m, c.l.Add(command))
			}
			if got := c.extract(t); !strings.Contains(got, "zq@") {
				t.Fatalf("extract after the truncation = %q, want the address", got)
			}
			deleteCall(0)

			var r removal.ExtractReducer
			for _, i := range order {
				_, position := c.m.Applied()
				permit, err := (&removal.PermitCandidates{Positions: deletions[i : i+1], AsOfPosition: position}).PermitCommand()
				if err != nil {
					t.Fatal(err)
				}
				if o := Decided(t, c.m, c.l.Add(permit)); !o.OK() {
					t.Fatalf("permit for position %d: %+v", deletions[i], o)
				}
				reduceExtracts(t, c.l, c.m, &r)
				if left := reduceExtracts(t, c.l, c.m, new(removal.ExtractReducer)); left > 0 {
					t.Errorf("after the permit for deletion %d, a new reducer has proposed %d commands", i, left)
				}
			}
			if got := c.extract(t); strings.Contains(got, "zq@") || !strings.Contains(got, `"minutes":12`) {
				t.Errorf("extract = %q, want the minutes, but not the address", got)
			}
		})
	}
}

// truncateCalls defines a row and a total for the calls, and truncates the first event of two of them.
func truncateCalls(t *testing.T, w *nodetest.Node) {
	t.Helper()
	w.Define("callers", callerRows)
	w.Define("minutes", minutesTotal)
	for _, stream := range []string{"call-1", "call-2"} {
		for _, body := range []string{`{"type":"Ended","data":{"minutes":12,"email":"` + stream + `@xv.example"}}`, `{"type":"Rated","data":{}}`} {
			if status := w.Ask(t, "POST", "/v1/streams/"+stream+"/events", body, nil); status >= 300 {
				t.Fatalf("append to %s: status %d", stream, status)
			}
		}
		if status := w.Ask(t, "DELETE", "/v1/streams/"+stream+"?before=2", "", nil); status >= 300 {
			t.Fatalf("truncate %s: status %d", stream, status)
		}
	}
}

// permitDeletions stores the extracts of all deletions and permits their wipe, on a node without background removal.
func permitDeletions(t *testing.T, w *nodetest.Node, eraser *removal.Eraser) {
	t.Helper()
	found, err := removal.FindPermitCandidates(t.Context(), w.Machine(), 0, w.Machine().Deletions().NewestPosition(), time.Hour)
	commands, extractErr := found.ExtractCommands()
	permit, permitErr := found.PermitCommand()
	if err := errors.Join(err, extractErr, permitErr); err != nil {
		t.Fatal(err)
	}
	for _, c := range append(commands, permit) {
		if err := eraser.Propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
}

// No erasure gets its wipe permit before a later erasure of extracts, so a series of reductions would hold it back until their end.
func TestExtractReducer_WaitsForErasures(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Parts().Eraser.Close()
	eraser := w.Parts().Eraser.ByHand()
	truncateCalls(t, w)
	permitDeletions(t, w, eraser)
	w.Delete("call-1")
	permitDeletions(t, w, eraser)
	w.Name("Secretia", "customer:9", 3)
	erasure := w.Erase("customer:9")

	isReduced := func() bool { return w.Machine().Erasures().NewestPosition() > erasure.Position }
	eventually.True(t, "the reduction", func() bool {
		wasGone := eraser.LocalProgress(erasure.Position).Gone
		_ = eraser.Step(t.Context()) // the test checks the progress
		if isReduced() && !wasGone {
			t.Fatal("extracts were reduced before the erasure was complete")
		}
		return isReduced()
	})
}

// A later log that erases a batch of extracts also removes it from the archive of its ancestor. A restore of the ancestor finds
// the other extracts in the later log, and fails if they no longer suffice.
func TestRestore_ExtractsErasedByLaterLog(t *testing.T) {
	t.Parallel()
	for _, isReduced := range []bool{false, true} {
		t.Run(fmt.Sprint("reduced=", isReduced), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			old := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
			old.Parts().Eraser.Close()
			truncateCalls(t, old)
			permitDeletions(t, old, old.Parts().Eraser.ByHand()) // both extracts share a batch
			old.AwaitArchive()
			oldLog := old.Machine().LogID()
			old.Stop()

			later, _ := nodetest.Restore(t, "n2", dir)
			later.Stop()
			nodetest.Archiving(dir)(&later.Options)
			later.Start()
			later.AwaitArchive()
			if _, err := archive.AdoptPlace(t.Context(), filepath.Join(dir, later.Machine().LogID())); err != nil {
				t.Fatal(err)
			}
			if isReduced {
				later.Delete("call-1")
			} else if status := later.Ask(t, "POST", "/v1/erasures", `{"stream":"call-1","reason":"request 1"}`, nil); status >= 300 {
				t.Fatalf("erase: status %d", status)
			}
			eventually.True(t, "the erasure of the batch in both archives", func() bool {
				position, _ := later.Machine().Erasures().LastPermit()
				return position > 0 && later.Parts().Eraser.LocalProgress(position).Phase == "complete"
			})
			later.AwaitArchive()
			later.Stop()

			o := backup.RestoreOptions{FS: vfs.Default, Data: filepath.Join(t.TempDir(), "data"), NodeID: "n3", Raft: "127.0.0.1:7071", Now: time.Now}
			if err := o.Find(t.Context(), dir, oldLog); err != nil {
				t.Fatal(err)
			}
			_, err := backup.Restore(t.Context(), o)
			if isReduced {
				if uncovered, ok := errors.AsType[*backup.UncoveredError](err); !ok || uncovered.Projection != "callers" {
					t.Fatalf("restore with a row that read the removed field = %v, want an error that names its projection", err)
				}
				o.WithoutLost = true
				if made, err := backup.Restore(t.Context(), o); err != nil || made.Lost != 1 {
					t.Fatalf("restore without the lost events = %+v, %v; want one lost event", made, err)
				}
			} else if err != nil {
				t.Fatal(err)
			}
			w := nodetest.Start(t, "n3", func(options *node.Options) { options.Dir, options.Stores = o.Data, nil })
			expectRow(t, w, "minutes", "all", `{"n":12}`)
			expectRow(t, w, "callers", "call-2", `{"email":"call-2@xv.example"}`)
		})
	}
}
