package removal_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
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
