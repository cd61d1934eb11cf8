package work

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
	eventlog "cairn/log"
)

// maxTimer is the maximum encoded size of a scheduled append in bytes.
const maxTimer = 64 << 10

// TimerCommand returns the command that schedules a. The caller must have pinned its schema versions with
// fsm.Machine.Check. If id is empty, an ID is generated. It omits trace context that does not fit, because tracing must not fail an append.
func TimerCommand(a *event.Append, id string, body event.TimerSet) (event.Command, error) {
	scheduled := event.Command{Kind: event.KindAppend, Seed: event.NewSeed(), Append: *a}
	scheduled.Append.Events = slices.Clone(a.Events)
	scheduled.Append.Unnamed = nil
	scheduled.Append.Schemas = 0
	for i := range scheduled.Append.Events {
		e := &scheduled.Append.Events[i]
		if e.Schema == 0 {
			e.Schema = event.BeforeSchemas // mark the data as unversioned, because the type may have a schema by the time the timer fires
		}
	}
	data := event.EncodeCommand(nil, &scheduled)
	for len(data) > maxTimer && shortenTraces(scheduled.Append.Events) {
		data = event.EncodeCommand(nil, &scheduled)
	}
	if len(data) > maxTimer {
		return event.Command{}, &event.TooLargeError{Field: "timer", Size: len(data), Limit: maxTimer}
	}

	c, err := event.SystemCommand(event.StreamTimers, event.TypeTimerSet, body)
	if err != nil {
		return c, err
	}
	set := &c.Append.Events[0]
	set.ID = id
	set.IDChosen = id != ""
	c.Append.ByNumber = a.ByNumber
	c.Append.Events = append(c.Append.Events, event.Event{
		Stream: event.StreamTimers, Type: event.TypeTimerAppend, ContentType: event.AppendContent, Data: data,
	})
	return c, nil
}

// shortenTraces removes the tracestate of all events or, if none has one, their traceparent. It reports whether it changed any.
func shortenTraces(events []event.Event) (changed bool) {
	hasState := slices.ContainsFunc(events, func(e event.Event) bool {
		_, state := e.TraceContext()
		return state != ""
	})
	for i := range events {
		e := &events[i]
		shorter := ""
		if hasState {
			shorter, _ = e.TraceContext()
		}
		changed = changed || shorter != e.Trace
		e.Trace = shorter
	}
	return changed
}

// Timer is a scheduled append, either pending or finished.
type Timer struct {
	ID        string
	Position  uint64        // position of the event that set the timer; the next event holds the append
	Set, Due  int64         // creation and due times in Unix nanoseconds
	Requested []byte        // the requested time as JSON, if the timer has a key
	By        string        // name of the caller that set it
	ByNumber  uint64        // that caller's token number, as in event.Event
	Append    *event.Append // nil if it was erased
	// Result is how the timer ended, as in event.TimerEnded. It is empty while the timer is pending.
	Result string
	First  uint64 // position of the first event of its append, if it has fired
	Reason string // why the append was rejected; empty if it was not, or the reason was erased
	// Unexpected means that the append was rejected for a reason other than its conditions.
	Unexpected bool
	// Deleted means that an event which the timer appended or duplicated was deleted. Append must then not be shown to clients.
	Deleted bool
	// Outlined means that the timer has ended, and a deletion of one of its streams has left only the streams and types
	// of the events in Append. It must then not be shown to clients either.
	Outlined bool
	// ReplacedBy is the ID of the timer that was set atomically in place of this one, if any.
	ReplacedBy string

	size           int    // approximate bytes of Append
	reasonPosition uint64 // position of the event that holds Reason
}

// TimerByID returns a timer, or eventlog.ErrNotFound.
func TimerByID(m fsm.Reader, id string) (Timer, error) {
	v := m.View(0)
	defer v.Close()
	e, err := v.EventByID(event.StreamTimers, id)
	if err != nil {
		return Timer{}, err
	}
	if e.Type != event.TypeTimerSet {
		return Timer{}, eventlog.ErrNotFound
	}
	return timerOf(v, &e)
}

// TimerAt returns the timer that was set at a position.
func TimerAt(v *fsm.View, position uint64) (Timer, error) {
	e, err := v.Stored(position)
	if err != nil {
		return Timer{}, err
	}
	return timerOf(v, &e)
}

// Deletion returns the entry with which a deletion removes the payloads of t, and the outline that remains. t must have ended,
// and have its Append. The outline is permanent, so it keeps only the streams and types, on which permissions depend.
func (t *Timer) Deletion() (event.DeletedTimer, event.TimerOutline) {
	outline := event.Command{Kind: event.KindAppend}
	for i := range t.Append.Events {
		e := &t.Append.Events[i]
		outline.Append.Events = append(outline.Append.Events, event.Event{Stream: e.Stream, Type: e.Type})
	}
	deleted := event.DeletedTimer{Position: t.Position}
	if t.Unexpected { // the text for a failed condition quotes no payload
		deleted.Reason = t.reasonPosition
	}
	return deleted, event.TimerOutline{Position: t.Position, Outline: event.EncodeCommand(nil, &outline)}
}

// Timers returns up to limit waiting timers, the earliest first. For the next page, pass Due and Position of the last timer. For
// the first page, pass 0 and 0. full is true if the page has reached limit, or its appends exceed the given bytes.
func Timers(m fsm.Reader, due int64, position uint64, limit, bytes int) (all []Timer, full bool, err error) {
	v := m.View(0)
	defer v.Close()
	err = group.EachTimer(v.State(), due, position, func(position uint64, _ int64) (bool, error) {
		if position > v.Position() { // the timer was set after the view was opened
			return true, nil
		}
		e, err := v.Event(position)
		if err != nil {
			return false, err
		}
		t, err := timerOf(v, &e)
		all = append(all, t)
		bytes -= t.size
		full = len(all) == limit || bytes < 0
		return !full, err
	})
	return all, full, err
}

// timerOf loads the timer that e created.
func timerOf(v *fsm.View, e *event.Event) (Timer, error) {
	var body event.TimerSet
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return Timer{}, fmt.Errorf("timer at position %d: %w", e.Position, err)
	}
	t := Timer{ID: e.ID, Position: e.Position, Set: e.Time, Due: body.Due, Requested: e.Meta, By: e.By, ByNumber: e.ByNumber}

	scheduled, err := v.Stored(e.Position + 1)
	if err != nil {
		return t, err
	}
	if !scheduled.Erased {
		t.Append, err = fsm.ScheduledAppend(&scheduled)
		if err != nil {
			return t, err
		}
		for i := range t.Append.Events {
			t.size += t.Append.Events[i].JSONSize()
		}
	}

	_, endedAt, err := group.TimerState(v.State(), e.Position)
	if err != nil || endedAt == 0 || endedAt > v.Position() { // the timer is still pending as of this view
		return t, err
	}
	err = t.readEnd(v, endedAt)
	if err != nil || t.Append != nil || v.Erasures.Erased(t.Position+1) {
		return t, err
	}
	t.Append, err = group.Outline(v.State(), t.Position)
	t.Outlined = t.Append != nil
	return t, err
}

// readEnd sets the fields that describe how t ended. The event at position is either the first one that the timer appended, or a
// record in the timer stream that says why it appended nothing.
func (t *Timer) readEnd(v *fsm.View, position uint64) error {
	end, err := v.Stored(position)
	if err != nil {
		return err
	}
	t.Result = event.TimerFired
	if end.Stream != event.StreamTimers {
		t.First = position
		return t.noteDeletion(v, &end)
	}

	var ended group.TimerEnd
	if err := json.Unmarshal(end.Data, &ended); err != nil {
		return fmt.Errorf("end of a timer at position %d: %w", position, err)
	}
	t.Result = ended.Result
	t.Unexpected = ended.Unexpected
	switch {
	case t.Result == event.TimerFired:
		return t.noteDeletedOriginal(v, ended.Originals)
	case ended.Replacement(&end) > 0:
		replacement, err := v.Stored(ended.Replacement(&end))
		t.ReplacedBy = replacement.ID
		return err
	case end.AppendPlace+1 >= end.AppendSize: // no reason follows in the same append
		return nil
	}
	err = t.readReason(v, position+1)
	t.Unexpected = t.Unexpected || t.hasUnexpectedReason()
	return err
}

// readReason sets t.Reason if the event at position holds a failure reason.
func (t *Timer) readReason(v *fsm.View, position uint64) error {
	e, err := v.Stored(position)
	if errors.Is(err, eventlog.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if e.Type != event.TypeFailed || e.Erased {
		return nil
	}

	var failed event.Failed
	err = json.Unmarshal(e.Data, &failed)
	t.Reason = failed.Reason
	t.reasonPosition = position
	return err
}

// IsWiped reports whether a payload of the timer's events is gone after a deletion, so that no request can be compared with it.
func (t *Timer) IsWiped() bool {
	return t.Deleted && t.Append != nil && slices.ContainsFunc(t.Append.Events, func(e event.Event) bool { return e.Erased })
}

// noteDeletedOriginal sets t.Deleted for a timer that has fired as the duplicate of another append. If the timer's end does not
// list the originals, their IDs lead to them.
func (t *Timer) noteDeletedOriginal(v *fsm.View, originals []group.Original) error {
	if len(originals) > 0 {
		first, err := v.Stored(originals[0].Position)
		if err != nil {
			return err
		}
		return t.noteDeletion(v, &first)
	}

	if t.Append == nil {
		return nil
	}
	ids, err := v.Reused(t.Append, event.ClusterVersionNewest)
	if err != nil || len(ids) == 0 || ids[0].Position == 0 {
		return err
	}
	first, err := v.Stored(ids[0].Position)
	if err == nil && first.AppendPlace > 0 {
		first, err = v.Stored(first.Position - uint64(first.AppendPlace))
	}
	if err != nil {
		return err
	}
	return t.noteDeletion(v, &first)
}

// noteDeletion sets t.Deleted. first is the first event that the timer appended. If a deletion has removed the timer's
// copy, the appended events take its place, because they show whose timer it is and which request set it.
func (t *Timer) noteDeletion(v *fsm.View, first *event.Event) error {
	for i := range uint64(first.AppendSize) {
		t.Deleted = t.Deleted || v.Deletions.Deleted(first.Position+i)
	}
	if !t.Deleted || t.Append != nil || v.Erasures.Erased(t.Position+1) {
		return nil
	}

	t.Append = &event.Append{}
	for i := range uint64(first.AppendSize) {
		e, err := v.Stored(first.Position + i)
		if err != nil {
			return err
		}
		e.Schema = cmp.Or(e.Schema, event.BeforeSchemas)
		t.Append.Events = append(t.Append.Events, e)
	}
	return nil
}
