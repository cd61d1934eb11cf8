package processes

import (
	"maps"
	"net/http"
	"slices"

	"cairn/client/api"
	"cairn/feature/process"
	"cairn/httpapi/request"
)

// listCancellations handles GET /v1/processes/{name}/cancellations.
func (s *Service) listCancellations(x *request.Exchange, name string) error {
	if _, err := x.AwaitRead(x.Params()); err != nil {
		return err
	}
	ctx := x.Within(request.MaxTimeout)
	log, all, err := s.open(ctx, x, name)
	if err != nil {
		return err
	}
	x.SetPosition(s.Applied())
	tags, err := log.MayBeCancelled(ctx, all)
	if err != nil {
		return err
	}
	list := api.ProcessCancellations{Cancellations: []api.ProcessCancellation{}}
	for _, tag := range slices.Sorted(maps.Keys(tags)) {
		c, err := process.Cancellation(ctx, log, all, tag)
		if err != nil {
			return err
		}
		if c != nil {
			list.Cancellations = append(list.Cancellations, *c)
		}
	}
	return x.AnswerJSON(http.StatusOK, &list)
}
