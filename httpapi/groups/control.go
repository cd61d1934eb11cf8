package groups

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work"
	"cairn/fsm"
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
	if err := s.changeGroup(ctx, name, event.TypeGroupPaused, event.GroupPaused{Name: name, Paused: x.Route == pathPause}); err != nil {
		return err
	}
	return s.answerGroup(ctx, x, http.StatusOK, name)
}

// changeGroup commits an event for a group that this node knows. The node may not have applied the group's deletion yet, so it checks
// whether that has caused a rejection.
func (s *Service) changeGroup(ctx context.Context, name, typ string, body any) error {
	_, err := s.Change(ctx, event.StreamGroups, typ, body)
	if err == nil {
		return nil
	}
	if errors.As(err, new(*fsm.RefusedError)) {
		if err := s.AwaitCurrent(ctx); err != nil {
			return err
		}
		if s.Reads.Groups().Find(name) == nil {
			return errNoGroup(name)
		}
	}
	return s.ChangeError(err)
}

// seekGroup handles POST /v1/groups/{name}/seek. It first pauses the group until no leases are outstanding, because two
// workers could otherwise hold the same event.
func (s *Service) seekGroup(x *request.Exchange, name string) error {
	var target struct {
		given int
		after request.Position
		time  int64
	}
	err := x.Body.ReadObject(request.FreeBytes, func(member string, d *event.Decoder) (err error) {
		target.given++
		switch member {
		case "position":
			return d.Place(&target.after.N, &target.after.Log)
		case "time":
			var text string
			if err := d.Text(&text); err != nil {
				return err
			}
			target.time, err = event.ParseTime(text)
			return err
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return err
	}
	if target.given != 1 {
		return request.Problemf(api.CodeInvalidRequest, "body: must have a position after which the group resumes, or a time from which it resumes")
	}
	target.after.Log = cmp.Or(target.after.Log, x.Log)
	ctx := x.Within(work.DrainTime + request.AppendTimeout)
	// Without a read barrier, this node might miss a recent pause of the group or the latest events.
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	g, err := s.controlled(ctx, x, name)
	if err != nil {
		return err
	}
	if err := s.CheckPositions(ctx, target.after); err != nil {
		return err
	}
	if err := s.CheckEnd(ctx, target.after.N); err != nil {
		return err
	}
	if target.time != 0 {
		target.after.N, err = s.work.PositionBefore(target.time)
		if err != nil {
			return err
		}
	}

	x.LiftDeadline()
	paused, err := s.work.Drain(request.AsSteps(ctx), g)
	if err == nil {
		err = s.work.Move(ctx, g, target.after.N, paused)
	}
	if err != nil { // not safe to retry without a key: a second seek would redeliver events processed since the first
		return s.ChangeErrorWith(err, "check the group's cursor before you seek again")
	}
	return s.answerGroup(ctx, x, http.StatusOK, name)
}

// repeatGroup responds to a repeated call with the group's current status.
func (s *Service) repeatGroup(x *request.Exchange, _ request.Earlier) error {
	name, err := x.PathName()
	if err != nil {
		return err
	}
	ctx := x.Within(request.AppendTimeout)
	if _, err := s.controlled(ctx, x, name); err != nil {
		return err
	}
	return s.answerGroup(ctx, x, http.StatusOK, name)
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
