package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
)

// processes describes the workflow that a conformance case runs.
type processes struct {
	Name, Key, Begins string
	Hears             []string
	Crash             bool
	Run               []act
}

// act is one workflow operation. The first of Do, Undo, Wait, Fail and Restart that is set applies.
type act struct {
	Do, Undo  string
	Returns   json.RawMessage
	Fails     string
	Throws    string
	Busy      string
	Parks     string
	Registers string
	Also      []json.RawMessage
	Once      bool
	Catch     bool

	Decide, Stream, Unless, Event string
	Timer                         bool

	Wait   []string
	Within string
	Until  time.Time
	After  string
	Name   string
	Row    *struct{ Projection, Key, Where string }
	Else   string

	Fail    string
	Restart json.RawMessage
	Now     bool

	FromNowOn string `json:"from_now_on"`
}

// done records one execution of a step.
type done struct {
	Step     string `json:"step"`
	Key      string `json:"key"`
	Attempt  int    `json:"attempt"`
	Position uint64 `json:"position"`
}

// function is the workflow function that interprets a conformance case.
type function struct {
	*processes
	mu    sync.Mutex
	steps []done
	came  map[string]bool // points that the workflow has already reached
	race  func() error    // if set, runs inside the first decision
}

// processes runs a workflow worker until the steps in the case's "meanwhile" list have finished.
func (p *program) processes(ctx context.Context, a *processes, meanwhile []step) (any, error) {
	working, stop := context.WithCancelCause(ctx)
	var beside sync.WaitGroup
	beside.Go(func() {
		p.steps(meanwhile)
		stop(errStop)
	})
	f := &function{processes: a, steps: []done{}, came: map[string]bool{}}
	err := process.Definition{Name: a.Name, Key: a.Key, Begins: a.Begins, Hears: a.Hears, Run: f.run}.Work(working, p.client, client.WorkOptions{})
	if errors.Is(err, errStop) {
		err = nil
	}
	stop(err)
	beside.Wait()
	return f.steps, err
}

// processTest has the arguments of process_test.
type processTest struct {
	processes
	Events []json.RawMessage
	Racing json.RawMessage
}

// run runs the workflow in the test kit.
func (a *processTest) run() (any, error) {
	f := &function{processes: &a.processes, steps: []done{}, came: map[string]bool{}}
	kit, err := process.NewTest(process.Definition{Name: a.Name, Key: a.Key, Begins: a.Begins, Hears: a.Hears, Run: f.run})
	if err != nil {
		return nil, err
	}
	events, err := newEvents(&arguments{Events: a.Events})
	if err != nil {
		return nil, err
	}
	if a.Racing != nil {
		racing, err := event.DecodeEvent(a.Racing)
		if err != nil {
			return nil, err
		}
		f.race = func() error { return kit.Append(racing) }
	}
	failed := kit.Append(events...) != nil
	return object{"failed": failed, "steps": f.steps, "hold": forms(kit.Events("hold-1"))}, nil
}

// first reports whether this is the first call with these arguments.
func (f *function) first(what ...any) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := fmt.Sprint(what...)
	before := f.came[name]
	f.came[name] = true
	return !before
}

var errCrash = client.RetryIn(0, "the case has the worker crash")

func (f *function) run(p *process.Process) error {
	last := json.RawMessage(p.Begun.Data)
	var start time.Time
	for i := range f.Run {
		a := new(f.Run[i])
		if a.After != "" {
			a.Until = start.Add(duration(a.After))
		}
		p.Named(a.Name)
		var err error
		switch {
		case a.FromNowOn != "" && !p.FromNowOn(a.FromNowOn):
		case a.Now:
			start, last = p.Now(), fmt.Append(nil, p.Now().Unix())
		case a.Row != nil:
			last = waitRow(p, a)
		case a.Decide != "":
			last, err = f.decide(p, a)
		case a.Registers != "":
			_, err = process.Do(p, a.Do, func(context.Context, *process.Step) (any, error) {
				process.OnFailure(p, a.Registers, f.step(a.Registers, a, last))
				return nil, nil
			})
		case a.Do != "":
			do := process.Do[json.RawMessage]
			if a.Once {
				do = process.DoOnce[json.RawMessage]
			}
			if last, err = do(p, a.Do, f.step(a.Do, a, last)); err != nil && a.Catch {
				last, err = quoted(err.Error()), nil
			}
		case a.Undo != "":
			process.OnFailure(p, a.Undo, f.step(a.Undo, a, last))
		case a.Wait != nil:
			last, err = wait(p, a)
		case a.Fail != "":
			err = process.Failure(a.Fail)
		case p.Begun.Type == f.Name+".Begun": // the workflow has restarted
		default:
			p.Restart(a.Restart)
		}
		if err != nil {
			return err
		}
		if f.Crash && f.first(i, p.Begun.Stream, p.Begun.ID) {
			return errCrash
		}
	}
	return nil
}

func (f *function) decide(p *process.Process, a *act) (json.RawMessage, error) {
	appended, err := process.Decide(p, a.Decide, client.Decider[bool]{
		Streams: []string{a.Stream},
		Fold: func(found *bool, e *event.Event) error {
			*found = *found || e.Type == a.Unless
			return nil
		},
		DecideWithTimers: func(found *bool) (w client.Writes, err error) {
			if f.race != nil && f.first("race") {
				err = f.race()
			}
			if *found && a.Fails != "" {
				return w, process.Failure(a.Fails)
			}
			if !*found {
				w.Events = []event.Event{{Type: a.Event}}
			}
			if a.Timer && !*found {
				w.Timers = []client.NewTimer{{In: time.Hour, Events: w.Events}}
			}
			return w, err
		},
	})
	return fmt.Append(nil, appended), err
}

func quoted(text string) json.RawMessage {
	b, err := json.Marshal(text)
	if err != nil {
		panic(err)
	}
	return b
}

func wait(p *process.Process, a *act) (json.RawMessage, error) {
	var e *event.Event
	switch {
	case !a.Until.IsZero():
		e = p.WaitUntil(a.Until, a.Wait...)
	case a.Within != "":
		e = p.WaitFor(duration(a.Within), a.Wait...)
	default:
		e = p.Wait(a.Wait...)
	}
	switch {
	case e != nil:
		return e.Data, nil
	case a.Else != "":
		return nil, process.Failure(a.Else)
	}
	return json.RawMessage("null"), nil
}

func waitRow(p *process.Process, a *act) (state json.RawMessage) {
	if a.Within == "" {
		return p.WaitRow(a.Row.Projection, a.Row.Key, a.Row.Where)
	}
	if state = p.WaitRowFor(duration(a.Within), a.Row.Projection, a.Row.Key, a.Row.Where); state == nil {
		return json.RawMessage("null")
	}
	return state
}

// step returns the step function for a.
func (f *function) step(typ string, a *act, last json.RawMessage) func(context.Context, *process.Step) (json.RawMessage, error) {
	return func(_ context.Context, s *process.Step) (json.RawMessage, error) {
		f.mu.Lock()
		f.steps = append(f.steps, done{typ, s.Key, s.Attempt, s.Position})
		f.mu.Unlock()
		switch {
		case f.Crash && f.first("in", s.Key):
			return nil, errCrash
		case a.Throws != "" && f.first("throws", s.Key):
			return nil, errors.New(a.Throws)
		case a.Busy != "":
			return nil, client.RetryIn(duration(a.Busy), "busy")
		case a.Parks != "":
			return nil, client.Park(a.Parks)
		case a.Fails != "":
			return nil, process.Failure(a.Fails)
		}
		for _, b := range a.Also {
			e, err := event.DecodeEvent(b)
			if err != nil {
				return nil, err
			}
			s.Also = append(s.Also, e)
		}
		if a.Returns != nil {
			return a.Returns, nil
		}
		return last, nil
	}
}
