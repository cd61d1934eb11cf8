package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/sample"
)

// A row read waits only for its own projection, however many others are active or being built.
func TestFolds_ReadersGoFirst(t *testing.T) {
	m, l, _ := stalled(t)
	others := []string{"another", "third"}
	for _, name := range others {
		Define(t, l, m, name, MergedDefinition)
	}
	for i := range 10 {
		c, err := rows.DefineCommand(m.Machine, fmt.Sprint("new", i), []byte(TotalDefinition))
		if err != nil {
			t.Fatal(err)
		}
		Decided(t, m, l.Add(c))
	}
	deposits := event.Append{}
	for range 3 * fold.BatchEvents {
		deposits.Events = append(deposits.Events, Amount("b-1", "Deposited", "1").Events...)
	}
	Decided(t, m, l.Add(Appended(deposits)))
	_, position := m.Applied()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	answer := make(chan error)
	go func() {
		_, err := m.Row(ctx, "total", "Deposited", rows.Moment{}, position)
		answer <- err
	}()
	f := m.Folds()
	for !f.IsAwaited() {
		if ctx.Err() != nil {
			t.Fatal("nobody waits")
		}
	}
	f.ResetTurns()
	var order []string // projections in the order in which they caught up
	for range 20 * fsm.ShareOf {
		if _, _, err := f.Fold(); err != nil {
			t.Fatal(err)
		}
		for _, name := range m.Catalog().Names() {
			g := m.Catalog().Newest(name)
			if reached := f.Reached(g.ID); reached == position && !slices.Contains(order, name) {
				order = append(order, name)
			}
		}
		if len(order) == 1 {
			if err := <-answer; err != nil { // the read completes before any other projection is updated
				t.Fatal(err)
			}
			order = append(order, "the answer")
		}
	}
	if len(order) != 14 || order[0] != "total" || !slices.Contains(others, order[2]) || !slices.Contains(others, order[3]) {
		t.Errorf("folded in the order %q", order)
	}
}

// An event that matches no projection schedules no batch, however many projections exist.
func TestFolds_IdleAreNotScheduled(t *testing.T) {
	m, l, _ := stalled(t)
	for i := range 10 {
		Define(t, l, m, fmt.Sprint("idle", i), MergedDefinition)
	}
	f := m.Folds()
	catchUp := func() (turns int) {
		t.Helper()
		before := f.Turns()
		for more := true; more; {
			var err error
			if more, _, err = f.Fold(); err != nil {
				t.Fatal(err)
			}
		}
		_, position := m.Applied()
		for _, g := range m.Catalog().Generations() {
			if reached := f.Reached(g.ID); reached != position {
				t.Errorf("%s is folded to %d, not %d", g.Name, reached, position)
			}
		}
		return f.Turns() - before
	}
	catchUp()
	for _, step := range []struct {
		stream, typ string
		want        int
	}{{"c", "Other", 0}, {"c", "Deposited", 1}, {"b-1", "Other", 10}} {
		Decided(t, m, l.Add(Appended(Amount(step.stream, step.typ, "1"))))
		if got := catchUp(); got != step.want {
			t.Errorf("%d turns for %s of %s, want %d", got, step.typ, step.stream, step.want)
		}
	}
}

// guardedTotal is TotalDefinition plus an invariant (guard) that is checked on each append.
var guardedTotal = strings.Replace(TotalDefinition, `"when"`, `"guards":{"*":[{"rule":"state.n < 100","message":"enough"}]},"when"`, 1)

// stalled returns a machine whose active projection "total" has stopped applying events at the returned position.
func stalled(t *testing.T) (m *Node, l *Ledger, position uint64) {
	t.Helper()
	m = OpenMachine(t, vfs.NewMem(), nil)
	t.Cleanup(func() { _ = m.Close() })
	l = NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "1"))))
	ExpectState(t, m, "total", "Deposited", rows.Moment{}, `{"last":1,"n":1,"sum":1}`)
	m.Folds().Stop()
	_, position = m.Applied()
	return m, l, position
}

// awaitReader waits until a reader is using or waiting for the rows of a projection build.
func awaitReader(t *testing.T, m *Node, generation uint64) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !m.Folds().IsRead(generation); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("nobody reads")
		}
	}
}

// If a projection is replaced or deleted while a read waits for it, the read uses the new build or reports that there is none.
func TestRow_GenerationEndsMeanwhile(t *testing.T) {
	gone := errors.New("the disk is gone")
	for name, test := range map[string]struct {
		end  func(m *Node, l *Ledger)
		want func(s rows.State, err error) bool
	}{
		"deleted": {
			func(m *Node, l *Ledger) {
				c, _ := event.SystemCommand(event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "total"})
				Decided(t, m, l.Add(c))
			},
			func(_ rows.State, err error) bool { return errors.Is(err, rows.ErrNoProjection) },
		},
		"replaced": {
			func(m *Node, l *Ledger) { Define(t, l, m, "total", guardedTotal) },
			func(s rows.State, err error) bool {
				return err == nil && string(s.Row.State) == `{"last":2,"n":2,"sum":3}`
			},
		},
		"failed": {
			func(m *Node, _ *Ledger) { _ = m.Fail(gone) },
			func(_ rows.State, err error) bool { return errors.Is(err, gone) },
		},
		"closed": {
			func(m *Node, _ *Ledger) { _ = m.Close() },
			func(_ rows.State, err error) bool { return errors.Is(err, fsm.ErrClosed) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, l, _ := stalled(t)
			Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "2"))))
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			type answer struct {
				s   rows.State
				err error
			}
			answers := make(chan answer)
			live, _ := m.Catalog().Find("total")
			_, position := m.Applied()
			go func() {
				s, err := m.Row(ctx, "total", "Deposited", rows.Moment{}, position)
				answers <- answer{s, err}
			}()
			awaitReader(t, m, live.ID)
			test.end(m, l)
			if a := <-answers; !test.want(a.s, a.err) {
				t.Errorf("%+v, %v", a.s, a.err)
			}
		})
	}
}

// A result marked as final includes every event up to the requested moment.
func TestRow_FinalIsFolded(t *testing.T) {
	m, l, before := stalled(t)
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "2"))))
	_, position := m.Applied()
	read := func(at rows.Moment, wait time.Duration) (rows.State, error) {
		ctx, cancel := context.WithTimeout(context.Background(), wait)
		defer cancel()
		return m.Row(ctx, "total", "Deposited", at, 0)
	}
	if s, err := read(rows.Moment{Position: position}, 20*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("as of what is not folded: %+v, %v", s, err)
	}
	if s, err := read(rows.Moment{Position: before}, time.Minute); err != nil || !s.Final || s.AsOf != before {
		t.Errorf("as of what is folded: %+v, %v", s, err)
	}
	if s, err := read(rows.Moment{Position: position + 9}, time.Minute); err != nil || s.Final || s.AsOf != before {
		t.Errorf("as of what is yet to come: %+v, %v", s, err)
	}
	m.StartFolds()
	if s, err := read(rows.Moment{Position: position}, time.Minute); err != nil || !s.Final || string(s.Row.State) != `{"last":2,"n":2,"sum":3}` {
		t.Errorf("once it is folded: %+v, %v", s, err)
	}
}

// The records of an obsolete projection build are deleted once its replacement or deletion is durable and it has no readers.
func TestFolds_SweepSparesReaders(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.SavepointEvents = 4 })
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "1"))))
	r, err := m.EventsOf(context.Background(), "total", "Deposited", m.Position())
	if err != nil {
		t.Fatal(err)
	}
	m.Folds().Stop()
	c, _ := event.SystemCommand(event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "total"})
	Decided(t, m, l.Add(c))
	sweep := func() (records int) {
		t.Helper()
		if err := m.Folds().Sweep(); err != nil {
			t.Fatal(err)
		}
		pairs, _, _, err := m.RawIndex().Rows(nil, nil, 100, nil)
		if err != nil {
			t.Fatal(err)
		}
		return len(pairs)
	}
	// Append until a savepoint covers everything that is applied now.
	makeDurable := func() {
		_, through := m.Applied()
		for durable := uint64(0); durable < through; _, durable = m.Durable() {
			Decided(t, m, l.Add(Appended(Amount("c", "Other", "1"))))
		}
	}
	makeDurable()
	if sweep() == 0 {
		t.Error("records went when it was first seen that nobody has them")
	}
	if sweep() == 0 {
		t.Error("records went before that was durable")
	}
	makeDurable()
	if sweep() == 0 {
		t.Error("records went while they were read")
	}
	if row, _, err := m.State().Row(fold.KeysOf(r.Generation()).Row("Deposited")); err != nil || row == nil {
		t.Errorf("row %q, %v", row, err)
	}
	r.Close()
	if n := sweep(); n > 0 {
		t.Errorf("%d records are left", n)
	}
	if n := m.Folds().Notes(); n > 0 {
		t.Errorf("%d notes about generations are left behind", n)
	}
}

func TestFolds_ProgressIsPerImage(t *testing.T) {
	m, _, position := stalled(t)
	g, _ := m.Catalog().Find("total")
	if got := m.Folds().Reached(g.ID); got != position {
		t.Errorf("reached %d, want %d", got, position)
	}
	m.Folds().ReportElsewhere(position+9, g)
	if got := m.Folds().Reached(g.ID); got != 0 {
		t.Errorf("reached %d in another image", got)
	}
}

func TestTakeOver_StopsWhenMachineFails(t *testing.T) {
	m, _, _ := stalled(t)
	gone := errors.New("the disk is gone")
	_ = m.Fail(gone)
	g := generationOfDefinition(t, TotalDefinition)
	if err := m.TakeOver(m.Catalog(), g); !errors.Is(err, gone) {
		t.Errorf("take over: %v", err)
	}
	if cursor, err := fold.StoredCursor(m.RawIndex(), g); cursor != 0 || err != nil {
		t.Errorf("it is folded up to %d, %v", cursor, err)
	}
}

// To activate a projection with guards, a lagging node must finish building it inside Apply, which may take hours. The node can
// be stopped in the middle of that entry, and resumes after a restart.
func TestTakeOver_InterruptedByShutdown(t *testing.T) {
	sample.Long(t)
	fs := vfs.NewMem()
	sound := func(o *fsm.Options) {
		o.SavepointEvents, o.OnFatal = 1000, func(err error) { t.Errorf("fatal: %v", err) }
		o.Replay.FirstWindow = 100
	}
	m := OpenMachine(t, fs, sound)
	m.Folds().Stop()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	const deposits = 5000 // enough for several windows
	for range deposits / 100 {
		var a event.Append
		for range 100 {
			a.Events = append(a.Events, Amount("a-1", "Deposited", "1").Events...)
		}
		Decided(t, m, l.Add(Appended(a)))
	}
	numbers := "[" + strings.Repeat("1, ", 29) + "1]"
	slow := `{"match":{"category":"a"},"init":{"balance":0},"guards":{"*":[{"rule":"true"}]},"when":{"*":"` +
		numbers + `.all(x, ` + numbers + `.all(y, x == y)) ? {'balance': state.balance + event.data.amount} : null"}}`
	c, err := rows.DefineCommand(m.Machine, "account", []byte(slow))
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(c))
	deposit := Appended(Amount("a-1", "Deposited", "1"))
	live := l.Add(deposit, Enforced(t, m, "account"), deposit)
	_, g := m.Catalog().Find("account")

	answer := make(chan any)
	go func() { answer <- m.Apply(live) }()
	if err := m.Folds().Await(t.Context(), g.ID, 1); err != nil {
		t.Fatal(err)
	}
	m.End()
	if a := <-answer; a != nil {
		t.Fatalf("the take-over ended by itself: %v", a)
	}
	if a := m.Apply(l.Add(deposit)); a != nil {
		t.Errorf("an entry after the one that was given up: %v", a)
	}
	if err := m.Close(); err != nil {
		t.Error(err)
	}

	m = OpenMachine(t, fs, sound)
	if cursor, err := fold.StoredCursor(m.RawIndex(), g); cursor == 0 || cursor >= deposits || err != nil {
		t.Errorf("it begins at %d again, %v", cursor, err)
	}
	Outcomes(t, m, l.Logs)
	ExpectState(t, m, "account", "a-1", rows.Moment{}, fmt.Sprintf(`{"balance":%d}`, deposits+3))
	if err := m.Close(); err != nil {
		t.Error(err)
	}
	if found := compareState(t, fs, StateOfFirst); len(found) > 0 {
		t.Errorf("left on the disk: %q", found)
	}
}

// When Apply takes over a projection from the background loop, it waits only for that projection's running batch.
func TestFolds_TakeOverWaitsForItsOwnBatch(t *testing.T) {
	m, _, _ := stalled(t)
	f := m.Folds()
	if !f.Begin(1) {
		t.Fatal("begin")
	}
	f.TakeOver(2)
	over := make(chan struct{})
	go func() {
		f.TakeOver(1)
		close(over)
	}()
	select {
	case <-over:
		t.Error("a batch was under way")
	case <-time.After(10 * time.Millisecond):
	}
	f.End()
	<-over
	if f.Begin(1) || f.Begin(2) || !f.Begin(3) {
		t.Error("what is taken over is folded no more")
	}
	f.End()
}
