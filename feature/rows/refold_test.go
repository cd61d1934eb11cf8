package rows_test

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/internal/testutil/sample"
)

// totalWithGuard returns the definition of one total for the category a.
func totalWithGuard(rule string) string {
	return `{"match":{"category":"a"},"key":"'total'","init":{"sum":0},"when":{"Deposited":"{'sum': state.sum + event.data.amount}"},
		"guards":{"*":[{"rule":"` + rule + `"}]}}`
}

// guardedTotal returns a machine with the projection "total".
func guardedTotal(t *testing.T, version uint32) (*Node, *Ledger) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, version)
	t.Cleanup(func() { m.Close() })
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", totalWithGuard("true"))
	return m, l
}

// depositAll appends count deposits of 1, each to the stream that streamOf returns, and returns their positions.
func depositAll(t testing.TB, m *Node, l *Ledger, count int, streamOf func(int) string) (positions []uint64) {
	for len(positions) < count {
		commands := make([]event.Command, min(count-len(positions), 1000))
		for i := range commands {
			commands[i] = Appended(Amount(streamOf(len(positions)), "Deposited", "1"))
			positions = append(positions, m.Position()+uint64(i)+1)
		}
		Outcomes(t, m, []*raft.Log{l.Add(commands...)})
	}
	return positions
}

func ownStream(i int) string { return fmt.Sprint("a-", i) }

// redefine submits a definition as the API does, so that it keeps deleted events if it can, and activates it.
func redefine(t *testing.T, m *Node, l *Ledger, name, definition string) {
	t.Helper()
	body, err := rows.Definition(m.Machine, name, []byte(definition))
	if err == nil {
		_, err = rows.KeepDeleted(t.Context(), m.Machine, &body, true /* mayDrop */)
	}
	if err != nil {
		t.Fatal(err)
	}
	if outcome := Decided(t, m, l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionDefined, body))); !outcome.OK() {
		t.Fatalf("define: %+v", outcome)
	}
	if outcome := Decided(t, m, l.Add(Enforced(t, m, name))); !outcome.OK() {
		t.Fatalf("activate: %+v", outcome)
	}
}

func recordsOf(t *testing.T, m *Node, name string) (records []index.Pair) {
	t.Helper()
	prefix := fold.KeysOf(m.Catalog().Newest(name)).All()
	pairs, _, _, err := m.State().Rows(prefix, nil, 1<<20, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pairs {
		p.Key = p.Key[len(prefix):]
		if tracksProgress := slices.Contains([]string{"c", "g"}, string(p.Key)); !tracksProgress {
			records = append(records, p)
		}
	}
	return records
}

// A new guard takes effect without a build, and the kept records equal those of a build, also after a later erasure.
func TestGuardChange_KeepsRows(t *testing.T) {
	m, l := guardedTotal(t, event.ClusterVersionNewest)
	origin := m.Catalog().Newest("total").ID
	positions := depositAll(t, m, l, 2*fold.KeepEvents, ownStream)
	definition := totalWithGuard("event.stream != 'a-forbidden'")
	redefine(t, m, l, "total", definition)
	for stream, want := range map[string]event.OutcomeCode{"a-forbidden": event.GuardFailed, "a-1": event.Accepted} {
		if got := Decided(t, m, l.Add(Appended(Amount(stream, "Deposited", "1")))); got.Code != want {
			t.Errorf("append to %s: got %+v, want %v", stream, got, want)
		}
	}

	expectAsBuilt := func(twin string) {
		t.Helper()
		if got := m.Catalog().Newest("total").Origin(); got != origin {
			t.Errorf("the records belong to generation %d, want %d", got, origin)
		}
		Define(t, l, m, twin, definition)
		if !reflect.DeepEqual(recordsOf(t, m, "total"), recordsOf(t, m, twin)) {
			t.Errorf("the records differ from those of the build %s", twin)
		}
	}
	expectAsBuilt("first")
	Decided(t, m, l.Add(Erasing(t, m, positions[0])))
	refold, err := rows.EraseCommand(t.Context(), m.Machine, m.Catalog(), m.Catalog().Newest("total"))
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(refold))
	Decided(t, m, l.Add(Enforced(t, m, "total")))
	expectAsBuilt("second")

	// A node that replays the log, or rebuilds its state from it, gets the same result.
	replica := OpenMachine(t, vfs.NewMem(), nil)
	Outcomes(t, replica, l.Logs)
	Take(t, replica, OpenStore(t, replica.FS, replica))
	if err := errors.Join(replica.Close(), replica.FS.RemoveAll(StateOfFirst)); err != nil {
		t.Fatal(err)
	}
	if _, err := FoldInto(replica.FS, StateOfFirst, l.Index, m.Position()); err != nil {
		t.Fatal(err)
	}
	replica = OpenMachine(t, replica.FS, nil)
	defer replica.Close()
	if !reflect.DeepEqual(recordsOf(t, replica, "total"), recordsOf(t, m, "total")) {
		t.Error("the records of a rebuilt state differ")
	}
}

func TestGuardChange_OrRebuild(t *testing.T) {
	const addsField = `{"schema":{},"upcast":"{'amount': data.amount, 'fee': 0}","examples":[{"old":{"amount":2},"new":{"amount":2,"fee":0}}]}`
	nothing := func(*testing.T, *Node, *Ledger) {}
	erase := func(t *testing.T, m *Node, l *Ledger) { Decided(t, m, l.Add(Erasing(t, m, m.Position()))) }
	deleteStream := func(t *testing.T, m *Node, l *Ledger) { Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"}) }
	upcast := func(t *testing.T, m *Node, l *Ledger) {
		PutSchema(t, l, m, "Deposited", 1, FirstSchema)
		PutSchema(t, l, m, "Deposited", 2, addsField)
	}
	const newest = event.ClusterVersionNewest
	stateless, readsField := totalWithGuard("size(event.tags) < 9"), totalWithGuard("!has(event.data.fee)")
	for name, test := range map[string]struct {
		version    uint32
		before     func(*testing.T, *Node, *Ledger)
		definition string
		keepsRows  bool
		sum        int
	}{
		"guard with state":         {newest, nothing, totalWithGuard("state.sum < 9"), true, 3},
		"another field":            {newest, nothing, readsField, true, 3},
		"deleted events":           {newest, deleteStream, stateless, true, 3},
		"upcast":                   {newest, upcast, stateless, true, 3},
		"upcast and another field": {newest, upcast, readsField, false, 3},
		"older nodes":              {event.ClusterVersionGuardChanges - 1, nothing, stateless, false, 3},
		"unfinished erasure":       {newest, erase, stateless, false, 2},
		"other rules":              {newest, nothing, strings.Replace(stateless, `"sum":0`, `"sum":1`, 1), false, 4},
		"new index":                {newest, nothing, `{"indexes":{"sum":["sum"]},` + stateless[1:], false, 3},
		"no guards":                {newest, nothing, strings.Split(stateless, `"guards"`)[0] + `"guards":{}}`, false, 3},
	} {
		t.Run(name, func(t *testing.T) {
			m, l := guardedTotal(t, test.version)
			depositAll(t, m, l, 3, ownStream)
			test.before(t, m, l)
			redefine(t, m, l, "total", test.definition)
			if got := m.Catalog().Newest("total").SharesRecords(); got != test.keepsRows {
				t.Errorf("keeps its rows = %v, want %v", got, test.keepsRows)
			}
			ExpectState(t, m, "total", "total", rows.Moment{}, fmt.Sprintf(`{"sum":%d}`, test.sum))
		})
	}
}

// The length of a row alone is no reason to fold the events of all other tenants again.
func TestRefold_VeryLongRow(t *testing.T) {
	sample.Long(t)
	const events = 251_000
	m, l := guardedTotal(t, event.ClusterVersionNewest)
	positions := depositAll(t, m, l, events, func(int) string { return "a-1" })
	Decided(t, m, l.Add(Erasing(t, m, positions[0])))
	v := m.View(0)
	defer v.Close()
	for logLength, want := range map[uint64]bool{100 * events: true, 2 * events: false} {
		history := v.RowHistory(m.Catalog(), m.Catalog().Newest("total"), logLength, t.Context().Err)
		if got, err := history.WorthRefolding(m.Position(), event.ClusterVersionNewest); err != nil || got != want {
			t.Errorf("in a log of %d events: refolds = %v, %v; want %v", logLength, got, err, want)
		}
	}
}

// The leader activates a generation only if it is within 5,000 positions of the log's end. Here a round over the affected
// rows takes several calls, and 4,000 unrelated events arrive before each.
func TestRefold_PreparedUnderHeavyAppends(t *testing.T) {
	const appendedPerCall, maxLag, maxCalls = 4000, 5000, 30
	m, l := guardedTotal(t, event.ClusterVersionNewest)
	Define(t, l, m, "account", AccountDefinition)
	for part := range slices.Chunk(depositAll(t, m, l, 3*fold.BatchEvents, ownStream), 1000) {
		Decided(t, m, l.Add(Erasing(t, m, part...)))
	}
	command, err := rows.EraseCommand(t.Context(), m.Machine, m.Catalog(), m.Catalog().Newest("account"))
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(command))
	v := m.View(0)
	defer v.Close()
	history := v.RowHistory(m.Catalog(), m.Catalog().Newest("account"), v.Position(), t.Context().Err)
	history.Read = func(position uint64) (event.Event, error) {
		if position > v.Position() {
			return event.Event{Position: position, Stream: "b-1", Type: "Other"}, nil
		}
		return v.Log().ReadStored(position)
	}
	refold, err := history.NewRefold()
	if err != nil {
		t.Fatal(err)
	}

	var progress uint64
	prepare := func() {
		reported, err := refold.Prepare(history)
		if err != nil {
			t.Fatal(err)
		}
		progress = max(progress, reported)
	}
	prepare()
	if progress > 0 {
		t.Fatalf("progress %d before all rows were folded once, want 0", progress)
	}
	for range maxCalls {
		history.Through += appendedPerCall
		prepare()
	}
	if lag := history.Through - progress; lag > maxLag {
		t.Errorf("the refold lags by %d positions, want at most %d", lag, maxLag)
	}
	for range maxCalls {
		prepare()
	}
	if progress != history.Through {
		t.Errorf("progress %d after the appends have ended, want %d", progress, history.Through)
	}
}

// eraseAndRedefine erases events, and defines the next generation of a projection as the leader does. That must be a refold.
func eraseAndRedefine(t testing.TB, m *Node, l *Ledger, name string, positions []uint64) *projection.Generation {
	t.Helper()
	for part := range slices.Chunk(positions, event.MaxErased) {
		Decided(t, m, l.Add(Erasing(t, m, part...)))
	}
	command, err := rows.EraseCommand(t.Context(), m.Machine, m.Catalog(), m.Catalog().Newest(name))
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(command))
	g := m.Catalog().Newest(name)
	if !g.SharesRecords() {
		t.Fatalf("projection %s is rebuilt from the whole log, want a refold", name)
	}
	return g
}

// awaitPrepared waits until the background goroutine has caught up with a generation that is not live yet.
func awaitPrepared(m *Node, g *projection.Generation) {
	for m.Folds().Folded(g.ID).Position < m.Position() && m.Err() == nil {
		runtime.Gosched()
	}
}

const indexedAccounts = `{"match":{"category":"a"},"init":{"sum":0},"when":{"Deposited":"{'sum': state.sum + event.data.amount}"},
	"indexes":{"sum":["sum"]},"guards":{"*":[{"rule":"state.sum >= 0"}]}}`

// A tenant with many guarded rows needs no rebuild, and Apply visits only the rows that have changed since the preparation.
func TestRefold_ManyGuardedRows(t *testing.T) {
	const count = 10_100
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "accounts", indexedAccounts)
	positions := depositAll(t, m, l, count+10, ownStream)
	g := eraseAndRedefine(t, m, l, "accounts", positions[:count])
	awaitPrepared(m, g)
	depositAll(t, m, l, 3, ownStream)
	Deleted(t, l, m, removal.DeleteTarget{Stream: ownStream(1)})
	awaitPrepared(m, g)

	entry := l.Add(Appended(Amount(ownStream(2), "Deposited", "5")), Appended(Amount(ownStream(7), "Deposited", "7")), Enforced(t, m, "accounts"))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	Outcomes(t, m, []*raft.Log{entry})
	runtime.ReadMemStats(&after)
	const maxPerRow = 12 // the overlay needs two for each of the row's three records
	if got := (after.Mallocs - before.Mallocs) / count; got > maxPerRow {
		t.Errorf("the activation took %d allocations for each row, want at most %d", got, maxPerRow)
	}

	stored := fold.NewReader(m.State(), m.Catalog().Newest("accounts"))
	scan, err := g.Scan(projection.IndexQuery{Name: "sum"})
	if err != nil {
		t.Fatal(err)
	}
	entries, _, err := stored.Entries(scan, count)
	want := []string{ownStream(0)}
	for i := range 10 {
		want = append(want, ownStream(count+i))
	}
	want = append(want, ownStream(2), ownStream(7))
	var got []string
	for _, entry := range entries {
		got = append(got, entry.Key)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the index has %v, %v; want %v", got, err, want)
	}
	ExpectState(t, m, "accounts", ownStream(2), rows.Moment{}, `{"sum":6}`)
}

// Events that only a guard reads affect no row, so their number cannot cause a rebuild, unless older nodes would fold them in Apply.
func TestRefold_SkipsEventsOfStatelessGuard(t *testing.T) {
	sample.Long(t)
	const events = 251_000
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "tags", `{"when":{"Opened":"{'open': true}"},"guards":{"*":[{"rule":"size(event.tags) < 9"}]}}`)
	Decided(t, m, l.Add(Appended(One("a-1", "Opened"))))
	positions := depositAll(t, m, l, events, func(int) string { return "a-1" })
	eraseAndRedefine(t, m, l, "tags", positions[:1])

	v := m.View(0)
	live, _ := m.Catalog().Find("tags")
	refolds, err := v.RowHistory(m.Catalog(), live, m.Position(), t.Context().Err).WorthRefolding(m.Position(), event.ClusterVersionPreparedRefolds-1)
	v.Close()
	if err != nil || refolds {
		t.Errorf("with older nodes: refolds = %v, %v; want a rebuild", refolds, err)
	}
	Decided(t, m, l.Add(Enforced(t, m, "tags")))
	ExpectState(t, m, "tags", "a-1", rows.Moment{}, `{"open":true}`)
}

// BenchmarkGuardedRefoldActivation measures how long Apply takes to activate a prepared refold of 30,000 guarded rows with an index.
func BenchmarkGuardedRefoldActivation(b *testing.B) {
	var activations time.Duration
	for b.Loop() {
		m, l := OpenMachine(b, vfs.NewMem(), func(o *fsm.Options) { o.CacheBytes = 64 << 20 }), NewLedger(b)
		Outcomes(b, m, l.Logs)
		Define(b, l, m, "accounts", indexedAccounts)
		awaitPrepared(m, eraseAndRedefine(b, m, l, "accounts", depositAll(b, m, l, 30_000, ownStream)))
		activations += cpuTimeOf(b, func() { Decided(b, m, l.Add(Enforced(b, m, "accounts"))) })
		m.Close()
	}
	b.ReportMetric(activations.Seconds()*1000/float64(b.N), "activation-cpu-ms")
}

// A refold without guards stores the deletions of a long row's event records early. If it starts again after any step, as after
// a crash, it still finds the row without the payloads, and ends with the records of a build.
func TestRefold_LongRowInSteps(t *testing.T) {
	const events = 3 * fold.BatchEvents
	const total = `{"match":{"category":"a"},"key":"'total'","init":{"sum":0},"when":{"Deposited":"{'sum': state.sum + event.data.amount}"}}`
	for stepsBeforeCrash := range 7 {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "total", total)
		positions := depositAll(t, m, l, events, ownStream)
		erased := slices.Concat(positions[1:100], positions[200:events-10])
		Decided(t, m, l.Add(Erasing(t, m, erased...)))
		Define(t, l, m, "built", total)
		for _, g := range m.Catalog().Generations() {
			if err := m.Folds().WaitFolded(t.Context(), g, m.Position()); err != nil {
				t.Fatal(err)
			}
		}

		// The machine does not know this generation, so only the test runs its refold.
		command, err := rows.EraseCommand(t.Context(), m.Machine, m.Catalog(), m.Catalog().Newest("total"))
		if err != nil {
			t.Fatal(err)
		}
		defined := command.Append.Events[0]
		defined.Position = m.Position() + 1
		catalog, err := m.Catalog().With(&defined)
		if err != nil {
			t.Fatal(err)
		}
		v := m.View(0)
		defer v.Close()
		history := v.RowHistory(catalog, catalog.Newest("total"), v.Position(), t.Context().Err)
		history.Read = v.Log().Read // hides the erased payloads
		for _, steps := range []int{stepsBeforeCrash, 10} {
			refold, err := history.NewRefold()
			for i := 0; i < steps && err == nil; i++ {
				var pairs []index.Pair
				pairs, err = refold.Step(history)
				if len(pairs) > 2*fold.BatchEvents {
					t.Errorf("a step changes %d records, want at most %d", len(pairs), 2*fold.BatchEvents)
				}
				err = errors.Join(err, history.Records.(fold.Store).WriteRows(pairs))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if !reflect.DeepEqual(recordsOf(t, m, "total"), recordsOf(t, m, "built")) {
			t.Errorf("after a crash that follows %d steps, the records differ from those of a build", stepsBeforeCrash)
		}
	}
}
