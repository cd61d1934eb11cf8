package fsm_test

import (
	"bytes"
	"fmt"
	"slices"

	"pgregory.net/rapid"

	"cairn/event"
)

// model is the reference implementation of the state machine: a slice of events that is scanned linearly.
type model struct {
	events []event.Event
	time   int64

	newest  bool            // use the rules of the newest cluster version instead of the first
	deleted map[uint64]bool // by position
}

// living returns the stream version that conditions see, which is zero if the last event is deleted.
func (m *model) living(stream string) (n uint64) {
	for i := range m.events {
		if e := &m.events[i]; e.Stream == stream {
			if n = e.Version; m.deleted[e.Position] {
				n = 0
			}
		}
	}
	return n
}

func (m *model) version(stream string) (n uint64) {
	for i := range m.events {
		if m.events[i].Stream == stream {
			n++
		}
	}
	return n
}

func (m *model) find(stream, id string) (position uint64) {
	for i := range m.events {
		if e := &m.events[i]; e.IDChosen && e.Stream == stream && e.ID == id {
			return e.Position
		}
	}
	return 0
}

// apply returns the outcomes of one entry's appends.
func (m *model) apply(time int64, appends []event.Append) []event.Outcome {
	outcomes := make([]event.Outcome, len(appends))
	for i := range appends {
		outcomes[i] = m.decide(max(time, m.time), &appends[i])
	}
	return outcomes
}

func (m *model) decide(now int64, a *event.Append) event.Outcome {
	again, known := m.retry(a)
	if known && (again.Code == event.Duplicate || !m.newest) {
		return again
	}
	for i, c := range a.Conditions {
		if conflict := m.violation(c); conflict != nil {
			conflict.Condition = i
			return event.Outcome{Code: event.ConditionFailed, Conflict: conflict}
		}
	}
	if known {
		return again
	}
	o := event.Outcome{Code: event.Accepted, Time: now, First: uint64(len(m.events) + 1)}
	m.time = now
	for i, e := range a.Events {
		e.Position, e.Version, e.Time = uint64(len(m.events)+1), m.version(e.Stream)+1, now
		e.AppendSize, e.AppendPlace = uint32(len(a.Events)), uint32(i)
		m.events = append(m.events, e)
		o.Versions = m.touch(o.Versions, &e)
		o.Last = e.Position
	}
	return o
}

func (m *model) touch(versions []event.StreamVersion, e *event.Event) []event.StreamVersion {
	for i := range versions {
		if versions[i].Stream == e.Stream {
			versions[i].Version = e.Version
			return versions
		}
	}
	return append(versions, event.StreamVersion{Stream: e.Stream, Version: e.Version})
}

func (m *model) violation(c event.Condition) *event.Conflict {
	if c.Kind == event.NoMatch {
		for i := range m.events {
			if e := &m.events[i]; e.Position > c.After && c.Query.Matches(e) && !m.deleted[e.Position] {
				return &event.Conflict{Kind: c.Kind, Position: e.Position}
			}
		}
		return nil
	}
	v := m.living(c.Stream)
	if c.Kind == event.StreamAtVersion && v == c.Version || c.Kind == event.StreamExists && v > 0 || c.Kind == event.StreamMissing && v == 0 {
		return nil
	}
	return &event.Conflict{Kind: c.Kind, Stream: c.Stream, Expected: c.Version, Actual: v}
}

func (m *model) retry(a *event.Append) (event.Outcome, bool) {
	var reused []event.IDAt
	known := false
	var earlier []event.Event // starts with the stored append that contains the first known ID
	for i, e := range a.Events {
		if !e.IDChosen {
			continue
		}
		at := m.find(e.Stream, e.ID)
		reused = append(reused, event.IDAt{ID: e.ID, Stream: e.Stream, Position: at})
		if at > uint64(i) && !known {
			earlier = m.events[at-uint64(i)-1:]
		}
		known = known || at > 0
	}
	if !known {
		return event.Outcome{}, false
	}
	same := len(earlier) >= len(a.Events)
	for i := 0; same && i < len(a.Events); i++ {
		s, e := earlier[i], a.Events[i]
		if !s.IDChosen {
			s.ID, e.ID = "", "" // server-generated IDs differ between attempts
		}
		if m.newest { // tag order is ignored
			s.Tags, e.Tags = slices.Sorted(slices.Values(s.Tags)), slices.Sorted(slices.Values(e.Tags))
		}
		same = s.AppendSize == uint32(len(a.Events)) && s.AppendPlace == uint32(i) && s.IDChosen == e.IDChosen &&
			s.ID == e.ID && s.Stream == e.Stream && s.Type == e.Type && slices.Equal(s.Tags, e.Tags) && bytes.Equal(s.Data, e.Data)
	}
	if !same {
		return event.Outcome{Code: event.IDReused, Reused: reused}, true
	}
	earlier = earlier[:len(a.Events)]
	o := event.Outcome{Code: event.Duplicate, First: earlier[0].Position, Last: earlier[len(earlier)-1].Position, Time: earlier[0].Time}
	for i := range earlier {
		o.Deleted = o.Deleted || m.deleted[earlier[i].Position]
		o.Versions = m.touch(o.Versions, &earlier[i])
	}
	return o, true
}

// anyAppend generates an append from a small vocabulary, so that streams, IDs and tags often collide.
func anyAppend(t *rapid.T) event.Append {
	var a event.Append
	for i := range rapid.IntRange(1, 3).Draw(t, "events") {
		e := event.Event{
			Stream: rapid.SampledFrom([]string{"a", "a-1", "b-1", "b-2"}).Draw(t, "stream"),
			Type:   rapid.SampledFrom([]string{"T", "U"}).Draw(t, "type"),
			Tags:   rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"x", "y", "z"}), 0, 2, rapid.ID).Draw(t, "tags"),
			Data:   fmt.Appendf(nil, `{"n":%d,"pad":"%0200d"}`, rapid.IntRange(0, 3).Draw(t, "n"), 0), // padded, so that a few events fill a segment
		}
		if len(e.Tags) == 0 {
			e.Tags = nil
		}
		if e.IDChosen = rapid.IntRange(0, 3).Draw(t, "chosen") > 0; e.IDChosen {
			e.ID = fmt.Sprintf("id-%d-%d", rapid.IntRange(0, 60).Draw(t, "id"), i)
		} else {
			e.ID = event.NewID()
		}
		a.Events = append(a.Events, e)
	}
	for range rapid.IntRange(0, 5).Draw(t, "conditions") / 3 {
		a.Conditions = append(a.Conditions, anyCondition(t))
	}
	return a
}

func anyCondition(t *rapid.T) event.Condition {
	c := event.Condition{Kind: event.ConditionKind(rapid.IntRange(1, 4).Draw(t, "kind"))}
	if c.Kind != event.NoMatch {
		c.Stream = rapid.SampledFrom([]string{"a", "b-1", "c"}).Draw(t, "on")
		c.Version = rapid.Uint64Range(0, 5).Draw(t, "version")
		return c
	}
	c.After = rapid.Uint64Range(0, 50).Draw(t, "after")
	for range rapid.IntRange(0, 2).Draw(t, "items") {
		var item event.QueryItem
		if rapid.Bool().Draw(t, "by type") {
			item.Types = []string{rapid.SampledFrom([]string{"T", "U", "V"}).Draw(t, "of type")}
		}
		item.Tags = rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"x", "y", "w"}), 0, 2, rapid.ID).Draw(t, "of tags")
		c.Query.Items = append(c.Query.Items, item)
	}
	c.Query.Category = rapid.SampledFrom([]string{"", "", "a", "b"}).Draw(t, "of category")
	c.Query.StreamPrefix = rapid.SampledFrom([]string{"", "", "", "a", "b-", "a-1"}).Draw(t, "stream prefix")
	c.Query.Streams = rapid.SampledFrom([][]string{nil, nil, {"a"}, {"b-1", "c"}}).Draw(t, "of streams")
	return c
}
