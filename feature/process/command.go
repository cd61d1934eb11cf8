package process

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// ToldTag marks the event that records an operator command, so that commands can be audited.
const ToldTag = "told-by:person"

// rule implements one operator command for one workflow state.
type rule func(*command) error

// rules maps a workflow state and a command to its rule. Missing combinations are rejected. DESIGN.md documents the
// same table.
var rules = map[string]map[string]rule{
	"":                     {api.CommandStart: startSkipped},
	api.ProcessNotBegun:    {api.CommandCancel: cancelUnbegun, api.CommandEnd: endNow, api.CommandStart: startSkipped},
	api.ProcessRunning:     {api.CommandCancel: cancelRunning, api.CommandEnd: endNow, api.CommandRetry: retryIdle},
	api.ProcessRetrying:    {api.CommandCancel: cancelIdle, api.CommandEnd: endNow, api.CommandRetry: retryHeld},
	api.ProcessSleeping:    {api.CommandCancel: cancelIdle, api.CommandEnd: endNow, api.CommandWake: wakeNow, api.CommandRetry: declareChange},
	api.ProcessNeedsPerson: {api.CommandCancel: cancelParked, api.CommandEnd: endNow, api.CommandRetry: retryHeld},
	api.ProcessUndoing:     {api.CommandCancel: cancelUndoing, api.CommandEnd: endNow, api.CommandRetry: retryIdle},
	api.ProcessEnded:       {api.CommandEnd: endAgain, api.CommandRerun: rerunFailed},
}

// command is an operator command being evaluated. Its rule sets done and appends.
type command struct {
	*standing
	*api.ProcessCommand
	ctx     context.Context
	log     Log
	done    string        // description of the effect, printed after the workflow's tag
	appends []event.Event // events to append; the last one records the command

	unrecorded []string // the result of CheckNames; the response points to it, because ProcessAnswer must remain comparable
}

// Unfit reports that a command is not valid in the workflow's current state. Nothing was changed.
type Unfit struct{ Reason string }

func (u *Unfit) Error() string { return u.Reason }

// Tell executes an operator command on a workflow. to names the command, such as api.CommandCancel. log must reflect
// everything committed before the call. After any error other than *Unfit, *Refusal or *event.InvalidError, the caller
// should retry the same command.
func Tell(ctx context.Context, log Log, g *Group, to string, form *api.ProcessCommand) (none api.ProcessAnswer, err error) {
	if err := checkCommand(g, to, form); err != nil {
		return none, err
	}

	// A worker may append between the read and the command's conditional append. The command is then evaluated again.
	var refusal *Refusal
	lastProgress := ""
	for {
		s := &standing{Group: g, tag: form.Process, to: to, id: form.ID}
		if s.Backlog, err = log.Backlog(ctx, s.tag); err != nil {
			return none, err
		}
		if err := s.read(ctx, log); err != nil {
			return none, err
		}

		c := &command{standing: s, ProcessCommand: form, ctx: ctx, log: log}
		if s.told != nil { // an earlier attempt has stored the command
			return api.ProcessAnswer{Process: s.tag, State: s.told.State, Done: s.told.Done}, c.release()
		}

		progress := fmt.Sprint(s.version, " ", s.heard)
		if progress == lastProgress { // the workflow has not changed since the rejected attempt, so a retry would be rejected too
			return none, refusal
		}
		lastProgress = progress

		if err := c.decide(); err != nil {
			return none, err
		}
		if c.CheckNames {
			return api.ProcessAnswer{Process: s.tag, State: s.state, Done: c.done, Unrecorded: &c.unrecorded}, nil
		}
		err := c.commit()
		if err == nil {
			return api.ProcessAnswer{Process: s.tag, State: s.state, Done: c.done}, c.release()
		}
		refusal = refusalOf(err)
		if refusal == nil {
			return none, err
		}
	}
}

// commit stores the command, and corrects its response if a worker has leased the workflow in the meantime.
func (c *command) commit() error {
	position, err := c.store()
	if err != nil {
		return err
	}
	if c.to == api.CommandEnd && position > 0 && c.Ended != nil {
		c.Ended(api.ProcessTerminated)
	}
	return c.lookAgain(position)
}

func checkCommand(g *Group, to string, c *api.ProcessCommand) error {
	invalid := func(field, reason string) error { return &event.InvalidError{Field: field, Reason: reason} }
	id, isTag := strings.CutPrefix(c.Process, g.Key+":")
	switch {
	case !isTag || id == "":
		return invalid("process", fmt.Sprintf("workflows of %s have tags such as %s:71, not %q", g.Name, g.Key, c.Process))
	case to == api.CommandCancel && c.Reason == "":
		return invalid("reason", "is missing: the workflow fails with it")
	case to != api.CommandCancel && to != api.CommandEnd && c.Reason != "":
		return invalid("reason", "only cancel and end have one")
	case to != api.CommandRetry && (len(c.Result) > 0 || c.NotDone):
		return invalid("body", "only retry has result and not_done")
	case to != api.CommandRetry && declaresChange(c):
		return invalid("body", "only retry has removed and inserted")
	case len(c.Result) > 0 && c.NotDone:
		return invalid("not_done", "a step was done with a result, or it is not done")
	case len(c.Result) > 0 && c.Result.Compact() != nil:
		return invalid("result", "must be JSON")
	}
	return checkRerun(to, c)
}

func declaresChange(c *api.ProcessCommand) bool { return len(c.Removed) > 0 || len(c.Inserted) > 0 }

// decide applies the rule for the command in the workflow's state. It stores nothing.
func (c *command) decide() error {
	apply := rules[c.state][c.to]
	if apply == nil {
		return c.unfit()
	}
	if err := apply(c); err != nil || len(c.Removed) == 0 {
		return err
	}

	search := NameSearch{Group: c.Group, Missing: slices.Clone(c.Removed)}
	err := c.log.Earlier(c.ctx, c.Stream(c.tag), c.last+1, func(e *event.Event) (bool, error) { return search.Visit(e), nil })
	if err != nil || len(search.Missing) == 0 {
		return err
	}
	// One declaration may serve workflows that have recorded different parts of it.
	problem := "has recorded nothing named " + strings.Join(search.Missing, " or ")
	if len(search.Missing) == len(c.Removed) && len(c.Inserted) == 0 {
		return c.refuse("%s: use the names that 'cairn workflow list %s' shows", problem, c.Name)
	}
	c.done += ", but " + problem
	return nil
}

func (c *command) unfit() error {
	switch {
	case c.to == api.CommandRetry && c.failed && c.cancelled == nil:
		return c.refuse("has failed, so it cannot be resumed; 'cairn workflow rerun %s %s' runs it again", c.Name, Quote(c.tag))
	case c.to == api.CommandStart && c.ended:
		return c.refuse("has already run; 'cairn read %s' shows what it did", Quote(c.Stream(c.tag)))
	case c.to == api.CommandStart:
		return c.refuse("cannot be started: %s", c.now())
	case c.to == api.CommandRerun && c.state == "":
		return c.refuse("has no workflow to rerun: it never started, or its stream was deleted. %s", c.startAdvice())
	case c.state == "" && (c.to == api.CommandRetry || c.to == api.CommandWake):
		return c.refuse("has no workflow that has not ended. %s", c.startAdvice())
	case c.to == api.CommandRerun:
		return c.refuse("cannot be rerun, because it has not ended: %s", c.now())
	case c.state == "" || c.ended:
		return c.refuse("has no workflow that has not ended; 'cairn read %s' shows what it did", Quote(c.Stream(c.tag)))
	case c.to == api.CommandWake:
		return c.refuse("doesn't sleep: %s", c.now())
	}
	return c.refuse("has nothing to be tried again: %s", c.now())
}

func (c *command) startAdvice() string {
	return fmt.Sprintf("If its start event was skipped, run 'cairn workflow start %s %s'", c.Name, Quote(c.tag))
}

func (c *command) refuse(format string, args ...any) error {
	return &Unfit{c.tag + " " + fmt.Sprintf(format, args...)}
}

// now describes the current activity of a workflow that has not ended.
func (s *standing) now() string {
	switch s.state {
	case api.ProcessNotBegun:
		return "no worker has reached it yet"
	case api.ProcessRetrying:
		return "it is tried again after a failure"
	case api.ProcessNeedsPerson:
		return "it needs a person: " + s.why()
	case api.ProcessUndoing:
		return "it undoes its steps"
	case api.ProcessSleeping:
		wait := "waits"
		if len(s.sleeps.For) > 0 {
			wait += " for " + strings.Join(s.sleeps.For, " or ")
		}
		if s.sleeps.Until != nil {
			wait += " until " + s.sleeps.Until.UTC().Format(time.RFC3339)
		}
		return wait
	}
	return "it is under way"
}

// why returns the reason why the workflow is parked, on one line.
func (s *standing) why() string {
	reason := s.Why[:min(len(s.Why), maxReason)]
	reason = strings.ToValidUTF8(reason, "") // the cut may have split a character
	oneLine := strings.Join(strings.Fields(reason), " ")
	return cmp.Or(oneLine, "the worker gave no reason")
}

// add queues an event for the workflow's stream.
func (c *command) add(typ, id string, data []byte) {
	c.appends = append(c.appends, event.Event{Stream: c.Stream(c.tag), Type: typ, ID: id, Data: data})
}

func (c *command) addWoken(id string, data []byte) {
	c.appends = append(c.appends, event.Event{Stream: c.Name, Type: c.Own(TypeWoken), ID: id, Data: data})
}

// WokenInstance returns the tag of the workflow that a wake-up event is for, without knowing the definition's key. A command's
// wake-up also has the tags of the start event, so it relies on the command's record. It returns "" if the event does not tell.
func WokenInstance(e *event.Event) string {
	if told := notesOf(e).Told; told != nil {
		return told.Process
	}
	if len(e.Tags) == 1 {
		return e.Tags[0]
	}
	return ""
}

// WakesOther reports whether a wake-up event is for another workflow than the one with this tag. It ignores the tags' keys,
// because a workflow keeps its stream when its definition gets another key.
func WakesOther(e *event.Event, tag string) bool {
	instance := WokenInstance(e)
	return instance != "" && !SameID(instance, tag)
}

// SameID reports whether two tags differ at most in their keys, as visit:7 and job:7 do.
func SameID(a, b string) bool {
	return a[strings.IndexByte(a, ':')+1:] == b[strings.IndexByte(b, ':')+1:]
}

// Aliases returns the tags that may have identified a workflow under earlier keys of its definition, given its Begun event
// and its current tag. They apply only to wake-ups after that event. Until then the workflow did not own its stream, so an
// alias may have identified a workflow with another start event.
func Aliases(begun *event.Event, tag string) (aliases []string) {
	for _, other := range begun.Tags {
		if other != tag && SameID(other, tag) {
			aliases = append(aliases, strings.Clone(other))
		}
	}
	return aliases
}

// store appends the command's events, provided that the workflow's stream is unchanged. A running or compensating workflow keeps
// appending to its stream, so that condition could fail on every attempt. store omits it in those two states.
func (c *command) store() (position uint64, err error) {
	if len(c.appends) == 0 {
		return 0, nil
	}

	a := event.Append{Events: c.appends}
	for i := range a.Events {
		e := &a.Events[i]
		e.ID = cmp.Or(e.ID, event.NewID())
		e.IDChosen = true
		e.Tags = c.tags()
		e.CausationID = cmp.Or(e.CausationID, c.endID) // only a rerun appends to a workflow that has ended
		e.CorrelationID = cmp.Or(e.CorrelationID, c.endCorrelationID)
	}

	last := &a.Events[len(a.Events)-1]
	last.Tags = append(last.Tags, ToldTag)
	last.Meta = encode(notes{Removed: c.Removed, Inserted: c.Inserted, Told: &told{To: c.to, Process: c.tag, ID: c.ID, State: c.state, Done: c.done}})

	stream := c.Stream(c.tag)
	switch {
	case c.version == 0:
		a.Conditions = []event.Condition{{Kind: event.StreamMissing, Stream: stream}}
	case c.state != api.ProcessRunning && c.state != api.ProcessUndoing:
		a.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: stream, Version: c.version}}
	}
	o, err := c.log.Append(c.ctx, &a, TimerChanges{})
	return o.First, err
}

// lookAgain corrects the response if a worker leased the workflow between the evaluation of the command and its append
// at position. That worker may have started a step.
func (c *command) lookAgain(position uint64) error {
	stopsWorkflow := c.to == api.CommandCancel || c.to == api.CommandEnd
	if c.Leased || !stopsWorkflow {
		return nil
	}
	backlog, err := c.log.Backlog(c.ctx, c.tag)
	if err != nil || !backlog.Leased || backlog.Fence >= position {
		return err
	}
	c.Leased = true
	c.state = api.ProcessRunning
	return c.decide()
}

// release completes a stored command by cancelling the timer and releasing delayed or parked events, as applicable. It
// is idempotent.
func (c *command) release() error {
	if c.to == api.CommandEnd && c.sleeps != nil && c.sleeps.Until != nil {
		c.log.CancelTimer(c.ctx, c.sleeps.ID)
	}
	if c.Delayed && c.next > 0 && c.to != api.CommandWake {
		if err := c.log.Release(c.ctx, []uint64{c.next}, false /* drop */); err != nil {
			return err
		}
	}
	if len(c.Parked) > 0 && (c.to == api.CommandEnd || c.to == api.CommandRetry) {
		drop := c.to == api.CommandEnd
		return c.log.Release(c.ctx, c.Parked, drop)
	}
	return nil
}

const unlessLast = "If it has no step or wait left, it ends as usual"

// cancel queues the cancellation event. done describes its effect to the operator.
func (c *command) cancel(done string) error {
	c.addWoken(cancelPrefix+event.NewID(), encode(wokenData{Cancel: &c.Reason}))
	c.done = done
	if c.state != api.ProcessSleeping && !c.Delayed && c.hidesStep(c.last, c.lost) {
		c.done += ". A worker may have ended in a step: then a person has to say whether it has happened"
	}
	if c.earlier {
		c.done += EarlierWarning
	}
	return nil
}

func cancelUnbegun(c *command) error {
	return c.cancel("is cancelled before it has begun: it does no step")
}

func cancelRunning(c *command) error {
	return c.cancel("is cancelled: a step that a worker has begun comes to its end. Then it fails, and its steps are undone. " + unlessLast)
}

func cancelIdle(c *command) error {
	if c.Leased || c.Lost && !c.Delayed {
		return cancelRunning(c)
	}
	return c.cancel("is cancelled: it fails, and its steps are undone")
}

func cancelParked(c *command) error {
	return c.cancel(fmt.Sprintf("is cancelled, but nothing is undone yet, because it needs a person: %s. Its steps are undone after: %s. %s", c.why(), c.retryCommand(c.tag), unlessLast))
}

func cancelUndoing(c *command) error {
	c.done = "has failed already, and goes on undoing its steps"
	return nil
}

func endNow(c *command) error {
	if c.last == 0 { // no event with this tag can start a workflow
		c.done = "has not begun. The events with its tag that wait for a person are dropped"
		return nil
	}
	if c.version == 0 {
		c.add(c.Own(TypeBegun), "", encode(begunData{After: c.began}))
		c.appends[0].CausationID = c.startID
	}
	var data endedData
	reason := c.Reason
	if reason != "" {
		data.Failure = &reason
	}
	c.add(c.Own(TypeEnded), "", encode(data))
	c.done = "has ended"
	if c.Leased {
		c.done += ". A step that a worker has begun comes to its end, and its result is not stored"
	}
	return nil
}

// endAgain handles the end command for a workflow that has already ended, by dropping the events that were parked since.
func endAgain(c *command) error {
	if len(c.Parked) == 0 {
		return c.unfit()
	}
	c.done = "has ended before. Its events that wait for a person are dropped"
	return nil
}

// wakeNow wakes a sleeping workflow. A Woken event with the wait's ID acts as the wait's timeout. With any other ID, it only makes
// the workflow function run again.
func wakeNow(c *command) error {
	id := "" // store generates one
	switch {
	case c.cancelPending:
		c.done = "is cancelled already: it fails, and its steps are undone"
	case c.awaited != nil && c.sleeps.Until != nil && !time.Unix(0, c.awaited.Time).After(*c.sleeps.Until):
		id = c.sleeps.ID
		c.done = fmt.Sprintf("goes on with %s, which has come already", c.awaited.Type)
	case c.sleeps.Until == nil:
		c.done = "runs up to its wait again"
	case c.timeIsUp:
		c.done = "goes on: the time of its wait is up already"
	default:
		id = c.sleeps.ID
		c.done = "goes on, as if the time of its wait were up"
	}
	c.addWoken(id, []byte("null"))
	return nil
}

// retryHeld resumes a workflow whose event is parked or delayed.
func retryHeld(c *command) error {
	unresolved := c.doing()
	needsOutcome := unresolved != nil && len(c.Parked) > 0
	givesOutcome := len(c.Result) > 0 || c.NotDone
	switch {
	case givesOutcome && !needsOutcome:
		return c.refuse("has no step of which nobody knows whether it has happened")
	case c.NotDone:
		c.add(c.Own(TypeNotDone), "", encode(startedData{ID: unresolved.id}))
	case givesOutcome:
		c.add(unresolved.step, unresolved.id, c.Result)
	case needsOutcome && !unresolved.Repeatable:
		return c.refuse("can't go on, because nobody knows whether %s has happened: find out, and give its --result, or --not-done", unresolved.step)
	}

	if c.Lost && !c.Delayed && len(c.appends) == 0 { // record the expired lease now, because the retry makes the group forget it
		c.addWoken(lostPrefix+event.NewID(), []byte("null"))
	}
	if declaresChange(c.ProcessCommand) { // store records the declaration in this event
		c.addWoken("", []byte("null"))
	}
	c.done = "goes on"
	return nil
}

// retryIdle wakes a workflow that has stalled because another consumer acknowledged its event.
func retryIdle(c *command) error {
	if c.next > 0 {
		return declareChange(c)
	}
	if len(c.Result) > 0 || c.NotDone {
		return c.unfit()
	}
	c.addWoken("", []byte("null"))
	c.done = "goes on"
	return nil
}

// declareChange stores the declarations of a retry for a workflow that has not been refused yet. The Woken event ends no wait. It has
// the function replayed, so an incomplete declaration for a strict workflow is refused now rather than when its wait ends.
func declareChange(c *command) error {
	if !declaresChange(c.ProcessCommand) || len(c.Result) > 0 || c.NotDone || c.version == 0 {
		return c.unfit()
	}
	c.addWoken("", []byte("null"))
	c.done = "is replayed with the declared change"
	return nil
}
