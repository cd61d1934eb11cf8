package groups

import (
	"net/http"

	"cairn/client/api"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/httpapi/request"
)

// readHandling handles GET /v1/events/{position}/groups. It lists only the groups that the caller may see.
func (s *Service) readHandling(x *request.Exchange) error {
	p := x.Params()
	brief := p.Flag("brief")
	position, err := s.AwaitEvent(x, p, (*fsm.View).Event)
	if err != nil {
		return err
	}
	ctx := x.Within(p.ReadOptions().Timeout)
	var found []api.Handling
	answer := api.Handlings{Groups: []api.Handling{}}
	err = s.Turns.Read(ctx, func() (err error) {
		may := func(name string) bool { return x.Caller.MayReadAll() || s.MayWork(x.Caller, name) }
		found, answer.More, err = dispatch.HandlingOf(ctx, s.Reads, position, s.LogTime(), brief, may)
		return err
	})
	if err != nil {
		return err
	}
	for _, form := range found {
		if !s.MayWork(x.Caller, form.Group) {
			form.Reason = "" // the reason may quote event data, so it requires the work permission
		}
		answer.Groups = append(answer.Groups, form)
	}
	return x.AnswerJSON(http.StatusOK, &answer)
}
