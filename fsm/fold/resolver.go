package fold

import (
	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// Resolver decides which stored events a generation applies, and with which payloads. Builds, live updates, state rebuilds,
// refolds, reads of past rows and dry runs all use it, so that they agree about erased and deleted events.
type Resolver struct {
	removed.Removals        // must be at least as new as the generation
	Extracts         Source // provides the retained fields of deleted events; may be nil
	// Missing is called for an event that should be folded, but whose payload is overwritten. If it is nil, the event is skipped.
	Missing func(g *projection.Generation, position uint64) error
	// Wiped is the error for a deleted event that has no extract, but may have changed a row. If it is nil, the event is skipped,
	// because no current row depends on it.
	Wiped error
}

// Includes reports whether e is part of the history of g. An event erased before g was defined is not, even if its payload is
// still in the log.
func (r *Resolver) Includes(g *projection.Generation, e *event.Event) bool {
	return g.Matches(e) && !g.Unseen.Has(e.Position) && !r.Erasures.ErasedBefore(e.Position, g.ID)
}

// Resolve returns the event to apply to g (e or its extract), or nil if g skips e.
func (r *Resolver) Resolve(g *projection.Generation, e *event.Event) (*event.Event, error) {
	if !r.Includes(g, e) {
		return nil, nil
	}
	e, err := WithExtract(r.Extracts, r.Deletions, g, e)
	switch {
	case err != nil || !e.Erased:
		return e, err
	case r.Deletions.IsWipeable(e.Position) && !ChangesNoRow(g, e.Type):
		return nil, r.Wiped
	case r.Deletions.IsWipeable(e.Position) || r.Missing == nil:
		return nil, nil
	}
	return nil, r.Missing(g, e.Position)
}

// DeletionReader reads the deletion events of a log.
type DeletionReader interface {
	Read(position uint64) (event.Event, error)
}

// EachDeletion calls visit for the stream deletions in the position range (after, through], until it returns false or an error.
func (r *Resolver) EachDeletion(log DeletionReader, after, through uint64, visit func(*event.Event, *event.StreamsDeleted) (bool, error)) error {
	for at, ok := r.Deletions.Next(after + 1); ok && at <= through; at, ok = r.Deletions.Next(at + 1) {
		e, err := log.Read(at)
		if err != nil {
			return err
		}
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			return err
		}
		if more, err := visit(&e, body); !more || err != nil {
			return err
		}
	}
	return nil
}
