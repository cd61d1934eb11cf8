package waker

import (
	"cmp"
	"context"
	"fmt"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/group"
)

// sweptAtOnce is the number of workflow instances per consumer group that a node examines in one round.
const sweptAtOnce = 5_000

// moveWatch wakes workflows after their consumer group was moved (seek), recreated or given different event types,
// because the group may have lost or skipped their events.
type moveWatch struct {
	*waker
	log    string
	sweeps map[string]*sweep // keyed by consumer group name
}

// sweep is the progress of one scan over the workflow instances that started before their consumer group changed.
type sweep struct {
	changed uint64 // log position of the change to the group
	moved   uint64 // position of an unhandled seek or recreation of the group; 0 if only its types changed
	through uint64 // workflow instances that started up to this position have been handled
}

func (s *sweep) isDone() bool { return s.through >= s.changed }

// find starts a scan for each consumer group that has changed. It reports whether any group was moved or recreated.
func (w *moveWatch) find() (moved bool) {
	old := uint64(0) // group changes up to this position long predate this node's first scan and are ignored
	log := w.Reads.LogID()
	if log != w.log {
		_, applied := w.Reads.Applied()
		w.log = log
		w.sweeps = nil
		old = applied - min(applied, dropsBack)
	}

	sweeps := map[string]*sweep{}
	for _, g := range w.Reads.Groups().All() {
		if w.Of(g) == nil {
			continue
		}
		scan := w.sweeps[g.Name]
		changed := max(g.Begin, g.Matched)
		switch {
		case scan == nil && changed <= old:
			scan = &sweep{changed: changed, through: changed}
		case scan == nil || g.Begin > scan.changed:
			scan = &sweep{changed: changed, moved: g.Begin}
			moved = true
		case changed > scan.changed && scan.isDone():
			scan = &sweep{changed: changed}
		case changed > scan.changed:
			scan = &sweep{changed: changed, moved: scan.moved}
		}
		sweeps[g.Name] = scan
	}
	w.sweeps = sweeps
	return moved
}

// look advances each unfinished scan by one batch. It returns a task.Waiting error if one needs more.
func (w *moveWatch) look(ctx context.Context) error {
	var faults, unfinished error
	for name, s := range w.sweeps {
		g := w.Reads.Groups().Find(name)
		workflow := w.Of(g)
		if workflow == nil || s.isDone() {
			continue
		}
		faults = cmp.Or(w.advance(ctx, g, workflow, s), faults)
		if !s.isDone() {
			unfinished = task.Waiting("the workflows of group %s are being examined", name)
		}
	}
	return cmp.Or(faults, unfinished)
}

// passed is a workflow instance that must be woken because its group may have skipped its events.
type passed struct {
	tag   string
	begun uint64
}

// advance examines the next batch of workflow instances in s and wakes those that need it.
func (w *moveWatch) advance(ctx context.Context, g *group.Group, workflow *process.Group, s *sweep) error {
	found, through, err := w.next(ctx, g, workflow, s)
	if err != nil {
		return err
	}
	for _, p := range found {
		id := fmt.Sprintf("moved/%d/%d", s.changed, p.begun)
		if err := w.wakeAsOperator(ctx, workflow.Woken(p.tag, id)); err != nil {
			return err
		}
		s.through = p.begun
	}
	s.through = through
	return nil
}

// next returns the next workflow instances to wake and the last position scanned.
func (w *moveWatch) next(ctx context.Context, g *group.Group, workflow *process.Group, s *sweep) (found []passed, through uint64, err error) {
	v := w.Reads.View(0)
	defer v.Close()
	if v.Position() < s.changed {
		return nil, s.through, nil
	}

	needs := removal.WorkflowNeeds(v)
	left := sweptAtOnce
	through = s.changed
	err = v.Each(ctx, fsm.Selection{Filter: workflow.Beginnings(), After: s.through, Before: s.changed}, func(e *event.Event) (bool, error) {
		tag, own := workflow.Owner(e.Stream)
		wakes, err := needs.Waking(ctx, workflow, tag, e.Position)
		if err == nil && wakes && e.Position > s.moved { // the instance started after the last seek, so any pending delivery will still wake it
			var row *group.Row
			row, err = group.RowOf(v.State(), g, group.ID{Key: tag})
			wakes = row == nil
		}
		if own && wakes && !e.History {
			found = append(found, passed{tag, e.Position})
		}
		left--
		if left == 0 {
			through = e.Position
		}
		return left > 0, err
	})
	return found, through, err
}
