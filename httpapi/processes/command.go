package processes

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
	"cairn/feature/work/dispatch"
	"cairn/fsm/group"
	"cairn/httpapi/request"
)

// command returns the handler for a workflow command such as POST /v1/processes/{name}/cancel.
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
		log, all, err := s.open(ctx, x, name)
		if err != nil {
			return err
		}
		earlier := false
		if to == api.CommandCancel {
			if earlier, err = s.earlierWorkers(ctx, all); err != nil {
				return err
			}
		}
		answer, err := process.Tell(ctx, log, all, to, &c)
		if errors.As(err, new(*process.Unfit)) {
			return request.Problemf(api.CodeConditionFailed, "%v", err)
		}
		if refusal, ok := errors.AsType[*process.Refusal](err); ok {
			return refusal.Cause
		}
		if err != nil {
			return s.ChangeError(err)
		}
		if earlier && !strings.HasSuffix(answer.Done, process.EarlierWarning) {
			answer.Done += process.EarlierWarning
		}
		if to == api.CommandCancel && s.Reads.ClusterVersion() < event.ClusterVersionCancellations {
			answer.Done += ". But the cluster's upgrade is not complete, and older nodes let a process continue until its next wait"
		}
		x.SetPosition(s.Applied())
		return x.AnswerJSON(http.StatusOK, &answer)
	})
}

// End ends a workflow as POST /v1/processes/{name}/end does, with the same permission checks. ended is false if the
// workflow does not exist or a command with another ID has ended it.
func (s *Service) End(ctx context.Context, x *request.Exchange, name string, c *api.ProcessCommand) (ended bool, err error) {
	log, all, err := s.open(ctx, x, name)
	if err != nil {
		return false, err
	}
	answer, err := process.Tell(ctx, log, all, api.CommandEnd, c)
	if errors.As(err, new(*process.Unfit)) {
		return false, nil
	}
	if refusal, ok := errors.AsType[*process.Refusal](err); ok {
		return false, request.Problemf(api.CodeConditionFailed, "process %s of %s cannot be ended: %v; remove the cause and repeat the request", c.Process, name, refusal)
	}
	return err == nil && answer.State != api.ProcessEnded, err
}

// earlierWorkers reports whether workers older than release 0.4 may still be running this workflow.
func (s *Service) earlierWorkers(ctx context.Context, all *process.Group) (bool, error) {
	v := s.Reads.View(0)
	defer v.Close()
	return removal.NeedsOfProcesses(v).EarlierWorkers(ctx, all)
}

// open returns a handle on the log that enforces the caller's permissions, and the named workflow's definition.
func (s *Service) open(ctx context.Context, x *request.Exchange, name string) (*nodeLog, *process.Group, error) {
	g, err := s.groups.Worked(ctx, x, name)
	if err != nil {
		return nil, nil, err
	}
	all := s.processesOf(g)
	if all == nil {
		return nil, nil, request.Problemf(api.CodeInvalidRequest, "group %s runs no processes", name)
	}
	form, err := s.Converter(ctx, request.ReadOptions{})
	return &nodeLog{Service: s, x: x, group: g, form: form}, all, err
}

func (l *nodeLog) Backlog(ctx context.Context, tag string) (b process.Backlog, err error) {
	v := l.Reads.View(0)
	defer v.Close()
	records := v.State()
	b.Forgot = l.group.Unsure
	if b.Done, err = group.Cursor(records, l.group); err != nil { // read the cursor first: a key's row exists by the time the cursor has passed its events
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
		b.Done, b.Leased, b.Fence, b.Lost = row.Open[0]-1, true, row.Fence, row.Lost > 0
	default:
		b.Done, b.Delayed, b.Lost = row.Done, row.Pauses(l.LogTime()), row.Lost > 0
	}
	if l.group.OnFailure != group.OnFailureHold { // parked events do not block their key in this mode, so the row does not list them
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
	first, _, err := dispatch.Parked(ctx, l.Reads, l.group, "", b.Parked[0]-1, 1)
	if len(first) == 0 || first[0].Position != b.Parked[0] {
		return b, err
	}
	b.Why = first[0].Reason
	b.Lost, err = l.hasExpired(&first[0].Parked)
	return b, err
}

// hasExpired reports whether an event was parked because its last lease expired.
func (l *nodeLog) hasExpired(p *group.Parked) (bool, error) {
	v := l.Reads.View(0)
	defer v.Close()
	by, err := v.Event(p.By)
	return err == nil && slices.ContainsFunc(resultsOf(&by, event.ResultExpired), func(r event.Result) bool { return r.Position == p.Position }), err
}

func (l *nodeLog) Release(ctx context.Context, positions []uint64, drop bool) error {
	if drop {
		return l.groups.Decide(ctx, l.group, positions, event.ResultDrop)
	}
	return l.groups.Decide(ctx, l.group, positions, event.ResultRedo)
}
