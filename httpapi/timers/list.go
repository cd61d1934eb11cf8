package timers

import (
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"

	"cairn/client/api"
	"cairn/feature/work"
	"cairn/httpapi/request"
)

// pageLoader loads one page of timers. next is the cursor of the following page, or "".
type pageLoader func() (all []work.Timer, next string, err error)

// listTimers handles GET /v1/timers.
func (s *Service) listTimers(x *request.Exchange) error {
	p := x.Params()
	limit := int(p.Number("limit", 100, 1, maxTimers))
	var load pageLoader
	if p.Choice("state", api.TimerWaiting, api.TimerRefused) == api.TimerRefused {
		load = s.refusedPage(x, p, limit)
	} else {
		load = s.pendingPage(p, limit)
	}
	if p.Err != nil {
		return p.Err
	}
	if err := s.AwaitCurrent(x.Request.Context()); err != nil {
		return err
	}
	x.SetPosition(s.Applied())
	all, next, err := load()
	if err != nil {
		return err
	}
	answer := api.Timers{Timers: make([]api.Timer, len(all)), Held: s.Reads.Groups().StoppedByRestore()}
	for i := range all {
		answer.Timers[i] = timerOf(&all[i], x.Caller)
	}
	if next != "" {
		answer.Next = x.NextAfter(next)
	}
	return x.AnswerJSON(http.StatusOK, &answer)
}

// pendingPage parses the parameters of a page of pending timers.
func (s *Service) pendingPage(p *request.Params, limit int) pageLoader {
	if p.Flag("unexpected") {
		p.Fault("unexpected", "requires state=refused")
	}
	at, number, _ := strings.Cut(p.Text("after"), "-")
	due, dueErr := strconv.ParseInt(at, 10, 64)
	position, positionErr := strconv.ParseUint(number, 10, 64)
	if p.Has("after") && (dueErr != nil || positionErr != nil) {
		p.Fault("after", "must be the cursor from the next URL of the previous page")
	}
	return func() ([]work.Timer, string, error) {
		all, full, err := work.Timers(s.Reads, due, position, limit, request.PageBytes)
		if err != nil || !full {
			return all, "", err
		}
		last := &all[len(all)-1]
		return all, fmt.Sprintf("%d-%d", last.Due, last.Position), nil
	}
}

// refusedPage parses the parameters of a page of refused timers.
func (s *Service) refusedPage(x *request.Exchange, p *request.Params, limit int) pageLoader {
	page := work.RefusalPage{
		Before: p.Number("after", 0, 1, math.MaxInt64), OnlyUnexpected: p.Flag("unexpected"), Limit: limit, Bytes: request.PageBytes,
	}
	return func() ([]work.Timer, string, error) {
		all, next, err := work.RefusedTimers(x.Request.Context(), s.Reads, page)
		if err != nil || next == 0 {
			return all, "", err
		}
		return all, strconv.FormatUint(next, 10), nil
	}
}
