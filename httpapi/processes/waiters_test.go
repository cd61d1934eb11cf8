package processes_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/process/nodelog"
	"cairn/feature/process/waker"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/feature/task"
	"cairn/fsm/fsmtest"
	"cairn/internal/testutil/sample"
)

// waitersModel runs long polls and the task that wakes waiting workflows on a follower. As a reference, it reads all of the
// leader's rows after every change.
type waitersModel struct {
	t                *testing.T
	rng              *rand.Rand
	ledger           *fsmtest.Ledger
	leader, follower *fsmtest.Node
	workflows        *nodelog.Workflows
	definitions      int
	appended         []uint64
	waits            map[int]*modelWait // by order; only those that have not been woken

	tasks    *task.Runner
	lastStep atomic.Pointer[error] // the result of the waker's last step

	hangs      atomic.Bool // proposals take an hour, whatever their deadline
	leaderless atomic.Bool
	woken      sync.Map // the keys are the IDs of Waiting events
}

type modelWait struct {
	nodelog.RowSince
	id, state string
	held      bool // the row has had the awaited state
	rewritten bool // the row's history may have changed since the last check, so only its current state is certain
}

func newWaitersModel(t *testing.T, rng *rand.Rand) *waitersModel {
	m := &waitersModel{t: t, rng: rng, ledger: fsmtest.NewLedger(t), waits: map[int]*modelWait{}}
	m.leader, m.follower = fsmtest.OpenMachine(t, vfs.NewMem(), nil), fsmtest.OpenMachine(t, vfs.NewMem(), nil)
	m.workflows = &nodelog.Workflows{Reads: m.follower.Machine, Rows: m.follower.Reader, Logger: slog.New(slog.DiscardHandler)}
	fsmtest.Outcomes(t, m.leader, m.ledger.Logs)
	m.apply(fsmtest.SystemCommand(t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{
		Name: "fulfil", Definition: []byte(`{"match":{"types":["fulfil.Woken"]},"key":"tag:order"}`),
	}))
	m.tasks = task.NewRunner(m.workflows.Logger)
	m.tasks.Intercept = func(k *task.Task) {
		step := k.Step
		k.Step = func(ctx context.Context) error {
			err := step(ctx)
			m.lastStep.Store(&err)
			return err
		}
	}
	loop := waker.Start(m.tasks, m.workflows, m, false)
	t.Cleanup(func() {
		loop.Close()
		m.leader.Close()
		m.follower.Close()
	})
	time.Sleep(time.Millisecond) // offsets the test from the waker's periodic checks
	return m
}

// Propose records a wake-up. A failed proposal is all that the waker sees of a leader change.
func (m *waitersModel) Propose(_ context.Context, a *event.Append) (event.Outcome, error) {
	if m.hangs.Load() {
		time.Sleep(time.Hour)
	}
	if m.leaderless.Load() {
		return event.Outcome{}, cluster.ErrNoLeader
	}
	m.woken.Store(a.Events[0].CausationID, true)
	return event.Outcome{Code: event.Accepted}, nil
}

func (m *waitersModel) apply(c event.Command) uint64 {
	return fsmtest.Decided(m.t, m.leader, m.ledger.Add(c)).Last
}

func (m *waitersModel) pick(of ...string) string { return of[m.rng.IntN(len(of))] }
func (m *waitersModel) anyKey() string           { return m.pick("a-1", "a-2", "a-3", "b-1") }

// define starts to build a new definition of the projection p.
func (m *waitersModel) define() {
	m.definitions++
	c, err := rows.DefineCommand(m.leader.Machine, "p", fmt.Appendf(nil, `{"match":%s,"key":%q,"init":{"n":0},"when":{"*":"{'n': (state.n + %d) %% 7}"}%s}`,
		m.pick(`{"category":"a"}`, `{"stream_prefix":"a"}`, `{"types":["T"]}`), m.pick("event.stream", "event.data.key"), m.definitions,
		m.pick("", `,"guards":{"*":[{"rule":"true"}]}`, `,"ends":{"*":"state.n == 6"}`)))
	if err != nil {
		m.t.Fatal(err)
	}
	m.apply(c)
}

func (m *waitersModel) add(stream, key string) {
	a := fsmtest.One(stream, "T", func(e *event.Event) { e.Data = fmt.Appendf(nil, `{"key":%q}`, key) })
	m.appended = append(m.appended, m.apply(fsmtest.Appended(a)))
	m.observe()
}

func (m *waitersModel) wait(order int, key string, n int) *modelWait {
	row := api.ProcessRow{Projection: "p", Key: key, Where: fmt.Sprint("state.n == ", n)}
	e := waitingFor(order, row.Projection, row.Key, row.Where)
	since := m.apply(fsmtest.Appended(event.Append{Events: []event.Event{e}}))
	m.waits[order] = &modelWait{RowSince: nodelog.RowSince{Row: row, From: since}, id: e.ID, state: fmt.Sprintf(`{"n":%d}`, n)}
	m.observe()
	return m.waits[order]
}

func (m *waitersModel) observe() {
	now := rowsOf(m.t, m.leader, m.leader.Position())
	for _, w := range m.waits {
		w.held = w.held || now[w.Row.Key] == w.state
	}
}

// step makes one random change on the leader.
func (m *waitersModel) step() {
	live, next := m.leader.Catalog().Find("p")
	switch n := m.rng.IntN(100); {
	case n < 40 || len(m.appended) == 0:
		m.add(m.anyKey(), m.anyKey())
		return
	case n < 80:
		m.wait(m.rng.IntN(30), m.anyKey(), m.rng.IntN(7))
		return
	case n == 80: // more events than the waker inspects individually, then one for another row
		for range 70 {
			m.add("a-9", "a-9")
		}
		m.add(m.anyKey(), m.anyKey())
		return
	case next != nil:
		m.apply(fsmtest.Enforced(m.t, m.leader, "p"))
	case n < 84 || live == nil:
		m.define()
	case n == 84:
		m.apply(fsmtest.SystemCommand(m.t, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "p"}))
	case n < 91:
		at := m.rng.IntN(len(m.appended))
		m.apply(fsmtest.Erasing(m.t, m.leader, m.appended[at]))
		m.appended = slices.Delete(m.appended, at, at+1)
	default:
		fsmtest.Deleted(m.t, m.ledger, m.leader, removal.DeleteTarget{Stream: m.anyKey()})
	}
	for _, w := range m.waits {
		w.rewritten = true
	}
}

// checkWaits compares the wake-ups with the model, and returns their number.
func (m *waitersModel) checkWaits() (count int) {
	live, next := m.leader.Catalog().Find("p")
	now := rowsOf(m.t, m.leader, m.leader.Position())
	for order, w := range m.waits {
		must := live == nil && next == nil || now[w.Row.Key] == w.state || w.held && !w.rewritten
		switch _, woken := m.woken.Load(w.id); {
		case must && !woken, woken && !must && !w.rewritten:
			m.t.Fatalf("at position %d with the rows %v, %+v is woken: %v", m.leader.Position(), now, w, woken)
		case woken:
			count++
			delete(m.waits, order)
		}
		w.held, w.rewritten = false, false
	}
	return count
}

func isUnreadable(err error) bool {
	return errors.Is(err, rows.ErrNoProjection) || errors.As(err, new(*rows.BuildingError))
}

func rowsOf(t *testing.T, n *fsmtest.Node, at uint64) map[string]string {
	page, err := n.Rows(context.Background(), "p", rows.Query{Limit: 100, Bytes: 1 << 20, At: rows.Moment{Position: at}}, at)
	if err != nil && !isUnreadable(err) {
		t.Error(err)
	}
	states := map[string]string{}
	for _, r := range page.Rows {
		states[r.Key] = string(r.Row.State)
	}
	return states
}

func withPrefix(states map[string]string, prefix string) map[string]string {
	maps.DeleteFunc(states, func(key, _ string) bool { return !strings.HasPrefix(key, prefix) })
	return states
}

// follow keeps a copy of the rows that have a key prefix, with long polls of the given duration, until the test ends.
func (m *waitersModel) follow(prefix string, wait time.Duration) *atomic.Pointer[map[string]string] {
	copied := new(atomic.Pointer[map[string]string])
	var polls sync.WaitGroup
	m.t.Cleanup(polls.Wait)
	polls.Go(func() {
		states, q := map[string]string{}, rows.ChangesQuery{Limit: 2, Bytes: 1 << 20, Prefix: prefix}
		for m.t.Context().Err() == nil {
			copied.Store(new(maps.Clone(states)))
			polling, stop := context.WithTimeout(m.t.Context(), wait)
			c, err := m.follower.AwaitChanges(context.Background(), polling, "p", q, 0)
			stop()
			switch q.After = c.Through; {
			case isUnreadable(err):
				clear(states)
				time.Sleep(100 * time.Millisecond)
			case err != nil:
				m.t.Error(err)
				return
			case c.Compare != "":
				states = withPrefix(rowsOf(m.t, m.follower, c.AsOf), prefix)
			}
			for _, r := range c.Rows {
				states[r.Key] = string(r.Row.State)
			}
			for _, key := range c.Ended {
				delete(states, key)
			}
		}
	})
	return copied
}

// Workflows and long polls that wait for projection rows miss no change, whether it comes from an append, a definition, an
// erasure, a deletion or a snapshot.
func TestWaiters_Model(t *testing.T) {
	seed, woken := sample.Seed(t), 0
	for history := range sample.Size(1, 30) {
		synctest.Test(t, func(t *testing.T) {
			m := newWaitersModel(t, rand.New(rand.NewPCG(seed, uint64(history))))
			from, to := fsmtest.OpenStore(t, m.leader.FS, m.leader), fsmtest.OpenStore(t, m.follower.FS, m.follower)
			prefixes := []string{"", "a-", "a-1", "b"}
			var copies []*atomic.Pointer[map[string]string]
			for _, prefix := range prefixes {
				copies = append(copies, m.follow(prefix, time.Hour), m.follow(prefix, 300*time.Millisecond))
			}
			for range 150 { // enough rounds for the waker's periodic cleanup
				for range 1 + m.rng.IntN(5) {
					m.step()
				}
				if m.rng.IntN(30) == 0 && m.follower.Position() < m.leader.Position() {
					fsmtest.Take(t, m.leader, from)
					fsmtest.Restore(t, from, to, m.follower)
				} else {
					fsmtest.Outcomes(t, m.follower, m.ledger.Logs)
				}
				m.leaderless.Store(m.rng.IntN(5) == 0)
				time.Sleep(time.Second)
				m.leaderless.Store(false)
				time.Sleep(time.Second)
				synctest.Wait()
				woken += m.checkWaits()
				all := rowsOf(t, m.leader, m.leader.Position())
				for i, copied := range copies {
					prefix := prefixes[i/2]
					if want := withPrefix(maps.Clone(all), prefix); !maps.Equal(*copied.Load(), want) {
						t.Fatalf("history %d: a long poll for the prefix %q has %v, want %v", history, prefix, *copied.Load(), want)
					}
				}
			}
		})
	}
	if woken < 25 {
		t.Errorf("only %d workflows were woken", woken)
	}
}

// An event satisfies a workflow's row condition, and is deleted before the node checks it. A row keyed by event data keeps the
// event's effect, although its history no longer shows the event.
func TestWaiters_EventDeletedBeforeTheCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWaitersModel(t, nil)
		fsmtest.Define(t, m.ledger, m.leader, "p", `{"match":{"category":"a"},"key":"event.data.key","when":{"*":"{'n': 1}"}}`)
		m.wait(1, "tea", 1)
		m.add("a-1", "tea")
		fsmtest.Deleted(t, m.ledger, m.leader, removal.DeleteTarget{Stream: "a-1"})
		fsmtest.Outcomes(t, m.follower, m.ledger.Logs)
		time.Sleep(time.Second)
		if m.checkWaits() != 1 {
			t.Error("the workflow was not woken")
		}
	})
}

// The checks of rows run outside the task's steps. No step succeeds while a wake-up is outstanding, which
// nodetest.Node.AwaitIdle relies on, and a check that hangs is reported.
func TestWaiters_StepsShowUnfinishedChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWaitersModel(t, nil)
		expect := func(when string, after time.Duration, isIdle bool, failures int) {
			t.Helper()
			time.Sleep(after)
			if err := *m.lastStep.Load(); (err == nil) != isIdle || len(m.tasks.Failures()) != failures {
				t.Errorf("%s: the step returned %v with the failures %v, want success: %t, and %d failures", when, err, m.tasks.Failures(), isIdle, failures)
			}
		}
		fsmtest.Define(t, m.ledger, m.leader, "p", `{"match":{"category":"a"},"when":{"*":"{'n': 1}"}}`)
		m.wait(1, "a-1", 1)
		m.wait(2, "a-2", 1)
		fsmtest.Outcomes(t, m.follower, m.ledger.Logs)
		expect("while both workflows sleep", 2*time.Second, true, 0)

		m.hangs.Store(true)
		m.add("a-1", "")
		fsmtest.Outcomes(t, m.follower, m.ledger.Logs)
		expect("during the wake-up", 10*time.Second, false, 0)
		expect("while it hangs", 3*time.Minute, false, 1)
		expect("after it", time.Hour, true, 0)
		if woken := m.checkWaits(); woken != 1 {
			t.Errorf("%d workflows were woken, want 1", woken)
		}
	})
}

// An event does not make the node recheck workflows that wait for other rows. An idle long poll still returns a current
// checkpoint.
func TestWaiters_Idle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWaitersModel(t, nil)
		fsmtest.Define(t, m.ledger, m.leader, "p", `{"match":{"category":"a"},"when":{"*":"{'n': 0}"}}`)
		fsmtest.Define(t, m.ledger, m.leader, "quiet", `{"match":{"category":"q"}}`)
		replicate := func() uint64 {
			fsmtest.Outcomes(t, m.follower, m.ledger.Logs)
			time.Sleep(time.Second)
			return m.follower.Position()
		}
		idle, busy := m.wait(1, "a-1", 1), m.wait(2, "a-2", 1)
		before := replicate()
		polling, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		var poll sync.WaitGroup
		poll.Go(func() {
			c, err := m.follower.AwaitChanges(t.Context(), polling, "quiet", rows.ChangesQuery{After: before, Limit: 1}, 0)
			if err != nil || c.Through != before+1 || c.AsOf != before+1 {
				t.Errorf("the long poll returned %+v, %v; want position %d", c, err, before+1)
			}
		})
		synctest.Wait()
		m.add("a-2", "")
		for w, want := range map[*modelWait]uint64{idle: before, busy: replicate()} {
			if got := m.workflows.Checked.Skip(fsmtest.LogID, w.RowSince, 0); got != want {
				t.Errorf("row %s was last checked at position %d, want %d", w.Row.Key, got, want)
			}
		}
		poll.Wait()
	})
}

// overwrite replaces text in the follower's log files.
func (m *waitersModel) overwrite(text, with string) {
	fs, dir := m.follower.FS, m.follower.Images.LogDir()
	names, err := fs.List(dir)
	if err != nil {
		m.t.Fatal(err)
	}
	for _, name := range names {
		f, err := fs.OpenReadWrite(fs.PathJoin(dir, name), vfs.WriteCategoryUnspecified)
		if err != nil {
			m.t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		if at := bytes.Index(content, []byte(text)); at >= 0 {
			_, err = f.WriteAt([]byte(with), int64(at))
		}
		if err := errors.Join(err, f.Close()); err != nil {
			m.t.Fatal(err)
		}
	}
}

// A projection that lags, here because it needs a corrupt event, delays only the workflows that wait for its rows.
func TestWaiters_LaggingProjection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWaitersModel(t, nil)
		replicate := func() {
			fsmtest.Outcomes(t, m.follower, m.ledger.Logs)
			time.Sleep(time.Second)
		}
		fsmtest.Define(t, m.ledger, m.leader, "p", `{"match":{"category":"a"},"when":{"*":"{'n': 1}"}}`)
		m.add("b-1", "intact")
		for range 20 { // seals the segment
			m.add("c-1", "")
		}
		replicate()
		m.overwrite("intact", "broken")
		fsmtest.Define(t, m.ledger, m.leader, "slow", `{"match":{"category":"b"},"when":{"*":"{'n': 1}"}}`)
		slow := waitingFor(0, "slow", "b-1", "state.n == 1")
		m.apply(fsmtest.Appended(event.Append{Events: []event.Event{slow}}))
		m.wait(1, "a-1", 1)
		replicate()
		m.add("a-1", "")
		replicate()
		if _, early := m.woken.Load(slow.ID); m.checkWaits() != 1 || early {
			t.Fatal("only the workflow that waits for p should be woken")
		}
		time.Sleep(90 * time.Second) // one check times out
		m.overwrite("broken", "intact")
		time.Sleep(5 * time.Second)
		if _, woken := m.woken.Load(slow.ID); !woken {
			t.Error("the workflow was not woken after its projection had caught up")
		}
	})
}
