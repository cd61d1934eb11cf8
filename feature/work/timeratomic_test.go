package work_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/group"
)

// timerModel predicts the outcomes of appends with timers and of replacements, and which timers keep their copies.
type timerModel struct {
	t        *testing.T
	rng      *rand.Rand
	node     *Node
	ledger   *Ledger
	appended map[string][]string // timer IDs by event ID
	used     map[string]bool
	pending  map[string]bool
	erased   map[string]bool
	endedAt  map[string]uint64 // a position at which the timer had ended
	fired    map[string]bool
	outlived map[string]bool   // the timer's stream was deleted while it was pending
	deleted  map[string]bool   // a deletion covers the timer's copy
	replaced map[string]string // the ID of the timer that each one has replaced
}

// timerStream returns the stream of a timer's event, which several timers share.
func timerStream(id string) string { return "reminder-" + id[len(id)-1:] }

func (m *timerModel) end(id string, fired bool) {
	if m.pending[id] {
		m.endedAt[id] = m.node.Position()
		m.fired[id] = fired
		m.deleted[id] = m.outlived[id] && !fired
	}
	delete(m.pending, id)
}

// delete deletes a stream, or all but its last event.
func (m *timerModel) delete(stream string) {
	m.expect(Appended(One(stream, "Noted")), event.Outcome{Code: event.Accepted})
	lastDeleted := m.node.Position()
	target := removal.DeleteTarget{Stream: stream}
	if m.rng.IntN(3) == 0 {
		target.BeforeVersion = Decided(m.t, m.node, m.ledger.Add(Appended(One(stream, "Noted")))).Versions[0].Version
	}
	Deleted(m.t, m.ledger, m.node, target)
	for id := range m.used {
		if timerStream(id) != stream {
			continue
		}
		m.outlived[id] = m.outlived[id] || m.pending[id] && target.BeforeVersion == 0
		m.deleted[id] = m.deleted[id] || !m.pending[id] && m.endedAt[id] <= lastDeleted
	}
}

// checkCopies deletes the copies that the timer index reports, and compares the remaining ones with the model.
func (m *timerModel) checkCopies() {
	m.t.Helper()
	c, err := removal.PlanTimerDeletion(m.t.Context(), m.node.Machine)
	if err != nil {
		m.t.Fatal(err)
	}
	if c != nil {
		m.expect(*c, event.Outcome{Code: event.Accepted})
		m.expect(*c, event.Outcome{Code: event.Duplicate})
	}

	v := m.node.View(0)
	defer v.Close()
	byStream := map[string][]uint64{}
	for id := range m.used {
		timer, err := work.TimerByID(m.node.Machine, id)
		if err != nil {
			m.t.Fatal(err)
		}
		stored, err := v.Stored(timer.Position + 1)
		if want := m.erased[id] || m.deleted[id]; err != nil || stored.Erased != want {
			m.t.Fatalf("timer %s: the copy is removed = %v, %v, want %v", id, stored.Erased, err, want)
		}
		if m.erased[id] {
			continue
		}
		if got := timer.Append.Events[0].Stream; got != timerStream(id) || timer.Outlined != (m.deleted[id] && !m.fired[id]) {
			m.t.Fatalf("timer %s has stream %s and Outlined = %v", id, got, timer.Outlined)
		}
		if !v.Deletions.IsWipeable(timer.Position + 1) {
			byStream[timerStream(id)] = append(byStream[timerStream(id)], timer.Position)
		}
	}
	stream := timerStream(m.anyID())
	got, err := v.Timers(m.t.Context(), fsm.TimerSelection{Streams: []string{stream}})
	if want := slices.Sorted(slices.Values(byStream[stream])); err != nil || !slices.Equal(got, want) {
		m.t.Fatalf("the index has the timers %v for %s, %v, want %v", got, stream, err, want)
	}
}

func (m *timerModel) anyID() string { return fmt.Sprint(m.rng.IntN(60)) }

func (m *timerModel) set(id string, attached bool) event.Command {
	c, err := work.TimerCommand(new(One(timerStream(id), "Due")), id, event.TimerSet{Due: 1, Attached: attached})
	if err != nil {
		m.t.Fatal(err)
	}
	return c
}

func (m *timerModel) expect(c event.Command, want event.Outcome) (accepted bool) {
	m.t.Helper()
	before := m.node.Position()
	got := Decided(m.t, m.node, m.ledger.Add(c))
	accepted = want.Code == event.Accepted
	if got.Code != want.Code || accepted && got.Last != m.node.Position() || !accepted && before != m.node.Position() {
		m.t.Fatalf("got %+v and positions %d to %d, want code %v", got, before, m.node.Position(), want.Code)
	}
	return accepted
}

func (m *timerModel) append() {
	id, timers := m.anyID(), slices.Compact([]string{m.anyID(), m.anyID()})
	a, want := Amount("purse-1", "Deposited", "1"), event.Accepted
	switch original := m.appended[id]; {
	case original != nil && m.rng.IntN(3) > 0:
		timers, want = original, event.Duplicate
	case original != nil:
		timers, want = append(slices.Clone(original), "extra"), event.IDReused
	case slices.ContainsFunc(timers, func(id string) bool { return m.used[id] }):
		want = event.IDReused
	case m.rng.IntN(4) == 0:
		a, want = Amount("purse-1", "Withdrawn", "1000"), event.GuardFailed
	case m.rng.IntN(4) == 0:
		a.Conditions, want = []event.Condition{{Kind: event.StreamExists, Stream: "missing"}}, event.ConditionFailed
	}
	WithID(id)(&a.Events[0])
	var events []event.Event
	for _, id := range timers {
		events = append(events, m.set(id, true).Append.Events...)
	}
	if err := a.AttachTimers(events); err != nil {
		m.t.Fatal(err)
	}
	if m.expect(Appended(a), event.Outcome{Code: want}) {
		m.appended[id] = timers
		for _, id := range timers {
			m.used[id], m.pending[id] = true, true
		}
	}
}

// change fires, erases, rejects or replaces a timer, or deletes its stream.
func (m *timerModel) change(id string) {
	old, err := work.TimerByID(m.node.Machine, id)
	if err != nil {
		m.t.Fatal(err)
	}
	want := event.Outcome{Code: event.NotOpen}
	if m.pending[id] && !m.erased[id] {
		want.Code = event.Accepted
	}
	switch action := m.rng.IntN(6); {
	case action == 5:
		m.delete(timerStream(id))
	case action == 4:
		end, err := work.EndTimerCommand(old.Position, event.TimerRefused, "no")
		if err != nil {
			m.t.Fatal(err)
		}
		if m.pending[id] {
			want.Code = event.Accepted
		}
		m.expect(end, want)
		m.end(id, false)
	case action == 0 && !m.erased[id] && !m.deleted[id]:
		m.expect(Erasing(m.t, m.node, old.Position+1), event.Outcome{Code: event.Accepted})
		for ; id != ""; id = m.replaced[id] {
			m.erased[id] = true
		}
	case action == 1 && !m.erased[id] && !m.deleted[id]:
		old.Append.Settles = []event.Settlement{{Group: event.StreamTimers, Position: old.Position}}
		m.expect(Appended(*old.Append), want)
		m.end(id, true)
	default:
		next := m.anyID()
		cancel, err := work.EndTimerCommand(old.Position, event.TimerCancelled, "")
		if err != nil {
			m.t.Fatal(err)
		}
		c := m.set(next, false)
		c.Append.Events = append(c.Append.Events, cancel.Append.Events...)
		if m.used[next] {
			want.Code = event.Duplicate
		}
		if m.expect(c, want) {
			m.end(id, false)
			m.used[next], m.pending[next] = true, true
			m.replaced[next] = id
		}
	}
}

func TestTimers_AtomicModel(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			fs := vfs.NewMem()
			m := &timerModel{
				t: t, rng: rand.New(rand.NewPCG(seed, 1)), node: OpenMachine(t, fs, nil), ledger: NewLedger(t),
				appended: map[string][]string{}, used: map[string]bool{}, pending: map[string]bool{}, erased: map[string]bool{},
				endedAt: map[string]uint64{}, fired: map[string]bool{}, outlived: map[string]bool{}, deleted: map[string]bool{},
				replaced: map[string]string{},
			}
			Outcomes(t, m.node, m.ledger.Logs)
			Define(t, m.ledger, m.node, "purse", PurseDefinition)
			for step := range 150 {
				if id := m.anyID(); m.used[id] {
					m.change(id)
				} else {
					m.append()
				}
				switch m.rng.IntN(20) {
				case 0:
					PermitDeletionWipes(t, m.ledger, m.node, func() {})
				case 1:
					if err := m.node.Close(); err != nil {
						t.Fatal(err)
					}
					m.node = OpenMachine(t, fs, nil)
				case 2, 3, 4, 5: // the index lags behind in the other steps
					m.checkCopies()
				}
				timers, _, err := work.Timers(m.node.Machine, 0, 0, 100, 1<<20)
				got := map[string]bool{}
				for _, timer := range timers {
					got[timer.ID] = true
				}
				if err != nil || !maps.Equal(got, m.pending) {
					t.Fatalf("step %d: pending %v, %v; want %v", step, got, err, m.pending)
				}
			}
			m.checkCopies()
			if err := m.node.Close(); err != nil {
				t.Fatal(err)
			}
			if found := CompareStateWith(t, fs, MainGeneration+"/state", MainGeneration+"/log"); len(found) > 0 {
				t.Errorf("the rebuilt state differs: %q", found)
			}
		})
	}
}

// Apply and a rebuild record the same copies for a timer that fired as a duplicate.
func TestTimers_DuplicateIsRebuilt(t *testing.T) {
	fs := vfs.NewMem()
	node := OpenMachine(t, fs, nil)
	ledger := NewLedger(t)
	Outcomes(t, node, ledger.Logs)
	a := One("hold-1", "Expired")
	a.Events[0].ID, a.Events[0].IDChosen = "own", true
	set, err := work.TimerCommand(&a, "k/0", event.TimerSet{Due: 1})
	if err != nil {
		t.Fatal(err)
	}
	timer := Decided(t, node, ledger.Add(set)).First
	original := Decided(t, node, ledger.Add(Appended(a))).First
	a.Settles = []event.Settlement{{Group: event.StreamTimers, Position: timer}}
	Decided(t, node, ledger.Add(Appended(a)))
	got, err := group.DuplicateCopies(node.State(), "hold-1", original, original)
	if want := []group.Copy{{Position: timer + 1, Of: original}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("copies = %v, %v, want %v", got, err, want)
	}
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	if found := CompareStateWith(t, fs, MainGeneration+"/state", MainGeneration+"/log"); len(found) > 0 {
		t.Errorf("got the differences %q in the rebuilt state, want none", found)
	}
}
