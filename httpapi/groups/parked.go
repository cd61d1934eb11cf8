package groups

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm/group"
	"cairn/httpapi/request"
)

// listParked handles GET /v1/groups/{name}/parked.
func (s *Service) listParked(x *request.Exchange, name string) error {
	p := x.Params()
	after := p.Position("after", 0)
	limit := int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows))
	cause := p.Text("cause")
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	ctx := x.Within(request.MaxTimeout)
	g, err := s.Named(ctx, name)
	if err != nil {
		return err
	}
	parked, more, err := dispatch.Parked(ctx, s.Reads, g, cause, after.N, limit)
	if err != nil {
		return err
	}
	page := api.ParkedEvents{Parked: make([]api.ParkedEvent, len(parked))}
	for i := range parked {
		e := &parked[i]
		page.Parked[i] = api.ParkedEvent{
			Position: e.Position, Stream: e.Stream, Type: e.Type, Key: e.ID.Key, Holds: e.Blocks && e.ID.Key != "",
			Attempts: e.Attempts, Time: time.Unix(0, e.At).UTC(), Reason: e.Reason, Erasure: e.Erasure,
		}
	}
	if more {
		page.Next = x.NextAfter(strconv.FormatUint(parked[limit-1].Position, 10) + "@" + s.Reads.LogID())
	}
	return x.AnswerJSON(http.StatusOK, &page)
}

// decidedBy maps each route for parked (dead-lettered) events to the action that it performs.
var decidedBy = map[string]string{pathParked + "/retry": event.ResultRedo, pathParked + "/drop": event.ResultDrop}

// decideParked handles POST /v1/groups/{name}/parked/retry and /v1/groups/{name}/parked/drop, which redeliver or
// discard parked events.
func (s *Service) decideParked(x *request.Exchange, name string) error {
	result := decidedBy[x.Route]
	var positions []uint64
	var named []request.Position
	all := true
	err := x.Body.ReadObject(request.MaxBody, func(member string, d *event.Decoder) error {
		if member != "positions" {
			return event.ErrUnknownMember
		}
		all = false
		return d.Array("must be an array of positions", func() error {
			at := request.Position{Log: x.Log}
			err := d.Place(&at.N, &at.Log)
			positions = append(positions, at.N)
			named = append(named, at)
			return err
		})
	})
	if err != nil {
		return err
	}
	ctx := x.Within(request.ClusterTimeout)
	if err := s.AwaitCurrent(ctx); err != nil { // before looking up the group, because a recent seek may have reset it
		return err
	}
	g, err := s.controlled(ctx, x, name)
	if err != nil {
		return err
	}
	if err := s.CheckPositions(ctx, named...); err != nil {
		return err
	}

	decided := api.ParkedDecided{}
	decide := func(positions []uint64) error {
		n, err := s.Decide(request.AsSteps(ctx), g, positions, result)
		if err != nil {
			return s.ChangeError(err)
		}
		decided.Events += n
		return nil
	}
	if all {
		err = s.work.EachParked(ctx, g, result == event.ResultRedo, decide)
	} else {
		err = decide(positions)
	}
	if err != nil {
		return err
	}
	x.NoteResult(uint64(decided.Events))
	return x.AnswerApplied(http.StatusOK, &decided)
}

// repeatParked responds to a repeated call with the number of events that the earlier attempt has retried or dropped.
func repeatParked(x *request.Exchange, earlier request.Earlier) error {
	return x.AnswerApplied(http.StatusOK, &api.ParkedDecided{Events: int(earlier.Result)})
}

// Decide calls [work.Groups.Decide] and invalidates cached status, even if the outcome is unknown. A call skips the events
// that were parked after it began, because an interrupted attempt may have decided on them before, or never seen them.
func (s *Service) Decide(ctx context.Context, g *group.Group, positions []uint64, result string) (int, error) {
	defer s.Decisions.Add(1)
	begun, err := s.BeginCall(ctx)
	if err == nil && begun > 0 {
		positions, err = s.work.WithoutParkedAfter(g, positions, begun)
	}
	if err != nil {
		return 0, err
	}
	return s.work.Decide(ctx, g, positions, result)
}

// listDelayed handles GET /v1/groups/{name}/delayed.
func (s *Service) listDelayed(x *request.Exchange, name string) error {
	p := x.Params()
	after := p.Moment("after")
	limit := int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows))
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	ctx := x.Within(request.MaxTimeout)
	g, err := s.Named(ctx, name)
	if err != nil {
		return err
	}
	page := api.DelayedEvents{}
	more := false
	if page.Delayed, more, err = s.work.DelayedPage(ctx, g, after, limit); err != nil {
		return err
	}
	if more {
		page.Next = x.NextAfter(page.Delayed[len(page.Delayed)-1].Until.Format(time.RFC3339Nano))
	}
	return x.AnswerJSON(http.StatusOK, &page)
}

// maxDelays is the maximum number of delayed events listed in a consumer group's status.
const maxDelays = 100
