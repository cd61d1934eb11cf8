package process

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// standing is a workflow's status as operators see it. Unlike a history, it can be read after any erasure or deletion,
// and without the workflow code. It summarizes the events as it reads them, so its size does not depend on their number.
type standing struct {
	*Group
	Backlog
	tag   string
	state string // empty if no workflow has this tag

	to, id string // the command being evaluated, if any, and its idempotency ID
	told   *told  // the stored response to an earlier attempt of that command

	// These fields summarize the workflow's stream since its last start or restart. Before the workflow has started, began, last and
	// lastTags describe its pending start event (hasStart is then true) or, failing that, its first pending event.
	hasStart bool
	startID  string // ID of that pending event
	version  uint64
	began    uint64 // the workflow receives events after this position
	last     uint64 // position of the last event
	lastTags []string
	hasOwn   bool // an event has an internal workflow type
	ended    bool
	failed   bool // the function has ended the workflow with a failure, possibly after a cancellation
	undoing  bool
	sleeps   *waitingData // set if the stream ends with a Waiting event
	open     []openStep   // steps with an unknown outcome, oldest first
	earlier  bool         // the last wait was stored by a worker from before release 0.4

	endID, endCorrelationID string // those of the Ended event, if the workflow has failed

	// These fields summarize the consumer group's events with this tag.
	heard          int                      // number of such events
	next           uint64                   // position of the first event that is neither acknowledged nor parked
	lost           uint64                   // position of the latest event that records a worker's expired lease
	cancelled      *api.ProcessCancellation // first cancellation since the workflow started
	cancelPending  bool                     // a cancellation is neither acknowledged nor parked
	cancelledAhead bool                     // see Group.cancelsAhead
	awaited        *event.Event             // type and time of the first pending event that would end the current wait
	timeIsUp       bool                     // the timer of the current wait has fired
}

// openStep is a step that has a Started event but no outcome.
type openStep struct {
	id, step string
	notes
}

// read completes s. The caller must read s.Backlog first, so that the stream reflects all acknowledged events.
func (s *standing) read(ctx context.Context, log Reader) error {
	if err := log.Stream(ctx, s.Stream(s.tag), 0, s.take); err != nil {
		return err
	}
	err := log.Heard(ctx, s.tag, 0, s.hear)
	s.state = s.findState()
	return err
}

// hear applies the consumer group's next event to s.
func (s *standing) hear(e *event.Event) (more bool, err error) {
	s.heard++
	s.noteTold(e)
	tags := s.Tags(e)
	pending := e.Position > s.Done
	if s.next == 0 && pending && tags[0] == s.tag {
		s.next = e.Position
	}

	canStart := len(tags) == 1 && e.Type != s.Own(TypeWoken)
	awaitsStart := s.version == 0 && !s.hasStart
	if awaitsStart && canStart && (pending || hasPosition(s.Parked, e.Position)) {
		if s.last == 0 {
			s.cancelled = nil
		}
		s.hasStart = s.isAmong(e.Type, s.StartType)
		if s.hasStart || s.last == 0 {
			s.began = e.Position
			s.startID = strings.Clone(e.ID)
			s.last = e.Position
			s.lastTags = slices.Clone(e.Tags)
		}
	}

	if strings.HasPrefix(e.ID, lostPrefix) {
		s.lost = e.Position
	}
	c := s.cancellationOf(e)
	if c != nil {
		s.cancelPending = pending
		s.cancelledAhead = s.cancelledAhead || s.cancelsAhead(e)
		if s.cancelled == nil && e.Position > s.began && len(tags) == 1 {
			s.cancelled = &api.ProcessCancellation{Process: s.tag, Reason: c.reason, Time: timeOf(e)}
		}
	}

	if s.sleeps != nil {
		s.timeIsUp = s.timeIsUp || e.ID == s.sleeps.ID
		if s.awaited == nil && pending && s.isAmong(e.Type, s.sleeps.For...) {
			s.awaited = &event.Event{Time: e.Time, Type: e.Type}
		}
	}
	return true, nil
}

// take applies the next event of the workflow's stream to s, ignoring erased data.
func (s *standing) take(e *event.Event) error {
	if s.version == 0 {
		var b begunData
		if json.Unmarshal(e.Data, &b) == nil {
			s.began = b.After
		}
		s.ended = e.Type == s.Own(TypeEnded)
		byWorker := e.CausationID != ""
		var end endedData
		s.failed = s.ended && byWorker && json.Unmarshal(e.Data, &end) == nil && end.Failure != nil
		if s.failed {
			s.endID = strings.Clone(e.ID)
			s.endCorrelationID = strings.Clone(e.CorrelationID)
		}
	}
	s.version = e.Version
	s.last = e.Position
	s.lastTags = e.Tags
	s.hasOwn = s.hasOwn || strings.HasPrefix(e.Type, s.Own(""))
	s.noteTold(e)

	meta := notesOf(e)
	s.undoing = s.undoing || meta.Undoes
	s.sleeps = nil
	if earlier, known := s.byEarlierWorker(e); known {
		s.earlier = earlier
	}

	var step startedData
	switch e.Type {
	case s.Own(TypeWaiting):
		s.sleeps = new(waitingData)
		if json.Unmarshal(e.Data, s.sleeps) != nil {
			s.sleeps = new(waitingData)
		}
	case s.Own(TypeStarted), s.Own(TypeNotDone):
		if json.Unmarshal(e.Data, &step) != nil {
			step = startedData{}
		}
	}

	s.open = slices.DeleteFunc(s.open, func(o openStep) bool { return o.id == e.ID || o.id == step.ID })
	if e.Type == s.Own(TypeStarted) && step.ID != "" {
		s.open = append(s.open, openStep{step.ID, step.Step, meta})
	}
	return nil
}

// doing returns the step that may or may not have had its effect, which an operator must resolve, or nil. If two application versions have
// each left such a step, it prefers the one that is named in the reason why the workflow was parked.
func (s *standing) doing() *openStep {
	words := " " + strings.ReplaceAll(s.Why, ",", " ")
	for i, o := range slices.Backward(s.open) {
		if strings.Contains(words, " "+o.step+" ") {
			return &s.open[i]
		}
	}
	if len(s.open) == 0 {
		return nil
	}
	return &s.open[len(s.open)-1]
}

func (s *standing) findState() string {
	switch {
	case s.ended:
		return api.ProcessEnded
	case len(s.Parked) > 0:
		return api.ProcessNeedsPerson
	case s.Delayed:
		return api.ProcessRetrying
	case s.last == 0, s.version > 0 && !s.hasOwn:
		return ""
	case s.undoing:
		return api.ProcessUndoing
	case s.sleeps != nil:
		return api.ProcessSleeping
	case s.version == 0 && !s.Leased && !s.Lost:
		return api.ProcessNotBegun
	}
	return api.ProcessRunning
}

// tags returns the tags shared by all of the workflow's events. Command events carry them too, so that erasure by tag
// covers the operator's input.
func (s *standing) tags() []string {
	if !slices.Contains(s.lastTags, s.tag) {
		return []string{s.tag}
	}
	return slices.DeleteFunc(slices.Clone(s.lastTags), func(tag string) bool { return tag == RowTag || tag == ToldTag })
}

// noteTold sets s.told if e records an earlier attempt of the command.
func (s *standing) noteTold(e *event.Event) {
	if s.told != nil || s.id == "" || !slices.Contains(e.Tags, ToldTag) {
		return
	}
	t := notesOf(e).Told
	if t != nil && t.ID == s.id && t.To == s.to {
		s.told = t
	}
}

// notesOf decodes e's metadata. It returns empty notes if the metadata has another format, as it may in a manually
// appended event.
func notesOf(e *event.Event) (n notes) {
	if len(e.Meta) > 0 && json.Unmarshal(e.Meta, &n) != nil {
		return notes{}
	}
	return n
}
