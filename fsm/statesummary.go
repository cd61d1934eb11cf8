package fsm

import (
	"encoding/json"
	"maps"
	"math"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	"cairn/internal/positions"
)

// Erasures and expiry add system events for as long as a cluster runs, and later ones supersede most of them. Each node tracks
// which, and stores a removed.Summary with a savepoint, so that a start need not read them. The summary is one record of the
// index, of generation 0 and the kind 'S'. It is only a cache, and no outcome of Apply depends on it.
//
// An expiry checkpoint supersedes the previous one of its category or period, and a clock reading supersedes those that
// removed.Expiry then drops.
//
// An erasure marks projections, and each of them is then refolded: it is defined again, and goes live. A run is a sequence of such
// events without any other change of the catalog. If the catalog is complete after a run, only each projection's last refold
// still has an effect on it. In this run, the events in brackets are superseded:
//
//	[erasure] [define a] [a live] define b, b live [erasure] define a, a live [wipe permit]
const summaryKind = 'S'

// A new summary is due after summaryEvents events of erasures and expiry, and one more for every summaryShare erased events,
// because its size grows with those.
const (
	summaryEvents = 32
	summaryShare  = 4096
)

func summaryKey() []byte { return fold.Keys{}.Prefix(summaryKind) }

// supersession tracks the superseded system events. Its zero value has seen no events.
type supersession struct {
	events       *positions.Set
	refolds      map[uint64]uint64 // see removed.Summary
	unsummarized uint64            // the number of events of erasures and expiry after the last summary

	lastRefold map[string]refoldEvents // of the current run, by projection
	pending    []uint64                // the run's events that are superseded once the catalog is complete

	checkpoints map[[2]string]uint64 // the position of the last expiry checkpoint, by category and period
	clocks      []uint64             // the positions of the clock readings that are still used, oldest first
}

// refoldEvents holds the positions of the events of one refold.
type refoldEvents struct{ erasure, defined, live uint64 }

// note records a system event. catalog and expiry must include its effect.
func (s *supersession) note(e *event.Event, catalog *projection.Catalog, expiry *removed.Expiry) {
	switch {
	case e.Stream == event.StreamErasures || isCatalog(e.Stream):
		s.noteCatalog(e, catalog)
	case event.IsExpiry(e):
		s.noteExpiry(e, expiry)
	}
}

func (s *supersession) noteCatalog(e *event.Event, catalog *projection.Catalog) {
	if e.AppendSize > 1 || !s.extendRun(e, catalog) { // catalog may include the later events of an append
		s.lastRefold = nil
		s.pending = nil
		return
	}
	if !catalog.Complete() {
		return
	}

	if s.refolds == nil {
		s.refolds = map[uint64]uint64{}
	}
	for _, last := range s.lastRefold { // the order does not matter
		s.refolds[last.defined] = last.erasure
	}
	for _, position := range s.pending {
		delete(s.refolds, position)
	}
	s.events = s.events.With(s.pending)
	s.pending = nil
}

// extendRun adds e to the current run, or returns false if e ends the run.
func (s *supersession) extendRun(e *event.Event, catalog *projection.Catalog) bool {
	switch {
	case e.Stream == event.StreamErasures:
		s.pending = append(s.pending, e.Position)
		s.unsummarized++
		return true

	case e.Type == event.TypeProjectionDefined:
		body, err := bodyOf[event.ProjectionDefined](e)
		if err != nil || !onlyRefolds(body) {
			return false
		}
		if s.lastRefold == nil {
			s.lastRefold = map[string]refoldEvents{}
		}
		if previous, ok := s.lastRefold[body.Name]; ok { // only a live generation can be refolded
			s.pending = append(s.pending, previous.defined, previous.live)
		}
		s.lastRefold[body.Name] = refoldEvents{erasure: catalog.Newest(body.Name).Refolds, defined: e.Position}
		return true

	case e.Type == event.TypeProjectionLive:
		body, err := bodyOf[event.ProjectionLive](e)
		if err != nil || s.lastRefold[body.Name].defined != body.Generation {
			return false
		}
		last := s.lastRefold[body.Name]
		last.live = e.Position
		s.lastRefold[body.Name] = last
		return true
	}
	return false
}

// onlyRefolds reports whether a definition does nothing but apply erasures to the live generation.
func onlyRefolds(d *event.ProjectionDefined) bool {
	isOfRelease := d.Release > 0 || d.Resumes > 0
	changesDeleted := d.DropsDeleted || d.KeepsDeleted
	return d.Refolds > 0 && d.Replaces > 0 && d.BlockedBy == 0 && !isOfRelease && !changesDeleted
}

func (s *supersession) noteExpiry(e *event.Event, expiry *removed.Expiry) {
	body, _ := event.DecodeExpiry(e) // expiry has decoded it
	switch b := body.(type) {
	case *event.ExpiryPassed:
		if s.checkpoints == nil {
			s.checkpoints = map[[2]string]uint64{}
		}
		key := [2]string{b.Category, b.After}
		if previous, ok := s.checkpoints[key]; ok {
			s.events = s.events.With([]uint64{previous})
		}
		s.checkpoints[key] = e.Position
		s.unsummarized++
	case *event.ExpiryClock:
		s.clocks = append(s.clocks, e.Position)
		dropped := len(s.clocks) - expiry.ClockReadings()
		s.events = s.events.With(s.clocks[:dropped])
		s.clocks = s.clocks[dropped:]
		s.unsummarized++
	}
}

// dueSummary returns the summary of s if a new one is due, and nil otherwise. Any goroutine may use the result.
func (s *state) dueSummary() *removed.Summary {
	if s.superseded.unsummarized < summaryEvents+s.Erasures.Count()/summaryShare {
		return nil
	}
	s.superseded.unsummarized = 0
	return &removed.Summary{Position: s.position, Erasures: s.Erasures, Superseded: s.superseded.events, Refolds: maps.Clone(s.superseded.refolds)}
}

// readSummary returns the summary in x, or the zero value if it has none that s can use.
func readSummary(x *index.Index, s *state) (removed.Summary, error) {
	value, _, err := x.Row(summaryKey())
	summary := removed.DecodeSummary(value, s.logID)
	if err != nil || summary.Position > s.position { // a crash has interrupted its savepoint
		return removed.Summary{}, err
	}
	return summary, nil
}

// replayRefold replays a definition whose erasure and earlier refolds may have been skipped. It marks the projection as the
// erasure at a position did, and lets the definition replace whichever generation was replayed last.
func replayRefold(c *projection.Catalog, e *event.Event, erasure uint64) (*projection.Catalog, error) {
	body, err := bodyOf[event.ProjectionDefined](e)
	if err != nil {
		return nil, err
	}
	mark := event.Event{Position: erasure, Stream: event.StreamErasures, Type: event.TypePayloadsErased}
	mark.Data, err = json.Marshal(event.PayloadsErased{Projections: []string{body.Name}, Through: math.MaxUint64})
	if err != nil {
		return nil, err
	}
	c, err = c.Replay(&mark)
	if err != nil {
		return nil, err
	}

	if replayed := c.Newest(body.Name); replayed != nil {
		body.Replaces = replayed.ID
	}
	definition := *e
	definition.Data, err = json.Marshal(body)
	if err != nil {
		return nil, err
	}
	return c.Replay(&definition)
}
