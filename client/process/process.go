// Package process runs durable workflows, also known as sagas or process managers. A workflow (a "process" in the API)
// is an ordinary Go function that survives crashes and deployments, and resumes on any worker even after waiting for
// months.
//
// Describe a workflow with a [Definition] and run it with [Definition.Work]. Inside the function, perform side effects
// with [Do], append conditionally with [Decide], register compensations with [OnFailure], and wait with [Process.Wait] or
// [Process.Sleep]. [Test] runs workflows without a cluster.
//
// # Replay and determinism
//
// The outcome of each step and wait is stored as an event in the stream of the workflow instance. Whenever the instance
// wakes, a worker replays the function from the start, and completed steps return their stored results instead of
// running again. Code outside steps runs on every replay. It must therefore be deterministic and free of side effects,
// and must not depend on the clock, random numbers or changing configuration.
//
// # Delivery guarantees
//
// Steps run at least once: a step runs again if its worker crashes before the result is stored. Pass [Step.Key] to
// external systems as an idempotency key, or use [DoOnce]. A step's result and the events in [Step.Also] are stored
// exactly once.
//
// The nodes determine what steps and waits return, so they must run a release at least as new as this package.
package process

import (
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// Definition describes a workflow: the event that starts an instance, the events that it subscribes to, and its
// function.
type Definition struct {
	// Name is the name of the workflow's consumer group and the category of its streams: the instance for the tag
	// order:7 uses the stream NAME-7. It must not contain '-'.
	Name string
	// Key is the tag prefix that correlates events with instances, such as "order" for order:7. Each tag starts at most
	// one instance, even after that instance has finished.
	Key string
	// Begins is the event type that starts an instance.
	Begins string
	// Hears lists the event types that the workflow subscribes to and can wait for. Keep a type in the list even after
	// the code stops waiting for it.
	Hears []string
	// Run is the workflow function. If it returns a [Failure], possibly wrapped, the compensations registered with
	// [OnFailure] run and the instance ends. After any other error or a panic it is retried with increasing backoff,
	// and is eventually parked for manual intervention. Use 'cairn group parked NAME' to find parked instances.
	Run func(p *Process) error
	// Strict requires the function to replay all recorded steps, waits and markers before it does anything new. Otherwise the
	// instance is retried for an hour, so that a worker with matching code can continue it, and is then parked. Declare
	// changes with [Process.FromNowOn] or Removed. An instance stays strict if code without the option resumes it.
	// Set it in all new workflows. It requires cluster version 11.
	Strict bool
	// Removed lists what the function may skip in recorded histories, even if an awaited event has arrived: steps and
	// compensations by type, and waits and markers by name. An unnamed wait is listed by its first event type, by its projection,
	// or as "sleep". It requires cluster version 11.
	Removed []string
}

// Failure is a non-retryable error, such as a blocked card. When a step returns one, it is stored as the step's outcome
// and returned to the workflow function, which decides how to proceed.
type Failure string

func (f Failure) Error() string { return string(f) }

// Process is the handle of a running workflow instance. Only the goroutine that runs Definition.Run may use it.
type Process struct {
	// Begun is the event that started the instance. After [Process.Restart], its data is the state passed to Restart.
	Begun event.Event

	run
}

// Now returns the workflow's deterministic time: the time of the last completed step or wait, or initially that of
// Begun. It is the same on every replay, so use it instead of time.Now. In tests it follows [Test.Advance].
func (p *Process) Now() time.Time { return p.origins.mark(p.report.Now, p.lateAt) }

// FromNowOn gates a code change for instances that are already running. It returns false while replaying history from
// before the change was deployed, and true from then on. For example, a bonus added to a monthly loop is not paid for
// past months. Use a unique name for each change.
//
// If a change calls it from several places, it infers loops from the calling lines: the result can change to true when a call returns to
// the previous line or an earlier one. A conditional call or a helper function can look like that, so use [Process.FromNowOnAt] for such changes.
func (p *Process) FromNowOn(name string) bool {
	_, file, line, _ := runtime.Caller(1)
	return p.marker(name, func() bool { return p.beginsIteration(name, fmt.Sprint(file, ":", line)) })
}

// FromNowOnAt is like [Process.FromNowOn], but infers nothing. iteration is the counter of the loop that the change affects, or 0 outside of
// loops. The result changes to true only when iteration differs from that of the previous call, so all places in one iteration agree.
// Both methods record the same marker, so a deployment can replace one with the other.
func (p *Process) FromNowOnAt(name string, iteration int) bool {
	return p.marker(name, func() bool {
		previous, wasCalled := p.iterations[name]
		p.iterations[name] = iteration
		return !wasCalled || iteration != previous
	})
}

// marker counts a call to a version marker, and returns its result. Until the marker is stored, it asks the node if beginsIteration returns true.
func (p *Process) marker(name string, beginsIteration func() bool) bool {
	defer p.call("from now on: " + name)()
	n := p.asked[name]
	p.asked[name]++
	if _, known := p.changes[name]; !known && beginsIteration() {
		p.changes = p.tell(api.ProcessReport{Reaches: &api.ProcessChange{Name: name, N: n}}).Changes
	}
	from, known := p.changes[name]
	return known && n >= from
}

// markerSites are the places from which one execution has called a marker.
type markerSites struct {
	all  []string // in the order of their first calls
	last int      // index of the latest call's place
}

// beginsIteration records a call to a marker. It reports whether the call is the first, or returns to the previous place or an earlier one.
func (p *Process) beginsIteration(name, site string) bool {
	s := p.sites[name]
	if !slices.Contains(s.all, site) {
		s.all = append(s.all, site)
	}
	at := slices.Index(s.all, site)
	p.sites[name] = markerSites{s.all, at}
	return at <= s.last
}

// Restart runs the workflow function again with an empty step history and with state as the data of Begun, like
// continue-as-new in Temporal. Events that no wait has consumed carry over. Call it every few thousand steps, because
// an instance reads its whole history each time it wakes. Restart does not return.
func (p *Process) Restart(state any) {
	defer p.call("a restart")()
	b, err := json.Marshal(state)
	if err != nil {
		p.park("the state has no JSON form: %v", err)
	}
	p.finish(api.ProcessReport{Restarts: &api.ProcessRestart{State: b}})
}
