package fsm

import (
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/removed"
	"cairn/fsm/streamcache"
)

// Erasures, schemas and deletions change how earlier events are read. This file reports such changes to the node's
// stream cache, and to clients that cannot use a basis (basis.go): those of release 0.6, and all before
// event.ClusterVersionBasis.

// rewriting lists the system streams that record those changes.
var rewriting = [...]string{event.StreamErasures, event.StreamTypes, event.StreamDeletions}

// SystemVersions holds the versions of '$erasures', '$types' and '$deletions', in that order.
type SystemVersions [len(rewriting)]uint64

func (s *SystemVersions) note(e *event.Event) {
	if i := slices.Index(rewriting[:], e.Stream); i >= 0 {
		s[i] = e.Version
	}
}

// load sets the versions as of a position.
func (s *SystemVersions) load(x *index.Index, position uint64) error {
	v := x.View(position)
	defer v.Close()
	for i, stream := range rewriting {
		head, err := v.Head(stream)
		if err != nil {
			return err
		}
		s[i] = head.Version
	}
	return nil
}

// SystemVersions returns the versions as of the last applied entry. Reads that begin later reflect at least these.
func (m *Machine) SystemVersions() SystemVersions { return m.published.get().systemVersions }

// StreamCache returns the node's cache of encoded streams.
func (m *Machine) StreamCache() *streamcache.Cache { return m.streams }

// noteAccepted records an accepted event before readers can see it.
func (d *decider) noteAccepted(e *event.Event) {
	if !event.IsSystem(e.Stream) {
		d.streams.Appended(e.Stream, e.Position)
		return
	}
	d.state.systemVersions.note(e)
	d.state.superseded.note(e, d.state.expiry)
	if d.state.catalog.Changed() == e.Position { // no later read uses the entries of the previous schemas
		d.streams.Clear(e.Position)
	}
}

// evictErased removes what an erasure erases from the stream cache. It must be called before the erasure is applied to
// the state, which forgets the names of erased tokens.
func (d *decider) evictErased(e *event.Event) error {
	if !event.IsErasure(e) {
		return nil
	}
	body, err := event.DecodeErasure(e)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(body.Positions, d.state.access.IsNamed) { // the name may appear in any stream
		erasures, err := d.state.Erasures.With(e)
		if err != nil {
			return err
		}
		d.core.published.hiding.Store(&removed.Removals{Erasures: erasures, Deletions: d.state.Deletions})
		d.streams.Clear(e.Position)
	} else {
		d.streams.Erased(body.Positions, e.Position)
	}
	return nil
}

// Rewritten returns the position of the newest event that may have changed how a stream's earlier events are read: an
// erasure, a schema activation, or a deletion in that stream. An empty name stands for all streams. The result is 0 if
// there is no such event, and may be after the view's position.
func (v *View) Rewritten(stream string) (uint64, error) {
	everywhere := v.RewrittenIf(stream, false)
	if stream == "" {
		return max(everywhere, v.Deletions.NewestPosition()), nil
	}
	if v.Deletions.NewestPositionOf(stream) <= everywhere {
		return everywhere, nil
	}
	first, _, err := v.index.PositionOf(stream, 1) // deletions start at the first version
	return v.RewrittenIf(stream, v.Deletions.Deleted(first)), err
}

// RewrittenIf is like Rewritten for a caller that knows whether the stream has deleted events. It does not read the index.
func (v *View) RewrittenIf(stream string, truncated bool) uint64 {
	everywhere := max(v.Erasures.NewestPosition(), v.catalog.Changed())
	if truncated {
		return max(everywhere, v.Deletions.NewestPositionOf(stream))
	}
	return everywhere
}
