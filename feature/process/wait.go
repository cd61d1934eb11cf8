package process

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/eventtype"
)

// A wait ends with an awaited event, a row that satisfies a condition, or a timeout. A wait that has only a timeout is a sleep.
// turn.wait tries three things in order:
//  1. Replay the result that an earlier run stored (past).
//  2. Complete the wait with what has happened so far (isOver), and store the result in a Waited event (note).
//  3. Suspend the workflow with a Waiting event (sleep). For a timeout, a timer appends a Woken event that has the wait's ID.

// wait returns the outcome of a wait, or suspends the workflow if there is none yet.
func (t *turn) wait(w *api.ProcessWait) (none api.ProcessReply, err error) {
	replayed, c, err := t.match(w)
	if isLeave(err) { // the wait in the other branch may fit the history
		return none, cmp.Or(t.checkBranch(nil), err)
	}
	if replayed != nil || err != nil {
		return api.ProcessReply{Outcome: replayed}, err
	}

	if err := t.checkBranch(c); err != nil {
		return none, err
	}
	if err := t.checkWait(c); err != nil {
		return none, err
	}
	data, isOver, err := t.isOver(c)
	switch {
	case err != nil:
		return none, err
	case isOver:
		return t.note(c, data)
	}
	if err := t.checkSuspension(c); err != nil {
		return none, err
	}
	return none, t.sleep(c)
}

// match returns the stored outcome of a wait, or else the wait itself.
func (t *turn) match(w *api.ProcessWait) (*api.ProcessOutcome, *current, error) {
	q, err := t.questionOf(w)
	if err != nil {
		return nil, nil, err
	}
	replayed, err := t.past(q)
	if replayed != nil || err != nil {
		return replayed, nil, err
	}

	for _, typ := range q.For {
		if !t.hears(t.Group, typ) {
			return nil, nil, park("the function waits for %s, which is not among the types that %s hears", typ, t.Name)
		}
	}
	undelivered := t.lacks(q.For)
	if undelivered != "" {
		return nil, nil, park("the function waits for %s, which somebody has taken out of group %s: start a worker again, which adds it, and type %s", undelivered, t.Name, t.retryCommand(t.tag))
	}

	c, err := t.current(q)
	if err == nil {
		t.resumed = c.slept
	}
	return nil, c, err
}

// questionOf parses and validates a wait.
func (t *turn) questionOf(w *api.ProcessWait) (*question, error) {
	timeout, ok := parseLimit(w.Limit)
	if !timeout.date.IsZero() {
		timeout.in = offsetOf(timeout.date, t.report.Now)
	}
	q := &question{ProcessWait: w, limit: timeout, group: t.Group}
	switch {
	case !ok:
		return nil, park("the limit of a wait must be a duration such as 15m, or a date such as 2027-01-31T09:30:00Z, and not %q", w.Limit)
	case q.isSleep() && !q.given:
		return nil, park("the function waits for no event, and without a limit")
	}
	return q, nil
}

// current is the wait that the workflow function has just reached, and that has no stored result yet.
type current struct {
	*question
	id     string
	slept  *waiting  // the event that suspended the workflow here in an earlier run; nil for a new wait
	passes bool      // this sleep is new, and slept belongs to a longer sleep that follows it; see notes.Passes
	until  time.Time // deadline; zero means none
	isDate bool      // an event is in time if its timestamp is not after until; otherwise, if it precedes the timer's event in the log
	late   uint64    // the replay position if a deploy inserted this wait into recorded history; otherwise 0
}

// current determines whether q is the wait at which the workflow is suspended, and computes its deadline.
func (t *turn) current(q *question) (*current, error) {
	c := &current{question: q}
	pending := t.pending
	if pending != nil && q.resembles(&pending.notes) {
		stored := limitOf(&pending.notes)
		eitherIsRound := q.isRound() || stored.isRound()
		switch {
		case pending.passed && !q.is(&pending.notes), !pending.passed && t.asleep() == nil:
		case !q.isSleep() || q.is(&pending.notes):
			c.slept = pending
		case len(t.ahead()) > 0 && stored.given && eitherIsRound: // q may be a different sleep, earlier in the function
		case stored.isShorter(q.limit) && pending.wait.Worker != t.report.Worker:
		default:
			c.slept = pending
			c.passes = q.isShorter(stored)
		}
	}
	if c.slept == nil {
		c.slept = t.interrupted(q)
	}
	if c.slept == nil {
		if err := t.keepsWay(); err != nil {
			return nil, err
		}
		c.late = t.lateness().Late
	}

	c.id = t.freeID(q.idName())
	if c.slept != nil {
		c.id = c.slept.wait.ID
	}
	c.until, c.isDate = t.deadlineOf(c)
	return c, nil
}

// deadlineOf returns the values for c.until and c.isDate.
func (t *turn) deadlineOf(c *current) (until time.Time, isDate bool) {
	q := c.question
	switch {
	case !q.given:
		return time.Time{}, false
	case c.slept != nil && c.slept.wait.Until != nil: // a resumed wait keeps its deadline
		stored := limitOf(&c.slept.notes)
		return *c.slept.wait.Until, !stored.date.IsZero()
	case !q.date.IsZero():
		return q.date.Add(t.lagOf(q)), true
	case q.isSleep() && c.late > 0 && q.isRound(): // an inserted sleep counts from its place in the history
		begins := t.afterLate(t.sleepBegins(), t.last)
		return begins.Add(q.in), true
	}
	return t.clock.Add(q.in), q.in < 0
}

// interrupted returns an unfinished earlier suspension at wait q, or nil. One exists if the workflow was waiting at q when a deploy
// inserted another wait before it. q then resumes with its original ID and deadline.
func (t *turn) interrupted(q *question) (newest *waiting) {
	for id, w := range t.waits {
		isAhead := w.Position > t.firmPlace() || q.Name != "" && q.Name == w.Name
		wasInterrupted := w != t.pending && t.byID[id] == nil && !w.passed
		isSame := q.resembles(&w.notes) && (!q.isSleep() || q.is(&w.notes))
		if isAhead && wasInterrupted && isSame {
			if newest == nil || w.Position > newest.Position {
				newest = w
			}
		}
	}
	if newest != nil && len(t.ahead()) > 0 && t.ahead()[0].Position < newest.Position {
		return nil // the stored wait comes later in the function
	}
	return newest
}

// isOver tries to complete a wait from the unconsumed events, in log order. A cancellation takes precedence over all of
// them.
func (t *turn) isOver(c *current) (data waitedData, over bool, err error) {
	if t.cancelled != nil && !t.catchesUp(c) {
		return data, false, t.cancelled.undo()
	}

	awaited := eventtype.NewSet(t.Group, c.For...)
	timeUp := uint64(0) // position of the Woken event that signals the timeout
	for i := range t.heard {
		in := &t.heard[i]
		if in.wakes == c.id && c.given {
			timeUp = in.position
			break
		}
		if t.taken[in.position] || !awaited.Has(in.typ) {
			continue
		}
		if c.isDate && time.Unix(0, in.time).After(c.until) {
			continue
		}

		if err := t.load(t.ctx, t.log, in); err != nil {
			return data, false, err
		}
		if in.whole == nil { // the event was deleted during this report
			continue
		}
		if in.whole.Erased {
			return data, false, erased(in.whole)
		}
		return waitedData{Heard: in.position}, true, nil
	}

	if c.Row != nil {
		if data.Row, err = t.fulfilling(c, timeUp); err != nil {
			return data, false, err
		}
	}
	if data.Row != nil || timeUp > 0 {
		return data, true, nil
	}
	if c.given && c.slept == nil && c.takesNoTime() {
		return data, true, nil
	}
	return data, c.hasPassed(t), nil
}

// catchesUp reports whether c is a sleep that a deploy inserted into recorded history, and whose time has already passed.
//
// A cancellation must not interrupt such a sleep. The steps recorded after it have already had their effects, but the function
// registers their compensations only when it replays them. If it stopped at the sleep, those steps would never be compensated.
func (t *turn) catchesUp(c *current) bool {
	isNewSleep := c.isSleep() && c.slept == nil
	timeIsUp := c.hasPassed(t) || c.takesNoTime()
	return isNewSleep && timeIsUp && len(t.ahead()) > 0
}

// hasPassed reports whether an absolute deadline has passed according to both the log and the clock, because either may
// be ahead of the other.
func (c *current) hasPassed(t *turn) bool {
	return c.isDate && !c.until.After(t.now) && !c.until.After(t.clock)
}

// fulfilling returns the first state of the awaited row that satisfied the condition between the workflow's suspension
// and position through.
func (t *turn) fulfilling(c *current, through uint64) ([]byte, error) {
	from := through
	if c.slept != nil {
		from = c.slept.since
	}
	state, err := t.log.Row(t.ctx, c.Row, from, through)
	if refusal := refusalOf(err); refusal != nil && refusal.Unit {
		return nil, t.otherVersion("the function waits for a row in another unit: %v", err)
	}
	// The condition could not be evaluated for the row as of the deadline. That past state never changes, so every retry would park the
	// workflow again. If the condition can be evaluated for the current row, let the wait time out instead.
	if refusalOf(err) != nil && through > 0 {
		_, currentErr := t.log.Row(t.ctx, c.Row, 0, 0)
		if refusalOf(currentErr) == nil {
			return nil, currentErr
		}
	}
	if refusalOf(err) != nil {
		err = park("the function waits for the row %s of %s: %v", c.Row.Key, c.Row.Projection, err)
	}
	return state, err
}

// note stores the outcome of a wait.
func (t *turn) note(c *current, data waitedData) (none api.ProcessReply, err error) {
	var heard []byte
	if data.Heard > 0 { // convert the event first, so that a wait never consumes one that it cannot return
		heard, err = t.present(t.heardAt(data.Heard).whole, c.For...)
		if err != nil {
			return none, err
		}
	}

	meta := c.notes()
	meta.Late = c.late
	meta.Passes = c.passes
	if c.late > 0 { // a wait inserted by a deploy leaves the workflow's clock unchanged, unless it is a sleep
		meta.Now = t.report.Now
		if c.isSleep() && c.until.After(meta.Now) {
			meta.Now = c.until
		}
	}
	if c.slept != nil && c.slept.Late > 0 {
		meta.From = t.place
	}

	id := c.id
	var with extras
	if c.passes {
		id = t.freeID("passes/") // a separate ID keeps older workers from mistaking this for their next sleep
	} else {
		with.timers = cancelTimer(c.slept)
	}
	e, err := t.mustStore(with, t.event(TypeWaited, id, data, meta))
	if err != nil {
		return none, err
	}

	result := t.form(&outcome{Event: e, notes: meta, waitedData: data})
	result.Event = heard
	return api.ProcessReply{Outcome: &result, Ahead: meta.Late == 0 && t.isAhead(c.id) && t.staysAhead()}, nil
}

// cancelTimer returns the change that cancels the timer of w, if it has one. w may be nil.
func cancelTimer(w *waiting) TimerChanges {
	if w == nil || w.wait.Until == nil {
		return TimerChanges{}
	}
	return TimerChanges{Cancel: w.wait.ID}
}

// sleep suspends the workflow by appending a Waiting event. A suspended workflow's stream must end with that event, so
// it is appended again if other events have followed it.
func (t *turn) sleep(c *current) error {
	sleepsHere := t.sleeps != nil && t.sleeps == c.slept
	if sleepsHere && (t.sleeps.wait.Until != nil) == c.given && !t.needsNews(t.sleeps, c) {
		return done
	}

	data := waitingData{ID: c.id, For: append([]string{}, c.For...), Worker: t.report.Worker}
	meta := c.notes()
	meta.For = nil // the event data already lists the types
	meta.Late = c.late
	if c.passes {
		meta.Name = c.slept.Name
	}
	if c.Row != nil {
		meta.Pins = t.Pins
	}

	with := extras{settles: true}
	switch {
	case !c.given: // without a timeout, the wait needs no timer
	case c.slept != nil && c.slept.wait.Until != nil: // the earlier suspension has set the timer
		data.Until = &c.until
		meta.Limit = c.slept.Limit
		meta.Offset = c.slept.Offset
		meta.Late = c.slept.Late
	default:
		woken := t.Woken(t.tag, c.id)
		t.link(&woken, t.begun.ID) // a retry must set an identical timer, whichever event woke the workflow
		firesAt, newTimer, err := t.log.PrepareTimer(t.ctx, Timer{Key: c.id, At: c.until, Woken: woken})
		if refusalOf(err) != nil {
			err = park("the timer of a wait can't be set: %v", err)
		}
		if err != nil {
			return err
		}
		with.timers.Set = newTimer
		data.Until = &firesAt
		if c.isDate && firesAt.After(c.until) && !c.until.After(t.clock) {
			data.Until = &c.until // keep the original deadline; PrepareTimer moves past times to the present
		}
	}

	e := t.event(TypeWaiting, "", data, meta)
	if c.Row != nil {
		e.Tags = append(e.Tags, RowTag)
	}
	_, err := t.mustStore(with, e)
	return err
}

// needsNews reports whether a wait for a row needs a new Waiting event. Nodes watch the row and condition in the stored event w, and
// wake the workflow at most once for it. A new event is therefore needed if the function now waits for another row or condition, or if
// that wake-up has already happened.
func (t *turn) needsNews(w *waiting, c *current) bool {
	if c.Row == nil {
		return false
	}
	woke := func(in incoming) bool { return in.wakes == rowWokenID(&w.Event) }
	return *w.Row != *c.Row || slices.ContainsFunc(t.heard, woke)
}

// RowTag marks the Waiting events of row waits, so that nodes can find them.
const RowTag = "waits-for:row"

func rowWokenID(w *event.Event) string { return w.ID + "/row" }

// RowWaitPins returns the schema versions of the worker that stored the Waiting event e of a row wait.
func RowWaitPins(e *event.Event) map[string]uint32 { return notesOf(e).Pins }

// RowWait returns the row that the Waiting event e waits for, and the event that wakes the workflow once the row
// satisfies the condition. row is nil if e is not a row wait.
func RowWait(g *Group, e *event.Event) (row *api.ProcessRow, woken event.Event) {
	var n notes
	tags := g.Tags(e)
	if e.Type != g.Own(TypeWaiting) || json.Unmarshal(e.Meta, &n) != nil {
		return nil, woken
	}
	inOwnStream := len(tags) == 1 && e.Stream == g.Stream(tags[0])
	if !inOwnStream {
		return nil, woken
	}
	return n.Row, event.Event{
		Stream:        g.Name,
		Type:          g.Own(TypeWoken),
		ID:            rowWokenID(e),
		IDChosen:      true,
		Data:          []byte("null"),
		Tags:          tags,
		CorrelationID: e.CorrelationID,
		CausationID:   e.ID,
	}
}
