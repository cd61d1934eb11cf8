package groups

import (
	"context"
	"errors"
	"net/http"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/httpapi/request"
)

// setPaused handles POST /v1/groups/{name}/pause, and /v1/groups/{name}/resume.
func (s *Service) setPaused(x *request.Exchange, name string) error {
	if err := x.Body.ReadEmpty(); err != nil {
		return err
	}
	ctx := x.Within(request.AppendTimeout)
	if _, err := s.controlled(ctx, x, name); err != nil {
		return err
	}
	if _, err := s.Change(ctx, event.StreamGroups, event.TypeGroupPaused, event.GroupPaused{Name: name, Paused: x.Route == pathPause}); err != nil {
		return s.ChangeError(err)
	}
	return s.answerGroup(ctx, x, http.StatusOK, name)
}

const (
	// drainTime is how long a seek waits for the consumer group's outstanding leases to finish.
	drainTime = 30 * time.Second
	// moveTime is how long a consumer group stays paused after drainTime, so that the seek can commit.
	moveTime = 5 * time.Second
)

// seekGroup handles POST /v1/groups/{name}/seek. It first pauses the group until no leases are outstanding, because two
// workers could otherwise hold the same event.
func (s *Service) seekGroup(x *request.Exchange, name string) error {
	var to struct {
		given int
		after request.Position
		time  int64
	}
	err := x.Body.ReadObject(request.FreeBytes, func(member string, d *event.Decoder) (err error) {
		to.given++
		switch member {
		case "position":
			return d.Place(&to.after.N, &to.after.Log)
		case "time":
			var text string
			if err = d.Text(&text); err == nil {
				to.time, err = event.ParseTime(text)
			}
			return err
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return err
	}
	if to.given != 1 {
		return request.Problemf(api.CodeInvalidRequest, "body: must have a position after which the group resumes, or a time from which it resumes")
	}
	if to.after.Log == "" {
		to.after.Log = x.Log
	}
	ctx := x.Within(drainTime + request.AppendTimeout)
	// Without a read barrier, this node might miss a recent pause of the group or the latest events.
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	g, err := s.controlled(ctx, x, name)
	if err == nil {
		err = s.CheckPositions(ctx, to.after)
	}
	if err == nil {
		err = s.CheckEnd(ctx, to.after.N)
	}
	if err == nil && to.time != 0 {
		to.after.N, err = s.positionBefore(to.time)
	}
	if err != nil {
		return err
	}
	x.LiftDeadline()
	if err := s.moveGroup(ctx, g, to.after.N); err != nil { // not safe to retry blindly: a second seek would redeliver events processed since the first
		return s.ChangeErrorWith(err, "check the group's cursor before you seek again")
	}
	return s.answerGroup(ctx, x, http.StatusOK, name)
}

// positionBefore returns the position just before the first event whose time is t or later.
func (s *Service) positionBefore(t int64) (uint64, error) {
	v := s.Reads.View(0)
	defer v.Close()
	c, err := v.Select(fsm.Selection{Filter: event.Filter{FromTime: t}})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if c.Next() {
		return c.Event().Position - 1, nil
	}
	return v.Position(), c.Err()
}

// moveGroup pauses g, waits for its leases to finish, and moves its cursor to after. The pause expires automatically in
// case this node fails before the move.
func (s *Service) moveGroup(ctx context.Context, g *group.Group, after uint64) error {
	pause := event.GroupPaused{Name: g.Name, Paused: true, For: int64(drainTime + moveTime)}
	paused, err := s.Change(ctx, event.StreamGroups, event.TypeGroupPaused, pause)
	if err == nil {
		err = s.awaitDrained(ctx, g)
	}
	if err != nil {
		return err
	}
	_, err = s.Change(ctx, event.StreamGroups, event.TypeGroupMoved, event.GroupMoved{Name: g.Name, After: after, Paused: paused.First})
	if refused, ok := errors.AsType[*fsm.RefusedError](err); ok && !refused.Transient {
		return request.Problemf(api.CodeClusterConflict, "%s", refused.Reason)
	}
	return err
}

// drainCheck is the polling interval of awaitDrained. Polling is needed because leases expire without a state change.
const drainCheck = time.Second

// awaitDrained waits up to drainTime until the paused group g has no outstanding leases.
func (s *Service) awaitDrained(ctx context.Context, g *group.Group) error {
	for until := time.Now().Add(drainTime); ; {
		changed := s.Reads.Changed()
		state, err := dispatch.StateOf(ctx, s.Reads, g, s.LogTime())
		if err != nil || state.UnderWay == 0 {
			return err
		}
		if !time.Now().Before(until) {
			return request.Problemf(api.CodeTimeout, "workers still have events of group %s after %s, so it was not moved: try again, or pause the group first and wait until 'cairn group show %s' reports no events in flight",
				g.Name, drainTime, g.Name)
		}
		select {
		case <-changed:
		case <-time.After(drainCheck):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// resumeWork handles POST /v1/cluster/resume.
func (s *Service) resumeWork(x *request.Exchange) error {
	if err := x.Body.ReadEmpty(); err != nil {
		return err
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.CheckInForce(ctx); err != nil {
		return err
	}
	return s.AnswerChange(ctx, x, event.StreamLog, event.TypeWorkResumed, struct{}{})
}
