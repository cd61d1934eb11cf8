package process

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
	"cairn/event/appendjson"
)

// Step describes one attempt to execute a workflow step.
type Step struct {
	// Key is an idempotency key that is the same for every attempt of the step. Pass it to external systems so that
	// they can deduplicate retries. It survives a rename of the step's type. Except in a rerun, it is also the ID of the step's
	// result event.
	Key string
	// Attempt is the attempt number, which is 1 unless an earlier attempt has failed.
	Attempt int
	// Also can be set by the step to events for other streams, which are appended atomically with its result.
	Also []event.Event
	// Position includes everything that the workflow has appended or received so far. Pass it as MinPosition to read those events.
	Position uint64

	conditions []event.Condition // set by Decide
}

// Do executes a workflow step (an activity, in Temporal's terms) and stores its result as an event of type typ. On
// replay it returns the stored result without calling do.
//
// If do returns a [Failure], Do stores and returns it, also on replay. Do likewise returns a Failure if the step's
// result is nil or struct{} and a guard rejects an event in [Step.Also]. Any other rejection of the step's events parks the
// instance for manual intervention.
//
// After any other error or a panic, the step is retried with increasing backoff. Return [client.RetryIn] to choose the
// delay, or [client.Park] to park the instance.
func Do[T any](p *Process, typ string, do func(ctx context.Context, s *Step) (T, error)) (T, error) {
	return decode[T](p, p.step(api.ProcessStep{Type: typ}, untyped(do)))
}

// DoOnce is like [Do], but executes the step at most once, by appending a marker event before it starts. If the outcome
// is unknown, because the worker crashed or do panicked or returned an error other than a [Failure], the instance is
// parked for manual intervention. Return [client.RetryIn] to declare that the step had no effect and may be retried.
func DoOnce[T any](p *Process, typ string, do func(ctx context.Context, s *Step) (T, error)) (T, error) {
	return decode[T](p, p.step(api.ProcessStep{Type: typ, Once: true}, untyped(do)))
}

// OnFailure registers a compensation for an earlier step. If the workflow function returns a [Failure], the
// compensations run as steps, in reverse order of registration. If one fails permanently, the instance is parked for
// manual intervention.
//
// Calling OnFailure inside a step parks the instance, because a replay skips completed steps and would lose the
// registration.
func OnFailure[T any](p *Process, typ string, do func(ctx context.Context, s *Step) (T, error)) {
	if step := p.inStep.Load(); step != nil {
		p.park("compensation %s was registered inside step %s and would be lost on replay: register it after the step", typ, *step)
	}
	p.undo = append(p.undo, undoStep{typ, untyped(do)})
	if !slices.Contains(p.report.Compensations, typ) {
		p.report.Compensations = append(p.report.Compensations, typ)
	}
}

func untyped[T any](do func(context.Context, *Step) (T, error)) func(context.Context, *Step) (any, error) {
	return func(ctx context.Context, s *Step) (any, error) { return do(ctx, s) }
}

type undoStep struct {
	typ string
	do  func(context.Context, *Step) (any, error)
}

// classNames matches the exception class suffix that Python and TypeScript workers add to a stored failure message.
var classNames = regexp.MustCompile(` \[class [^\s,\[\]]+(, [^\s,\[\]]+)*\]$`)

// decode returns a step's result or Failure. It decodes the stored JSON even if the step has just run, so that the
// workflow sees the same value as on replay.
func decode[T any](p *Process, o *api.ProcessOutcome) (result T, err error) {
	if o.Failure != nil {
		return result, Failure(classNames.ReplaceAllString(*o.Failure, ""))
	}
	if err := json.Unmarshal(o.Data, &result); err != nil {
		p.park("the result of %s, the event at position %d, is not what the program reads: %v", o.Step, o.At, err)
	}
	return result, nil
}

// step returns the stored outcome of a step, executing the step first if there is none.
func (p *Process) step(form api.ProcessStep, do func(context.Context, *Step) (any, error)) *api.ProcessOutcome {
	typ := form.Type
	defer p.call(typ)()
	form.N = p.counts[typ]
	form.Undoes = p.undoing
	p.counts[typ]++
	if at, known := p.steps[stepID{typ, form.N}]; known {
		return p.got(&p.past[at])
	}
	if form.Decides && p.clusterVersion < event.ClusterVersionSteps {
		p.leave(client.RetryIn(time.Minute, typ+": a deciding step requires cluster version 10: upgrade all nodes, then run 'cairn cluster upgrade'"))
	}
	key := client.ReactionID(&p.Begun, p.w.def.Name+"/"+cmp.Or(p.keyNames[typ], typ), int(form.N))
	if p.keyNames[typ] != "" {
		form.Key = key
	}
	if form.Once || !p.ahead || strings.HasPrefix(typ, p.w.def.Name+".") {
		p.tell(api.ProcessReport{Starts: &form})
	}
	for {
		reply := p.attempt(form, key, do)
		if !reply.Conflict {
			return p.got(reply.Outcome)
		}
	}
}

// attempt executes a step once, reports its result and returns the node's reply.
func (p *Process) attempt(form api.ProcessStep, key string, do func(context.Context, *Step) (any, error)) api.ProcessReply {
	if p.ctx.Err() != nil { // the lease may be lost, so do not run side effects concurrently with another worker
		p.leave(context.Cause(p.ctx))
	}
	s := &Step{Key: key, Attempt: p.delivery.Attempt, Position: p.position}
	p.unsure = &form
	p.inStep.Store(&form.Type)
	defer p.inStep.Store(nil)
	defer func() { p.unconfirmed = false }()
	result, err := do(p.ctx, s)
	p.unsure = nil
	report := form
	switch {
	case errors.As(err, new(Failure)):
		report.Failure = text(err)
	case err != nil && form.Once:
		var v verdict
		report.Error = text(err)
		report.Again = errors.As(err, &v) && !parks(v)
		if v == nil && p.w.logsErrors { // the node parks the instance, so client.Work never sees this error
			p.w.client.Logger().Error("cairn step failed", "process", p.w.def.Name, "step", form.Type, "position", p.delivery.Event.Position,
				"error", fmt.Sprintf("%+v", err))
		}
		p.tell(api.ProcessReport{Did: &report})
		p.leave(err)
	case err != nil:
		p.leave(fmt.Errorf("%s: %w", form.Type, err))
	default:
		if err := encodeResult(&report, result, s); err != nil {
			report = form
			report.Unstorable = text(err)
		}
	}
	return p.tell(api.ProcessReport{Did: &report})
}

func encodeResult(to *api.ProcessStep, result any, s *Step) (err error) {
	if to.Data, err = json.Marshal(result); err != nil {
		return err
	}
	if !to.Data.IsValid() {
		return errors.New("its JSON has a member twice, or a text that is not UTF-8")
	}
	for i := range s.Also {
		b, err := client.EncodeEvent(nil, &s.Also[i])
		if err != nil {
			return err
		}
		to.Also = append(to.Also, b)
	}
	to.Conditions, err = appendjson.EncodeConditions(s.conditions)
	return err
}

func text(err error) *string { return new(strings.ToValidUTF8(err.Error(), "?")) }

// verdict is implemented by the errors from [client.RetryIn] and [client.Park].
type verdict interface {
	error
	Verdict() (parks bool, again time.Duration)
}

func parks(v verdict) bool {
	parks, _ := v.Verdict()
	return parks
}
