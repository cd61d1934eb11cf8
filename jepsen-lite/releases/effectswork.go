package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/jepsen-lite/releases/bank"
)

// workKinds are the event types of the group and of the workflow, without their prefixes.
var workKinds = []string{"Placed", "Packed", "Shipped"}

// mailer is a version of a consumer group.
type mailer struct {
	name          string
	types         []string
	fromBeginning bool
}

func (m mailer) files() bank.Files {
	group := object{"name": m.name, "match": object{"types": m.types}}
	if m.fromBeginning {
		group["start"] = "beginning"
	}
	return bank.Files{"groups/mailer.json": group}
}

// flow is a version of a workflow. It hears its earlier start types, so that its worker acknowledges their events.
type flow struct {
	name, begins string
	hears        []string
}

func (f flow) files() bank.Files {
	return bank.Files{"processes/flow.json": object{"name": f.name, "key": "job", "begins": f.begins, "hears": append([]string{}, f.hears...)}}
}

// workTypes returns the event types for one owner.
func (e *effects) workTypes(owner string) (types []string) {
	for _, kind := range workKinds {
		types = append(types, e.prefix+owner+kind)
	}
	return types
}

func (e *effects) openWork(ctx context.Context) {
	e.announce("the first group and workflow")
	e.group = mailer{name: e.fresh("mailer"), types: e.workTypes("Mail")[:1]}
	_, err := e.applyFolder(ctx, withEdition(e.group.files()), e.group.name, false /* consents */)
	e.must("release the first group", err)
	e.flow = flow{name: e.fresh("flow"), begins: e.workTypes("Job")[0]}
	_, err = e.applyFolder(ctx, withEdition(e.flow.files()), e.flow.name, false /* consents */)
	e.must("release the first workflow", err)
}

// appendWork appends a few events, each with a tag of its own. It returns the positions of those that have a selected type.
func (e *effects) appendWork(ctx context.Context, types []string, selected ...string) (waiting []uint64) {
	for range e.random.IntN(6) {
		typ := bank.Pick(e.random, types...)
		result, err := e.subject.client.Append(ctx, e.prefix+"jobs-1", []event.Event{{Type: typ, Tags: []string{"job:" + e.fresh("")}, Data: []byte("{}")}})
		e.tracef("append %s at position %d", typ, result.First)
		e.must("append work", err)
		if slices.Contains(selected, typ) {
			waiting = append(waiting, result.First)
		}
	}
	return waiting
}

func (e *effects) editGroup(ctx context.Context) {
	old, types := e.group, e.workTypes("Mail")
	waiting := e.appendWork(ctx, types, old.types...)
	next := old
	if e.oneIn(2) {
		next.name = e.fresh("mailer")
		next.fromBeginning = e.oneIn(2)
	} else {
		first := e.random.IntN(len(types))
		next.types = types[first : first+1+e.random.IntN(len(types)-first)]
	}
	e.announce("%+v", next)
	e.releaseWork(ctx, next.files(), old.name, next.name, waiting, func() ([]uint64, error) { return e.drainGroup(ctx, next.name) })
	if next.name != old.name {
		e.must("delete "+old.name, e.subject.client.DeleteGroup(ctx, old.name))
	}
	e.group = next
}

func (e *effects) editFlow(ctx context.Context) {
	old, types := e.flow, e.workTypes("Job")
	waiting := e.appendWork(ctx, types, old.begins)
	next := old
	next.begins = bank.Pick(e.random, slices.DeleteFunc(types, func(typ string) bool { return typ == old.begins })...)
	next.hears = slices.DeleteFunc(append([]string{old.begins}, old.hears...), func(typ string) bool { return typ == next.begins })
	e.announce("%+v", next)
	e.releaseWork(ctx, next.files(), old.name, next.name, waiting, func() ([]uint64, error) { return e.drainFlow(ctx, next) })
	e.flow = next
}

// releaseWork releases a group or a workflow, and compares its plan with what workers then do. waiting has the positions of the events
// that they would have acted on without the release, and drain returns those that they do act on.
func (e *effects) releaseWork(ctx context.Context, files bank.Files, oldName, name string, waiting []uint64, drain func() ([]uint64, error)) {
	hasEdition := !e.oneIn(4)
	if hasEdition {
		files = withEdition(files)
	}
	definedAt := func() string {
		g, err := e.subject.client.Group(ctx, name)
		if !client.IsNotFound(err) {
			e.must("read group "+name, err)
		}
		return fmt.Sprint("defined at ", g.Defined)
	}
	var planned plannedStep
	asked := e.insist("--accept "+name, definedAt, func(consents bool) (err error) {
		planned, err = e.applyFolder(ctx, files, name, consents)
		return err
	})
	if e.failed() {
		return
	}
	handled, err := drain()
	e.must("run the worker of "+name, err)

	added, abandoned := countMissing(handled, waiting), countMissing(waiting, handled)
	if name != oldName {
		added = len(handled) // the new group shares no work with the old one
	}
	for _, skipped := range planned.Work.Skipped {
		planned.Work.Abandoned += skipped.Events
	}
	const counts = "%d added and %d abandoned"
	e.expect("the events that the plan counts", fmt.Sprintf(counts, planned.Work.Added, planned.Work.Abandoned), fmt.Sprintf(counts, added, abandoned))
	e.expectConsent("a folder with workers", asked, hasEdition && abandoned > 0 && name == oldName) // the old group keeps its events
}

// countMissing returns the number of positions that others lacks.
func countMissing(positions, others []uint64) int {
	return len(slices.DeleteFunc(slices.Clone(positions), func(position uint64) bool { return slices.Contains(others, position) }))
}

func (e *effects) isDrained(ctx context.Context, group string) (bool, error) {
	g, err := e.subject.client.Group(ctx, group)
	return g.Waiting+g.UnderWay == 0, err
}

// drainGroup acknowledges all events of a group, and returns their positions.
func (e *effects) drainGroup(ctx context.Context, name string) (handled []uint64, err error) {
	c := e.subject.client
	err = await(ctx, "group "+name+" to be drained", func() (bool, error) {
		deliveries, err := c.Lease(ctx, name, client.LeaseOptions{Max: 100, Run: 100})
		for _, d := range deliveries {
			handled = append(handled, d.Event.Position)
			err = errors.Join(err, c.Settle(ctx, d, nil))
		}
		if err != nil {
			return false, err
		}
		return e.isDrained(ctx, name)
	})
	return slices.Compact(slices.Sorted(slices.Values(handled))), err
}

// drainFlow runs a worker until no event waits, and returns the positions of those that have started a workflow. It leaves the group
// paused, so that the worker's last request cannot lease a later event.
func (e *effects) drainFlow(ctx context.Context, f flow) (started []uint64, err error) {
	c := e.subject.client
	if err := c.ResumeGroup(ctx, f.name); err != nil {
		return nil, err
	}
	var mu sync.Mutex // guards started
	definition := process.Definition{Name: f.name, Key: "job", Begins: f.begins, Hears: f.hears, Run: func(p *process.Process) error {
		mu.Lock()
		defer mu.Unlock()
		started = append(started, p.Begun.Position)
		return nil
	}}
	working, stop := context.WithCancel(ctx)
	stopped := make(chan error)
	go func() { stopped <- definition.Work(working, c, client.WorkOptions{}) }()
	err = await(ctx, "workflow "+f.name+" to be drained", func() (bool, error) { return e.isDrained(ctx, f.name) })
	err = errors.Join(err, c.PauseGroup(ctx, f.name))
	stop()
	if workErr := <-stopped; !errors.Is(workErr, context.Canceled) {
		err = errors.Join(err, workErr)
	}
	return slices.Compact(slices.Sorted(slices.Values(started))), err
}
