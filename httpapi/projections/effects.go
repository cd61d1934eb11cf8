package projections

import (
	"net/http"

	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/httpapi/apischema"
	"cairn/httpapi/request"
)

// readEffects handles GET /v1/events/{position}/changes. It includes only the rows that the caller may read.
func (s *Service) readEffects(x *request.Exchange) error {
	p := x.Params()
	only := p.Text("projection")
	q := rows.EffectsQuery{
		Bytes: request.PageBytes, From: int(p.Number("after", 0, 1, request.MaxNumber>>1)),
		May:   func(name string) bool { return (only == "" || only == name) && maySee(x, name) == nil },
		Hides: func(name, key string) bool { return !s.MayReadRows(x.Caller, name, key) },
	}
	position, err := s.AwaitEvent(x, p, (*fsm.View).Event)
	if err != nil {
		return err
	}
	ctx := x.Within(p.ReadOptions().Timeout)
	found, err := s.Rows.Effects(ctx, position, q)
	if err != nil {
		return err
	}
	page := Effects{Next: uint(found.Next)}
	for _, e := range found.List {
		page.Changes = append(page.Changes, Effect{apischema.ProjectionName(e.Projection), RowKey(e.Key), e.Before, e.After, e.Failed})
	}
	for _, name := range found.Building {
		page.Building = append(page.Building, apischema.ProjectionName(name))
	}
	return x.AnswerJSON(http.StatusOK, &page)
}
