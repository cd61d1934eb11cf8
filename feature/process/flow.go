// Package process implements the rules of durable workflows ("processes" in the API): what a step or wait returns, what
// is stored, and when an operator must intervene. DESIGN.md describes the rules, the worker protocol and the events.
//
// The package only reads and appends to the log, and has no clock or state of its own. Nodes and in-memory tests call
// it for each worker report. It is safe for concurrent use, even for one workflow, because appends are conditional on
// the version of the workflow's stream.
package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/pattern"
)

// Reader reads a log that includes the delivered event and everything the worker has seen. Returned events use the
// worker's schema versions and may be retained, except for those of Heard and Matching.
type Reader interface {
	// Time returns the timestamp of the latest event and the cluster's clock. Subsequent reads include all events up to
	// that timestamp.
	Time() (log, clock time.Time)
	// Event returns the event at position, or nil if the consumer group does not match it. A deleted event has no data.
	Event(ctx context.Context, position uint64) (e *event.Event, deleted bool, err error)
	// Named rereads the event at position for code that uses the given name of its type. It returns nil if the conversion
	// fails. An event that predates its type's schemas may be returned unchanged.
	Named(ctx context.Context, position uint64, name string) (*event.Event, error)
	// Stream visits the events of a workflow's stream after a position, in log order. It skips those before the last
	// Begun or Ended event.
	Stream(ctx context.Context, name string, after uint64, visit func(*event.Event) error) error
	// Earlier visits the events of a workflow's stream before a position, newest first. The caller has already read it with Stream.
	Earlier(ctx context.Context, name string, before uint64, visit func(*event.Event) (more bool, err error)) error
	// Heard visits the consumer group's events with the given tag after a position, in log order. Deleted Woken events
	// are included, and marked as erased. An event is valid only until visit returns.
	Heard(ctx context.Context, tag string, after uint64, visit func(*event.Event) (more bool, err error)) error
	// Matching is like Heard, but includes the matching events that the group never delivers, and no deleted ones.
	Matching(ctx context.Context, tag string, after uint64, visit func(*event.Event) (more bool, err error)) error
	// LastDeleted returns the position of the last event that an empty stream had before its deletion, or 0.
	LastDeleted(ctx context.Context, name string) (uint64, error)
	// Hold reserves memory until the request ends. It returns an error if too little is available.
	Hold(bytes int) error
	// Row returns the first state of a row between two positions that satisfies the wait's condition, or nil. Position
	// 0 means the current position. It returns a *Refusal if no state matches and the condition cannot be evaluated for
	// the last state, or if the condition depends on a value that has another unit in the worker's schema versions.
	Row(ctx context.Context, row *api.ProcessRow, from, through uint64) ([]byte, error)
}

// Queue is the consumer group that delivers events to workflows.
type Queue interface {
	// IsOpen reports whether e has been delivered but not yet settled.
	IsOpen(e *event.Event) (bool, error)
	// Backlog returns the delivery state of the workflow identified by tag.
	Backlog(ctx context.Context, tag string) (Backlog, error)
	// Release makes parked or delayed events deliverable immediately. If drop is true, it discards the parked events
	// instead.
	Release(ctx context.Context, positions []uint64, drop bool) error
}

// Writer writes to the log on behalf of the worker.
type Writer interface {
	// Append returns once the events and the new timer are committed and visible to reads. After a *Refusal, ErrLeaseLost or
	// ErrTimerExists, nothing was written, and reads see everything that was committed.
	Append(ctx context.Context, a *event.Append, timers TimerChanges) (event.Outcome, error)
	// PrepareTimer returns when t will fire, and the timer to pass to Append, which is nil if it is already set. An existing
	// timer with the same key keeps its time.
	PrepareTimer(ctx context.Context, t Timer) (at time.Time, unset *Timer, err error)
	// CancelTimer cancels a timer on a best-effort basis. It is harmless if the timer still fires.
	CancelTimer(ctx context.Context, key string)
}

// Timer ends a wait by appending the event Woken.
type Timer struct {
	Key   string
	At    time.Time
	Woken event.Event
}

// TimerChanges accompany an append, so that they need no commit of their own.
type TimerChanges struct {
	Set    *Timer // the result of PrepareTimer, or nil
	Cancel string // a key as for CancelTimer, or ""
}

// Backlog is a consumer group's delivery state for one workflow.
type Backlog struct {
	Done    uint64   // all events up to this position are acknowledged or parked
	Leased  bool     // the next event is leased to a worker
	Fence   uint64   // fencing token of that lease
	Lost    bool     // an earlier lease on the next event expired
	Forgot  uint64   // up to this position, a seek, redefinition or restore has lost the record of expired leases
	Delayed bool     // the next event is waiting for its retry time
	Parked  []uint64 // positions of the parked (dead-lettered) events, ascending
	Why     string   // why the first parked event was parked
}

// hidesStep reports whether a worker may have started a step after the given position and crashed without reporting it. lost is the
// position of the latest event that records an expired lease of this workflow, or 0.
func (b *Backlog) hidesStep(after, lost uint64) bool {
	return b.Lost || after < b.Forgot || after < lost
}

// Log is the interface through which workflows use the cluster.
type Log interface {
	Reader
	Writer
	Queue
	// ClusterVersion returns the cluster version, which determines the rules that all nodes apply.
	ClusterVersion() uint32
}

// Refusal is a permanent rejection: retrying the same request cannot succeed.
type Refusal struct {
	Reason string
	Guard  bool // a guard rejected the event at index Event of the append
	Event  int
	Stale  bool  // a condition failed, other than the first one, which is on the workflow's own stream
	Unit   bool  // the awaited row has another unit, so only a worker with other schema versions can continue
	Cause  error // underlying error, to be passed to the client; may be nil
}

func (r *Refusal) Error() string { return r.Reason }

// ErrLeaseLost indicates that an append tried to acknowledge a delivery whose lease the worker no longer holds.
var ErrLeaseLost = errors.New("the worker no longer has the event")

// ErrTimerExists indicates that another worker has set a timer since it was prepared.
var ErrTimerExists = errors.New("the timer of the wait already exists")

// Group describes the consumer group of one workflow definition.
type Group struct {
	Name  string
	Key   string   // prefix of the tags that identify workflow instances, without the colon
	Types []string // event types that any version of the application subscribes to
	// StartType is the start event type of the latest definition, or "" if the cluster has not stored it.
	StartType string
	// Within restricts the subscription to streams that match these patterns. Nil means all streams.
	Within  []string
	renames Renames // set by FollowRenames; may be nil
	// Pins holds the schema versions of the reporting worker.
	Pins map[string]uint32
	// IgnoredStart, if set, is called for a start event that starts nothing because its tag already has an instance.
	IgnoredStart func(position uint64)
	// Ended, if set, is called after the end of an instance has been stored, with an outcome such as api.ProcessFailed.
	Ended func(outcome string)
}

// HearsIn reports whether the workflows receive events from stream.
func (g *Group) HearsIn(stream string) bool {
	return g.Within == nil || pattern.AnyCovers(g.Within, stream)
}

// Own returns the full name of an internal workflow event type, such as "fulfil.Begun".
func (g *Group) Own(what string) string { return g.Name + "." + what }

// BeginsOrEnds reports whether e makes the earlier events of a workflow's stream irrelevant.
func (g *Group) BeginsOrEnds(e *event.Event) bool {
	return e.Type == g.Own(TypeBegun) || e.Type == g.Own(TypeEnded)
}

// Stream returns the stream of the workflow identified by tag.
func (g *Group) Stream(tag string) string { return g.Name + "-" + strings.TrimPrefix(tag, g.Key+":") }

// Tags returns the tags of e that identify a workflow instance of this group.
func (g *Group) Tags(e *event.Event) (tags []string) {
	for _, tag := range e.Tags {
		if strings.HasPrefix(tag, g.Key+":") {
			tags = append(tags, tag)
		}
	}
	return tags
}

// turn holds the state for handling one report, the request in which a worker states which step or wait its workflow has reached.
//
// A worker runs the workflow function from its beginning for each delivered event. A typical exchange is:
//
//	report   reply
//	Opens    the stored results, which the function replays
//	Starts   whether a step without a stored result may run
//	Did      the step's result, now stored
//	Waits    the wait's result, or an instruction to leave because the workflow is suspended
//
// The methods of turn return an instruction to leave as an error: done, settled, or the result of park or retry. Report converts
// it to a reply.
type turn struct {
	*history
	ctx       context.Context
	log       Log
	report    *api.ProcessReport
	delivered *event.Event
	now       time.Time // timestamp of the latest event, taken before reading the history
	clock     time.Time
	left      []*outcome  // stored results of steps and waits that the workflow function has not replayed, in log order
	place     uint64      // replay position; see place.go
	stored    uint64      // position of the last event that this report has added to the stream
	dryRun    *dryRunNote // the request, if this report belongs to a dry run
	resumed   *waiting    // the earlier suspension at the reported wait, if any
}

// Report handles a worker's progress report and returns the worker's next action. After an error, the worker resends
// the report or releases the delivery. cache may be nil.
func Report(ctx context.Context, log Log, g *Group, r *api.ProcessReport, cache *Cache) (api.ProcessReply, error) {
	t := &turn{ctx: ctx, log: log, report: r}
	reply, err := t.decide(g, cache)
	if l, ok := errors.AsType[*leave](err); ok {
		reply = api.ProcessReply{Leave: &l.ProcessLeave}
		err = nil
	}
	if t.history != nil {
		reply.Last = max(t.last, t.stored)
		cache.put(t.history)
	}
	if t.dryRun != nil {
		reply.Last = t.dryRun.position
	}
	return reply, err
}

// decide loads the delivered event and its workflow's history, and answers the report.
func (t *turn) decide(g *Group, cache *Cache) (reply api.ProcessReply, err error) {
	t.now, t.clock = t.log.Time()
	deleted := false
	t.delivered, deleted, err = t.log.Event(t.ctx, t.report.Position)
	if err != nil {
		return reply, err
	}
	if t.delivered == nil || t.report.Opens && deleted {
		return reply, done
	}
	if err := t.checkOpen(); err != nil { // check before revealing any history to the worker
		return reply, err
	}

	tag, err := t.owner(g)
	if err != nil {
		return reply, err
	}
	t.history = cache.take(g, tag)
	if err := t.log.Hold(t.size); err != nil {
		return reply, err
	}
	if err := t.read(); err != nil {
		return reply, err
	}

	reply, err = t.follow()
	if errors.Is(err, errOvertaken) {
		return t.overtaken()
	}
	return reply, err
}

// checkOpen returns an error if the delivered event was already acknowledged, retried or parked, perhaps by a duplicate of this request.
func (t *turn) checkOpen() error {
	open, err := t.log.IsOpen(t.delivered)
	if err != nil {
		return err
	}
	if !open {
		return settled
	}
	return nil
}

// read brings the history up to date. It returns an error if the workflow function cannot continue.
func (t *turn) read() error {
	err := t.catchUp(t.ctx, t.log, t.delivered, t.report.Begins)
	if t.IgnoredStart != nil && t.isSecondStart(err) {
		t.IgnoredStart(t.delivered.Position)
	}
	if err != nil {
		t.history = nil // do not cache a partially read history
		return cmp.Or(t.checkOpen(), err)
	}
	return nil
}

// isSecondStart reports whether the delivered event is a start event whose tag already has a workflow. caughtUp is the error of catchUp.
func (t *turn) isSecondStart(caughtUp error) bool {
	r := t.report
	if !r.Opens || !t.isAmong(t.delivered.Type, r.Begins) {
		return false
	}
	if caughtUp != nil {
		return errors.Is(caughtUp, done) // the instance has ended
	}
	return t.delivered.Position > t.after && !t.isAmong(r.Begins, r.Hears...)
}

// owner returns the tag of the workflow that the delivered event belongs to.
func (t *turn) owner(g *Group) (string, error) {
	e := t.delivered
	tags := g.Tags(e)
	switch {
	case !t.hears(g, e.Type):
		return "", t.later(e, "this worker's program doesn't hear %s: a newer version has added it to group %s. If none hears it any more, take it out of the group", e.Type, g.Name)
	case len(tags) > 1:
		return "", park("the event has the tags %s, and belongs to one workflow only: append one event for each, and drop this one", strings.Join(tags, " and "))
	case len(tags) == 1:
		return tags[0], nil
	case g.isAmong(e.Type, t.report.Begins):
		return "", park("the event begins a workflow, and has no tag that begins with %s:", g.Key)
	}
	return "", done
}

// hears reports whether the reporting worker's code handles events of type typ.
func (t *turn) hears(g *Group, typ string) bool {
	return g.isAmong(typ, t.report.Begins, g.Own(TypeWoken)) || g.isAmong(typ, t.report.Hears...)
}

// follow passes the report to the handler for its kind, provided that the worker knows the whole history.
func (t *turn) follow() (api.ProcessReply, error) {
	report := t.report
	t.dryRun = t.findDryRun()
	if report.Opens {
		return t.open()
	}
	if t.last == 0 && report.Last > 0 {
		return api.ProcessReply{}, done // the stream was deleted, which ends the workflow
	}
	if t.last != report.Last && t.dryRun == nil {
		return t.overtaken()
	}

	t.locate()
	switch {
	case t.dryRun != nil && t.dryRun.Assumes != nil:
		return t.followAssumption()
	case t.dryRun != nil:
		return t.followDryRun()
	case report.Starts != nil:
		return t.start(report.Starts)
	case report.Did != nil:
		return t.did(report.Did)
	case t.damage != nil && (report.Waits != nil || report.Restarts != nil):
		return api.ProcessReply{}, t.damage
	case report.Waits != nil:
		return t.wait(report.Waits)
	case report.Reaches != nil:
		return t.reach(report.Reaches)
	case report.Restarts != nil:
		return api.ProcessReply{}, t.restart(report.Restarts)
	case report.Fails != nil:
		return api.ProcessReply{}, t.mayFail(report.Fails)
	case report.Ends != nil:
		return api.ProcessReply{}, t.end(report.Ends)
	}
	return api.ProcessReply{}, &event.InvalidError{Field: "body", Reason: "must specify one of opens, starts, did, waits, reaches, restarts, fails or ends"}
}

// open handles the first report of a delivery. It returns the history to replay, unless the delivered event has already
// been processed.
func (t *turn) open() (api.ProcessReply, error) {
	e := t.delivered
	if t.last == 0 && e.Erased {
		return api.ProcessReply{}, done
	}
	if t.damage != nil {
		return api.ProcessReply{}, t.damage
	}

	wakesPastWait := e.Type == t.Own(TypeWoken) && t.byID[e.ID] != nil
	isDryRunNote := e.Type == t.Own(TypeWoken) && notesOf(e).DryRun != nil
	tooEarly := e.Position < t.after && !hasPosition(t.early, e.Position)
	alreadyHandled := t.taken[e.Position] || wakesPastWait || tooEarly || isDryRunNote
	if alreadyHandled && t.sleeps != nil {
		return api.ProcessReply{}, done
	}

	begun, err := t.present(&t.begun, t.report.Begins)
	if err != nil {
		return api.ProcessReply{}, err
	}
	reply := api.ProcessReply{Begun: begun, Changes: t.inForce(), Ahead: t.last == 0 && t.cancelled == nil}
	if t.rerun != nil {
		reply.Rerun = t.rerun.Number
		reply.KeyNames = t.keyNames()
	}
	isInserted := func(o *outcome) bool { return o.late || o.From > 0 }
	for i, o := range t.outcomes {
		if o.step != "" {
			forms, err := t.presentStep(o)
			if err != nil {
				return api.ProcessReply{}, err
			}
			reply.Past = append(reply.Past, forms...)
			continue
		}
		result := t.form(o)
		if t.dryRun != nil || isInserted(o) || i > 0 && isInserted(t.outcomes[i-1]) { // a deploy inserted a call here, so only the node can match waits to results
			result.For = nil
			result.Limit = ""
			result.Name = ""
			result.Event = nil
		}
		reply.Past = append(reply.Past, result)
	}
	if t.dryRun != nil {
		return t.openDryRun(reply)
	}
	return reply, nil
}

// overtaken handles a stale report: another worker, an operator or an earlier attempt of this report has appended to
// the workflow's stream.
func (t *turn) overtaken() (api.ProcessReply, error) {
	if t.report.Starts != nil {
		started := t.started[t.stepID(t.report.Starts)]
		byThisReport := started != nil && started.Fence == t.report.Fence && started.Reason == ""
		if byThisReport && started.Position == t.last {
			return api.ProcessReply{}, nil
		}
	}
	return api.ProcessReply{}, cmp.Or(t.checkOpen(), retry(0, "the workflow has gone on meanwhile"))
}

// leave is an error that instructs the worker to exit the workflow function.
type leave struct{ api.ProcessLeave }

func (l *leave) Error() string { return l.How + ": " + l.Reason }

func isLeave(err error) bool {
	_, ok := errors.AsType[*leave](err)
	return ok
}

var (
	done    = &leave{api.ProcessLeave{How: api.LeaveDone}}
	settled = &leave{api.ProcessLeave{How: api.LeaveSettled}}

	errOvertaken = errors.New("the stream of the workflow has gone on")
)

// park returns an instruction to set the delivered event aside until an operator intervenes.
func park(format string, args ...any) error {
	return &leave{api.ProcessLeave{How: api.LeavePark, Reason: fmt.Sprintf(format, args...)}}
}

func retry(in time.Duration, reason string) error {
	return &leave{api.ProcessLeave{How: api.LeaveRetry, In: in.String(), Reason: reason}}
}

const (
	shortestPause = time.Second
	longestPause  = 10 * time.Minute
	longestDeploy = time.Hour
	// longestDeployPause allows about 125 deliveries during a deploy, so that a single matching worker among many receives one.
	longestDeployPause = 30 * time.Second
)

// later requests redelivery of an event that only a newer application version can handle. To back off, the delay equals the age of e,
// clamped to [shortestPause, longestPause], and during a deploy to longestDeployPause.
func (t *turn) later(e *event.Event, format string, args ...any) error {
	age := t.clock.Sub(timeOf(e))
	delay := min(max(age, shortestPause), longestPause)
	if age < longestDeploy {
		delay = min(delay, longestDeployPause)
	}
	return retry(delay.Round(time.Millisecond), fmt.Sprintf(format, args...))
}

func timeOf(e *event.Event) time.Time { return time.Unix(0, e.Time).UTC() }
