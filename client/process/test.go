package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process/memory"
)

// Test runs a workflow without a cluster. It keeps events in memory and uses a simulated clock, so that a scenario
// spanning days runs in milliseconds.
//
// It simulates a worker crash and a replay after each of the first hundred events that an instance stores. This exposes
// workflow functions that depend on the clock or on random numbers outside steps.
type Test struct {
	// Crash, if set, is called once per step with the step's event type, after the step has run and before its result
	// is stored. Returning true simulates a crash at that point: the result is lost, and the step runs again with the
	// same key.
	Crash func(step string) bool

	cluster  *memory.Cluster
	worker   *worker
	handling bool             // a workflow function is running
	asked    map[crashID]bool // the steps for which Crash was called
	restarts map[string]int   // number of restarts, by instance tag
	errs     map[uint64]error // error of the last attempt, by position of the delivered event
}

type crashID struct {
	key      string
	restarts int
	stepID
}

// errLost simulates a worker crash before a step's result is stored.
var errLost = errors.New(memory.Crashed)

// NewTest returns a test environment for d. Its clock starts at the current time.
func NewTest(d Definition) (*Test, error) {
	if err := d.check(true); err != nil {
		return nil, err
	}
	t := &Test{cluster: memory.New(d.Name, d.form()), asked: map[crashID]bool{}, restarts: map[string]int{}, errs: map[uint64]error{}}
	return t, t.Deploy(d)
}

// Deploy simulates deploying a new version of the workflow. Running instances use d the next time they wake.
func (t *Test) Deploy(d Definition) error {
	if err := d.check(true); err != nil {
		return err
	}
	if err := t.cluster.Define(d.Name, d.form()); err != nil {
		return err
	}
	t.worker = newWorker(&d, t.report)
	t.worker.simulated = t.cluster
	return nil
}

// Append appends events and runs the instances that they start or wake, until all are waiting or finished. Events
// without a stream are assigned one. A step may call Append to simulate a concurrent writer.
//
// The error lists the instances that are parked or are waiting to retry a failed step.
func (t *Test) Append(events ...event.Event) error {
	if err := t.cluster.Add(events...); err != nil {
		return err
	}
	return t.Advance(0)
}

// Advance moves the simulated clock forward by d, running due timers and retries in order. It reports errors like
// [Test.Append].
func (t *Test) Advance(d time.Duration) error {
	if t.handling && d == 0 { // a step has made the call, so the outer call continues once the step's instance is suspended
		return nil
	}
	for end := t.Now().Add(d); ; {
		next, err := t.cluster.Next(end)
		if err != nil {
			return err
		}
		if next == nil {
			break
		}
		t.handle(next)
	}
	var all []error
	for _, p := range t.cluster.Problems() {
		all = append(all, fmt.Errorf("%s, after %s: %w", p.Key, t.cluster.Log[p.Position-1].Type, t.errs[p.Position]))
	}
	return errors.Join(all...)
}

// Now returns the simulated time.
func (t *Test) Now() time.Time { return t.cluster.Clock }

// SetRow stubs a projection row. A non-nil state satisfies every wait for that row and a nil state satisfies none,
// because Test neither runs projections nor evaluates conditions. [Decide] reads the same state. SetRow reports errors
// like [Test.Append].
func (t *Test) SetRow(projection, key string, state any) (err error) {
	var b []byte
	if state != nil {
		if b, err = json.Marshal(state); err != nil {
			return err
		}
	}
	if err := t.cluster.SetRow(projection, key, b); err != nil {
		return err
	}
	return t.Advance(0)
}

// Retry redelivers all parked events, like 'cairn group retry'. It reports errors like [Test.Append].
func (t *Test) Retry() error {
	t.cluster.Retry()
	return t.Advance(0)
}

// Events returns the events of a stream, such as NAME-7 for the instance with the tag order:7.
func (t *Test) Events(stream string) []event.Event { return t.cluster.Events(stream) }

func (t *Test) handle(d *memory.Delivery) {
	t.handling = true
	defer func() { t.handling = false }()
	delivery := &client.Delivery{
		Event:   t.cluster.Log[d.Position-1],
		Group:   t.worker.def.Name,
		Key:     d.Key,
		Attempt: d.Attempt,
		Fence:   d.Fence,
	}
	err := t.worker.handle(context.Background(), delivery)
	if err == nil {
		t.cluster.Settle(d.Position, api.LeaveDone, nil, "")
		delete(t.errs, d.Position)
		return
	}

	outcome := api.LeaveRetry
	var retryIn *time.Duration
	var v verdict
	if errors.As(err, &v) {
		parks, again := v.Verdict()
		retryIn = &again
		if parks {
			outcome = api.LeavePark
		}
	}
	if err.Error() != memory.Crashed {
		t.errs[d.Position] = err
	}
	t.cluster.Settle(d.Position, outcome, retryIn, err.Error())
}

func (t *Test) report(_ context.Context, d *client.Delivery, r *api.ProcessReport) (api.ProcessReply, error) {
	if s := r.Did; s != nil && s.Data != nil && t.Crash != nil {
		id := crashID{d.Key, t.restarts[d.Key], stepID{s.Type, s.N}}
		if !t.asked[id] {
			t.asked[id] = true
			if t.Crash(s.Type) {
				return api.ProcessReply{}, errLost
			}
		}
	}
	if r.Restarts != nil {
		t.restarts[d.Key]++
	}
	return t.cluster.Report(r)
}
