package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
)

// Step is an attempt to do a step.
type Step struct {
	// Key is the same each time the step is done. Send it along, so that receivers recognise repetitions. The event of
	// the step has it as its id.
	Key string
	// Attempt is 1 if no earlier attempt has failed.
	Attempt int
	// Also are events for other streams. They are appended together with the result.
	Also []event.Event
}

// Do does a step, and appends what it returns as an event of the given type. If the step has an event already, Do only returns
// its data.
//
// If do returns a [Failure], Do returns it, now and when the function runs again. So it does if the step returns nil, and a guard
// refuses an event of Also. If the events of a step are refused otherwise, the process waits for a person. After any other error
// or a panic the step is done again, later each time; [client.RetryIn] names the pause, and [client.Park] leaves the process to a person.
func Do[T any](p *Process, typ string, do func(ctx context.Context, s *Step) (T, error)) (T, error) {
	return decode[T](p, p.step(typ, false, untyped(do)))
}

// DoOnce is [Do] for a step that must not be done twice. It appends an event before the step. If nobody knows whether the step has
// happened, because its worker crashed or do returned an error or panicked, the process waits for a person. [client.RetryIn] says
// that it has not happened, and can be done again.
func DoOnce[T any](p *Process, typ string, do func(ctx context.Context, s *Step) (T, error)) (T, error) {
	return decode[T](p, p.step(typ, true, untyped(do)))
}

// OnFailure names a step that undoes an earlier one. If the function ends with a [Failure], these steps are done, the last one
// first. If one of them fails for good, the process waits for a person.
func OnFailure[T any](p *Process, typ string, do func(ctx context.Context, s *Step) (T, error)) {
	p.undo = append(p.undo, undoStep{typ, untyped(do)})
}

func untyped[T any](do func(context.Context, *Step) (T, error)) func(context.Context, *Step) (any, error) {
	return func(ctx context.Context, s *Step) (any, error) { return do(ctx, s) }
}

type undoStep struct {
	typ string
	do  func(context.Context, *Step) (any, error)
}

// classNames follow the message of a failure if a worker in Python or TypeScript has stored it with its class.
var classNames = regexp.MustCompile(` \[class [^\s,\[\]]+(, [^\s,\[\]]+)*\]$`)

// decode returns what a step has returned. It reads the JSON also if the step was done just now, so that the function gets the
// same each time.
func decode[T any](p *Process, o *api.ProcessOutcome) (result T, err error) {
	if o.Failure != nil {
		return result, Failure(classNames.ReplaceAllString(*o.Failure, ""))
	}
	if err := json.Unmarshal(o.Data, &result); err != nil {
		p.park("the result of %s, the event at position %d, is not what the program reads: %v", o.Step, o.At, err)
	}
	return result, nil
}

// step returns the outcome of a step, and does the step if it has none.
func (p *Process) step(typ string, once bool, do func(context.Context, *Step) (any, error)) *api.ProcessOutcome {
	defer p.call(typ)()
	form := api.ProcessStep{Type: typ, N: p.counts[typ], Once: once, Undoes: p.undoing}
	p.counts[typ]++
	if at, known := p.steps[stepID{typ, form.N}]; known {
		return p.got(&p.past[at])
	}
	if once || !p.ahead || strings.HasPrefix(typ, p.w.def.Name+".") {
		p.tell(api.ProcessReport{Starts: &form})
	}
	if p.ctx.Err() != nil { // no effect may happen beside those of another worker
		p.leave(context.Cause(p.ctx))
	}
	s := &Step{Key: client.ReactionID(&p.Begun, p.w.def.Name+"/"+typ, int(form.N)), Attempt: p.delivery.Attempt}
	if once {
		p.unsure = &form
	}
	made, err := do(p.ctx, s)
	p.unsure = nil
	did := form
	switch {
	case errors.As(err, new(Failure)):
		did.Failure = text(err)
	case err != nil && once:
		var v verdict
		did.Error, did.Again = text(err), errors.As(err, &v) && !parks(v)
		p.tell(api.ProcessReport{Did: &did})
		p.leave(err)
	case err != nil:
		p.leave(fmt.Errorf("%s: %w", typ, err))
	default:
		if err := encodeResult(&did, made, s.Also); err != nil {
			did = form
			did.Unstorable = text(err)
		}
	}
	return p.got(p.tell(api.ProcessReport{Did: &did}).Outcome)
}

func encodeResult(to *api.ProcessStep, made any, also []event.Event) (err error) {
	if to.Data, err = json.Marshal(made); err != nil {
		return err
	}
	if !to.Data.IsValid() {
		return errors.New("its JSON has a member twice, or a text that is not UTF-8")
	}
	for i := range also {
		b, err := client.EncodeEvent(nil, &also[i])
		if err != nil {
			return err
		}
		to.Also = append(to.Also, b)
	}
	return nil
}

func text(err error) *string { return new(strings.ToValidUTF8(err.Error(), "?")) }

// verdict is an error of [client.RetryIn] or [client.Park].
type verdict interface {
	error
	Verdict() (parks bool, again time.Duration)
}

func parks(v verdict) bool {
	parks, _ := v.Verdict()
	return parks
}
