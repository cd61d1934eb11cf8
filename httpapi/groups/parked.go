package groups

import (
	"context"
	"net/http"
	"slices"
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
	after, limit, cause := p.Position("after", 0), int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows)), p.Text("cause")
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
			Position: e.Position, Stream: e.Event.Stream, Type: e.Event.Type, Key: e.ID.Key, Holds: e.Blocks && e.ID.Key != "",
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
			positions, named = append(positions, at.N), append(named, at)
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
	if err == nil {
		err = s.CheckPositions(ctx, named...)
	}
	if err != nil {
		return err
	}
	decided := api.ParkedDecided{}
	next := chunks(positions)
	if all {
		next = s.allParked(ctx, g, result == event.ResultRedo)
	}
	for {
		chunk, err := next()
		if err != nil {
			return err
		}
		if len(chunk) == 0 {
			break
		}
		n, err := s.decideChunk(ctx, g, chunk, result)
		if err != nil {
			return s.ChangeError(err)
		}
		decided.Events += n
	}
	x.SetPosition(s.Applied())
	return x.AnswerJSON(http.StatusOK, &decided)
}

// chunks returns an iterator over positions in batches that each fit in one append.
func chunks(positions []uint64) func() ([]uint64, error) {
	return func() ([]uint64, error) {
		chunk := positions[:min(maxWork, len(positions))]
		positions = positions[len(chunk):]
		return chunk, nil
	}
}

// allParked returns an iterator over batches of the positions of g's parked events, followed by its delayed events if
// delayed is true. An event that is parked again during the iteration is not repeated.
func (s *Service) allParked(ctx context.Context, g *group.Group, delayed bool) func() ([]uint64, error) {
	after := uint64(0)
	ended := map[uint64]bool{} // delayed events already returned, in case a worker delays them again
	return func() (chunk []uint64, err error) {
		v := s.Reads.View(0)
		defer v.Close()
		err = group.EachParked(v.State(), g, after, func(p group.Parked) (bool, error) {
			chunk, after = append(chunk, p.Position), p.Position
			return len(chunk) < maxWork, nil
		})
		if len(chunk) > 0 || err != nil || !delayed {
			return chunk, err
		}
		all, err := dispatch.Delayed(ctx, s.Reads, g, s.LogTime(), maxWork+len(ended))
		for i := range all {
			if at := all[i].Event.Position; !ended[at] && len(chunk) < maxWork {
				chunk, ended[at] = append(chunk, at), true
			}
		}
		return chunk, err
	}
}

// listDelayed handles GET /v1/groups/{name}/delayed.
func (s *Service) listDelayed(x *request.Exchange, name string) error {
	p := x.Params()
	after, limit := p.Moment("after"), int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows))
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(x.Request.Context(), request.MaxTimeout)
	defer cancel()
	g, err := s.Named(ctx, name)
	if err != nil {
		return err
	}
	page := api.DelayedEvents{}
	more := false
	if page.Delayed, more, err = s.delayedPage(ctx, g, after, limit); err != nil {
		return err
	}
	if more {
		page.Next = x.NextAfter(page.Delayed[len(page.Delayed)-1].Until.Format(time.RFC3339Nano))
	}
	return x.AnswerJSON(http.StatusOK, &page)
}

// delayedPage returns a page of the events whose redelivery time is later than after, and whether there are more.
// Events with the same redelivery time are never split across pages, even if that exceeds limit.
func (s *Service) delayedPage(ctx context.Context, g *group.Group, after int64, limit int) (page []api.DelayedEvent, more bool, err error) {
	for most := limit + 1; ; most *= 2 {
		page, err = s.delays(ctx, g, max(after, s.LogTime()), most)
		if err != nil || len(page) < most {
			return page, false, err
		}
		last := page[most-1].Until
		if end := slices.IndexFunc(page, func(e api.DelayedEvent) bool { return e.Until.Equal(last) }); end > 0 {
			return page[:end], true, nil
		}
	}
}

// maxDelays is the maximum number of delayed events listed in a consumer group's status.
const maxDelays = 100

// delays returns the API representation of g's events whose redelivery time is later than after.
func (s *Service) delays(ctx context.Context, g *group.Group, after int64, limit int) ([]api.DelayedEvent, error) {
	all, err := dispatch.Delayed(ctx, s.Reads, g, after, limit)
	forms := make([]api.DelayedEvent, len(all))
	for i := range all {
		e := &all[i]
		forms[i] = api.DelayedEvent{
			Position: e.Event.Position, Stream: e.Event.Stream, Type: e.Event.Type, Key: e.ID.Key,
			Attempts: e.Attempts, Until: time.Unix(0, e.Until).UTC(), Reason: e.Reason,
		}
	}
	return forms, err
}

// setParkedKeys fills in each result's ordering key, which is needed to locate a delayed event.
func (s *Service) setParkedKeys(g *group.Group, results []event.Result) error {
	v := s.Reads.View(0).WithDeleted()
	defer v.Close()
	for i := range results {
		if results[i].Position == 0 || results[i].Position > v.Position() {
			continue // an event that does not exist cannot be parked or delayed
		}
		e, err := v.Event(results[i].Position)
		if err != nil {
			return err
		}
		results[i].Key = g.IDOf(&e).Key
	}
	return nil
}

// decideChunk retries or drops the events at positions in one command, and returns how many were affected.
func (s *Service) decideChunk(ctx context.Context, g *group.Group, positions []uint64, result string) (n int, err error) {
	results := make([]event.Result, len(positions))
	for i, position := range positions {
		results[i] = event.Result{Position: position, Result: result}
	}
	if err := s.setParkedKeys(g, results); err != nil {
		return 0, err
	}
	defer s.Decisions.Add(1) // invalidate cached status even if the outcome is unknown
	statuses, err := s.settleResults(ctx, g, "", results, nil)
	for _, status := range statuses {
		if status == event.SettleOK {
			n++
		}
	}
	return n, err
}
