package fsmtest

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/work"
	"cairn/feature/work/dispatch"
	"cairn/fsm/fold"
	"cairn/fsm/group"
)

// FindWork returns the command that leases events to workers, or nil, and each worker's lease. most holds each worker's
// maximum number of events, and run is the maximum per ordering key.
func FindWork(m *Node, g *group.Group, most []int, run int, now int64) (*event.Command, []event.Leased, error) {
	var requests []dispatch.Request
	for _, n := range most {
		requests = append(requests, dispatch.Request{ID: event.NewID(), Worker: "w", Max: n, Run: run})
	}
	found, err := dispatch.Find(context.Background(), m.Machine, g, requests, now, math.MaxInt64)
	return found.Command, found.Leases, err
}

// deliveries maps the position of each event in a lease to whether an earlier attempt may have started it.
func deliveries(m *Node, group string, fence uint64, l *event.Leased) (map[uint64]bool, error) {
	begun := map[uint64]bool{}
	all, err := dispatch.Deliveries(m.Machine, &dispatch.Lease{Fence: fence, Leased: *l}, group)
	for _, d := range all {
		begun[d.Position] = d.Begun
	}
	return begun, err
}

// delivery is one event leased to a worker.
type delivery struct {
	key        string
	pos, fence uint64
}

// GroupModel simulates a consumer group whose workers crash, respond late and send duplicates, and whose leader's
// proposals may be stale or lost. It checks every outcome of Apply against the group's ordering and delivery
// guarantees.
type GroupModel struct {
	T       Failer
	rng     *rand.Rand
	L       *Ledger
	M       *Node
	Now     time.Duration
	skip    bool              // the group's on_failure setting is "skip"
	most    int               // maximum events per key in one lease
	KeyOf   map[uint64]string // ordering key by event position
	Settled map[uint64]bool
	parked  map[uint64]bool
	alone   map[uint64]bool   // parked events that were retried independently of their key
	newest  map[uint64]uint64 // fencing token of each event's latest delivery
	begun   map[uint64]bool   // events that a handler may have started
	before  map[uint64]bool   // value of begun before the event's latest delivery
	Work    []delivery        // deliveries for which workers may still report a result
	Flying  []event.Command   // proposed commands that are not applied yet
	Handed  int               // number of deliveries so far
}

// WorkStream is the stream of a GroupModel's group.
const WorkStream = event.StreamGroupPrefix + "mailer"

// NewGroupModel opens a machine and defines the group "mailer", with random settings.
func NewGroupModel(t Failer, rng *rand.Rand) *GroupModel {
	version := []uint32{event.ClusterVersionNewest, event.ClusterVersionGroups}[rng.IntN(2)] // Step upgrades the older one
	w := &GroupModel{
		T:       t,
		rng:     rng,
		L:       NewLedgerAt(t, version),
		M:       OpenMachine(t, vfs.NewMem(), nil),
		Now:     time.Hour,
		skip:    rng.IntN(2) == 0,
		most:    1 + rng.IntN(3),
		KeyOf:   map[uint64]string{},
		Settled: map[uint64]bool{},
		parked:  map[uint64]bool{},
		alone:   map[uint64]bool{},
		newest:  map[uint64]uint64{},
		begun:   map[uint64]bool{},
		before:  map[uint64]bool{},
	}
	Outcomes(t, w.M, w.L.Logs)
	onFailure := group.OnFailureHold
	if w.skip {
		onFailure = group.OnFailureSkip
	}
	w.Apply(SystemCommand(t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{
		Name:       "mailer",
		Definition: fmt.Appendf(nil, `{"match":{"category":"k"},"lease":"40s","attempts":4,"on_failure":%q}`, onFailure),
	}))
	return w
}

// Apply applies one command at the simulated time w.Now and returns its outcome.
func (w *GroupModel) Apply(c event.Command) event.Outcome {
	w.T.Helper()
	w.L.Index++
	entry := &raft.Log{Index: w.L.Index, Term: 3, Data: event.EncodeEntry(nil, int64(w.Now), [][]byte{event.EncodeCommand(nil, &c)})}
	w.L.Logs = append(w.L.Logs, entry)
	return Decided(w.T, w.M, entry)
}

// Group returns the group as it is now.
func (w *GroupModel) Group() *group.Group { return w.M.Groups().Find("mailer") }

// decide applies an in-flight command and checks its effect against the model.
func (w *GroupModel) decide(c event.Command) {
	w.T.Helper()
	_, before := w.M.Applied()
	o := w.Apply(c)
	_, after := w.M.Applied()
	if after == before {
		return
	}

	first := &c.Append.Events[0]
	switch {
	case len(c.Append.Settles) > 0:
		for _, s := range c.Append.Settles {
			w.settle(s.Position, s.Fence)
		}
	case first.Type == event.TypeSettled:
		var body event.Settled
		w.decode(first, &body)
		for i, r := range body.Results {
			if o.Settled()[i] != event.SettleOK {
				continue
			}
			switch r.Result {
			case event.ResultDone:
				w.settle(r.Position, r.Fence)
			case event.ResultRetry, event.ResultPark:
				w.giveBack(&r)
			case event.ResultDrop:
				delete(w.parked, r.Position)
				w.Settled[r.Position] = true
			case event.ResultRedo: // an operator retried a parked or delayed event
				w.alone[r.Position] = w.alone[r.Position] || w.skip && w.parked[r.Position]
				delete(w.parked, r.Position)
			}
		}
		w.noteParked()
	default:
		for i := range c.Append.Events {
			var body event.Leased
			w.decode(&c.Append.Events[i], &body)
			w.lease(&body, o.First+uint64(i))
		}
	}
}

func (w *GroupModel) decode(e *event.Event, to any) {
	w.T.Helper()
	if err := json.Unmarshal(e.Data, to); err != nil {
		w.T.Fatalf("%v", err)
	}
}

// lease checks an accepted lease against the model and records its deliveries.
func (w *GroupModel) lease(l *event.Leased, fence uint64) {
	w.T.Helper()
	delivered, err := deliveries(w.M, "mailer", fence, l)
	if err != nil {
		w.T.Fatalf("deliveries: %v", err)
	}

	for position, begun := range delivered {
		if w.begun[position] && !begun {
			w.T.Fatalf("%d is handed out as new, but a handler may have begun it", position)
		}
		w.before[position] = w.begun[position]
		w.begun[position] = true
	}

	responseLost := w.rng.IntN(10) == 0 // simulate losing the response to the worker
	for _, leased := range l.Keys {
		if !leased.Alone {
			w.checkOrder(leased)
		}
		for _, position := range leased.Positions {
			if w.Settled[position] || w.parked[position] {
				w.T.Fatalf("%d is handed out although it is settled (%v) or parked (%v)", position, w.Settled[position], w.parked[position])
			}
			w.newest[position] = fence
			w.Handed++
			if !responseLost {
				w.Work = append(w.Work, delivery{w.KeyOf[position], position, fence})
			}
		}
	}
}

// checkOrder fails the test if a lease overtakes an earlier event of its key that is neither settled nor skipped.
func (w *GroupModel) checkOrder(leased event.KeyLeased) {
	w.T.Helper()
	for position, key := range w.KeyOf {
		earlier := key == leased.Key && position < leased.Positions[0]
		skipped := w.skip && (w.parked[position] || w.alone[position])
		if earlier && !w.Settled[position] && !skipped {
			w.T.Fatalf("%d of %s is handed out before %d is settled", leased.Positions[0], key, position)
		}
	}
}

// giveBack records in the model which returned events were not started: the key's later events, and r's own event if
// the worker reported that.
func (w *GroupModel) giveBack(r *event.Result) {
	for p, key := range w.KeyOf {
		notBegun := p > r.Position || p == r.Position && r.Begun != nil
		if key == r.Key && w.newest[p] == r.Fence && notBegun {
			w.begun[p] = w.before[p]
		}
	}
}

func (w *GroupModel) settle(p, fence uint64) {
	w.T.Helper()
	if w.Settled[p] || w.newest[p] != fence {
		w.T.Fatalf("%d is settled by delivery %d; it was settled: %v, and its newest delivery is %d", p, fence, w.Settled[p], w.newest[p])
	}
	w.Settled[p] = true
}

// noteParked reloads the set of parked (dead-lettered) events from the machine.
func (w *GroupModel) noteParked() {
	w.T.Helper()
	clear(w.parked)
	err := group.EachParked(w.M.State(), w.Group(), 0, func(p group.Parked) (bool, error) {
		w.parked[p.Position] = true
		return true, nil
	})
	if err != nil {
		w.T.Fatalf("parked: %v", err)
	}
}

// Step runs one random round of the simulation. If ending is true, it appends no new work, drops no commands and has
// workers succeed, so that the group drains.
func (w *GroupModel) Step(ending bool) {
	w.T.Helper()
	w.Now += time.Duration(w.rng.IntN(4)) * time.Second
	if w.M.ClusterVersion() < event.ClusterVersionNewest && w.rng.IntN(50) == 0 {
		w.Apply(SystemCommand(w.T, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest}))
	}
	if w.M.ClusterVersion() >= event.ClusterVersionMatches && w.rng.IntN(40) == 0 {
		w.rematch()
	}
	if !ending && w.rng.IntN(3) == 0 {
		stream := fmt.Sprintf("k-%d", w.rng.IntN(5))
		if w.rng.IntN(6) == 0 {
			stream = "other"
		}
		o := w.Apply(Appended(One(stream, "T")))
		if stream != "other" {
			w.KeyOf[o.First] = stream
		}
	}
	if w.rng.IntN(3) == 0 {
		w.search()
	}
	if len(w.Work) > 0 && w.rng.IntN(2) == 0 {
		w.answer(ending)
	}
	w.actAsOperator()
	w.decideInFlight(ending)
}

// actAsOperator occasionally proposes to retry or drop an event.
func (w *GroupModel) actAsOperator() {
	w.T.Helper()
	if w.rng.IntN(6) == 0 {
		for p := range w.parked {
			result := event.Result{Position: p, Result: []string{event.ResultRedo, event.ResultDrop}[w.rng.IntN(2)]}
			w.Flying = append(w.Flying, w.settling(result))
			break
		}
	}
	if w.rng.IntN(6) == 0 {
		for p, key := range w.KeyOf { // retry an arbitrary event, which may be in backoff
			redo := event.Result{Key: key, Position: p, Result: event.ResultRedo}
			w.Flying = append(w.Flying, w.settling(redo))
			break
		}
	}
}

// decideInFlight applies some of the commands in flight, occasionally out of order. Unless ending is true, it loses some.
func (w *GroupModel) decideInFlight(ending bool) {
	w.T.Helper()
	for len(w.Flying) > 0 && w.rng.IntN(3) > 0 {
		i := 0
		if w.rng.IntN(6) == 0 {
			i = w.rng.IntN(len(w.Flying))
		}
		c := w.Flying[i]
		w.Flying = slices.Delete(w.Flying, i, i+1)
		if ending || w.rng.IntN(10) > 0 { // otherwise drop the command
			w.decide(c)
		}
	}
}

// rematch replaces the group's event filter with an equivalent one, which invalidates lease proposals in flight.
func (w *GroupModel) rematch() {
	w.T.Helper()
	d := *w.Group().Definition
	d.Match.Types = nil
	if w.rng.IntN(2) == 0 {
		d.Match.Types = []string{"T"}
	}
	w.Apply(SystemCommand(w.T, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{
		Name:       "mailer",
		Definition: d.Canonical(),
		NewMatch:   true,
	}))
}

func (w *GroupModel) search() {
	w.T.Helper()
	var most []int
	for range 1 + w.rng.IntN(3) {
		most = append(most, 1+w.rng.IntN(3))
	}
	skew := int64(w.rng.IntN(3)-1) * int64(time.Second)
	c, _, err := FindWork(w.M, w.Group(), most, w.most, int64(w.Now)+skew)
	if err != nil {
		w.T.Fatalf("find work: %v", err)
	}
	if c != nil {
		w.Flying = append(w.Flying, *c)
	}
}

// answer makes a random worker report the result of a delivery, directly or as part of an append.
func (w *GroupModel) answer(ending bool) {
	w.T.Helper()
	i := w.rng.IntN(len(w.Work))
	if ending || w.rng.IntN(8) > 0 { // a well-behaved worker reports a key's events in order
		i = slices.IndexFunc(w.Work, func(delivered delivery) bool {
			return delivered.key == w.Work[i].key && delivered.fence == w.Work[i].fence
		})
	}

	delivered := w.Work[i]
	if ending || w.rng.IntN(3) > 0 { // otherwise keep the delivery, to simulate a duplicate or late result
		w.Work = slices.Delete(w.Work, i, i+1)
	}
	kind := []string{
		event.ResultDone, event.ResultDone, event.ResultDone, event.ResultRetry, event.ResultExtend, event.ResultPark,
	}[w.rng.IntN(6)]
	if ending {
		kind = event.ResultDone
	}
	if kind == event.ResultDone && w.rng.IntN(2) == 0 {
		a := One("answers", "Answered", WithID(fmt.Sprint(delivered.pos, "-", w.rng.IntN(2))))
		a.Settles = []event.Settlement{{Group: "mailer", Key: delivered.key, Position: delivered.pos, Fence: delivered.fence}}
		w.Flying = append(w.Flying, Appended(a))
		return
	}

	result := event.Result{Key: delivered.key, Position: delivered.pos, Fence: delivered.fence, Result: kind}
	if kind == event.ResultRetry && w.rng.IntN(2) == 0 {
		delay := int64(w.rng.IntN(9)) * int64(time.Second)
		result.In = &delay
	}
	if kind == event.ResultRetry && w.rng.IntN(2) == 0 {
		result.Begun = new(bool)
	}
	w.Flying = append(w.Flying, w.settling(result))
}

// settling returns the command with which a worker reports the result of a delivery.
func (w *GroupModel) settling(r event.Result) event.Command {
	return SystemCommand(w.T, WorkStream, event.TypeSettled, event.Settled{Begin: w.Group().Begin, Results: []event.Result{r}})
}

// Records returns all records of a group.
func Records(t Failer, m *Node, g *group.Group) (all []string) {
	t.Helper()
	pairs, _, _, err := m.State().Rows(fold.Keys{Generation: g.Begin}.All(), nil, 1<<20, nil)
	if err != nil {
		t.Fatalf("records: %v", err)
	}
	for _, p := range pairs {
		all = append(all, fmt.Sprintf("%q=%x", p.Key, p.Value))
	}
	return all
}

// SeededRand returns the same random numbers in every run.
func SeededRand() *rand.Rand { return rand.New(rand.NewPCG(1, 2)) }

// LeaseNext leases the first deliverable event and returns the Settlement that acknowledges it.
func LeaseNext(w *GroupModel) event.Settlement {
	w.T.Helper()
	c, leases, err := FindWork(w.M, w.Group(), []int{1}, 1, int64(w.Now))
	if err != nil || c == nil {
		w.T.Fatalf("find work: %+v, %v", c, err)
	}
	fence := w.Apply(*c).First
	k := leases[0].Keys[0]
	return event.Settlement{Group: "mailer", Key: k.Key, Position: k.Positions[0], Fence: fence}
}

// SetTimer schedules an append to run after the duration in. The outcome's First field is the timer's position.
func SetTimer(w *GroupModel, a event.Append, id string, in time.Duration) event.Outcome {
	w.T.Helper()
	if _, err := w.M.Check(&a); err != nil { // pins the schema versions
		w.T.Fatalf("check a timer: %v", err)
	}
	c, err := work.TimerCommand(&a, id, event.TimerSet{Due: int64(w.Now + in)})
	if err != nil {
		w.T.Fatalf("set a timer: %v", err)
	}
	return w.Apply(c)
}
