package process

import (
	"encoding/json"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// Named gives the next wait or sleep a name, and returns p: p.Named("trial").Sleep(d). After a deploy the nodes then know which
// wait is which, whatever their limits are. All rounds of a loop have the same name. It needs nodes of release 0.5.
func (p *Process) Named(name string) *Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.name = name
	return p
}

// Sleep waits for a time. It counts from when the process first comes here.
func (p *Process) Sleep(d time.Duration) { p.wait(&api.ProcessWait{Limit: d.String()}) }

// SleepUntil waits until a date. Compute it from [Process.Now], and not from the clock of this machine.
func (p *Process) SleepUntil(date time.Time) { p.wait(&api.ProcessWait{Limit: dateText(date)}) }

// Wait returns the next event of these types. Each event since the process began is returned once, also if it came before the
// wait.
func (p *Process) Wait(types ...string) *event.Event { return p.heard(&api.ProcessWait{For: types}) }

// WaitFor is [Process.Wait], but returns nil if no such event comes in time. The time counts from when the process first comes
// to the wait.
func (p *Process) WaitFor(d time.Duration, types ...string) *event.Event {
	return p.heard(&api.ProcessWait{For: types, Limit: d.String()})
}

// WaitUntil is [Process.WaitFor] with a date. An event that comes later doesn't count, also if no worker ran meanwhile.
func (p *Process) WaitUntil(date time.Time, types ...string) *event.Event {
	return p.heard(&api.ProcessWait{For: types, Limit: dateText(date)})
}

// WaitRow waits until a row of a projection fulfils a condition, such as "state.left > 0", and returns its state. The row may have changed
// again by the next step: a guard has the last word.
func (p *Process) WaitRow(projection, key, where string) json.RawMessage {
	return json.RawMessage(p.wait(&api.ProcessWait{Row: &api.ProcessRow{Projection: projection, Key: key, Where: where}}).Row)
}

// WaitRowFor is [Process.WaitRow], but returns nil if the row doesn't fulfil the condition in time.
func (p *Process) WaitRowFor(d time.Duration, projection, key, where string) json.RawMessage {
	return json.RawMessage(p.wait(&api.ProcessWait{Row: &api.ProcessRow{Projection: projection, Key: key, Where: where}, Limit: d.String()}).Row)
}

func dateText(date time.Time) string { return date.UTC().Format(time.RFC3339Nano) }

// heard returns the event that a wait returns, or nil.
func (p *Process) heard(w *api.ProcessWait) *event.Event {
	o := p.wait(w)
	if len(o.Event) == 0 {
		return nil
	}
	e, err := event.DecodeEvent(o.Event)
	if err != nil {
		p.leave(err)
	}
	return &e
}

func (p *Process) wait(w *api.ProcessWait) *api.ProcessOutcome {
	what := "wait/"
	if len(w.For) > 0 {
		what += w.For[0]
	}
	defer p.call(what)()
	p.mu.Lock()
	w.Name, p.name = p.name, ""
	p.mu.Unlock()
	if p.next < len(p.past) && w.Row == nil && (len(w.For) > 0 || w.Limit != "") {
		if o := &p.past[p.next]; p.left[o.At] && o.Step == "" && o.Limit == w.Limit && o.Name == w.Name && slices.Equal(o.For, w.For) {
			return p.got(o)
		}
	}
	return p.got(p.tell(api.ProcessReport{Waits: w}).Outcome)
}
