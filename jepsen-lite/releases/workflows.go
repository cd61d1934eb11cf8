package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
	"cairn/jepsen-lite/releases/refund"
)

// refundsPerStage is the number of workflows that each stage of a deployment starts.
const refundsPerStage = 3

// strictReplay is the cluster version from which workflows can be strict and can declare removals.
const strictReplay = 11

// workflows is the scenario that deploys the old workers, both, the new, the old and the new again, with workflows in
// flight. Each must end with the history of one version or of a declared migration, or else be held: parked, or delayed
// with a reason.
type workflows struct {
	*journal
	name     string // of the workflow
	versions refund.Pair
	workers  map[refund.Version]*deployment
	open     []*claim // workflows that have not been seen to end
}

// claim is one instance of the workflow.
type claim struct {
	refund.Request
	// stream receives its start event, its answers and its side effects, and is also its key.
	stream string
	// delay is the number of stages for which its next answer is withheld.
	delay    int
	answered []string
	// versions has those that have run since its start.
	versions map[refund.Version]bool
	// dueAnswer is the answer that it waits for. It is empty while the workflow runs or is held.
	dueAnswer string
}

func (c *claim) tag() string { return "refund:" + c.stream }

func newWorkflows(b *batch, seed int) *workflows {
	w := &workflows{journal: b.newJournal("desk", seed, 4), workers: map[refund.Version]*deployment{}}
	w.name = w.prefix + "refunds"
	return w
}

func (w *workflows) begin(ctx context.Context) {
	w.versions = refund.NewPair(w.random, w.differences, w.version >= strictReplay || w.isBeforeUpgrade())
	w.announce("%+v", w.versions)
	first := w.versions.Old
	if w.version < strictReplay {
		first.Strict = false // the next stage sets the option, after the upgrade
	}
	w.stage(ctx, "old", first)
}

func (w *workflows) deleteHistory(context.Context) {}

func (w *workflows) play(ctx context.Context) {
	old, next := w.versions.Old, w.versions.New
	w.stage(ctx, "both", old, next)
	w.stage(ctx, "new", next)
	w.stage(ctx, "old", old)
	w.drain(ctx, "new", next)
	if len(w.open) > 0 {
		w.drain(ctx, "old, for the held workflows", old)
	}
	if !w.failed() {
		for range w.open {
			w.report.count("refunds that neither version can finish")
		}
	}
}

func (w *workflows) stop(ctx context.Context) {
	for _, d := range w.workers {
		w.shutDown(ctx, d)
	}
}

// deploy leaves one worker of each given version running, and retries the held workflows as an operator would.
func (w *workflows) deploy(ctx context.Context, summary string, versions ...refund.Version) {
	w.announce("%s", summary)
	for v, d := range w.workers {
		if !slices.Contains(versions, v) {
			w.shutDown(ctx, d)
			delete(w.workers, v)
		}
	}
	for _, v := range versions {
		if w.workers[v] == nil {
			d := w.newDeployment("worker", bank.Code{Prefix: w.prefix, Pins: map[string]uint32{}})
			w.workers[v] = d
			w.expect(fmt.Sprintf("start %s with %+v", d.ID, v), d.do(ctx, app.Command{Op: app.Review, Workflow: &v}), app.OK)
		}
	}
	holds, err := w.holds(ctx)
	w.must("list the held workflows", err)
	for _, h := range holds {
		_, err := w.subject.client.RetryParked(ctx, w.name, h.position)
		w.must("retry a held workflow", err)
	}
}

// stage deploys workers, gives some waiting workflows their next answer, and starts new ones.
func (w *workflows) stage(ctx context.Context, summary string, versions ...refund.Version) {
	if w.failed() {
		return
	}
	w.deploy(ctx, summary, versions...)
	for _, c := range w.open {
		if c.delay > 0 {
			c.delay--
			continue
		}
		w.answer(ctx, c)
	}
	for range refundsPerStage {
		w.request(ctx)
	}
	w.awaitRest(ctx)
}

// drain deploys one version, and answers until all workflows have ended or are held.
func (w *workflows) drain(ctx context.Context, summary string, v refund.Version) {
	if w.failed() {
		return
	}
	w.deploy(ctx, summary, v)
	w.awaitRest(ctx)
	for !w.failed() && slices.ContainsFunc(w.open, func(c *claim) bool { return c.dueAnswer != "" }) {
		for _, c := range w.open {
			w.answer(ctx, c)
		}
		w.awaitRest(ctx)
	}
}

func (w *workflows) request(ctx context.Context) {
	c := &claim{stream: w.fresh("claim"), delay: bank.Pick(w.random, 0, 0, 0, 1, 2), versions: map[refund.Version]bool{}}
	c.Request = w.versions.Request(w.random)
	w.open = append(w.open, c)
	w.append(ctx, c, "Requested")
}

func (w *workflows) append(ctx context.Context, c *claim, typ string) {
	w.tracef("%s %+v: %s", c.stream, c.Request, typ)
	e := event.Event{Type: w.prefix + typ, Tags: []string{c.tag()}, Data: fmt.Appendf(nil, `{"amount":%d}`, c.Amount)}
	_, err := w.subject.client.Append(ctx, c.stream, []event.Event{e})
	w.must("append "+typ, err)
}

// answer ends the wait of a workflow, if it waits.
func (w *workflows) answer(ctx context.Context, c *claim) {
	if c.dueAnswer == "" {
		return
	}
	c.answered = append(c.answered, c.dueAnswer)
	w.append(ctx, c, c.dueAnswer)
	if c.dueAnswer == refund.TimedOut { // the workflow does not subscribe to this event, which only completes the history
		_, err := w.subject.client.WakeProcess(ctx, w.name, c.tag())
		w.must("end the wait of "+c.stream, err)
	}
}

// awaitRest waits until each workflow has ended, awaits a new answer, or is held for a good reason, and checks its history.
func (w *workflows) awaitRest(ctx context.Context) {
	for _, c := range w.open {
		c.dueAnswer = ""
		for v := range w.workers {
			c.versions[v] = true
		}
	}
	busy := slices.Clone(w.open)
	var o overview
	err := await(ctx, "the workers", func() (_ bool, err error) {
		o, err = w.overview(ctx)
		if err != nil {
			return false, err
		}
		busy = slices.DeleteFunc(busy, func(c *claim) bool { return w.inspect(ctx, c, o) })
		return len(busy) == 0 || w.failed(), nil
	})
	if err != nil && len(busy) > 0 {
		c := busy[0]
		w.failf("%s %+v makes no progress after %v: %v\n    %s", c.stream, c.Request, w.history(ctx, c), err, o.holds[c.tag()].reason)
	}
	w.must("inspect the workflows", err)
}

// inspect reports whether a workflow is at rest, and if so, records and checks its state.
func (w *workflows) inspect(ctx context.Context, c *claim, o overview) bool {
	stream := w.name + "-" + c.stream
	if o.ended[stream] {
		w.conclude(ctx, c)
		return true
	}
	if h, isHeld := o.holds[c.tag()]; isHeld {
		return w.acceptHold(ctx, c, h)
	}
	answer := c.Settlement
	if slices.Contains(o.awaited[stream], w.prefix+refund.Approved) {
		answer = c.Approval
	}
	if len(o.awaited[stream]) == 0 || slices.Contains(c.answered, answer) {
		return false
	}
	c.dueAnswer = answer
	w.tracef("%s waits after %v", c.stream, w.history(ctx, c))
	return true
}

func (w *workflows) conclude(ctx context.Context, c *claim) {
	w.open = slices.DeleteFunc(w.open, func(other *claim) bool { return other == c })
	history := w.history(ctx, c)
	w.tracef("%s has ended after %v", c.stream, history)
	w.report.count("refunds compared")
	if !w.versions.Allows(c.Request, history) {
		w.failf("%s %+v has the history of no version\n    got  %v\n    want one of %v", c.stream, c.Request, history, w.versions.Histories(c.Request))
	}
}

// acceptHold reports whether a hold is justified, because a running version does not match the workflow's history. Any
// other delay must pass by itself, as that after a failed attempt does.
func (w *workflows) acceptHold(ctx context.Context, c *claim, h hold) bool {
	history := w.history(ctx, c)
	for v := range w.workers {
		mayRefuse := len(c.versions) > 1 && !w.versions.MustContinue(v, c.Request, history)
		if mayRefuse && h.reason != "" {
			w.tracef("%s is held after %v: %s", c.stream, history, h.reason)
			w.report.count("refunds held in a stage")
			return true
		}
	}
	if h.isParked {
		w.failf("%s %+v is parked needlessly after %v: %s", c.stream, c.Request, history, h.reason)
	}
	return false
}

// history returns the history of a workflow, and reports a payment without approval.
func (w *workflows) history(ctx context.Context, c *claim) (history refund.History) {
	for e, err := range w.subject.client.AllOfStream(ctx, c.stream, client.ReadOptions{}) {
		w.must("read "+c.stream, err)
		if e.Version > 1 {
			history = append(history, strings.TrimPrefix(e.Type, w.prefix))
		}
	}
	if history.PaysUnapproved() {
		w.failf("%s %+v was paid without approval: %v", c.stream, c.Request, history)
	}
	return history
}

// overview is what an operator sees of all workflows.
type overview struct {
	awaited map[string][]string // event types, by the workflow's stream
	ended   map[string]bool     // by the workflow's stream
	holds   map[string]hold     // by tag
}

// hold is a parked or delayed event.
type hold struct {
	position uint64
	reason   string
	isParked bool
}

func (w *workflows) overview(ctx context.Context) (overview, error) {
	o := overview{awaited: map[string][]string{}, ended: map[string]bool{}}
	for row, err := range w.subject.client.Rows(ctx, w.name, client.RowsOptions{}) {
		if client.IsBuilding(err) {
			break
		}
		if err != nil {
			return o, err
		}
		var state struct{ Waiting struct{ For []string } }
		if err := json.Unmarshal(row.State, &state); err != nil {
			return o, err
		}
		o.awaited[row.Key] = state.Waiting.For
	}
	ends, err := w.subject.client.Query(ctx, event.Query{Items: []event.QueryItem{{Types: []string{w.name + ".Ended"}}}}, client.ReadOptions{})
	if err != nil {
		return o, err
	}
	for _, e := range ends.Events {
		o.ended[e.Stream] = true
	}
	o.holds, err = w.holds(ctx)
	return o, err
}

func (w *workflows) holds(ctx context.Context) (map[string]hold, error) {
	holds := map[string]hold{}
	for e, err := range w.subject.client.Delayed(ctx, w.name) {
		if err != nil {
			return nil, err
		}
		holds[e.Key] = hold{position: e.Position, reason: e.Reason}
	}
	for e, err := range w.subject.client.Parked(ctx, w.name) {
		if err != nil {
			return nil, err
		}
		holds[e.Key] = hold{position: e.Position, reason: e.Reason, isParked: true}
	}
	return holds, nil
}
