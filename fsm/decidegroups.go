package fsm

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm/group"
	"cairn/fsm/removed"
)

// Groups returns the registry of consumer groups as of the last applied entry, or a later one.
func (c *core) Groups() *group.Registry { return c.published.get().groups }

// decideGroups accepts an event that defines or modifies consumer groups, unless it is invalid or changes nothing.
func (d *decider) decideGroups(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position, e.Time = d.next(), now
	if err := d.state.withGroups(e); err != nil {
		return unaccepted(err, now)
	}
	return d.accept(c, now, nil)
}

// decideWork validates and applies a consumer group's leases and worker results. All events of the command must belong
// to the same group.
func (d *decider) decideWork(c *event.Command, now int64) (event.Outcome, error) {
	if err := dropErasedFailureReasons(c, d.state.Erasures); err != nil {
		return event.Outcome{}, err
	}
	events := c.Append.Events
	d.work.Next(d.state.groups, d.state.version, d.core.image.index)
	var settled []event.SettleStatus
	for i := range events {
		e := &events[i]
		e.Position = d.next() + uint64(i)
		if e.Stream != events[0].Stream {
			return event.Outcome{}, fmt.Errorf("a command for %s and %s: %w", events[0].Stream, e.Stream, event.ErrMalformed)
		}
		if e.IDChosen {
			if position, known, err := d.core.image.index.Lookup(e.ID, e.Stream); err != nil || known {
				return event.Outcome{Code: event.Duplicate, First: position, Last: position, Time: now}, err
			}
		}
		e.Time = now
		statuses, ok, err := workOf(&d.work, e)
		if err != nil {
			return event.Outcome{}, err
		}
		if !ok {
			return notNow("the state of the group has changed"), nil
		}
		settled = append(settled, statuses...)
	}
	if len(settled) > 0 && !anyOpen(settled) {
		return event.Outcome{Code: event.NotOpen}.WithSettled(settled), nil
	}
	o, err := d.accept(c, now, d.work.Changes.Pairs)
	return o.WithSettled(settled), err
}

// dropErasedFailureReasons removes from c every 'failed' event that refers to an erased event, because its failure reason may quote
// the erased payload.
func dropErasedFailureReasons(c *event.Command, erasures *removed.Erasures) (err error) {
	c.Append.Events = slices.DeleteFunc(c.Append.Events, func(e event.Event) bool {
		var body event.Failed
		if e.Type != event.TypeFailed || err != nil {
			return false
		}
		err = json.Unmarshal(e.Data, &body)
		if e.Stream == event.StreamTimers {
			body.Position++ // a timer's payload follows the event that set it
		}
		return err == nil && erasures.Erased(body.Position)
	})
	return err
}

func anyOpen(all []event.SettleStatus) bool { return slices.Contains(all, event.SettleOK) }

func allOpen(all []event.SettleStatus) bool {
	return !slices.ContainsFunc(all, func(status event.SettleStatus) bool { return status != event.SettleOK })
}

// workOf applies e to the index records of consumer groups and timers. e is either in a group or timer stream, or
// belongs to an append that acknowledges deliveries or fires a timer. ok is false if e is stale and must be rejected.
// An event with worker results is accepted even if only some of them are still valid. Apply and Fold both use workOf.
func workOf(work *group.Rules, e *event.Event) (statuses []event.SettleStatus, ok bool, err error) {
	switch {
	case e.Stream == event.StreamTimers:
		statuses, err = timerWork(work, e)
		return statuses, allOpen(statuses), err
	case !event.IsGroup(e.Stream):
		statuses, err = settleAll(work, e.Settles, e.Position, e.Time)
		return statuses, allOpen(statuses), err
	}
	g := work.Groups.Find(strings.TrimPrefix(e.Stream, event.StreamGroupPrefix))
	switch e.Type {
	case event.TypeFailed:
		return nil, true, nil
	case event.TypeLeased:
		var body event.Leased
		if err := json.Unmarshal(e.Data, &body); err != nil || g == nil {
			return nil, false, err
		}
		ok, err = work.Lease(g, &body, e.Position, e.Time)
		return nil, ok, err
	case event.TypeSettled:
		var body event.Settled
		if err := json.Unmarshal(e.Data, &body); err != nil || g == nil || body.Begin != g.Begin {
			return nil, false, err
		}
		for i := range body.Results {
			status, err := work.Settle(g, &body.Results[i], e.Position, e.Time)
			if err != nil {
				return nil, false, err
			}
			statuses = append(statuses, status)
		}
		return statuses, true, nil
	}
	return nil, false, unknownEvent(e)
}

// settleAll acknowledges the deliveries and completes the timers listed in an append. by is the position of the append,
// and now is its time.
func settleAll(work *group.Rules, all []event.Settlement, by uint64, now int64) (statuses []event.SettleStatus, err error) {
	for _, s := range all {
		status := event.AlreadySettled
		if s.Group == event.StreamTimers {
			if status, err = work.EndTimer(s.Position, by, true, now); err != nil {
				return nil, err
			}
		} else if g := work.Groups.Find(s.Group); g != nil && s.Fence > g.Begin {
			result := event.Result{Key: s.Key, Position: s.Position, Fence: s.Fence, Result: event.ResultDone}
			if status, err = work.Settle(g, &result, by, now); err != nil {
				return nil, err
			}
		}
		statuses = append(statuses, status)
	}
	return statuses, nil
}

// settle acknowledges the deliveries and completes the timers listed in a new append. It returns nil on success, or the
// outcome that rejects the append.
func (d *decider) settle(a *event.Append, now int64) (*event.Outcome, error) {
	if d.state.version < event.ClusterVersionGroups {
		o := notNow(versionNeeded(tooOldForWork.what, event.ClusterVersionGroups, d.state.version))
		return &o, nil
	}
	d.work.Next(d.state.groups, d.state.version, d.core.image.index)
	statuses, err := settleAll(&d.work, a.Settles, d.next(), now)
	if err != nil {
		return nil, err
	}
	if !allOpen(statuses) {
		o := event.Outcome{Code: event.NotOpen}.WithSettled(statuses)
		return &o, nil
	}
	return nil, nil
}

// settleRepeated acknowledges the deliveries and completes the timers listed in a duplicate append, whose events are
// already in the log. A worker may have appended them during an earlier delivery that it then failed to acknowledge.
func (d *decider) settleRepeated(c *event.Command, again *event.Outcome, now int64) error {
	if again.Code != event.Duplicate { // not a retry: a different event already uses one of the append's IDs
		return nil
	}
	by := event.Append{ByNumber: c.Append.ByNumber}
	d.work.Next(d.state.groups, d.state.version, d.core.image.index)
	for _, s := range c.Append.Settles {
		position := d.next() + uint64(len(by.Events))
		statuses, err := settleAll(&d.work, []event.Settlement{s}, position, now)
		if err != nil {
			return err
		}
		if statuses[0] != event.SettleOK {
			continue
		}
		e, err := d.settlingEvent(s, &c.Append, again.First)
		if err != nil {
			return err
		}
		by.Events = append(by.Events, e)
	}
	if len(by.Events) == 0 {
		return nil
	}
	_, err := d.accept(&event.Command{Kind: event.KindSystem, Seed: c.Seed, Append: by}, now, d.work.Changes.Pairs)
	return err
}

// settlingEvent returns a system event that records the acknowledgement s. A duplicate append needs one because it
// writes no event that could carry s. The events of a are stored from position first on. For a timer, it records that in d.work.
func (d *decider) settlingEvent(s event.Settlement, a *event.Append, first uint64) (e event.Event, err error) {
	if s.Group == event.StreamTimers {
		e.Stream, e.Type = event.StreamTimers, event.TypeTimerEnded
		end := group.TimerEnd{
			TimerEnded: event.TimerEnded{Position: s.Position, Result: event.TimerFired},
			Originals:  d.originals(a.Events, first),
		}
		d.work.NoteDuplicate(&end)
		e.Data, err = json.Marshal(end)
		return e, err
	}
	e.Stream, e.Type = event.StreamGroupPrefix+s.Group, event.TypeSettled
	e.Data, err = json.Marshal(event.Settled{
		Begin:   d.state.groups.Find(s.Group).Begin,
		Results: []event.Result{{Key: s.Key, Position: s.Position, Fence: s.Fence, Result: event.ResultDone}},
	})
	return e, err
}
