package tokens

import (
	"net/http"

	"cairn/event"
	"cairn/fsm"
	"cairn/httpapi/request"
)

// limitToken handles POST /v1/tokens/{name}/limit.
func (s *Service) limitToken(x *request.Exchange) error {
	body, err := x.Body.ReadJSON(maxToken)
	if err != nil {
		return err
	}
	defer body.Release()
	change, err := decodeLimit(body.B)
	if err != nil {
		return request.RequestError(err)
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
	x.SetPosition(s.Applied())
	return x.AnswerJSON(http.StatusOK, new(s.tokenOf(c)))
}

func decodeLimit(body []byte) (change event.TokenLimited, err error) {
	err = event.DecodeObject(body, func(name string, d *event.Decoder) error {
		switch name {
		case "rate":
			change.Rate = new(uint32)
			return d.Uint32(change.Rate)
		case "paused":
			change.Paused = new(bool)
			return d.Bool(change.Paused)
		}
		return event.ErrUnknownMember
	})
	if err == nil && change.Rate == nil && change.Paused == nil {
		err = &event.InvalidError{Field: "body", Reason: "changes nothing; set rate or paused"}
	}
	return change, err
}
