package processes

import (
	"context"
	"errors"
	"net/http"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/dispatch"
	"cairn/fsm/group"
	"cairn/httpapi/request"
	"cairn/internal/flow"
)

// command returns the handler of POST /v1/processes/{name}/cancel, or of one of its sisters.
func (s *Service) command(to string) func(*request.Exchange) error {
	return request.WithName(func(x *request.Exchange, name string) error {
		var c api.ProcessCommand
		if err := readForm(x, request.MaxBody, &c); err != nil {
			return err
		}
		ctx := x.Within(request.AppendTimeout)
		if err := s.AwaitCurrent(ctx); err != nil {
			return err
		}
		g, err := s.groups.Named(ctx, name)
		if err != nil {
			return err
		}
		all := s.processesOf(g)
		if all == nil {
			return request.Problemf(api.CodeInvalidRequest, "group %s hands out no processes", name)
		}
		form, err := s.Converter(ctx, request.ReadOptions{})
		if err != nil {
			return err
		}
		answer, err := flow.Tell(ctx, &nodeLog{Service: s, x: x, group: g, form: form}, all, to, &c)
		if errors.As(err, new(*flow.Unfit)) {
			return request.Problemf(api.CodeConditionFailed, "%v", err)
		}
		if refusal, ok := errors.AsType[*flow.Refusal](err); ok {
			return refusal.Cause
		}
		if err != nil {
			return s.ChangeError(err)
		}
		if to == api.CommandCancel && s.Machine.ClusterVersion() < event.ClusterVersionCancellations {
			answer.Done += ". But the cluster's upgrade is not complete, and older nodes let a process go on up to its next wait"
		}
		x.SetPosition(s.Applied())
		return x.AnswerJSON(http.StatusOK, &answer)
	})
}

func (l *nodeLog) Backlog(ctx context.Context, tag string) (b flow.Backlog, err error) {
	v := l.Reads.View(0)
	defer v.Close()
	records := v.GroupRecords()
	if b.Done, err = group.Cursor(records, l.group); err != nil { // before the row, which is there when the cursor has passed its events
		return b, err
	}
	row, err := group.RowOf(records, l.group, group.ID{Key: tag})
	switch {
	case err != nil:
		return b, err
	case row == nil:
	case row.Parked:
		b.Done, b.Parked = row.Open[0], row.Open[:1]
	case len(row.Open) > 0:
		b.Done, b.Leased, b.Lost = row.Open[0]-1, true, row.Lost > 0
	default:
		b.Done, b.Delayed, b.Lost = row.Done, row.Pauses(l.LogTime()), row.Lost > 0
	}
	if l.group.OnFailure != group.OnFailureHold { // its key goes on without a parked event
		b.Parked = nil
		err = group.EachParked(records, l.group, 0, func(p group.Parked) (bool, error) {
			if p.ID.Key == tag {
				b.Parked = append(b.Parked, p.Position)
			}
			return true, ctx.Err()
		})
	}
	if err != nil || len(b.Parked) == 0 {
		return b, err
	}
	first, _, err := dispatch.Parked(ctx, l.Machine, l.group, "", b.Parked[0]-1, 1)
	if len(first) > 0 && first[0].Position == b.Parked[0] {
		b.Why = first[0].Reason
	}
	return b, err
}

func (l *nodeLog) Release(ctx context.Context, positions []uint64, drop bool) error {
	if drop {
		return l.groups.Decide(ctx, l.group, positions, event.ResultDrop)
	}
	return l.groups.Decide(ctx, l.group, positions, event.ResultRedo)
}
