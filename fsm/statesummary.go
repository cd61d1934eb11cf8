package fsm

import (
	"errors"
	"fmt"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Definitions, erasures and expiry add system events for as long as a cluster runs, and later ones supersede most of them. Each
// node therefore stores a removed.Summary with a savepoint, so that a start need not read them. The summary is one record of the
// index, of generation 0 and the kind 'S'. It is only a cache: a start without it replays the events, and reaches the same state.
//
// The summary holds the catalog and the erasures, which replace all earlier events of their streams. It also lists the
// superseded expiry events: a checkpoint supersedes the previous one of its category or period, and a clock reading supersedes
// those that removed.Expiry then drops.
const summaryKind = 'S'

// A new summary is due after summaryEvents of those events, and one more for every summaryShare erased events, because its
// size grows with those.
const (
	summaryEvents = 32
	summaryShare  = 4096
)

// errUnusableSummary means that an intact summary does not fit the log.
var errUnusableSummary = errors.New("cannot use the startup summary")

func summaryKey() []byte { return fold.Keys{}.Prefix(summaryKind) }

// isSummarized reports whether a summary replaces all events of a stream up to its position.
func isSummarized(stream string) bool { return stream == event.StreamErasures || isCatalog(stream) }

// supersession tracks the system events that the next summary will replace. Its zero value has seen no events.
type supersession struct {
	events       *positions.Set // the superseded expiry events
	unsummarized uint64         // the number of events after the last summary that count towards the next

	checkpoints map[[2]string]uint64 // the position of the last expiry checkpoint, by category and period
	clocks      []uint64             // the positions of the clock readings that are still used, oldest first
}

// note records a system event. expiry must include its effect.
func (s *supersession) note(e *event.Event, expiry *removed.Expiry) {
	switch {
	case isSummarized(e.Stream):
		s.unsummarized++
	case event.IsExpiry(e):
		s.noteExpiry(e, expiry)
	}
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

// summaryIfDue returns an encoder for the summary of s if a new one is due, and nil otherwise. Any goroutine may call the result.
// The summary waits while a schema or release is pending, because such a catalog cannot be saved.
func (s *state) summaryIfDue() func() []byte {
	if s.superseded.unsummarized < summaryEvents+s.Erasures.Count()/summaryShare {
		return nil
	}
	if pending, _, _ := s.catalog.Pending(); pending != nil {
		return nil
	}
	s.superseded.unsummarized = 0
	summary := removed.Summary{Position: s.position, Erasures: s.Erasures, Superseded: s.superseded.events}
	catalog := s.catalog
	logID := s.logID
	return func() []byte {
		summary.Catalog = catalog.Save()
		return summary.Encode(logID)
	}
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

// restoreCatalog returns the catalog of a summary, which may be the zero value. Its generations lack the deleted events that they
// skip, unless deletions has them.
func (s *state) restoreCatalog(log *eventlog.Log, summary removed.Summary, deletions removed.Checkpoint) (*projection.Catalog, error) {
	if summary.Position == 0 {
		return projection.NewCatalog(), nil
	}
	catalog, err := projection.RestoreCatalog(summary.Catalog, func(position uint64) (event.Event, error) {
		s.eventsLoaded++
		return log.Read(position)
	})
	if err != nil {
		return nil, fmt.Errorf("%w: restore the definitions as of position %d: %w", errUnusableSummary, summary.Position, err)
	}
	for position, events := range deletions.SkippedByProjections { // the order does not matter
		catalog.RestoreUnseen(events, position)
	}
	return catalog, nil
}
