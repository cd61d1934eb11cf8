package projections

import (
	"net/http"
	"strconv"

	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/httpapi/request"
)

// readEffects handles GET /v1/events/{position}/changes. It includes only the projections that the caller may read.
func (s *Service) readEffects(x *request.Exchange) error {
	p := x.Params()
	only := p.Text("projection")
	q := rows.EffectsQuery{
		Bytes: request.PageBytes, From: int(p.Number("after", 0, 1, request.MaxNumber>>1)),
		May: func(name string) bool { return (only == "" || only == name) && s.MayReadProjection(x.Caller, name) },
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
	body := s.Budget.NewBuffer()
	defer body.Release()
	body.B = append(body.B, `{"changes":[`...)
	for i := range found.List {
		effect := &found.List[i]
		if err := body.Element(6*(len(effect.Key)+len(effect.Failed)) + len(effect.Before) + len(effect.After) + 256); err != nil {
			return err
		}
		body.B = appendEffect(body.B, effect)
	}
	if err := body.Grow(128 + 80*len(found.Building)); err != nil {
		return err
	}
	body.B = append(body.B, ']')
	for i, name := range found.Building {
		before := `,`
		if i == 0 {
			before = `,"building":[`
		}
		body.B = request.AppendText(append(body.B, before...), name)
	}
	if len(found.Building) > 0 {
		body.B = append(body.B, ']')
	}
	if found.Next > 0 {
		body.B = strconv.AppendInt(append(body.B, `,"next":`...), int64(found.Next), 10)
	}
	return x.Answer(http.StatusOK, append(body.B, '}'))
}

func appendEffect(dst []byte, e *rows.Effect) []byte {
	dst = request.AppendText(append(dst, `{"projection":`...), e.Projection)
	if e.Key != "" {
		dst = request.AppendText(append(dst, `,"key":`...), e.Key)
	}
	if e.Before != nil {
		dst = append(append(dst, `,"before":`...), e.Before...)
	}
	if e.After != nil {
		dst = append(append(dst, `,"after":`...), e.After...)
	}
	if e.Failed != "" {
		dst = request.AppendText(append(dst, `,"failed":`...), e.Failed)
	}
	return append(dst, '}')
}
