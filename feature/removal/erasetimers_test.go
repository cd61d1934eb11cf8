package removal_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/crashfs"
)

// A failure reason may quote its event, so an erasure includes the reason for a rejected timer. Reasons submitted after the
// erasure are not stored.
func TestErasure_Reasons(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	personal := func(e *event.Event) { e.Tags = []string{"person:7"} }
	refused := SetTimer(w, One("mail", "Sent", personal), "", time.Minute)
	end := func(timer event.Outcome) event.Outcome {
		t.Helper()
		c, err := work.EndTimerCommand(timer.First, event.TimerRefused, "Jane has mail already")
		if err != nil {
			t.Fatal(err)
		}
		return w.Apply(c)
	}
	reason := end(refused)
	late := SetTimer(w, One("mail", "Sent", personal), "", time.Hour)
	w.Apply(Appended(One("k-1", "T", personal)))
	job := LeaseNext(w)
	plan, err := w.M.PlanErasure(context.Background(), removal.EraseTarget{Tags: []string{"person:7"}})
	if want := []uint64{refused.First + 1, reason.Last, late.First + 1, job.Position}; err != nil || !slices.Equal(plan.Positions, want) {
		t.Fatalf("the erasure takes %v, %v; want %v", plan.Positions, err, want)
	}
	erasure := event.PayloadsErased{Erasure: event.NewID(), Reason: "asked", Positions: plan.Positions, Through: plan.AsOfPosition}
	if o := w.Apply(SystemCommand(t, event.StreamErasures, event.TypePayloadsErased, erasure)); !o.OK() {
		t.Fatalf("erase: %+v", o)
	}
	if o := end(late); !o.OK() || o.First != o.Last {
		t.Errorf("the end of an erased timer: %+v", o)
	}
	c := SystemCommand(t, WorkStream, event.TypeSettled, event.Settled{
		Begin: w.Group().Begin, Results: []event.Result{{Key: job.Key, Position: job.Position, Fence: job.Fence, Result: event.ResultPark}},
	})
	c.Append.Events = append(c.Append.Events, SystemCommand(t, WorkStream, event.TypeFailed, event.Failed{Position: job.Position, Reason: "no address for Jane"}).Append.Events...)
	if o := w.Apply(c); !o.OK() || o.First != o.Last {
		t.Errorf("an erased event is parked: %+v", o)
	}
}

// Planning an erasure decodes only the timers that match it, also after a restart.
func TestTimers_ErasureDecodesOnlyCandidates(t *testing.T) {
	const timers = 2000
	w := newClockwork(t)
	for i := range timers {
		a := One("t"+strconv.Itoa(i)+".mail", "Sent", func(e *event.Event) { e.Tags = []string{"person:" + strconv.Itoa(i)} })
		c, err := work.TimerCommand(&a, "", event.TimerSet{Due: int64(time.Hour)})
		if err != nil {
			t.Fatal(err)
		}
		w.apply(c)
	}
	plan := func(target removal.EraseTarget, want int) {
		p, err := w.m.PlanErasure(t.Context(), target)
		if err != nil || len(p.Positions) != want {
			t.Fatalf("%+v selects %d events, %v, want %d", target, len(p.Positions), err, want)
		}
	}
	plan(removal.EraseTarget{StreamPrefix: "t"}, timers)
	for _, target := range []removal.EraseTarget{{Tags: []string{"person:7"}}, {StreamPrefix: "t7."}, {Streams: []string{"t7.mail"}}} {
		w.restart()
		if got := allocations(func() { plan(target, 1) }); got > timers {
			t.Errorf("%+v: %d allocations among %d timers", target, got, timers)
		}
	}
}

// After a recovery, the timer index may describe events that the log has lost. It must not hide their successors.
func TestTimers_IndexAfterRecovery(t *testing.T) {
	files := crashfs.New()
	w := &clockwork{t: t, fs: files, index: BirthIndex, now: 1}
	w.m = OpenMachine(t, w.fs, nil)
	Outcomes(t, w.m, NewLedger(t).Logs)
	w.restart()
	for i := range 2000 { // Pebble writes out only full blocks of its log, so a few records would not survive the crash
		w.timer("lost-"+strconv.Itoa(i), time.Hour)
	}
	if _, err := w.m.PlanErasure(t.Context(), removal.EraseTarget{StreamPrefix: "lost-"}); err != nil {
		t.Fatal(err)
	}
	crashed := files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: SeededRand()})
	if err := w.m.Close(); err != nil {
		t.Fatal(err)
	}
	w.m = OpenMachine(t, crashed, nil)
	defer w.m.Close()
	w.index++
	restored := event.LogRestored{LogID: event.NewID(), From: LogID, Position: w.m.Position()}
	if err := w.m.Recover(&raft.Log{Index: w.index, Term: 3}, int64(w.now), restored); err != nil {
		t.Fatal(err)
	}
	timer := w.timer("new-1", time.Hour)
	for prefix, want := range map[string][]uint64{"lost-": nil, "new-": {timer + 1}} {
		p, err := w.m.PlanErasure(t.Context(), removal.EraseTarget{StreamPrefix: prefix})
		if err != nil || !slices.Equal(p.Positions, want) {
			t.Errorf("the prefix %s selects %v, %v, want %v", prefix, p.Positions, err, want)
		}
	}
}

// deleteUnfiredTimer cancels a timer with the tag person:7, and deletes its stream and its copy. It returns the copy's position.
func deleteUnfiredTimer(t *testing.T, l *Ledger, m *Node) uint64 {
	t.Helper()
	accept := func(c event.Command, err error) event.Outcome {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		o := Decided(t, m, l.Add(c))
		if !o.OK() {
			t.Fatalf("outcome = %+v, want success", o)
		}
		return o
	}
	accept(Appended(One("mail-1", "Drafted")), nil)
	scheduled := One("mail-1", "Sent", func(e *event.Event) { e.Tags = []string{"person:7"} })
	timer := accept(work.TimerCommand(&scheduled, "", event.TimerSet{Due: int64(time.Hour)})).First
	accept(work.EndTimerCommand(timer, event.TimerCancelled, ""))
	Deleted(t, l, m, removal.DeleteTarget{Stream: "mail-1"})
	deletion, err := removal.PlanTimerDeletion(t.Context(), m.Machine)
	if deletion == nil {
		t.Fatalf("got no deletion of the timer's copy, and the error %v", err)
	}
	accept(*deletion, err)
	return timer + 1
}

// expectErasedTimer checks that an erasure of the tag person:7 selects the timer's copy at a position.
func expectErasedTimer(t *testing.T, m fsm.Reader, position uint64) {
	t.Helper()
	plan, err := removal.NewPlanner(m, nil).PlanErasure(t.Context(), removal.EraseTarget{Tags: []string{"person:7"}})
	if want := []uint64{position}; err != nil || !slices.Equal(plan.Positions, want) {
		t.Errorf("the erasure selects %v, %v, want %v", plan.Positions, err, want)
	}
}

// A follower indexes a timer only just before it wipes the copy, after which it cannot read the tags again.
func TestTimers_TagsSurviveCrashAfterWipe(t *testing.T) {
	leader, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer leader.Close()
	Outcomes(t, leader, l.Logs)
	position := deleteUnfiredTimer(t, l, leader)
	PermitDeletionWipes(t, l, leader, func() {})

	files := crashfs.New()
	follower := &clockwork{t: t, fs: files, m: OpenMachine(t, files, nil)}
	Outcomes(t, follower.m, l.Logs)
	follower.restart() // takes a savepoint
	defer follower.m.Close()
	through, _ := follower.m.Storage().WipeTarget()
	if err := WipeSegments(follower.m.Storage(), through); err != nil {
		t.Fatal(err)
	}
	restarted := OpenMachine(t, files.CrashClone(vfs.CrashCloneCfg{}), nil)
	defer restarted.Close()
	expectErasedTimer(t, restarted.Machine, position)
}

// overtakenReader calls overtake after it has opened its first view.
type overtakenReader struct {
	fsm.Reader
	overtake func()
}

func (r overtakenReader) View(position uint64) *fsm.View {
	defer r.overtake()
	return r.Reader.View(position)
}

// The archive keeps a deleted timer for longer than the node, so a plan selects it even if the node wipes it meanwhile.
func TestTimers_WipedDuringPlan(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	position := deleteUnfiredTimer(t, l, m)
	wipe := sync.OnceFunc(func() {
		PermitDeletionWipes(t, l, m, func() {})
		through, _ := m.Storage().WipeTarget()
		if err := WipeSegments(m.Storage(), through); err != nil {
			t.Fatal(err)
		}
	})
	expectErasedTimer(t, overtakenReader{m.Machine, wipe}, position)
}
