package process_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/process/memory"
)

const (
	day = 24 * time.Hour
	tag = "order:7"
)

var definition = api.ProcessDefinition{Key: "order", Begins: "Placed", Hears: []string{"Paid", "Signed", "Approved"}}

// calls lists the operations available to a workflow function.
type calls interface {
	// do runs a step and registers its compensation. Types that start with Once must not be repeated, and those that start with Bad fail.
	do(typ string, input any)
	// wait returns the event's data or the row's state, or "" on timeout.
	wait(w api.ProcessWait) string
	now() time.Time
	fail(reason string)
}

func sleep(p calls, d time.Duration) { p.wait(api.ProcessWait{Limit: d.String()}) }

func sleepUntil(p calls, date time.Time) {
	p.wait(api.ProcessWait{Limit: date.Format(time.RFC3339Nano)})
}

// world has one workflow, and a worker that the test drives explicitly.
type world struct {
	*memory.Cluster
	t        *testing.T
	group    process.Group
	cache    process.Cache
	function func(calls)
	deploys  int
	// These are the worker's options. A worker of release 0.8 has neither, and does not report its markers, or its compensations in advance.
	strict, reportsCompensations bool
	removed                      []string
	ignoresKeyNames              bool // as workers before release 0.8 do

	isFixed bool // steps whose types start with Bad succeed
	// isFinal, if set, selects the steps that have no compensation.
	isFinal func(typ string) bool

	effects []string        // in order, deduplicated by idempotency key
	keys    map[string]bool // the idempotency keys of effects
	// These hooks may panic to exit the workflow function.
	beforeEffect, afterEffect func(key, typ string)
	// meanwhile is called once, after the node has read the workflow and before its next append.
	meanwhile func()
	// beforeOutcome is installed as the hook meanwhile whenever the worker reports something that may store a step's outcome.
	beforeOutcome func()
}

// Row looks up a projection row, and simulates an evaluation error if its state is "broken".
func (w *world) Row(ctx context.Context, row *api.ProcessRow, from, through uint64) ([]byte, error) {
	state, err := w.Cluster.Row(ctx, row, from, through)
	if string(state) == `"broken"` {
		return nil, &process.Refusal{Reason: "no such field"}
	}
	return state, err
}

// Append calls the meanwhile hook before it appends.
func (w *world) Append(ctx context.Context, a *event.Append, timers process.TimerChanges) (event.Outcome, error) {
	if f := w.meanwhile; f != nil {
		w.meanwhile = nil
		f()
	}
	return w.Cluster.Append(ctx, a, timers)
}

// seek moves the consumer group to the end of the log, and then resumes the workflow as a node would.
func (w *world) seek() {
	w.Seek()
	all := w.Events("fulfil-7")
	for len(all) > 1 && all[len(all)-1].Type != "fulfil.Begun" {
		all = all[:len(all)-1]
	}
	wakes, err := w.needs().Waking(w.t.Context(), &w.group, tag, all[len(all)-1].Position)
	if w.must(err); wakes {
		w.must(w.Add(w.group.Woken(tag, "")))
	}
}

func (w *world) needs() *process.Needs {
	return process.NewNeeds(func(_ context.Context, f event.Filter, before uint64, visit func(*event.Event) bool) error {
		for i := range slices.Backward(w.Log) {
			if (before == 0 || w.Log[i].Position < before) && f.Matches(&w.Log[i]) && !visit(&w.Log[i]) {
				break
			}
		}
		return nil
	})
}

// eraseWoken erases the payloads in the stream fulfil, which holds operator commands and timeouts.
func (w *world) eraseWoken() {
	for i := range w.Log {
		if e := &w.Log[i]; e.Stream == "fulfil" {
			e.Data, e.Meta, e.Erased = nil, nil, true
		}
	}
	w.cache = process.Cache{}
}

func newWorld(t *testing.T, function func(calls)) *world {
	w := &world{Cluster: memory.New("fulfil", &definition), t: t, function: function, keys: map[string]bool{}}
	w.Clock = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	w.group = process.Group{Name: "fulfil", Key: "order", Types: process.Types("fulfil", &definition, nil)}
	w.beforeEffect, w.afterEffect = func(_, _ string) {}, func(_, _ string) {}
	w.add("Placed", "null")
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) add(typ, data string) {
	w.must(w.Add(event.Event{Type: typ, Data: []byte(data), Tags: []string{tag}}))
}

func (w *world) deploy(function func(calls)) { w.function, w.deploys = function, w.deploys+1 }

// work advances the clock while the worker runs.
func (w *world) work(d time.Duration) {
	for end := w.Clock.Add(d); w.turn(end); {
	}
}

// turn handles one event, if one becomes available by the given time.
func (w *world) turn(end time.Time) bool {
	d, err := w.Next(end)
	if w.must(err); d != nil {
		w.handle(d)
	}
	return d != nil
}

// idle advances the clock while no worker runs.
func (w *world) idle(d time.Duration) { w.must(w.Pass(d)) }

func (w *world) tell(to string, c api.ProcessCommand) (api.ProcessAnswer, error) {
	c.Process = tag
	return process.Tell(w.t.Context(), w, &w.group, to, &c)
}

func (w *world) mustTell(to string, c api.ProcessCommand) api.ProcessAnswer {
	w.t.Helper()
	answer, err := w.tell(to, c)
	w.must(err)
	return answer
}

func (w *world) cancel() api.ProcessAnswer {
	w.t.Helper()
	return w.mustTell(api.CommandCancel, api.ProcessCommand{Reason: "cancelled"})
}

func (w *world) last() (e event.Event) {
	if all := w.Events("fulfil-7"); len(all) > 0 {
		e = all[len(all)-1]
	}
	return e
}

// ending returns the data of the workflow's Ended event, or "" if it has not ended.
func (w *world) ending() string {
	if e := w.last(); e.Type == "fulfil.Ended" {
		return string(e.Data)
	}
	return ""
}

func (w *world) backlog() process.Backlog {
	b, err := w.Backlog(w.t.Context(), tag)
	w.must(err)
	return b
}

func (w *world) want(effects, ending string) {
	w.t.Helper()
	if got := strings.Join(w.effects, " "); got != effects || w.ending() != ending {
		w.t.Errorf("got  %s, and the end %s\nwant %s, and the end %s\n%v", got, w.ending(), effects, ending, w.Problems())
	}
}

// leaving is the panic value that exits a workflow function. The values below exit it from within a step.
type leaving api.ProcessLeave

var (
	crash = leaving{How: api.LeaveRetry, Reason: memory.Crashed}
	busy  = leaving{How: api.LeaveRetry, In: "1h", Reason: "busy"}
	stuck = leaving{How: api.LeavePark, Reason: "no van"}
)

func until(f func()) (l leaving) {
	defer func() {
		switch r := recover().(type) {
		case leaving:
			l = r
		case nil:
		default:
			panic(r)
		}
	}()
	f()
	return l
}

// run is one execution of the workflow function. It follows the worker protocol in DESIGN.md.
type run struct {
	*world
	report         api.ProcessReport
	past           []api.ProcessOutcome
	left           map[uint64]bool
	next           int
	ahead          bool
	lateAt         uint64
	begun          event.Event
	counts         map[string]uint32
	undo           []string
	asked, changes map[string]uint32
	keyNames       map[string]string
}

func (w *world) handle(d *memory.Delivery) {
	r := &run{world: w, left: map[uint64]bool{}, counts: map[string]uint32{}, asked: map[string]uint32{}}
	r.report = api.ProcessReport{Begins: definition.Begins, Hears: definition.Hears, Worker: fmt.Sprint(w.deploys), Position: d.Position, Fence: d.Fence, Attempt: uint32(d.Attempt)}
	l := until(func() {
		r.open()
		w.function(r)
		r.send(api.ProcessReport{Ends: &api.ProcessEnd{}})
	})
	if reason := l.Reason; l.How == api.LeaveUndo {
		l = until(func() {
			r.send(api.ProcessReport{Fails: &api.ProcessFailure{Undo: r.undo}})
			for _, typ := range slices.Backward(r.undo) {
				r.step(api.ProcessStep{Type: typ, Undoes: true}, typ)
			}
			r.send(api.ProcessReport{Ends: &api.ProcessEnd{Failure: &reason}})
		})
	}
	var in *time.Duration
	if pause, err := time.ParseDuration(l.In); err == nil {
		in = &pause
	}
	w.Settle(d.Position, l.How, in, l.Reason)
}

func (r *run) open() {
	reply := r.send(api.ProcessReport{Opens: true})
	begun, err := event.DecodeEvent(reply.Begun)
	r.must(err)
	r.begun, r.past, r.report.Now = begun, reply.Past, time.Unix(0, begun.Time).UTC()
	r.changes = reply.Changes
	if !r.ignoresKeyNames {
		r.keyNames = reply.KeyNames
	}
	for _, o := range r.past {
		r.left[o.At] = true
	}
}

func (r *run) send(what api.ProcessReport) api.ProcessReply {
	all := r.report
	all.Left = slices.Collect(maps.Keys(r.left))
	all.Opens, all.Starts, all.Did, all.Waits, all.Restarts, all.Fails, all.Ends = what.Opens, what.Starts, what.Did, what.Waits, what.Restarts, what.Fails, what.Ends
	all.Reaches = what.Reaches
	if !what.Opens {
		all.Strict = r.strict
		all.Removed = r.removed
		if r.reportsCompensations {
			all.Compensations = append([]string{}, r.undo...)
			all.Markers = r.asked
		}
	}
	if what.Did != nil || what.Waits != nil {
		r.meanwhile = r.beforeOutcome
	}
	reply, err := process.Report(r.t.Context(), r.world, &r.group, &all, &r.cache)
	r.meanwhile = nil
	r.must(err)
	if r.report.Last, r.ahead = reply.Last, reply.Ahead; reply.Leave != nil {
		panic(leaving(*reply.Leave))
	}
	return reply
}

func (r *run) got(o *api.ProcessOutcome) *api.ProcessOutcome {
	if r.left[o.At] {
		delete(r.left, o.At)
		r.next = 1 + slices.IndexFunc(r.past, func(past api.ProcessOutcome) bool { return past.At == o.At })
	}
	r.report.At, r.report.Now = cmp.Or(o.At, r.report.At), o.Time
	if r.lateAt = 0; o.Late {
		r.lateAt = o.At
	}
	return o
}

func effectOf(typ string, input any) string {
	if input == nil {
		return typ
	}
	return fmt.Sprintf("%s(%v)", typ, input)
}

func (r *run) do(typ string, input any) {
	if o := r.step(api.ProcessStep{Type: typ, Once: strings.HasPrefix(typ, "Once")}, effectOf(typ, input)); o.Failure != nil {
		r.fail(*o.Failure)
	}
	if r.isFinal == nil || !r.isFinal(typ) {
		r.undo = append(r.undo, "Un"+typ)
	}
}

func (r *run) step(s api.ProcessStep, effect string) *api.ProcessOutcome {
	s.N = r.counts[s.Type]
	r.counts[s.Type]++
	if at := slices.IndexFunc(r.past, func(o api.ProcessOutcome) bool { return o.Step == s.Type && o.N == s.N }); at >= 0 {
		return r.got(&r.past[at])
	}
	key := api.DerivedID(r.begun.Stream, r.begun.ID, "fulfil/"+cmp.Or(r.keyNames[s.Type], s.Type), uint64(s.N))
	if r.keyNames[s.Type] != "" {
		s.Key = key
	}
	if s.Once || !r.ahead {
		r.send(api.ProcessReport{Starts: &s})
	}
	r.beforeEffect(key, s.Type)
	switch {
	case strings.HasPrefix(s.Type, "Bad") && !r.isFixed:
		s.Failure = &s.Type
	case !r.keys[key] || s.Once: // an at-most-once step has no idempotency, so each execution has an effect
		r.keys[key], r.effects = true, append(r.effects, effect)
	}
	r.afterEffect(key, s.Type)
	return r.got(r.send(api.ProcessReport{Did: &s}).Outcome)
}

func (r *run) wait(w api.ProcessWait) string {
	var o *api.ProcessOutcome
	if r.next < len(r.past) && w.Row == nil {
		o = &r.past[r.next]
	}
	if o == nil || !r.left[o.At] || o.Step != "" || o.Limit != w.Limit || o.Name != w.Name || !slices.Equal(o.For, w.For) {
		o = r.send(api.ProcessReport{Waits: &w}).Outcome
	}
	if r.got(o); len(o.Event) == 0 {
		return string(o.Row)
	}
	var heard struct{ Data json.RawMessage }
	r.must(json.Unmarshal(o.Event, &heard))
	return string(heard.Data)
}

func (r *run) now() time.Time {
	r.report.NowAt = r.lateAt
	return r.report.Now
}

func (r *run) fail(reason string) { panic(leaving{How: api.LeaveUndo, Reason: reason}) }
