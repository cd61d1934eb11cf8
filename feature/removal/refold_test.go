package removal_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

var refoldDefinitions = map[string]string{
	"account": AccountDefinition, "total": TotalDefinition, "open": OpenDefinition, "purse": PurseDefinition,
	"lines": LinesDefinition, "stock": StockDefinition,
	"wallet": `{"match":{"category":"a"},"init":{"sum":0},"when":{"Deposited":"{'sum': state.sum + event.data.amount}"},"ends":{"Other":"state.sum > 2"}}`,
	// A row of this projection fails if its first deposit is erased.
	"owner": `{"match":{"types":["Deposited","Withdrawn"]},"key":"event.data.lines[0].of","init":{},
		"when":{"Deposited":"{'last': event.data.amount}","Withdrawn":"{'before': state.last}"}}`,
}

// twins holds two versions of a history: erasures recompute only the affected rows (refold) in one, and rebuild whole
// projections in the other.
type twins struct {
	t        Failer
	l        *Ledger
	m        *Node
	rebuilds map[uint64]*raft.Log // the entries that differ, by index
}

func newTwins(t Failer, version uint32) *twins {
	w := &twins{t: t, l: NewLedgerAt(t, version), m: OpenMachine(t, vfs.NewMem(), nil), rebuilds: map[uint64]*raft.Log{}}
	Outcomes(t, w.m, w.l.Logs)
	return w
}

func (w *twins) apply(commands ...event.Command) {
	Outcomes(w.t, w.m, []*raft.Log{w.l.Add(commands...)})
}

// redefine updates the projections as the leader does after an erasure. It returns how many recompute only the affected rows.
func (w *twins) redefine() (refolds int) {
	for _, g := range w.m.Catalog().Erasing() {
		refold, err := rows.EraseCommand(context.Background(), w.m.Machine, w.m.Catalog(), g)
		rebuild, other := rows.RedefineCommand(w.m.Machine, g)
		if err := errors.Join(err, other); err != nil {
			w.t.Fatalf("redefine %s: %v", g.Name, err)
		}
		w.rebuilds[w.l.Index+1] = (&Ledger{Index: w.l.Index}).Add(rebuild)
		if w.apply(refold); w.m.Catalog().Newest(g.Name).Refolds > 0 {
			refolds++
		}
	}
	return refolds
}

// awaitPrepared waits until the background goroutine has caught up with the guarded generations that are not live yet.
func (w *twins) awaitPrepared() {
	for _, g := range w.m.Catalog().Generations() {
		isPrepared := func() bool { return w.m.Folds().Folded(g.ID).Position == w.m.Position() }
		for deadline := time.Now().Add(time.Minute); g.Live == 0 && g.Guarding() && !isPrepared(); runtime.Gosched() {
			if time.Now().After(deadline) {
				w.t.Fatalf("projection %s has not caught up", g.Name)
			}
		}
	}
}

// activate activates all pending projection builds, in one entry that begins with the given commands.
func (w *twins) activate(commands ...event.Command) {
	for _, g := range w.m.Catalog().Generations() {
		if g.Live == 0 {
			commands = append(commands, Enforced(w.t, w.m, g.Name))
		}
	}
	if len(commands) > 0 {
		w.apply(commands...)
	}
}

// expectRebuilt replays the log twice: once with erasures that recompute only the affected rows, and once with erasures that rebuild
// whole projections. All commands must have the same outcomes, and nodes must store the same records as the second replay.
func (w *twins) expectRebuilt(nodes ...*Node) {
	rebuilt, refolded := OpenMachine(w.t, vfs.NewMem(), nil), OpenMachine(w.t, vfs.NewMem(), nil)
	defer func() { _ = errors.Join(rebuilt.Close(), refolded.Close()) }()
	for _, entry := range w.l.Logs {
		got := Outcomes(w.t, refolded, []*raft.Log{entry})
		if other := w.rebuilds[entry.Index]; other != nil {
			entry = other
		}
		if want := Outcomes(w.t, rebuilt, []*raft.Log{entry}); !reflect.DeepEqual(got, want) {
			w.t.Fatalf("entry %d: got %+v, want %+v", entry.Index, got, want)
		}
	}
	want := liveRecords(w.t, rebuilt)
	for i, m := range append(nodes, w.m, refolded) {
		got := liveRecords(w.t, m)
		for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(got)), maps.Keys(want)) {
			if got[key] != want[key] {
				w.t.Fatalf("node %d, record %q: got %s, want %s", i, key, got[key], want[key])
			}
		}
	}
}

// liveRecords waits until the active projections have caught up, and returns their stored records, except those that track
// progress.
func liveRecords(t Failer, m *Node) map[string]string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	all := map[string]string{}
	for _, g := range m.Catalog().Generations() {
		if g.Live == 0 {
			continue
		}
		folding := m.Folds().WaitFolded(ctx, g, m.Position())
		pairs, _, _, err := m.State().Rows(fold.KeysOf(g).All(), nil, 1<<20, nil)
		if err := errors.Join(folding, err); err != nil {
			t.Fatalf("%s: %v", g.Name, err)
		}
		ignored := "cg"
		if g.ByStream() && m.Deletions().AnyWipeable() { // a deleted stream's row history depends on timing, even with full rebuilds
			ignored += "bkx"
		}
		for _, p := range pairs {
			if strings.IndexByte(ignored, p.Key[8]) < 0 {
				all[g.Name+" "+string(p.Key[8:])] = fmt.Sprintf("%q", p.Value)
			}
		}
	}
	return all
}

func anyPayment(t *rapid.T) event.Command {
	pick := func(label string, all ...string) string { return rapid.SampledFrom(all).Draw(t, label) }
	amount := pick("amount", "1", "2", "3", "1", "2", `"x"`)
	lines := Line(pick("of", "p", "q", "p", "q", ""), amount) + "," + Line(pick("of", "p", "q", "r"), 1)
	return Appended(Amount(pick("stream", "a-1", "a-2", "b-1"), pick("type", "Deposited", "Withdrawn", "Other"),
		fmt.Sprintf(`%s,"lines":[%s],"text":"%0300d"`, amount, lines, 0)))
}

func (w *twins) eraseAny(t *rapid.T) {
	var target removal.EraseTarget
	for p := uint64(1); p <= w.m.Position(); p++ {
		if e, err := w.m.Log().Read(p); err == nil && !event.IsSystem(e.Stream) && rapid.IntRange(0, 5).Draw(t, "erased") == 3 {
			target.Positions = append(target.Positions, p)
		}
	}
	if plan, err := w.m.PlanErasure(context.Background(), target); err != nil || len(plan.Positions) > 0 {
		w.apply(Erasing(t, w.m, target.Positions...))
	}
}

// Recomputing only the rows that an erasure affects (refolding) gives the same outcomes and records as a full rebuild,
// also on nodes that lag, crash, wipe payloads, install snapshots and rebuild their state from the log.
func TestRefold_EqualsRebuild(t *testing.T) {
	sample.Long(t)
	sample.Checks(t, 15)
	refolds, wipes := 0, 0
	check := func(t *rapid.T) {
		w := newTwins(t, event.ClusterVersionNewest)
		defer w.m.Close()
		for range rapid.IntRange(0, 5).Draw(t, "unguarded") {
			w.apply(anyPayment(t))
		}
		for _, name := range slices.Sorted(maps.Keys(refoldDefinitions)) {
			if c, err := rows.DefineCommand(w.m.Machine, name, []byte(refoldDefinitions[name])); err != nil {
				t.Fatal(err)
			} else if rapid.Bool().Draw(t, name) {
				w.apply(c)
			}
		}
		release := func() {
			if through := NextErasureToPermit(w.m); through > 0 {
				Outcomes(t, w.m, PermitErasureWipes(t, w.l, w.m, through))
			}
		}
		steps := []func(){
			func() { w.activate(anyPayment(t)) },
			release, release,
			func() { w.apply(anyPayment(t), anyPayment(t), anyPayment(t)) },
			func() { AnyDeletion(t, w.l, w.m, "a-1", "a-2", "b-1") },
			func() { PermitDeletionWipes(t, w.l, w.m, func() {}) },
			func() { w.apply(anyPayment(t), anyPayment(t), anyPayment(t)) },
			func() { liveRecords(t, w.m) },
			func() { w.eraseAny(t) },
			func() { refolds += w.redefine() },
			w.awaitPrepared,
			func() { w.apply(anyPayment(t), anyPayment(t)) },
			func() { AnyDeletion(t, w.l, w.m, "a-1", "a-2", "b-1") },
		}
		for _, step := range slices.Repeat(steps, rapid.IntRange(2, 5).Draw(t, "rounds")) {
			if rapid.IntRange(0, 2).Draw(t, "skipped") != 2 {
				step()
			}
		}
		w.activate()
		w.redefine()
		w.activate()
		a, b := &Replica{Logs: w.l.Logs, Fs: crashfs.New()}, &Replica{Logs: w.l.Logs, Fs: crashfs.New()}
		a.Open(t)
		b.Open(t)
		defer func() { _ = errors.Join(a.M.Close(), b.M.Close()) }()
		for ; a.Behind() || b.Behind(); a, b = b, a {
			if a.AnyStep(t, b); Wipe(t, a.M) {
				wipes++
			}
		}
		w.expectRebuilt(a.M, b.M)
	}
	sample.CheckUntil(t, check, func() bool { return min(refolds, wipes) > 0 })
	if t.Logf("%d refolds, %d wipes", refolds, wipes); min(refolds, wipes) == 0 {
		t.Error("the histories lack refolds or wipes")
	}
}

// deposits appends n events, and returns the position of the first.
func (w *twins) deposits(stream string, n int) uint64 {
	commands := make([]event.Command, n)
	for i := range commands {
		commands[i] = Appended(Amount(stream, "Deposited", fmt.Sprint(i+1)))
	}
	w.apply(commands...)
	return w.m.Position() - uint64(n) + 1
}

// An erasure recomputes a row with a long history, which shifts all its checkpoints, while the row receives new events.
func TestRefold_LongRows(t *testing.T) {
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	for _, name := range []string{"account", "total", "wallet"} {
		Define(t, w.l, w.m, name, refoldDefinitions[name])
	}
	first := w.deposits("a-1", fold.BatchEvents)
	Deleted(t, w.l, w.m, removal.DeleteTarget{Stream: "a-1"})
	poison := Decided(t, w.m, w.l.Add(Appended(Amount("b-1", "Deposited", `"x"`)))).First
	later := w.deposits("a-1", fold.BatchEvents+100)
	liveRecords(t, w.m)
	w.apply(Erasing(t, w.m, first, poison, later+300))
	if got := w.redefine(); got != 3 {
		t.Fatalf("%d generations refold, want 3", got)
	}
	for id := w.m.Catalog().Newest("total").ID; w.m.Folds().Folded(id).Position == 0; liveRecords(t, w.m) {
		w.deposits("a-1", 1)
	}
	w.activate()
	w.expectRebuilt()
}

// A total is recomputed from its last snapshot before the erased event, wherever that event lies in relation to the snapshots.
func TestRefold_StartsAtSnapshot(t *testing.T) {
	const total = `{"match":{"category":"a"},"key":"'all'","init":{"sum":0},"when":{"Deposited":"{'sum': state.sum + event.data.amount}"}`
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	Define(t, w.l, w.m, "plain", total+`,"indexes":{"sum":["sum"]}}`)
	Define(t, w.l, w.m, "guarded", total+`,"guards":{"Deposited":[{"rule":"state.sum >= 0"}]}}`)
	lastSnapshot := w.deposits("a-1", 3*fold.KeepEvents+10) + 3*fold.KeepEvents - 1
	for _, position := range []uint64{lastSnapshot + 1, lastSnapshot, lastSnapshot - 1} {
		liveRecords(t, w.m)
		w.apply(Erasing(t, w.m, position))
		if got := w.redefine(); got != 2 {
			t.Fatalf("%d generations refold, want 2", got)
		}

		v := w.m.View(0)
		history := v.RowHistory(w.m.Catalog(), w.m.Catalog().Newest("guarded"), v.Position(), t.Context().Err)
		read := history.Read
		reads := 0
		history.Read = func(position uint64) (event.Event, error) {
			reads++
			return read(position)
		}
		_, err := history.RefoldAll()
		v.Close()
		if limit := fold.KeepEvents + 20; err != nil || reads == 0 || reads > limit {
			t.Errorf("the refold for position %d read %d events, %v; want 1 to %d", position, reads, err, limit)
		}
		w.activate()
	}
	w.expectRebuilt()
}

func TestRefold_OrRebuild(t *testing.T) {
	for name, test := range map[string]struct {
		version         uint32
		events, refolds int
	}{
		"older nodes":        {event.ClusterVersionRefolds - 1, 1, 0},
		"short row":          {event.ClusterVersionRefolds, 1, 1},
		"too long for Apply": {event.ClusterVersionPreparedRefolds - 1, 10_001, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTwins(t, test.version)
			defer w.m.Close()
			Define(t, w.l, w.m, "account", AccountDefinition)
			w.apply(Erasing(t, w.m, w.deposits("a-1", test.events)))
			if got := w.redefine(); got != test.refolds {
				t.Errorf("%d generations refold, want %d", got, test.refolds)
			}
		})
	}
}

// expectRefolds checks which projections would apply the erasures so far by a refold rather than by a rebuild.
func (w *twins) expectRefolds(want ...string) {
	w.t.Helper()
	v := w.m.View(0)
	defer v.Close()
	var got []string
	for _, g := range w.m.Catalog().Generations() {
		if err := w.m.Folds().WaitFolded(context.Background(), g, v.Position()); err != nil {
			w.t.Fatalf("fold %s: %v", g.Name, err)
		}
		history := v.RowHistory(w.m.Catalog(), g, v.Position(), context.Background().Err)
		refolds, err := history.WorthRefolding(v.Position(), event.ClusterVersionNewest)
		if err != nil {
			w.t.Fatalf("plan %s: %v", g.Name, err)
		}
		if refolds {
			got = append(got, g.Name)
		}
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("the projections %v refold, want %v", got, want)
	}
}

// With ends, each event after an erased one may change several records. Their memory is limited for each row, and with guards
// for all rows together.
func TestRefold_MemoryBound(t *testing.T) {
	sample.Long(t)
	const events = 16_000 // with these keys, they may need over half of the memory
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	longKey := `"key":"'` + strings.Repeat("k", 500) + `'`
	const ends, guards = `"ends":{"Closed":true}`, `"guards":{"*":[{"rule":"true"}]}`
	Define(t, w.l, w.m, "ends", `{`+longKey+` + event.stream",`+ends+`}`)
	Define(t, w.l, w.m, "ends_in_one_row", `{`+longKey+`",`+ends+`}`)
	Define(t, w.l, w.m, "guards", `{`+longKey+` + event.stream",`+guards+`}`)
	Define(t, w.l, w.m, "guards_and_ends", `{`+longKey+` + event.stream",`+ends+`,`+guards+`}`)
	first := w.deposits("a-1", events)
	second := w.deposits("a-2", events)

	w.apply(Erasing(t, w.m, second))
	w.expectRefolds("ends", "ends_in_one_row", "guards", "guards_and_ends")
	w.apply(Erasing(t, w.m, first))
	w.expectRefolds("ends", "guards")
}

// A long row with guards is recomputed in the background. Its guards use the old row until the activation, and Apply then folds
// only the events that have arrived since.
func TestRefold_LongGuardedRow(t *testing.T) {
	const events = 10_100
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	Define(t, w.l, w.m, "account", AccountDefinition)
	first := w.deposits("a-1", events)
	w.apply(Erasing(t, w.m, first+99)) // a deposit of 100
	if got := w.redefine(); got != 1 {
		t.Fatalf("%d generations refold, want 1", got)
	}
	w.awaitPrepared()

	withdraw := func(amount int) event.Command { return Appended(Amount("a-1", "Withdrawn", fmt.Sprint(amount))) }
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	outcomes := Outcomes(t, w.m, []*raft.Log{w.l.Add(withdraw(events*(events+1)/2-150), Enforced(t, w.m, "account"), withdraw(51), withdraw(50))})
	runtime.ReadMemStats(&after)
	for i, want := range []event.OutcomeCode{event.Accepted, event.Accepted, event.GuardFailed, event.Accepted} {
		if outcomes[i].Code != want {
			t.Errorf("command %d: got %+v, want %v", i, outcomes[i], want)
		}
	}
	if allocations := after.Mallocs - before.Mallocs; allocations >= events {
		t.Errorf("the activation took %d allocations, want fewer than one for each of the row's %d events", allocations, events)
	}
	w.expectRebuilt()
}

// A prepared refold does not bring back the snapshots of a row whose stream was removed from the disk meanwhile.
func TestRefold_StreamRemovedAfterPreparation(t *testing.T) {
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	Define(t, w.l, w.m, "account", AccountDefinition)
	w.apply(Erasing(t, w.m, w.deposits("a-1", 2*fold.KeepEvents)))
	w.redefine()
	w.awaitPrepared()
	Deleted(t, w.l, w.m, removal.DeleteTarget{Stream: "a-1"})
	if !PermitDeletionWipes(t, w.l, w.m, func() {}) {
		t.Fatal("the deletion was not released")
	}
	w.activate()

	row, err := fold.NewReader(w.m.State(), w.m.Catalog().Newest("account")).Checkpoint("a-1", w.m.Deletions().NewestPosition()-1)
	if err != nil || row.State != nil {
		t.Errorf("the deleted row has the snapshot %s, %v; want none", row.State, err)
	}
}

// Removing other streams from the disk does not discard a prepared refold, even if the row's own stream was truncated.
func TestRefold_PreparedSurvivesOtherReleases(t *testing.T) {
	const events = 5000
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	Define(t, w.l, w.m, "account", AccountDefinition)
	w.apply(Appended(Amount("a-1", "Deposited", fmt.Sprintf(`1,"text":"%0500d"`, 0)))) // has more than the projection must retain
	first := w.deposits("a-1", events)
	w.deposits("b-1", 1)
	deleteAndRelease := func(target removal.DeleteTarget) {
		t.Helper()
		Deleted(t, w.l, w.m, target)
		if !PermitDeletionWipes(t, w.l, w.m, func() {}) {
			t.Fatal("the deletion was not released")
		}
	}
	deleteAndRelease(removal.DeleteTarget{Stream: "a-1", BeforeVersion: 2})
	w.apply(Erasing(t, w.m, first+99))
	w.redefine()
	w.awaitPrepared()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	deleteAndRelease(removal.DeleteTarget{Stream: "b-1"})
	w.activate()
	runtime.ReadMemStats(&after)
	if allocations := after.Mallocs - before.Mallocs; allocations >= 2*events {
		t.Errorf("the release and the activation took %d allocations, want too few to fold the row's %d events again", allocations, events)
	}
	w.expectRebuilt()
}

// A first schema does not change how events are read, so the next erasure still needs no rebuild.
func TestRefold_AfterFirstSchema(t *testing.T) {
	for version, want := range map[uint32]int{event.ClusterVersionSkippedUpcasts - 1: 0, event.ClusterVersionSkippedUpcasts: 1} {
		w := newTwins(t, version)
		defer w.m.Close()
		Define(t, w.l, w.m, "account", AccountDefinition)
		first := w.deposits("a-1", 3)
		PutSchema(t, w.l, w.m, "Unused", 1, FirstSchema)
		PutSchema(t, w.l, w.m, "Deposited", 1, FirstSchema)
		w.apply(Erasing(t, w.m, first))
		if got := w.redefine(); got != want {
			t.Errorf("cluster version %d: %d generations refold, want %d", version, got, want)
		}
		w.activate()
		w.expectRebuilt()
	}
}

// A node that applies an erasure after the payloads were overwritten cannot compute the row keys from them. It finds the
// affected rows through its stored records instead.
func TestRefold_WithoutPayloads(t *testing.T) {
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	Define(t, w.l, w.m, "total", TotalDefinition)
	first := w.deposits("a-1", 3)
	w.apply(Appended(Amount("a-1", "Withdrawn", `"x"`)))
	liveRecords(t, w.m)
	w.apply(Erasing(t, w.m, first, first+3))
	Take(t, w.m, OpenStore(t, w.m.FS, w.m))
	if err := WipeSegments(w.m.Storage(), w.m.Position()); err != nil || w.redefine() != 1 {
		t.Fatalf("no refold after the wipe: %v", err)
	}
	w.activate()
	w.expectRebuilt()
}

// A state that is rebuilt without an erased payload has no creation record for a deleted stream that never had a row.
func TestRefold_StateRebuiltAfterWipe(t *testing.T) {
	w := newTwins(t, event.ClusterVersionNewest)
	defer func() { _ = w.m.Close() }()
	Define(t, w.l, w.m, "account", AccountDefinition)
	erased := w.deposits("a-1", 1)
	w.apply(Appended(Amount("a-2", "Other", "1")))
	Deleted(t, w.l, w.m, removal.DeleteTarget{Stream: "a-2"})
	w.apply(Erasing(t, w.m, erased))
	w.redefine()
	w.activate()
	Take(t, w.m, OpenStore(t, w.m.FS, w.m))
	fs, position := w.m.FS, w.m.Position()
	if err := errors.Join(WipeSegments(w.m.Storage(), position), w.m.Close(), fs.RemoveAll(StateOfFirst)); err != nil {
		t.Fatal(err)
	}
	if _, err := FoldInto(fs, StateOfFirst, w.l.Index, position); err != nil {
		t.Fatal(err)
	}
	w.m = OpenMachine(t, fs, nil)
	w.expectRebuilt()
}

// Already erased events do not count towards an erasure's size limit, so a selection that is too large can be erased in parts.
func TestPlanErasure_Limit(t *testing.T) {
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	w.m.SetMaxEvents(199)
	first := w.deposits("a-1", 200)
	target := removal.EraseTarget{Streams: []string{"a-1", "a-1"}}
	if _, err := w.m.PlanErasure(t.Context(), target); !errors.As(err, new(*event.InvalidError)) {
		t.Errorf("got %v, want a rejection", err)
	}
	w.apply(Erasing(t, w.m, first))
	if plan, err := w.m.PlanErasure(t.Context(), target); err != nil || len(plan.Positions) != 199 || plan.AlreadyErasedCount != 1 {
		t.Errorf("got %d events, %d erased, %v; want 199 and 1", len(plan.Positions), plan.AlreadyErasedCount, err)
	}
}

// A tenant's expired streams may have any number of events, which must not make its erasure fail.
func TestPlanErasure_LimitIgnoresWipeableEvents(t *testing.T) {
	w := newTwins(t, event.ClusterVersionNewest)
	defer w.m.Close()
	w.m.SetMaxEvents(1)
	w.deposits("a-1", 3)
	Deleted(t, w.l, w.m, removal.DeleteTarget{Stream: "a-1"})
	PermitDeletionWipes(t, w.l, w.m, func() {})
	plan, err := w.m.PlanErasure(t.Context(), removal.EraseTarget{Streams: []string{"a-1"}})
	if err != nil || len(plan.Positions) != 3 {
		t.Errorf("got %d events, %v; want 3", len(plan.Positions), err)
	}
}
