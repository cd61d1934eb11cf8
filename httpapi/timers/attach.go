package timers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// Scheduled is a request for a timer.
type Scheduled struct {
	Append event.Append
	When   *Moment
	Due    time.Time // the result of When.Due
	Key    string    // optional; determines the timer's ID
	// OfWorkflow means that this node has derived Key from a workflow's start event, so it needs no tenant's prefix.
	OfWorkflow bool
}

// checkVersion returns an error if the cluster version does not support the given member of a request. Clients look for
// the quoted name in the message, which older nodes also use for an unknown member.
func (s *Service) checkVersion(ctx context.Context, member string, needs uint32) error {
	if err := s.groups.CheckInForce(ctx); err != nil {
		return err
	}
	return s.Confirmed(ctx, func() error {
		if now := s.Reads.ClusterVersion(); now < needs {
			return request.Problemf(api.CodeInvalidRequest, "%q needs cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'",
				member, needs, now)
		}
		return nil
	})
}

// hasTimeouts reports whether the rules of event.ClusterVersionTimeouts apply. Until then, nodes of all releases must
// answer a request alike.
func (s *Service) hasTimeouts() bool { return s.Reads.ClusterVersion() >= event.ClusterVersionTimeouts }

// CheckConditions returns an error if the cluster version does not support one of a timer's conditions.
func (s *Service) CheckConditions(ctx context.Context, conditions []event.Condition) error {
	if !slices.ContainsFunc(conditions, func(c event.Condition) bool { return c.Kind == event.NoLaterEvents }) {
		return nil
	}
	return s.checkVersion(ctx, "no_later_events", event.ClusterVersionTimeouts)
}

// checkIDs returns an error if other events already have the IDs that the client chose for those of t, which could then
// never fire. A workflow's timeout is exempt, because the workflow may have been woken while it was setting the timer.
func (s *Service) checkIDs(t *Scheduled) error {
	if work.WakesWorkflow(&t.Append) || !s.hasTimeouts() {
		return nil
	}
	v := s.Reads.View(0)
	defer v.Close()
	o, err := v.Repeated(&t.Append, s.Reads.ClusterVersion())
	if err != nil || o == nil || o.OK() && !o.Deleted {
		return err
	}
	ids, err := v.Reused(&event.Append{Events: work.WithoutDerivedIDs(t.Append.Events, t.Key)}, s.Reads.ClusterVersion())
	for _, id := range ids {
		if id.Position > 0 {
			return errIDTaken(id)
		}
	}
	return err
}

// checkOwnIDs is like checkIDs for the events of the append a, which sets t.
func checkOwnIDs(t *Scheduled, a *event.Append) error {
	chosen := map[event.IDAt]bool{}
	for _, e := range work.WithoutDerivedIDs(t.Append.Events, t.Key) {
		chosen[event.IDAt{ID: e.ID, Stream: e.Stream}] = e.IDChosen
	}
	for i := range a.Events {
		if id := (event.IDAt{ID: a.Events[i].ID, Stream: a.Events[i].Stream}); chosen[id] {
			return errIDTaken(id)
		}
	}
	return nil
}

func errIDTaken(id event.IDAt) error {
	return request.Problemf(api.CodeIDReused, "another event of stream %q has the ID %q, so the timer would never fire. "+
		"If this repeats a request, there is nothing to do; only a new event needs another ID", id.Stream, id.ID)
}

// command returns the command that sets the timer t. body has the properties other than the due time. If isRetry is true,
// the command will not be accepted, so it need not satisfy the current schemas.
func (s *Service) command(caller *access.Caller, t *Scheduled, body event.TimerSet, isRetry bool) (c event.Command, err error) {
	id, exists := "", false
	if t.Key != "" {
		if id, exists, err = s.idOf(caller, t); err != nil {
			return c, err
		}
	}
	refusal, err := s.Reads.Check(&t.Append)
	if err != nil {
		return c, err
	}
	if refusal != nil && !exists && !isRetry {
		return c, request.OutcomeProblem(refusal, len(t.Append.Events), http.StatusConflict)
	}
	if !exists && !isRetry {
		if err := s.checkIDs(t); err != nil {
			return c, err
		}
	}
	body.Due = t.Due.UnixNano()
	if c, err = work.TimerCommand(&t.Append, id, body); err == nil && t.Key != "" {
		c.Append.Events[0].Meta = t.When.form()
	}
	return c, err
}

// Attachment lists the changes to timers that commit together with an append.
type Attachment struct {
	Set    []Scheduled
	Cancel []string // IDs of the caller's timers
	// Timeout is the position of the timer of a workflow's wait, which is cancelled without checking permissions, or 0.
	Timeout uint64
}

// Obstacle returns the position of the timer because of which the cluster rejected an append, or 0. That timer has the ID
// of one that the append sets, or has replaced one that it cancels.
func Obstacle(o *event.Outcome) uint64 {
	if o.Code == event.IDReused && len(o.Reused) == 1 && o.Reused[0].Stream == event.StreamTimers {
		return o.Reused[0].Position
	}
	return 0
}

// Attach adds changes to a, so that they take effect if and only if the cluster accepts a. All appends must already be
// validated and authorized.
//
// It normally relies on this node's state, without a read barrier. If the outcome has an Obstacle that the node had not
// applied, the caller must wait for it, and then attach and propose again.
func (s *Service) Attach(ctx context.Context, x *request.Exchange, a *event.Append, changes Attachment) error {
	timers := changes.Set
	member, needs := "timers", uint32(event.ClusterVersionAtomicTimers)
	switch {
	case len(changes.Cancel) > 0 || changes.Timeout > 0:
		member, needs = "cancel_timers", event.ClusterVersionTimeouts
	case len(timers) == 0:
		return nil
	}
	if err := s.checkVersion(ctx, member, needs); err != nil {
		return err
	}
	isUnknown := func(id string) bool {
		t, err := s.ownTimer(x, id)
		return err != nil || t.Append == nil // an erased timer may be another team's
	}
	if slices.ContainsFunc(changes.Cancel, isUnknown) || slices.ContainsFunc(timers, s.needsBarrier) {
		if err := s.AwaitCurrent(ctx); err != nil {
			return err
		}
	}
	attach := func() error {
		v := s.Reads.View(0)
		ids, err := v.Reused(a, s.Reads.ClusterVersion())
		v.Close()
		if err != nil {
			return err
		}
		isRetry := slices.ContainsFunc(ids, func(id event.IDAt) bool { return id.Position > 0 })
		var events []event.Event
		for i := range timers {
			c, err := s.command(x.Caller, &timers[i], event.TimerSet{Attached: true}, isRetry)
			if err == nil && !isRetry && s.hasTimeouts() {
				err = checkOwnIDs(&timers[i], a)
			}
			if err != nil {
				return s.ProblemAt(i, err)
			}
			events = append(events, c.Append.Events...)
		}
		ends, err := s.cancellations(ctx, x, changes)
		if err != nil || len(events)+len(ends) == 0 {
			return err
		}
		return a.AttachTimers(append(events, ends...))
	}
	err := s.Confirmed(ctx, attach)
	if errors.As(err, new(*event.TooLargeError)) { // the trace context of timers counts towards the size, but must not fail the append
		dropTraces(timers)
		return s.Confirmed(ctx, attach)
	}
	return err
}

func dropTraces(timers []Scheduled) {
	for _, t := range timers {
		for i := range t.Append.Events {
			t.Append.Events[i].Trace = ""
		}
	}
}

// SiblingWarning returns a warning if one of the timers of an append would stop a later one that watches a whole stream, and
// otherwise "". It is no error, because competing deadlines are meant to work like that.
func SiblingWarning(timers []Scheduled) string {
	for i := range timers {
		for j := range timers {
			firesFirst := timers[j].Due.Before(timers[i].Due) || j < i && timers[j].Due.Equal(timers[i].Due)
			if firesFirst && writesWatchedStream(&timers[j].Append, &timers[i].Append) {
				return fmt.Sprintf("timers[%d] cannot fire after timers[%d], which is due first and writes to the stream that it watches: "+
					"name the event types that should stop it, with the option 'unless' or with a query", i, j)
			}
		}
	}
	return ""
}

// writesWatchedStream reports whether first writes to a stream in which later tolerates no further event.
func writesWatchedStream(first, later *event.Append) bool {
	return slices.ContainsFunc(later.Conditions, func(c event.Condition) bool {
		isWritten := slices.ContainsFunc(first.Events, func(e event.Event) bool { return e.Stream == c.Stream })
		return c.Kind == event.NoLaterEvents && isWritten
	})
}

// needsBarrier reports whether a lagging node could wrongly accept t. Only checkIDs detects that an event's ID is taken.
func (s *Service) needsBarrier(t Scheduled) bool {
	hasOwnID := slices.ContainsFunc(work.WithoutDerivedIDs(t.Append.Events, t.Key), func(e event.Event) bool { return e.IDChosen })
	return hasOwnID && !work.WakesWorkflow(&t.Append) || s.choosesSchema(t) || pinsSchema(t)
}

// pinsSchema reports whether t pins a schema version. Only a current node knows all upcasts from that version, and whether the
// cluster version requires valid ones.
func pinsSchema(t Scheduled) bool {
	return slices.ContainsFunc(t.Append.Events, func(e event.Event) bool { return e.Schema != 0 })
}

// choosesSchema reports whether this node chooses the schema version of an event of t. It must be current to do so, because
// the timer keeps that version, and the state machine does not check the choice as it does for an immediate append.
func (s *Service) choosesSchema(t Scheduled) bool {
	types := s.Reads.Catalog().Types()
	return slices.ContainsFunc(t.Append.Events, func(e event.Event) bool {
		return e.Schema == 0 && types.Newest(types.Identity(e.Type).Original()) > 0
	})
}

// cancellations returns the events that cancel the timers in changes.
func (s *Service) cancellations(ctx context.Context, x *request.Exchange, changes Attachment) (events []event.Event, err error) {
	positions, err := s.pending(ctx, x, changes.Cancel)
	if err != nil {
		return nil, err
	}
	if changes.Timeout > 0 {
		positions = append(positions, changes.Timeout)
	}
	for _, position := range positions {
		end := work.Ending{TimerEnded: event.TimerEnded{Position: position, Result: event.TimerCancelled, Attached: true}}
		c, err := end.Command()
		if err != nil {
			return nil, err
		}
		events = append(events, c.Append.Events...)
	}
	return events, nil
}

// pending returns the positions of the caller's timers with the given IDs, or of their replacements. It skips the timers that
// cannot fire anyway.
func (s *Service) pending(ctx context.Context, x *request.Exchange, ids []string) (positions []uint64, err error) {
	for i, id := range ids {
		t, err := s.ownTimer(x, id)
		if err == nil {
			t, err = s.latest(ctx, x, t)
		}
		switch {
		case request.IsNotFound(err):
			continue
		case err != nil:
			return nil, err
		case t.Result != "", t.Append == nil, slices.Contains(positions, t.Position):
			continue
		case work.WakesWorkflow(t.Append):
			return nil, request.Problemf(api.CodeInvalidRequest, "cancel_timers[%d]: is the timeout of a workflow's wait: use 'cairn workflow wake' to end the wait", i)
		}
		if err := mayChange(x, &t); err != nil {
			return nil, err
		}
		positions = append(positions, t.Position)
	}
	return positions, nil
}

// ProblemAt converts err to a problem that names the i-th timer of an append.
func (s *Service) ProblemAt(i int, err error) error {
	p := *s.ProblemOf(err)
	p.Detail = fmt.Sprintf("timers[%d]: %s", i, p.Detail)
	return &p
}

// Changes lists the timers that an append has set and cancelled, as in its response.
type Changes struct {
	Set       []api.TimerSet `json:"timers,omitzero"`
	Cancelled []string       `json:"cancelled_timers,omitzero"`
}

// Attached returns the changes that a committed append has made to timers.
func (s *Service) Attached(ctx context.Context, o *event.Outcome) (changes Changes, err error) {
	if err := s.Reads.WaitPosition(ctx, o.Last); err != nil {
		return changes, err
	}
	v := s.Reads.View(0)
	defer v.Close()
	events, err := v.AttachedTimers(o.First)
	for _, e := range events {
		switch e.Type {
		case event.TypeTimerSet:
			var body event.TimerSet
			if err := json.Unmarshal(e.Data, &body); err != nil {
				return changes, err
			}
			changes.Set = append(changes.Set, api.TimerSet{Timer: e.ID, At: time.Unix(0, body.Due).UTC()})
		case event.TypeTimerEnded:
			var body event.TimerEnded
			if err := json.Unmarshal(e.Data, &body); err != nil {
				return changes, err
			}
			set, err := v.Stored(body.Position)
			if err != nil {
				return changes, err
			}
			changes.Cancelled = append(changes.Cancelled, set.ID)
		}
	}
	return changes, err
}
