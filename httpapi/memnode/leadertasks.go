package memnode

import (
	"context"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/work"
	"cairn/feature/work/dispatch"
	"cairn/fsm/projection"
	"cairn/internal/sleep"
)

// dispatchEvery is the polling interval of Lease. Lease cannot use timers for lease expiry, because Now may be a fake
// clock.
const dispatchEvery = 5 * time.Millisecond

// Lease leases events from a consumer group, as the leader does.
func (n *Node) Lease(ctx context.Context, name string, want dispatch.Request, wait time.Duration) (*dispatch.Lease, error) {
	if want.ID == "" {
		want.ID = event.NewID()
	}
	for until := time.Now().Add(wait); ; {
		l, err := n.dispatch(ctx, name, want)
		if l != nil || err != nil || !time.Now().Before(until) || n.Machine.Groups().Find(name) == nil {
			return l, err
		}
		if sleep.For(ctx, dispatchEvery) != nil {
			return nil, nil
		}
	}
}

func (n *Node) dispatch(ctx context.Context, name string, want dispatch.Request) (*dispatch.Lease, error) {
	n.dispatching.Lock()
	defer n.dispatching.Unlock()
	g := n.Machine.Groups().Find(name)
	if g == nil {
		return nil, nil
	}
	leases, err := dispatch.Dispatch(ctx, n.Machine, n, g, []dispatch.Request{want})
	if err != nil {
		return nil, err
	}
	return leases[0], nil
}

// FireTimers appends the events of the timers that are due, as the leader does.
func (n *Node) FireTimers() error {
	due, _, err := work.DueTimers(n.Machine, n.Now(), 1000, 1<<20, nil)
	if err != nil {
		return err
	}
	for i := range due {
		if err := n.fire(&due[i]); err != nil {
			return err
		}
	}
	return nil
}

// fire proposes a timer's append, and ends the timer if the append was erased or is permanently rejected.
func (n *Node) fire(due *work.DueTimer) (err error) {
	var o event.Outcome
	if due.Append != nil {
		o, err = n.Propose(context.Background(), due.Append)
		if err != nil {
			return err
		}
	}
	end, _ := due.After(&o)
	if end == nil {
		return nil
	}
	c, err := end.Command()
	if err == nil {
		_, err = n.Apply(n.Now(), c)
	}
	return err
}

// Enforce activates pending projections and schemas. It returns when nothing is left to build.
func (n *Node) Enforce() {
	for n.enforceBuilt() {
		select {
		case <-time.After(time.Millisecond):
		case <-n.ending:
			return
		}
	}
}

// enforceBuilt activates the projections and schemas that have finished building, and reports whether any may still be
// pending.
func (n *Node) enforceBuilt() (more bool) {
	propose := func(c event.Command, err error) {
		if err == nil {
			_, _ = n.Apply(n.Now(), c) // another goroutine may already have applied the same command
		}
	}
	isBuilt := func(g *projection.Generation) bool { f := n.Machine.Folds().Folded(g.ID); return f.Position >= f.Head }
	if n.Paused.Load() {
		return true
	}
	catalog := n.Machine.Catalog()
	pending, lacking, with := catalog.Pending()
	if pending != nil {
		more = true
		for _, name := range lacking {
			propose(rows.RedefineCommand(n.Machine, catalog.Newest(name)))
		}
		if len(lacking) == 0 && !slices.ContainsFunc(with, func(g *projection.Generation) bool { return !isBuilt(g) }) {
			propose(n.endOf(catalog, pending))
		}
	}
	for _, g := range catalog.Generations() {
		if g.Live > 0 || slices.Contains(with, g) {
			continue
		}
		more = true
		if isBuilt(g) {
			propose(n.endOfBuild(catalog, g))
		}
	}
	return more
}

// endOf returns the command that activates a built schema or release, or that abandons a faulty release.
func (n *Node) endOf(catalog *projection.Catalog, pending *projection.Pending) (event.Command, error) {
	faulty, why, err := new(rows.BuildChecks).FaultOfWaiting(context.Background(), n.Machine, catalog)
	if err != nil {
		return event.Command{}, err
	}
	if why != "" {
		return rows.AbandonCommand(faulty, why)
	}

	var check rows.ReleaseCheck
	if pending.Release != nil {
		fault, err := check.Run(context.Background(), n.Machine, catalog)
		if err != nil {
			return event.Command{}, err
		}
		if fault != "" {
			return rows.AbandonCommand(pending.ID, fault)
		}
	}
	return check.LiveCommand(pending, check.Limit(catalog, n.Machine.Folds().Folded(0).Head), nil, nil)
}

// endOfBuild is like endOf for a generation that belongs to no release.
func (n *Node) endOfBuild(catalog *projection.Catalog, g *projection.Generation) (event.Command, error) {
	check, err := new(rows.BuildChecks).Check(context.Background(), n.Machine, catalog, g)
	switch {
	case err != nil:
		return event.Command{}, err
	case check.DropsDeleted:
		return rows.DropDeletedCommand(n.Machine, g)
	case check.Fault != "":
		return rows.AbandonCommand(g.Defined, check.Fault)
	}
	return check.LiveCommand(g, n.Machine.Folds().Folded(g.ID).Position)
}
