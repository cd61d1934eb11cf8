package removal_test

import (
	"context"
	"fmt"
	"maps"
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
	"cairn/feature/work"
	. "cairn/fsm/fsmtest"
)

const aDay = 24 * time.Hour

// clockwork is a state machine with a manual clock and a simulated leader that expires streams.
type clockwork struct {
	t      Failer
	fs     vfs.FS
	m      *Node
	index  uint64
	now    time.Duration
	search *removal.ExpirySearches // set to nil to simulate a leader change
}

func newClockwork(t Failer) *clockwork { return newClockworkAt(t, event.ClusterVersionNewest) }

func newClockworkAt(t Failer, version uint32) *clockwork {
	w := &clockwork{t: t, fs: vfs.NewMem(), index: BirthIndex, now: 1}
	w.m = OpenMachine(t, w.fs, nil)
	Outcomes(t, w.m, NewLedgerAt(t, version).Logs)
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

// searches returns the leader's searches, shortest retention period first.
func (w *clockwork) searches() (all []*removal.ExpirySearch) {
	if w.search == nil {
		w.search = &removal.ExpirySearches{Machine: w.m.Machine}
	}
	current := w.search.Current()
	for _, after := range slices.Sorted(maps.Keys(current)) {
		all = append(all, current[after])
	}
	return all
}

// next runs one step of each of the leader's searches for expired streams.
func (w *clockwork) next() removal.ExpiryStep {
	w.t.Helper()
	all := removal.ExpiryStep{Free: map[string][]removal.DeleteTarget{}, Waits: map[string]int{}}
	for _, search := range w.searches() {
		step, err := search.Next(context.Background(), int64(w.now))
		if err != nil {
			w.t.Fatalf("search: %v", err)
		}
		maps.Copy(all.Free, step.Free)
		for reason, n := range step.Waits {
			all.Waits[reason] += n
		}
		all.More = all.More || step.More
	}
	return all
}

// timer sets a timer for a stream, and returns its position.
func (w *clockwork) timer(stream string, due time.Duration) uint64 {
	w.t.Helper()
	c, err := work.TimerCommand(new(One(stream, "Late")), "", event.TimerSet{Due: int64(due)})
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	return w.apply(c).First
}

func (w *clockwork) cancel(timer uint64) {
	w.t.Helper()
	c, err := work.EndTimerCommand(timer, event.TimerCancelled, "")
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	w.apply(c)
}

// commit deletes streams under the expiry rule of category k, and returns the last outcome.
func (w *clockwork) commit(targets []removal.DeleteTarget) event.Outcome {
	w.t.Helper()
	return w.commitUnder("k", targets)
}

func (w *clockwork) commitUnder(rule string, targets []removal.DeleteTarget) (o event.Outcome) {
	w.t.Helper()
	plan, err := removal.PlanDeletion(context.Background(), w.m.Machine, targets...)
	if err != nil {
		w.t.Fatalf("plan: %v", err)
	}
	commands, err := plan.Commands(event.History{Log: w.m.LogID()}, "", rule)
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
	for _, search := range w.searches() {
		search.Again()
	}
	for more := true; more; {
		step := w.next()
		for _, rule := range slices.Sorted(maps.Keys(step.Free)) {
			if o := w.commitUnder(rule, step.Free[rule]); !o.OK() {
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
	if len(step.Free["k"]) != 2 {
		t.Fatalf("%+v", step)
	}
	w.say("k-1")
	if o := w.commit(step.Free["k"]); o.Code != event.NotNow {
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
	if step := w.next(); len(step.Free["k"]) != 2 {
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
	timer := w.timer("k-3", 60*aDay)
	w.now = 31 * aDay
	w.next()
	w.timer("k-4", 60*aDay) // scheduled after the leader has found the stream expired
	left, waits := w.expire()
	if want := map[string]int{"mailer": 1, removal.ReasonTimer: 2}; left != "k-2 k-3 k-4" || !maps.Equal(waits, want) {
		t.Fatalf("left %s, waits %v", left, waits)
	}
	status := removal.NewExpirySearch(w.m.Machine, w.m.Expiry().Rules()[0])
	if found, err := status.CountExpiring(t.Context(), int64(w.now), time.Minute); err != nil || found.Streams != 3 || found.More || !maps.Equal(found.Waits, waits) {
		t.Errorf("%+v, %v", found, err)
	}
	w.cancel(timer)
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
	for _, bad := range []event.ExpirySet{{After: "30d"}, {Category: "k-1", After: "30d"}, {Category: "$x", After: "30d"}, {Category: "k", After: "soon"},
		{Category: "*-*", After: "30d"}, {Category: "*.*-*", After: "30d"}, {Category: "a.k-*", After: "30d"}, {Category: "*.k-1-*", After: "30d"}} {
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

// expiryModel predicts which streams remain.
type expiryModel struct {
	*clockwork
	rules  map[string]time.Duration
	last   map[string]time.Duration // the time of each stream's last event
	timers map[string]uint64        // a pending timer, by stream
}

// modelRules lists the rules that may govern each stream, in the order of their precedence.
var modelRules = map[string][]string{
	"k-1": {"k"}, "k-2": {"k"}, "j-1": {"j"},
	"a.k": {"a.k", "*.k-*"}, "a.k-1": {"a.k", "*.k-*"}, "b.k-1": {"b.k", "*.k-*"}, "c.k-1": {"*.k-*"}, "*.k-1": {"*.k", "*.k-*"},
	"a.b.k-1": {"*.b.k-*"}, ".k-1": {}, "a.kk-1": {},
}

func (m *expiryModel) isExpired(stream string) bool {
	for _, rule := range modelRules[stream] {
		if after := m.rules[rule]; after > 0 {
			return m.now-m.last[stream] >= after && m.timers[stream] == 0
		}
	}
	return false
}

func (m *expiryModel) write(stream string) {
	m.say(stream)
	m.last[stream] = m.now
}

func (m *expiryModel) step(t *rapid.T) {
	stream := rapid.SampledFrom(slices.Sorted(maps.Keys(modelRules))).Draw(t, "stream")
	rule := rapid.SampledFrom([]string{"*.k-*", "a.k", "k", "b.k", "j", "*.k", "*.b.k-*"}).Draw(t, "rule")
	switch rapid.SampledFrom([]string{"append", "set", "checkpoint", "leader", "end", "append", "restart", "crash", "timer"}).Draw(t, "step") {
	case "set":
		days := rapid.SampledFrom([]int{3, 9}).Draw(t, "after")
		m.rules[rule] = time.Duration(days) * aDay
		m.rule(rule, fmt.Sprintf("%dd", days))
	case "end":
		delete(m.rules, rule)
		m.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpiryEnded, event.ExpiryEnded{Category: rule}))
	case "leader": // a new leader resumes from any recorded progress
		m.search = nil
	case "checkpoint":
		m.checkpoint()
	case "restart":
		m.restart()
	case "crash": // the leader crashes before its proposal commits
		if free := m.next().Free[rule]; len(free) > 0 {
			m.write(rapid.SampledFrom(free).Draw(t, "late").Stream)
		}
	case "timer":
		if timer := m.timers[stream]; timer > 0 {
			m.cancel(timer)
			delete(m.timers, stream)
		} else {
			m.timers[stream] = m.timer(stream, 1000*aDay)
		}
	default:
		m.write(stream)
	}
}

// checkpoint records the progress of all searches.
func (w *clockwork) checkpoint() {
	w.t.Helper()
	for _, search := range w.searches() {
		c, err := search.Checkpoint()
		if o := w.apply(c); err != nil || !o.OK() {
			w.t.Fatalf("checkpoint: got %+v, %v, want success", o, err)
		}
	}
}

// Each stream expires when it is due and never earlier, across leader changes, restarts, timers and rule changes.
func TestExpiry_MatchesModel(t *testing.T) {
	ended := 0
	rapid.Check(t, func(t *rapid.T) {
		m := &expiryModel{newClockwork(t), map[string]time.Duration{}, map[string]time.Duration{}, map[string]uint64{}}
		defer func() { _ = m.m.Close() }()
		for _, stream := range slices.Sorted(maps.Keys(modelRules)) {
			m.write(stream)
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			m.now += time.Duration(rapid.IntRange(0, 3).Draw(t, "days"))*aDay + 1
			m.step(t)
			if !rapid.Bool().Draw(t, "look") {
				continue
			}
			left, _ := m.expire()
			before := len(m.last)
			maps.DeleteFunc(m.last, func(stream string, _ time.Duration) bool { return m.isExpired(stream) })
			ended += before - len(m.last)
			if want := strings.Join(slices.Sorted(maps.Keys(m.last)), " "); left != want {
				t.Fatalf("streams %q, want %q", left, want)
			}
		}
	})
	if ended == 0 {
		t.Error("no stream ended")
	}
}

// A checkpoint does not cover a category that its period gains later, through a new rule or the end of an overriding one.
func TestExpiry_CheckpointCoversOnlyEarlierRules(t *testing.T) {
	for _, newLeader := range []bool{false, true} {
		w := newClockwork(t)
		w.say("a.k-1", "b.k-1", "j-1")
		w.rule("*.k-*", "30d")
		w.rule("a.k", "90d")
		w.now = 31 * aDay
		if o := w.commitUnder("*.k-*", []removal.DeleteTarget{{Stream: "a.k-1"}}); o.OK() {
			t.Fatal("a shared rule deleted a stream whose category has its own rule")
		}
		w.expect("a.k-1 j-1")
		w.checkpoint()
		w.rule("j", "30d")
		w.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpiryEnded, event.ExpiryEnded{Category: "a.k"}))
		if newLeader {
			w.restart()
		}
		w.expect("")
	}
}

// The next leader does not read the events behind a blocked stream again, but still expires that stream.
func TestExpiry_CheckpointPassesBlockedStreams(t *testing.T) {
	w := newClockwork(t)
	w.rule("*.k-*", "30d")
	w.say("a.k-1", "b.k-1", "b.k-1")
	timer := w.timer("a.k-1", 1000*aDay)
	w.now = 20 * aDay
	w.say("b.k-1")
	w.now = 31 * aDay
	w.expect("a.k-1 b.k-1")
	w.checkpoint()
	w.restart()
	w.expect("a.k-1 b.k-1")
	if got := w.searches()[0].EventsRead(); got != 0 {
		t.Errorf("the next leader read %d events again, want none", got)
	}
	status := removal.NewExpirySearch(w.m.Machine, w.m.Expiry().Rules()[0])
	if found, err := status.CountExpiring(t.Context(), int64(w.now), time.Minute); err != nil || found.Waits[removal.ReasonTimer] != 1 {
		t.Errorf("the rule's status is %+v, %v, want one stream that waits for a timer", found, err)
	}
	w.cancel(timer)
	w.expect("b.k-1")
}

// While a search was suspended, another leader has added a rule, and its checkpoint has passed a blocked stream of that rule.
func TestExpiry_AdoptsBlockedStreamsOfOtherLeader(t *testing.T) {
	w := newClockwork(t)
	w.rule("k", "30d")
	w.say("j-1", "k-1")
	timers := []uint64{w.timer("j-1", 1000*aDay), w.timer("k-1", 1000*aDay)}
	w.now = 31 * aDay
	w.expect("j-1 k-1")

	suspended := w.search
	w.search = nil
	w.rule("j", "30d")
	w.expect("j-1 k-1")
	w.checkpoint()

	w.search = suspended
	if got := w.next().Waits[removal.ReasonTimer]; got != 1 {
		t.Errorf("the search checked %d blocked streams, want only j-1, which it did not know", got)
	}
	for _, timer := range timers {
		w.cancel(timer)
	}
	w.expect("")
}

// When a shared rule takes over a tenant's category, the leader reads only that category.
func TestExpiry_RemovedRuleRescansOnlyItsCategory(t *testing.T) {
	for _, newLeader := range []bool{false, true} {
		w := newClockwork(t)
		w.rule("*.k-*", "30d")
		w.rule("a.k", "90d")
		w.say("a.k-1", "b.k-1", "b.k-1")
		w.now = 20 * aDay
		w.say("b.k-1")
		w.now = 31 * aDay
		w.expect("a.k-1 b.k-1")
		w.checkpoint()
		if newLeader {
			w.restart()
		}
		before := w.searches()[0].EventsRead()
		w.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpiryEnded, event.ExpiryEnded{Category: "a.k"}))
		w.expect("b.k-1")
		if got := w.searches()[0].EventsRead() - before; got != 1 {
			t.Errorf("new leader %t: the search read %d events, want only that of a.k-1", newLeader, got)
		}
	}
}

// Version 10 takes "*.k" literally and rejects "*.k-*", so the upgrade changes the meaning of no rule.
func TestExpiry_SharedRuleNeedsVersion(t *testing.T) {
	w := newClockworkAt(t, event.ClusterVersionSharedExpiry-1)
	w.say("*.k-1", "a.k-1")
	w.rule("*.k", "30d")
	shared := SystemCommand(t, event.StreamDeletions, event.TypeExpirySet, event.ExpirySet{Category: "*.k-*", After: "30d"})
	if o := w.apply(shared); o.Code != event.Refused {
		t.Errorf("a shared rule at version 10: got %+v, want a rejection", o)
	}
	w.apply(SystemCommand(t, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionSharedExpiry}))
	w.now = 31 * aDay
	w.expect("a.k-1")
	w.apply(shared)
	w.expect("")
}

// Rules with the same period share their search and its checkpoint, and an idle search does no work for each rule.
func TestExpiry_ManyRules(t *testing.T) {
	const tenants = 500
	w := newClockwork(t)
	for i := range tenants {
		w.rule(fmt.Sprintf("t%d.k", i), "30d")
		w.say(fmt.Sprintf("t%d.k-1", i), fmt.Sprintf("t%d.k-1", i))
	}
	w.now = 29 * aDay
	for i := range tenants {
		w.say(fmt.Sprintf("t%d.k-1", i))
	}
	w.now = 31 * aDay
	w.expire()
	if got := w.searches(); len(got) != 1 || got[0].EventsRead() != 2*tenants || got[0].IsCheckpointDue() {
		t.Fatalf("got %d searches, of which the first read %d events, want one that read %d and needs no checkpoint yet",
			len(got), got[0].EventsRead(), 2*tenants)
	}
	if got := testing.AllocsPerRun(5, func() { w.next() }); got > tenants/5 {
		t.Errorf("an idle step made %.0f allocations for %d rules", got, tenants)
	}

	w.rule("new.k", "30d")
	w.expire()
	if got := w.searches()[0].EventsRead(); got != 2*tenants {
		t.Errorf("after another rule, the search has read %d events, want %d as before", got, 2*tenants)
	}
	before := w.m.Position()
	w.checkpoint()
	if got := w.m.Position() - before; got != 1 {
		t.Errorf("got %d checkpoints, want 1", got)
	}
	w.restart()
	w.expire()
	if got := w.searches()[0].EventsRead(); got != 0 {
		t.Errorf("the next leader read %d events again, want none", got)
	}

	// A few new events are read from the log, without a lookup for each rule.
	w.now = 60 * aDay
	w.expect("")
	w.now = 100 * aDay
	w.expire()
	busyStep := func() {
		w.say("other-1")
		w.now += 31 * aDay
		w.next()
	}
	if got := testing.AllocsPerRun(5, busyStep); got > tenants {
		t.Errorf("a step over one unrelated event made %.0f allocations for %d rules", got, tenants)
	}
}

// Release 0.8 wrote a checkpoint for each rule. They still apply, and a restart does not copy the rules for each one.
func TestExpiry_RestartWithOldCheckpoints(t *testing.T) {
	bytesPerRule := func(rules int) uint64 {
		w := newClockworkAt(t, event.ClusterVersionSharedExpiry-1)
		for i := range rules {
			category := fmt.Sprintf("t%d.k", i)
			w.rule(category, "30d")
			w.apply(SystemCommand(t, event.StreamDeletions, event.TypeExpiryPassed, event.ExpiryPassed{Category: category, Through: 2}))
		}
		if err := w.m.Close(); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		m := OpenMachine(t, w.fs, nil)
		runtime.ReadMemStats(&after)
		defer m.Close()
		if rule, _ := m.Expiry().Rule("t7.k"); rule.Passed != 2 || m.Expiry().Count() != rules {
			t.Errorf("got %d rules and %+v, want %d that have passed position 2", m.Expiry().Count(), rule, rules)
		}
		return (after.TotalAlloc - before.TotalAlloc) / uint64(rules)
	}
	if few, many := bytesPerRule(100), bytesPerRule(1000); many > few {
		t.Errorf("a restart allocates %d bytes per rule with 1,000 rules, but only %d with 100", many, few)
	}
}

// Expiring a stream does not read the timers of other streams, not even after a restart.
func TestExpiry_IgnoresOtherTimers(t *testing.T) {
	const timers = 2000
	w := newClockwork(t)
	w.rule("k", "30d")
	for i := range timers {
		w.timer(fmt.Sprint("j-", i), 1000*aDay)
	}
	w.say("k-1", "j-1")
	w.now += 31 * aDay
	w.expect("j-1")
	w.say("k-2")
	w.now += 31 * aDay
	w.restart()
	if got := allocations(func() { w.expect("j-1") }); got > timers {
		t.Errorf("got %d allocations beside %d timers, want fewer", got, timers)
	}
}

// allocations is like testing.AllocsPerRun, but measures the first call.
func allocations(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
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
