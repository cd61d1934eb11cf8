package tokens

import (
	"net/http"

	"cairn/event"
	"cairn/fsm"
	"cairn/httpapi/request"
)

// limitToken handles POST /v1/tokens/{name}/limit.
func (s *Service) limitToken(x *request.Exchange) error {
	var change event.TokenLimited
	err := readFields(x, map[string]any{
		"rate":   func(d *event.Decoder) error { change.Rate = new(uint32); return d.Uint32(change.Rate) },
		"paused": func(d *event.Decoder) error { change.Paused = new(bool); return d.Bool(change.Paused) },
	})
	if err != nil {
		return err
	}
	if change.Rate == nil && change.Paused == nil {
		return request.RequestError(&event.InvalidError{Field: "body", Reason: "changes nothing; set rate or paused"})
	}
	ctx := x.Within(request.AppendTimeout)
	c, err := s.named(ctx, x)
	if err != nil {
		return err
	}
	// Check the version here, because a leader running an older release would not recognize this event type.
	if err := s.needVersion("limits of tokens", event.ClusterVersionTeams); err != nil {
		return err
	}
	if x.Caller.Is(c.Number) && change.Paused != nil && *change.Paused {
		return &fsm.RefusedError{Reason: "a token can't pause itself, because it could not resume"}
	}
	change.Number = c.Number
	if _, err := s.Change(ctx, event.StreamAccess, event.TypeTokenLimited, change); err != nil {
		return s.ChangeError(err)
	}
	return x.AnswerApplied(http.StatusOK, new(s.tokenOf(c)))
}

// repeatLimit responds to a repeated call with the token as it is now.
func (s *Service) repeatLimit(x *request.Exchange, _ request.Earlier) error {
	c, err := s.named(x.Within(request.AppendTimeout), x)
	if err != nil {
		return err
	}
	return x.AnswerApplied(http.StatusOK, new(s.tokenOf(c)))
}
