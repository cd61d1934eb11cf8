package processes

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/process/nodelog"
	"cairn/feature/rows"
	"cairn/fsm/group"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
)

// nodeLog implements [process.Log] for one request. It reads and appends with the caller's permissions and schema
// versions.
type nodeLog struct {
	*Service
	nodelog.Log
	x    *request.Exchange
	form request.Converter
}

func (s *Service) logOf(ctx context.Context, x *request.Exchange, g *group.Group) (l *nodeLog, err error) {
	l = &nodeLog{Service: s, x: x}
	l.Log = s.workflows.Open(g, &l.form)
	l.form, err = s.Converter(ctx, request.ReadOptions{Schemas: x.Schemas})
	return l, err
}

func (l *nodeLog) Stream(ctx context.Context, name string, after uint64, visit func(*event.Event) error) error {
	if !l.x.Caller.MayRead(name) {
		return l.x.Access.Missing("read " + name)
	}
	return l.Log.Stream(ctx, name, after, visit)
}

func (l *nodeLog) ClusterVersion() uint32 { return l.Reads.ClusterVersion() }

func (l *nodeLog) Hold(bytes int) error { return l.x.Hold(bytes) }

func (l *nodeLog) Time() (log, clock time.Time) {
	return time.Unix(0, l.Reads.Time()).UTC(), l.ClusterTime().UTC()
}

func (l *nodeLog) Row(ctx context.Context, row *api.ProcessRow, from, through uint64) (state []byte, err error) {
	if !l.x.Caller.MayReadProjection(row.Projection) && !l.x.Caller.MayDefine(row.Projection) {
		return nil, &process.Refusal{Reason: l.x.Access.Missing("projection " + row.Projection).Detail}
	}
	mismatch := l.checkUnits(row)
	err = l.Confirmed(ctx, func() (err error) { // the projection may have been defined after the delivery
		unchecked := l.workflows.Checked.Skip(l.Reads.LogID(), nodelog.RowSince{Row: *row, From: from}, through)
		state, _, err = l.workflows.Fulfilling(ctx, row, unchecked, through)
		return err
	})
	exists := state != nil || l.Reads.Catalog().Newest(row.Projection) != nil
	if exists && !l.MayReadProjection(l.x.Caller, row.Projection) { // check after reading, because the definition may have changed in the meantime
		return nil, &process.Refusal{Reason: l.x.Access.Beyond("projection "+row.Projection, "projection", row.Projection).Detail}
	}
	mismatch = cmp.Or(mismatch, l.checkUnits(row)) // a new definition may go live during the read
	if exists && mismatch != nil {
		return nil, &process.Refusal{Reason: mismatch.Error(), Unit: true}
	}
	if errors.As(err, new(*rows.BuildingError)) && through == 0 { // the workflow sleeps and is woken once the row has been built
		return nil, nil
	}
	return state, err
}

// checkUnits returns an error if the worker must not wait for a row, because its condition reads a value in another unit.
func (l *nodeLog) checkUnits(row *api.ProcessRow) error {
	if l.Reads.ClusterVersion() < event.ClusterVersionPinnedProjections { // a definition cannot list its readers yet
		return nil
	}
	return nodelog.CheckUnits(l.Reads.Catalog(), row, l.x.Schemas)
}

func (l *nodeLog) Append(ctx context.Context, a *event.Append, changes process.TimerChanges) (event.Outcome, error) {
	attached, err := l.attachment(changes)
	if err != nil {
		return event.Outcome{}, err
	}
	o, err := l.appends.Append(ctx, l.x, a, attached, event.NewID(), http.StatusConflict)
	if err != nil {
		return o, l.appendError(ctx, o, err)
	}
	if changes.Cancel != "" && !l.attachesTimers() {
		l.CancelTimer(ctx, changes.Cancel)
	}
	return o, l.Reads.WaitPosition(ctx, o.Last)
}

// appendError translates the error of an append for package process. After a rejection it waits for a read barrier, so
// that the caller's next read includes the cause.
func (l *nodeLog) appendError(ctx context.Context, o event.Outcome, err error) error {
	refusal := l.refusal(err)
	switch {
	case o.Code == event.NotOpen:
		err = process.ErrLeaseLost
	case timers.Obstacle(&o) > 0:
		err = process.ErrTimerExists
	case refusal == nil:
		return err
	case o.Code == event.GuardFailed:
		refusal.Guard = true
		refusal.Event = o.Guard.Event
		err = refusal
	default:
		refusal.Stale = o.Conflict != nil && o.Conflict.Condition > 0
		err = refusal
	}
	if barrierErr := l.Cluster.ReadIndex(ctx); barrierErr != nil {
		return barrierErr
	}
	return err
}

// final lists the problem codes for which retrying the same append cannot succeed.
var final = []request.Code{
	api.CodeConditionFailed, api.CodeGuardFailed, api.CodeInvalidRequest, api.CodeInvalidEvent, api.CodeTooLarge, api.CodeForbidden,
	api.CodeIDReused, api.CodeFoldFailed, api.CodeSchemaUnknown, api.CodeSchemaViolation,
}

// refusal converts a permanent rejection to a *process.Refusal. It returns nil if a retry may succeed.
func (l *nodeLog) refusal(err error) *process.Refusal {
	p, ok := errors.AsType[*request.Problem](err)
	if !ok {
		p = request.InvalidProblem(err)
	}
	if p == nil || !slices.Contains(final, p.Code) {
		return nil
	}
	return &process.Refusal{Reason: p.Error(), Cause: p}
}

func (l *nodeLog) Release(ctx context.Context, positions []uint64, drop bool) error {
	result := event.ResultRedo
	if drop {
		result = event.ResultDrop
	}
	_, err := l.groups.Decide(ctx, l.Group, positions, result)
	if request.IsRepeat(err) { // an earlier attempt has released the events that the command was meant for
		return nil
	}
	return err
}
