package process

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// Named names the next wait or sleep and returns p, as in p.Named("trial").Sleep(d). The name lets nodes match the wait
// to its history even after a deployment changes its timeout. Use the same name in every iteration of a loop. It
// requires server release 0.5 or later.
func (p *Process) Named(name string) *Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.name = name
	return p
}

// Sleep durably suspends the workflow for d, measured from when the instance first reaches the call.
func (p *Process) Sleep(d time.Duration) { p.wait(&api.ProcessWait{Limit: d.String()}, 0) }

// SleepUntil durably suspends the workflow until date. Compute the date from [Process.Now], not from the local clock.
//
// The date is absolute, with one exception. Steps that a deployment inserted do not advance Now, so a date that is computed from Now with
// Add or AddDate, in whole seconds, counts from their end. Converting it with UTC or In makes it absolute.
func (p *Process) SleepUntil(date time.Time) {
	p.wait(&api.ProcessWait{Limit: dateText(date)}, p.origins.of(date))
}

// Wait suspends the workflow until an event of one of the given types arrives for this instance, and returns it. Each
// event appended since the instance started is returned once, even if it arrived before the call.
func (p *Process) Wait(types ...string) *event.Event { return p.heard(&api.ProcessWait{For: types}, 0) }

// WaitFor is like [Process.Wait], but returns nil if no event arrives within d, measured from when the instance first
// reaches the call.
func (p *Process) WaitFor(d time.Duration, types ...string) *event.Event {
	return p.heard(&api.ProcessWait{For: types, Limit: d.String()}, 0)
}

// WaitUntil is like [Process.WaitFor], but takes a deadline. An event appended after the deadline does not satisfy the
// wait, even if no worker ran in between.
func (p *Process) WaitUntil(date time.Time, types ...string) *event.Event {
	return p.heard(&api.ProcessWait{For: types, Limit: dateText(date)}, p.origins.of(date))
}

// WaitRow suspends the workflow until a projection row satisfies a CEL condition, such as "state.left > 0", and returns
// the row's state. The row may change again before the next step, so use a guard to enforce an invariant.
func (p *Process) WaitRow(projection, key, where string) json.RawMessage {
	row := &api.ProcessRow{Projection: projection, Key: key, Where: where}
	outcome := p.wait(&api.ProcessWait{Row: row}, 0)
	return json.RawMessage(outcome.Row)
}

// WaitRowFor is like [Process.WaitRow], but returns nil if the row does not satisfy the condition within d.
func (p *Process) WaitRowFor(d time.Duration, projection, key, where string) json.RawMessage {
	row := &api.ProcessRow{Projection: projection, Key: key, Where: where}
	outcome := p.wait(&api.ProcessWait{Row: row, Limit: d.String()}, 0)
	return json.RawMessage(outcome.Row)
}

func dateText(date time.Time) string { return date.UTC().Format(time.RFC3339Nano) }

// heard performs the wait w and returns the received event, or nil on a timeout.
func (p *Process) heard(w *api.ProcessWait, origin uint64) *event.Event {
	o := p.wait(w, origin)
	if o.TimedOut {
		return nil
	}
	e, err := event.DecodeEvent(o.Event)
	if err != nil {
		p.leave(err)
	}
	return &e
}

// wait returns the outcome of w, which has an event, a row or TimedOut. origin is the result of origins.of for its deadline, or 0.
func (p *Process) wait(w *api.ProcessWait, origin uint64) *api.ProcessOutcome {
	operation := "wait/"
	if len(w.For) > 0 {
		operation += w.For[0]
	}
	defer p.call(operation)()
	p.mu.Lock()
	w.Name = p.name
	p.name = ""
	p.mu.Unlock()

	// A replay needs no request if the next stored outcome belongs to exactly this wait.
	forEventOrLimit := w.Row == nil && (len(w.For) > 0 || w.Limit != "")
	if p.next < len(p.past) && forEventOrLimit {
		stored := &p.past[p.next]
		isSameWait := stored.Step == "" && stored.Limit == w.Limit && stored.Name == w.Name && slices.Equal(stored.For, w.For)
		if p.left[stored.At] && isSameWait {
			return p.checked(p.got(stored))
		}
	}

	reply := p.tell(api.ProcessReport{Waits: w, NowAt: origin})
	return p.checked(p.got(reply.Outcome))
}

// checked returns the outcome of a wait, or aborts the workflow function if the outcome does not state how the wait ended.
func (p *Process) checked(o *api.ProcessOutcome) *api.ProcessOutcome {
	if o.TimedOut || len(o.Event) > 0 || len(o.Row) > 0 {
		return o
	}
	if p.clusterVersion >= event.ClusterVersionSteps {
		p.leave(errors.New("the node ended a wait without an event, a row or a timeout"))
	}
	o.TimedOut = true // older nodes do not mark a timeout
	return o
}
