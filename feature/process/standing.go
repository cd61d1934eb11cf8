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
// and without the workflow code.
type standing struct {
	*Group
	Backlog
	tag   string
	state string // empty if no workflow has this tag

	events  []event.Event // the workflow's stream since its last start or restart, newest first
	heard   []event.Event // all of the consumer group's events with this tag
	next    *event.Event  // first event that is neither acknowledged nor parked
	first   *event.Event  // first event that could start the workflow; used if its stream is empty
	ended   bool
	undoing bool
	sleeps  *waitingData // set if the stream ends with a Waiting event
	open    []openStep   // steps with an unknown outcome, oldest first
	earlier bool         // the last wait was stored by a worker from before release 0.4
}

// openStep is a step that has a Started event but no outcome.
type openStep struct {
	id, step string
	notes
}

func readStanding(ctx context.Context, log Log, g *Group, tag string) (s *standing, err error) {
	s = &standing{Group: g, tag: tag}
	if s.Backlog, err = log.Backlog(ctx, tag); err != nil { // read first, so that the stream reflects all acknowledged events
		return nil, err
	}
	err = log.Stream(ctx, g.Stream(tag), func(e event.Event) bool {
		s.events, s.ended = append(s.events, e), e.Type == g.Own(TypeEnded)
		return !s.ended && e.Type != g.Own(TypeBegun)
	})
	if err != nil {
		return nil, err
	}
	if s.heard, err = log.Heard(ctx, tag, 0); err != nil {
		return nil, err
	}
	for i := range slices.Backward(s.events) {
		s.take(&s.events[i])
	}
	for i := range slices.Backward(s.heard) {
		e := &s.heard[i]
		tags := g.Tags(e)
		if e.Position > s.Done && tags[0] == tag {
			s.next = e
		}
		isOpen := e.Position > s.Done || slices.Contains(s.Parked, e.Position)
		if isOpen && len(tags) == 1 && e.Type != g.Own(TypeWoken) {
			s.first = e
		}
	}
	s.state = s.findState()
	return s, nil
}

// take applies the next event of the workflow's stream to s, ignoring erased data.
func (s *standing) take(e *event.Event) {
	n := notesOf(e)
	s.undoing, s.sleeps = s.undoing || n.Undoes, nil
	if earlier, known := s.byEarlierWorker(e); known {
		s.earlier = earlier
	}
	var step startedData
	switch e.Type {
	case s.Own(TypeWaiting):
		if s.sleeps = new(waitingData); json.Unmarshal(e.Data, s.sleeps) != nil {
			s.sleeps = new(waitingData)
		}
	case s.Own(TypeStarted), s.Own(TypeNotDone):
		if json.Unmarshal(e.Data, &step) != nil {
			step = startedData{}
		}
	}
	s.open = slices.DeleteFunc(s.open, func(o openStep) bool { return o.id == e.ID || o.id == step.ID })
	if e.Type == s.Own(TypeStarted) && step.ID != "" {
		s.open = append(s.open, openStep{step.ID, step.Step, n})
	}
}

// doing returns the step whose outcome an operator must supply, or nil. Two application versions may each have left
// one, so it prefers the step named in the park reason.
func (s *standing) doing() *openStep {
	for i, o := range slices.Backward(s.open) {
		if strings.Contains(" "+strings.ReplaceAll(s.Why, ",", " "), " "+o.step+" ") {
			return &s.open[i]
		}
	}
	if len(s.open) == 0 {
		return nil
	}
	return &s.open[len(s.open)-1]
}

func (s *standing) findState() string {
	isOwn := func(e event.Event) bool { return strings.HasPrefix(e.Type, s.Own("")) }
	switch {
	case s.ended:
		return api.ProcessEnded
	case len(s.Parked) > 0:
		return api.ProcessNeedsPerson
	case s.Delayed:
		return api.ProcessRetrying
	case len(s.events) == 0 && s.first == nil, len(s.events) > 0 && !slices.ContainsFunc(s.events, isOwn):
		return ""
	case s.undoing:
		return api.ProcessUndoing
	case s.sleeps != nil:
		return api.ProcessSleeping
	case len(s.events) == 0 && !s.Leased && !s.Lost:
		return api.ProcessNotBegun
	}
	return api.ProcessRunning
}

// began returns the position after which the workflow receives events.
func (s *standing) began() uint64 {
	var b begunData
	switch n := len(s.events); {
	case n == 0 && s.first != nil:
		return s.first.Position
	case n > 0 && json.Unmarshal(s.events[n-1].Data, &b) == nil:
		return b.After
	}
	return 0
}

// tags returns the tags shared by all of the workflow's events. Command events carry them too, so that erasure by tag
// covers the operator's input.
func (s *standing) tags() []string {
	like := s.first
	if len(s.events) > 0 {
		like = &s.events[0]
	}
	if like == nil || !slices.Contains(like.Tags, s.tag) {
		return []string{s.tag}
	}
	return slices.DeleteFunc(slices.Clone(like.Tags), func(tag string) bool { return tag == RowTag || tag == ToldTag })
}

// toldBefore returns the stored response to an earlier command with this ID, or nil.
func (s *standing) toldBefore(to, id string) *told {
	for _, events := range [][]event.Event{s.events, s.heard} {
		for i := range events {
			if id == "" || !slices.Contains(events[i].Tags, ToldTag) {
				continue
			}
			if t := notesOf(&events[i]).Told; t != nil && t.ID == id && t.To == to {
				return t
			}
		}
	}
	return nil
}

// notesOf decodes e's metadata. It returns empty notes if the metadata has another format, as it may in a manually
// appended event.
func notesOf(e *event.Event) (n notes) {
	if len(e.Meta) > 0 && json.Unmarshal(e.Meta, &n) != nil {
		return notes{}
	}
	return n
}
