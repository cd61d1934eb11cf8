package removal_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
	. "cairn/fsm/fsmtest"
)

const aDay = 24 * time.Hour

// clockwork is a state machine with a manual clock and a simulated leader that expires streams.
type clockwork struct {
	t      Failer
	fs     *vfs.MemFS
	m      *Node
	index  uint64
	now    time.Duration
	search *removal.ExpirySearch // set to nil to simulate a leader change
}

func newClockwork(t Failer) *clockwork {
	w := &clockwork{t: t, fs: vfs.NewMem(), index: BirthIndex, now: 1}
	w.m = OpenMachine(t, w.fs, nil)
	Outcomes(t, w.m, NewLedger(t).Logs)
	return w
}

func (w *clockwork) apply(c event.Command) event.Outcome {
	w.t.Helper()
	w.index++
	return Decided(w.t, w.m, &raft.Log{Index: w.index, Term: 3, Data: event.EncodeEntry(nil, int64(w.now), [][]byte{event.EncodeCommand(nil, &c)})})
}

func (w *clockwork) say(streams ...string) {
	w.t.Helper()
	for _, stream := range streams {
		if o := w.apply(Appended(One(stream, "Said"))); o.Code != event.Accepted {
			w.t.Fatalf("%+v", o)
		}
	}
}

func (w *clockwork) rule(category, after string) {
	w.t.Helper()
	d, err := event.ParseExpiry(after)
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	c, err := removal.ExpiryCommand(category, d)
	if o := w.apply(c); err != nil || !o.OK() {
		w.t.Fatalf("%+v, %v", o, err)
	}
}

// next runs one step of the leader's search for expired streams.
func (w *clockwork) next() removal.ExpiryStep {
	w.t.Helper()
	rule, ok := w.m.Expiry().Rule("k")
	if !ok {
		return removal.ExpiryStep{}
	}
	if w.search == nil || w.search.Rule.Position != rule.Position {
		w.search = &removal.ExpirySearch{Machine: w.m.Machine, Rule: rule}
	}
	step, err := w.search.Next(context.Background(), int64(w.now))
	if err != nil {
		w.t.Fatalf("search: %v", err)
	}
	return step
}

// commit deletes streams under the expiry rule of category k, and returns the last outcome.
func (w *clockwork) commit(targets []removal.DeleteTarget) (o event.Outcome) {
	w.t.Helper()
	plan, err := removal.PlanDeletion(context.Background(), w.m.Machine, targets...)
	if err != nil {
		w.t.Fatalf("plan: %v", err)
	}
	commands, err := plan.Commands(event.History{Log: w.m.LogID()}, "", "k")
	if err != nil {
		w.t.Fatalf("commands: %v", err)
	}
	for _, c := range commands {
		o = w.apply(c)
	}
	return o
}

// expire runs the search to its end. It returns the remaining streams, and the number of deferred streams for each reason.
func (w *clockwork) expire() (left string, waits map[string]int) {
	w.t.Helper()
	waits = map[string]int{}
	if w.search != nil {
		w.search.Again()
	}
	for more := true; more; {
		step := w.next()
		if len(step.Free) > 0 {
			if o := w.commit(step.Free); !o.OK() {
				w.t.Fatalf("%+v", o)
			}
		}
		for reason, n := range step.Waits {
			waits[reason] += n
		}
		more = step.More
	}
	return strings.Join(w.streams(), " "), waits
}

func (w *clockwork) streams() (names []string) {
	w.t.Helper()
	v := w.m.View(0)
	defer v.Close()
	all, err := v.Streams("", "$~", 1000)
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	for _, s := range all {
		names = append(names, s.Stream)
	}
	return names
}

func (w *clockwork) expect(want string) {
	w.t.Helper()
	if got, _ := w.expire(); got != want {
		w.t.Fatalf("on day %v: streams %q, want %q", w.now/aDay, got, want)
	}
}

// A stream's expiry time counts from its last event. An append between the search and the deletion preserves the whole stream.
func TestExpiry(t *testing.T) {
	w := newClockwork(t)
	w.say("k", "k-1", "k-2", "other-1", "kk-1")
	w.rule("k", "30d")
	w.now = 20 * aDay
	w.say("k-2")
	w.now = 30 * aDay
	w.expect("k k-1 k-2 kk-1 other-1")
	w.now += time.Second
	step := w.next()
	if len(step.Free) != 2 {
		t.Fatalf("%+v", step)
	}
	w.say("k-1")
	if o := w.commit(step.Free); o.Code != event.NotNow {
		t.Fatalf("a stream with a new event: %+v", o)
	}
	w.expect("k-1 k-2 kk-1 other-1")
	w.search = nil // simulates a leader change
	w.now = 50*aDay + time.Second
	w.expect("k-1 kk-1 other-1")
	w.now = 61 * aDay
	w.expect("kk-1 other-1")
	w.say("k-1") // recreates the stream
	w.now += 29 * aDay
	w.expect("k-1 kk-1 other-1")
	w.now += 2 * aDay
	w.expect("kk-1 other-1")
}

// A changed rule applies to existing events. Without a rule, no stream expires.
func TestExpiry_RuleChanges(t *testing.T) {
	w := newClockwork(t)
	w.say("k-1")
	w.rule("k", "30d")
	w.now = 10 * aDay
	w.say("k-2", "k-3")
	w.expect("k-1 k-2 k-3")
	w.rule("k", "7d")
	w.expect("k-2 k-3")
	w.now = 20 * aDay
	if step := w.next(); len(step.Free) != 2 {
		t.Fatalf("%+v", step)
	}
	w.rule("k", "30d") // the rule changes between the search and the deletion
	if o := w.commit([]removal.DeleteTarget{{Stream: "k-2"}}); o.OK() {
		t.Errorf("a deletion of the rule before: %+v", o)
	}
	w.expect("k-2 k-3")
	if o := w.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpirySet, event.ExpirySet{Category: "k", After: "720h"})); o.Code != event.Duplicate {
		t.Errorf("the same rule: %+v", o)
	}
	w.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpiryEnded, event.ExpiryEnded{Category: "k"}))
	w.now = 99 * aDay
	if o := w.commit([]removal.DeleteTarget{{Stream: "k-2"}}); o.OK() || len(w.m.Expiry().Rules()) > 0 {
		t.Errorf("without a rule: %+v", o)
	}
	w.rule("k", "90d")
	w.expect("k-2 k-3")
	w.now = 101 * aDay
	w.expect("")
}

// A stream does not expire while a consumer group has unacknowledged events in it, or a scheduled append targets it.
func TestExpiry_Waits(t *testing.T) {
	w := newClockwork(t)
	w.rule("k", "30d")
	w.apply(SystemCommand(t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{
		Name: "mailer", Definition: []byte(`{"match":{"category":"k","types":["Asked"]},"lease":"40s"}`),
	}))
	w.say("k-1", "k-2", "k-3", "k-4")
	w.apply(Appended(One("k-2", "Asked")))
	w.say("k-2")
	timed := func(stream string, due time.Duration) uint64 {
		a := One(stream, "Late")
		c, err := work.TimerCommand(&a, "", event.TimerSet{Due: int64(due)})
		if err != nil {
			t.Fatal(err)
		}
		return w.apply(c).First
	}
	timer := timed("k-3", 60*aDay)
	w.now = 31 * aDay
	w.next()
	timed("k-4", 60*aDay) // scheduled after the leader has found the stream expired
	left, waits := w.expire()
	if want := map[string]int{"mailer": 1, removal.ReasonTimer: 2}; left != "k-2 k-3 k-4" || !maps.Equal(waits, want) {
		t.Fatalf("left %s, waits %v", left, waits)
	}
	status := &removal.ExpirySearch{Machine: w.m.Machine, Rule: w.search.Rule}
	if found, err := status.CountExpiring(t.Context(), int64(w.now), time.Minute); err != nil || found.Streams != 3 || found.More || !maps.Equal(found.Waits, waits) {
		t.Errorf("%+v, %v", found, err)
	}
	if passed := w.search.Passed(); passed == 0 || passed > w.search.FirstWaiting() {
		t.Errorf("another leader would begin after position %d", passed)
	}
	end, err := work.EndTimerCommand(timer, event.TimerCancelled, "")
	if err != nil {
		t.Fatal(err)
	}
	w.apply(end)
	w.apply(SystemCommand(t, event.StreamGroups, event.TypeGroupDeleted, event.GroupDeleted{Name: "mailer"}))
	w.expect("k-4")
}

// A point-in-time restore pauses expiry until an operator resumes background work, even if there are no consumer groups or
// scheduled appends.
func TestExpiry_PausedAfterRestore(t *testing.T) {
	w := newClockwork(t)
	w.say("k-1")
	w.rule("k", "30d")
	w.now = 31 * aDay
	w.index++
	err := w.m.Recover(&raft.Log{Index: w.index, Term: 3}, int64(w.now), event.LogRestored{LogID: event.NewID(), From: LogID, Position: 3})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if o := w.commit([]removal.DeleteTarget{{Stream: "k-1"}}); o.OK() || !w.m.Expiry().StoppedByRestore() || !w.m.Resting() {
			t.Fatalf("%+v", o)
		}
		w.restart()
	}
	resume := SystemCommand(t, event.StreamLog, event.TypeWorkResumed, struct{}{})
	if first, again := w.apply(resume), w.apply(resume); first.Code != event.Accepted || again.Code != event.Duplicate {
		t.Errorf("%+v, then %+v", first, again)
	}
	w.restart()
	w.expect("")
}

func (w *clockwork) restart() {
	w.t.Helper()
	if err := w.m.Close(); err != nil {
		w.t.Fatalf("close: %v", err)
	}
	w.m, w.search = OpenMachine(w.t, w.fs, nil), nil
}

func TestExpiry_Refused(t *testing.T) {
	w := newClockwork(t)
	w.say("k-1", "j-1")
	w.rule("k", "30d")
	if o := w.commit([]removal.DeleteTarget{{Stream: "k-1"}}); o.OK() {
		t.Error("a leader whose clock is ahead deletes early")
	}
	w.now = 31 * aDay
	if o := w.commit([]removal.DeleteTarget{{Stream: "j-1"}}); o.OK() {
		t.Error("a rule ends streams of others")
	}
	for _, bad := range []event.ExpirySet{{After: "30d"}, {Category: "k-1", After: "30d"}, {Category: "$x", After: "30d"}, {Category: "k", After: "soon"}} {
		if o := w.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpirySet, bad)); o.Code != event.Refused {
			t.Errorf("%+v: %+v", bad, o)
		}
	}
	old := OpenMachine(t, vfs.NewMem(), nil)
	defer func() { _ = old.Close() }()
	l := NewLedgerAt(t, event.ClusterVersionDeletions-1)
	Outcomes(t, old, l.Logs)
	c, err := removal.ExpiryCommand("k", aDay)
	if o := Decided(t, old, l.Add(c)); err != nil || o.Code != event.Refused {
		t.Errorf("an older cluster: %+v, %v", o, err)
	}
}

// Each stream expires when it is due and never earlier, across leader changes, restarts and rule changes.
func TestExpiry_MatchesModel(t *testing.T) {
	ended := 0
	rapid.Check(t, func(t *rapid.T) {
		w := newClockwork(t)
		defer func() { _ = w.m.Close() }()
		last, after := map[string]time.Duration{}, time.Duration(0)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			w.now += time.Duration(rapid.IntRange(0, 5).Draw(t, "days"))*aDay + 1
			switch rapid.IntRange(0, 7).Draw(t, "step") {
			case 0:
				days := rapid.IntRange(1, 15).Draw(t, "after")
				after = time.Duration(days) * aDay
				w.rule("k", fmt.Sprintf("%dd", days))
			case 1:
				w.search = nil // a new leader, which resumes from any recorded progress
			case 2:
				if w.search != nil {
					c, err := removal.ExpiryPassedCommand("k", w.search.Passed())
					if o := w.apply(c); err != nil || !o.OK() {
						t.Fatalf("%+v, %v", o, err)
					}
				}
			case 3:
				w.restart()
			case 4:
				if step := w.next(); len(step.Free) > 0 { // the leader crashes before its proposal commits
					stream := rapid.SampledFrom(step.Free).Draw(t, "late").Stream
					w.say(stream)
					last[stream] = w.now
				}
			default:
				stream := rapid.SampledFrom([]string{"k-1", "k-2", "k-3", "k-4"}).Draw(t, "stream")
				w.say(stream)
				last[stream] = w.now
			}
			if rapid.Bool().Draw(t, "look") {
				left, _ := w.expire()
				maps.DeleteFunc(last, func(_ string, at time.Duration) bool {
					over := after > 0 && w.now-at >= after
					if over {
						ended++
					}
					return over
				})
				if want := strings.Join(slices.Sorted(maps.Keys(last)), " "); left != want {
					t.Fatalf("streams %q, want %q", left, want)
				}
			}
		}
	})
	if ended == 0 {
		t.Error("no stream ended")
	}
}

// Until a workflow finishes, expiry keeps its stream, the event that started it, and the events that it subscribes to.
func TestExpiry_SparesProcesses(t *testing.T) {
	w := newClockwork(t)
	w.rule("k", "30d")
	for _, e := range []struct{ stream, typ, tag string }{
		{"k-order7", "OrderPlaced", "order:7"}, {"k-order8", "OrderPlaced", "order:8"}, {"k-order9", "OrderPlaced", "order:9"},
		{"k-paid7", "Paid", "order:7"}, {"k-paid8", "Paid", "order:8"}, {"k-noted7", "Noted", "order:7"}, {"k", "k.Woken", "order:7"},
		{"k-7", "k.Begun", "order:7"}, {"k-7", "k.Waiting", "order:7"},
		{"k-8", "k.Begun", "order:8"}, {"k-8", "k.Ended", "order:8"}, {"k-8", "Noted", "order:8"},
		{"k-10", "Noted", "order:10"}, // a workflow whose start was deleted
	} {
		if o := w.apply(Appended(One(e.stream, e.typ, func(e2 *event.Event) { e2.Tags = []string{"customer:7", e.tag} }))); o.Code != event.Accepted {
			t.Fatalf("%+v", o)
		}
	}
	// The consumer group starts after these events, so no unacknowledged event keeps their streams from expiring.
	w.apply(SystemCommand(t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{
		Name: "k", Definition: []byte(`{"match":{"types":["OrderPlaced","Paid","k.Woken"]},"key":"tag:order"}`),
	}))
	w.apply(SystemCommand(t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{Name: "other", Definition: []byte(`{"match":{"types":["Other"]},"key":"tag:customer"}`)}))
	w.now = 31 * aDay
	if left, waits := w.expire(); left != "k-7 k-order7 k-paid7" || !maps.Equal(waits, map[string]int{"k": 3}) {
		t.Fatalf("left %s, waits %v", left, waits)
	}
	if o := w.apply(Appended(One("k-7", "k.Ended"))); o.Code != event.Accepted {
		t.Fatalf("%+v", o)
	}
	w.expect("k-7")
	w.now = 62 * aDay
	w.expect("")
}

// Leaders record their clocks in the log, so that expiry can detect clock jumps. These records survive restarts, and are kept
// only while an expiry rule exists.
func TestSteadyTime_InTheLog(t *testing.T) {
	w := newClockwork(t)
	note := func(ran time.Duration) event.Outcome {
		t.Helper()
		c, err := removal.ExpiryClockCommand(int64(w.now), ran)
		if err != nil {
			t.Fatal(err)
		}
		return w.apply(c)
	}
	if o := note(0); o.Code != event.Duplicate || !w.m.Expiry().MustNote(int64(w.now), 0) {
		t.Errorf("without a rule: %+v", o)
	}
	w.rule("k", "1h")
	for range 30 {
		w.now += time.Hour
		if o := note(time.Hour); o.Code != event.Accepted {
			t.Fatalf("%+v", o)
		}
	}
	year := int64(365 * aDay)
	for _, when := range []string{"at once", "after a restart"} {
		x, now := w.m.Expiry(), int64(w.now)
		if got := x.SteadyTime(now+year, time.Minute); got != now+int64(time.Minute) {
			t.Errorf("%s: %v ahead", when, time.Duration(got-now))
		}
		w.restart()
	}
	if x, now := w.m.Expiry(), int64(w.now); x.SteadyTimeNow(now+year) != now+int64(time.Hour) || x.SteadyTimeNow(now+int64(time.Hour)) != now+int64(time.Hour) {
		t.Errorf("other nodes show streams as due that stay: %d, %d", x.SteadyTimeNow(now+year)-now, x.SteadyTimeNow(now+int64(time.Hour))-now)
	}
	for _, ran := range []string{"", "soon", "-1h"} {
		if o := w.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpiryClock, event.ExpiryClock{Ran: ran})); o.Code != event.Refused {
			t.Errorf("%q: %+v", ran, o)
		}
	}
	w.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpiryEnded, event.ExpiryEnded{Category: "k"}))
	if !w.m.Expiry().MustNote(int64(w.now), 0) {
		t.Error("the next rule begins with old clocks")
	}
}
