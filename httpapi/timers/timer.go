package timers

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
	"cairn/fsm/access"
	"cairn/httpapi/request"
	eventlog "cairn/log"
)

const (
	// maxTimers is the maximum number of timers per page.
	maxTimers = 1_000
	// maxWaiting is how far in the future an append can be scheduled.
	maxWaiting = 100 * 365 * 24 * time.Hour
)

// Moment is the requested time of a scheduled append, either absolute ("at") or relative ("in"). Only one field is set.
type Moment struct {
	At time.Time
	In time.Duration
}

// Due resolves m to an absolute time no earlier than now.
func (m *Moment) Due(now time.Time) (time.Time, error) {
	at := m.At
	if at.IsZero() {
		at = now.Add(m.In)
	}
	if at.After(now.Add(maxWaiting)) {
		return at, request.Problemf(api.CodeInvalidRequest, "at: is more than 100 years ahead")
	}
	if at.Before(now) {
		at = now
	}
	return at, nil
}

// Set sets the timer r, which must already be validated and authorized. A second call with the same key returns the
// first call's timer, unless that timer belongs to another team.
func (s *Service) Set(ctx context.Context, caller *access.Caller, r *Scheduled) (api.TimerSet, error) {
	key := r.Key
	if err := s.groups.CheckInForce(ctx); err != nil {
		return api.TimerSet{}, err
	}
	if s.needsBarrier(*r) {
		if err := s.AwaitCurrent(ctx); err != nil {
			return api.TimerSet{}, err
		}
	}
	var c event.Command
	err := s.Confirmed(ctx, func() (err error) {
		c, err = s.command(caller, r, event.TimerSet{}, false)
		return err
	})
	if err != nil {
		return api.TimerSet{}, err
	}
	o, err := s.Commit(ctx, c)
	if err != nil && key == "" {
		return api.TimerSet{}, s.ChangeErrorWith(err, "check whether the timer exists before you set it again; an Idempotency-Key makes retries safe")
	}
	if err != nil {
		return api.TimerSet{}, s.ChangeError(err)
	}
	v := s.Reads.View(0)
	defer v.Close()
	e, err := v.Event(o.First)
	if err != nil {
		return api.TimerSet{}, err
	}
	t, err := work.TimerByID(s.Reads, e.ID)
	if err != nil {
		return api.TimerSet{}, err
	}
	if o.Code == event.Duplicate && t.IsForeign(caller.MayAppend) { // another team took the ID concurrently
		return s.Set(ctx, caller, r)
	}
	if o.Code == event.Duplicate {
		if err := s.checkRetry(caller, r, &t, &e); err != nil {
			return api.TimerSet{}, err
		}
	}
	return api.TimerSet{Timer: t.ID, At: time.Unix(0, t.Due).UTC(), Erased: t.Append == nil, Deleted: t.Deleted}, nil
}

// RepeatTime is how long after a relative timer was set an identical request still counts as a retry, even if the timer
// has fired. Such retries follow a lost response or a restarted event handler.
const RepeatTime = 24 * time.Hour

// form encodes m as JSON. A timer with an idempotency key stores this in the metadata of its first event, because the
// due time alone does not show what the client requested.
func (m *Moment) form() []byte {
	if m.At.IsZero() {
		return fmt.Appendf(nil, `{"in":%q}`, m.In)
	}
	return fmt.Appendf(nil, `{"at":%q}`, m.At.UTC().Format(time.RFC3339Nano))
}

// moves reports whether m asks for a different date than the pending timer t has. set is the event that created t. A
// relative time never does, because clients recompute it for each retry.
func (m *Moment) moves(t *work.Timer, set *event.Event, now int64) bool {
	if t.Result != "" || m.At.IsZero() || m.repeatsDelay(t, set, now) {
		return false
	}
	due := time.Unix(0, t.Due)
	// Due replaces a date in the past with the current time. Earlier releases did not record the requested date.
	wasOverdue := len(set.Meta) == 0 && m.At.Before(due) && time.Duration(t.Due-set.Time) < time.Minute
	return !m.At.Equal(due) && !bytes.Equal(set.Meta, m.form()) && !wasOverdue
}

// repeatsDelay reports whether m's date looks like a retry that computed "now + delay" again: it is no earlier than
// t's, and as far ahead as t's was when the event set created it. The tolerance covers latency and clock skew.
func (m *Moment) repeatsDelay(t *work.Timer, set *event.Event, now int64) bool {
	recomputed := time.Unix(0, now).Add(time.Duration(t.Due - set.Time))
	return !m.At.Before(time.Unix(0, t.Due)) && m.At.Sub(recomputed).Abs() <= time.Minute
}

// meant reports whether a request for m that reuses the idempotency key of timer t is a retry. It is if t is still
// pending, or has fired and was set for the same time. A relative time counts as the same only within RepeatTime. set
// is the event that created t.
func (m *Moment) meant(t *work.Timer, set *event.Event, now int64) bool {
	switch {
	case t.Result == "":
		return true
	case t.Result == event.TimerCancelled:
		return false
	case m.At.IsZero() && now-set.Time >= int64(RepeatTime):
		return false
	case bytes.Equal(set.Meta, m.form()):
		return true
	case len(set.Meta) > 0 && (!m.At.IsZero() || m.In > 0):
		return m.At.Equal(time.Unix(0, t.Due))
	}
	// Either an earlier release created the timer without recording the requested time, or the client computed "in"
	// from a deadline that has passed. Compare with the due time instead.
	if m.At.IsZero() {
		return (time.Duration(t.Due-set.Time) - m.In).Abs() < time.Minute
	}
	return m.At.UnixNano() <= t.Due
}

// sameWaiting reports whether sent could be a retry of the scheduled event waits. Events with different schema versions
// cannot be compared and are assumed to match.
func (s *Service) sameWaiting(waits, sent event.Event) bool {
	if types := s.Reads.Catalog().Types(); types.Identity(waits.Type) == types.Identity(sent.Type) {
		sent.Type = waits.Type
	}
	return waits.Schema != cmp.Or(sent.Schema, event.BeforeSchemas) || event.SameContent(&waits, &sent)
}

// mayReadTimer reports whether c may see t's events, which requires that c created t or may read all of their streams.
func mayReadTimer(t *work.Timer, c *access.Caller) bool {
	return t.ByNumber == c.Number || !slices.ContainsFunc(t.Append.Events, func(e event.Event) bool { return !c.MayRead(e.Stream) })
}

// timerOf converts t to its API representation, omitting the events if c may not read them.
func timerOf(t *work.Timer, c *access.Caller) api.Timer {
	a := api.Timer{
		ID:         t.ID,
		At:         time.Unix(0, t.Due).UTC(),
		Set:        time.Unix(0, t.Set).UTC(),
		State:      api.TimerWaiting,
		Position:   t.First,
		Reason:     t.Reason,
		By:         t.By,
		Unexpected: t.Unexpected,
	}
	if t.Result != "" {
		a.State = t.Result
	}
	if t.Append != nil && !t.Deleted && !t.Outlined && mayReadTimer(t, c) {
		a.Events = []jsontext.Value{}
		for i := range t.Append.Events {
			a.Events = append(a.Events, event.AppendWaiting(nil, &t.Append.Events[i]))
		}
	}
	return a
}

// timerNamed returns the timer in the URL, if the caller may append its events.
func (s *Service) timerNamed(ctx context.Context, x *request.Exchange) (work.Timer, error) {
	id, err := x.PathText("id")
	if err != nil {
		return work.Timer{}, err
	}
	p := x.Params()
	if p.Has("id") {
		if id != "-" {
			p.Fault("id", "requires the path /v1/timers/-")
		}
		id = p.Text("id")
		if id == "" {
			p.Fault("id", "must not be empty")
		}
	}
	if p.Err != nil {
		return work.Timer{}, p.Err
	}
	return s.timerWithID(ctx, x, id)
}

// timerWithID returns a timer, if the caller may append its events.
func (s *Service) timerWithID(ctx context.Context, x *request.Exchange, id string) (work.Timer, error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return work.Timer{}, err
	}
	t, err := s.ownTimer(x, id)
	if err != nil {
		return t, s.NotFound(err, "there is no timer "+request.Clip(id))
	}
	return t, mayChange(x, &t)
}

// ownTimer returns the timer that id denotes for the caller. Another team's timer is eventlog.ErrNotFound, because a
// missing permission would name its stream.
func (s *Service) ownTimer(x *request.Exchange, id string) (work.Timer, error) {
	c := x.Caller
	t, err := work.TimerByID(s.Reads, id)
	hasTenant := len(c.Rights.Tenants) > 0
	if err == nil && isOwnErased(c, &t) && !hasTenant { // a tenant may have a live timer under the prefixed key
		return t, nil
	}
	if err != nil && !request.IsNotFound(err) {
		return t, err
	}

	own, resolveErr := s.resolveID(c, id)
	if resolveErr != nil {
		return t, resolveErr
	}
	if own != id {
		t, err = work.TimerByID(s.Reads, own)
	}
	if err != nil {
		return t, err
	}
	isOtherTenants := hasTenant && t.Append == nil && !isOwnErased(c, &t) && c.TenantOf(t.ID) == ""
	if isOtherTenants || t.IsForeign(c.MayAppend) {
		return work.Timer{}, eventlog.ErrNotFound
	}
	return t, nil
}

// mayChange returns an error unless the caller may append all events of t.
func mayChange(x *request.Exchange, t *work.Timer) error {
	if t.Append == nil {
		return request.MayAdminister(x)
	}
	for i := range t.Append.Events {
		if err := x.Access.MayAppendEvent(&t.Append.Events[i]); err != nil {
			return err
		}
	}
	return nil
}

// readTimer handles GET /v1/timers/{id}.
func (s *Service) readTimer(x *request.Exchange) error {
	t, err := s.timerNamed(x.Request.Context(), x)
	if err != nil {
		return err
	}
	x.SetPosition(s.Applied())
	a := timerOf(&t, x.Caller)
	return x.AnswerJSON(http.StatusOK, &a)
}

// cancelTimer handles DELETE /v1/timers/{id}.
func (s *Service) cancelTimer(x *request.Exchange) error {
	ctx := x.Within(request.AppendTimeout)
	t, err := s.timerNamed(ctx, x)
	if err != nil {
		return err
	}
	if t.Append != nil && (t.Result == "" || t.Result == event.TimerCancelled) {
		if err := s.endWait(ctx, x, *t.Append); err != nil {
			return err
		}
	}
	if t.Result == "" {
		if err := s.Cancel(ctx, t.Position); err != nil {
			return err
		}
		if t, err = s.timerNamed(ctx, x); err != nil {
			return err
		}
	}
	x.SetPosition(s.Applied())
	if t.Result != event.TimerCancelled {
		return request.Problemf(api.CodeAlreadySettled, "the timer has ended already: it was %s", t.Result)
	}
	if err := s.checkReplacement(ctx, x, t); err != nil {
		return err
	}
	a := timerOf(&t, x.Caller)
	return x.AnswerJSON(http.StatusOK, &a)
}

// endWait performs the scheduled append a immediately if a workflow is waiting for it, since the workflow would
// otherwise sleep forever. It runs before the timer is cancelled, so a failure between the two steps is harmless.
func (s *Service) endWait(ctx context.Context, x *request.Exchange, a event.Append) error {
	if ends, err := removal.EndsWait(ctx, s.Reads, &a); err != nil || !ends {
		return err
	}
	a.ByNumber = x.Caller.Number
	o, err := s.Cluster.Propose(ctx, &a)
	switch {
	case err != nil:
		return s.ChangeError(err)
	case o.OK() || o.Code == event.IDReused: // IDReused means that another append has already woken the workflow
		return nil
	}
	return request.OutcomeProblem(&o, len(a.Events), http.StatusConflict)
}

// Cancel cancels the timer created at position, if it is still pending. It does not check permissions.
func (s *Service) Cancel(ctx context.Context, position uint64) error {
	c, err := work.EndTimerCommand(position, event.TimerCancelled, "")
	if err != nil {
		return err
	}
	if o, err := s.Commit(ctx, c); err != nil && o.Code != event.NotOpen {
		return s.ChangeError(err)
	}
	return nil
}
