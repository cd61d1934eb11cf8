package process

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// standing is where a process is, as people see it. Unlike a history it can be read whatever was erased or deleted, and without the program.
type standing struct {
	*Group
	Backlog
	tag   string
	state string // "" = the tag has no process

	events  []event.Event // of its stream since it began or restarted, the newest first
	heard   []event.Event // all events of the group with its tag
	next    *event.Event  // the first one that is neither settled nor parked
	first   *event.Event  // the first one that may begin the process, if it has no events
	ended   bool
	undoing bool
	sleeps  *waitingData // the stream ends with this wait
	open    []openStep   // the oldest first
	earlier bool         // a worker that decides by itself has stored its last wait
}

// openStep is a step with a Started, and without an outcome.
type openStep struct {
	id, step string
	notes
}

func readStanding(ctx context.Context, log Log, g *Group, tag string) (s *standing, err error) {
	s = &standing{Group: g, tag: tag}
	if s.Backlog, err = log.Backlog(ctx, tag); err != nil { // first: the stream has all that came of the events that are settled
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

// take notes the next event of the stream. What was erased is left out.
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

// doing returns the step that a person is asked about, or nil. Two versions of a program may have left one each.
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

// began returns the position after which the process hears events.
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

// tags returns those that all events of the process have, so that an erasure by any of them finds what a person has said.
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

// toldBefore returns what a command with this id was answered, or nil.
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

// notesOf returns no notes if an event has other meta, as that of a person may.
func notesOf(e *event.Event) (n notes) {
	if len(e.Meta) > 0 && json.Unmarshal(e.Meta, &n) != nil {
		return notes{}
	}
	return n
}
