package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/event"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Gap is a range of positions whose events cannot be read. If Last is 0, any number of events from First on may be missing.
type Gap struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last,omitzero"`
}

func (g Gap) String() string {
	if g.Last == 0 {
		return fmt.Sprintf("events from position %d on may be missing", g.First)
	}
	return fmt.Sprintf("positions %d to %d are missing", g.First, g.Last)
}

// Loss describes what a salvaged log lacks.
type Loss struct {
	Gaps     []Gap  `json:"gaps,omitempty"`
	Remnants uint64 `json:"remnants,omitzero"` // intact events after the end of the valid log
	// Undecided counts the events in Raft entries that cannot be applied because of a gap. Their appends may have been accepted
	// or rejected.
	Undecided int `json:"undecided,omitzero"`
	// Resurrects is true if the valid log has data that was erased or deleted after its end. It must not be restored then.
	Resurrects bool `json:"resurrects,omitzero"`
	// KnownTerm and KnownIndex identify the newest Raft entry of which any file has a trace, even if its events are lost.
	KnownTerm  uint64 `json:"known_term,omitzero"`
	KnownIndex uint64 `json:"known_index,omitzero"`

	undecided       []event.Event
	erased, deleted *positions.Set // by removals that the valid log lacks
}

// Incomplete reports whether the valid log may lack events that the node had.
func (l *Loss) Incomplete() bool { return len(l.Gaps) > 0 || l.Remnants > 0 }

// ErrResurrects is the reason to reject a log for which Loss.Resurrects is true.
var ErrResurrects = errors.New("the log before the damage has data that was erased or deleted after it")

// span is a damaged part of the log, between two intact frames.
type span struct{ after, before eventlog.Frame }

func (s span) hasEntry(index uint64) bool { return s.after.Index < index && index < s.before.Index }

func (s span) overlaps(set *positions.Set) bool {
	position, ok := set.Next(s.after.Last + 1)
	return ok && position < s.before.First
}

// assessment computes a Loss.
type assessment struct {
	Loss
	*salvage
	log    *eventlog.Log // the valid log
	spans  []span
	cached removed.Checkpoint

	// Upper bounds for the Raft indexes of the removals that noteRemoval has seen.
	lastErasure  uint64
	lastDeletion map[string]uint64 // by stream; only for the streams in Raft's log, which bounds its size
}

// assess finds what the node has or had beyond the valid log in logDir.
func (s *salvage) assess(ctx context.Context, fs vfs.FS, logDir string, x Extent) (Loss, error) {
	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: logDir, Through: x.Position})
	if err != nil {
		return Loss{}, err
	}
	defer log.Close()
	a := assessment{salvage: s, log: log, lastDeletion: map[string]uint64{}}
	for _, l := range s.raft.Entries {
		if l.Index <= x.Index || !isCommand(l) {
			continue
		}
		events, _ := proposedEvents(l) // findUndecided reports the error if it needs the entry
		for _, e := range events {
			a.lastDeletion[e.Stream] = 0
		}
	}
	if err := a.findGaps(ctx, eventlog.Frame{Index: x.Index, Term: x.Term, Last: x.Position}); err != nil || !a.Incomplete() {
		return Loss{}, err
	}
	a.readDeletionCache()
	if err := errors.Join(a.findUndecided(), a.checkRemovals()); err != nil {
		return Loss{}, err
	}
	return a.Loss, nil
}

// findGaps reads the remnants. whole is the end of the valid log.
func (a *assessment) findGaps(ctx context.Context, whole eventlog.Frame) error {
	last := whole.Last
	err := eventlog.Remnants(a.fs, a.found.LogDir, a.ownIntact, nil, func(r *eventlog.Remnant) error {
		position := r.Event.Position
		if position <= a.log.Last() {
			leaf, err := a.log.Leaf(position)
			if err == nil && leaf != eventlog.Leaf(r.Header) {
				return errReplayDiffers
			}
			return err
		}
		if position > last+1 {
			a.Gaps = append(a.Gaps, Gap{last + 1, position - 1})
		}
		last = position
		a.Remnants++
		if r.Frame.Index == 0 {
			return a.noteRemoval(&r.Event, math.MaxUint64)
		}
		if r.Frame.First > whole.Last+1 {
			a.spans = append(a.spans, span{whole, r.Frame})
		}
		whole = r.Frame
		return errors.Join(a.noteRemoval(&r.Event, whole.Index), ctx.Err())
	})
	if err != nil {
		return err
	}
	if last < a.durable.position {
		a.Gaps = append(a.Gaps, Gap{last + 1, a.durable.position})
		last = a.durable.position
	}
	next := a.after(eventlog.Frame{Index: whole.Index, Term: whole.Term, Last: last})
	endsInFrame := last > max(whole.Last, a.durable.position)
	if endsInFrame || !next.complete || slices.ContainsFunc(next.entries, isCommand) {
		a.Gaps = append(a.Gaps, Gap{First: last + 1})
	}

	applied := storage.EntryID{Term: next.start.Term, Index: max(next.start.Index, a.applied())}
	if endsInFrame {
		applied.Index++
	}
	known := newest(applied, a.raftEnd(), a.raft.Acknowledged)
	a.KnownTerm, a.KnownIndex = known.Term, known.Index

	whole.Index = a.after(whole).start.Index
	a.spans = append(a.spans, span{whole, eventlog.Frame{Index: math.MaxUint64, First: math.MaxUint64}})
	return nil
}

// noteRemoval records the positions that e erases or deletes, if any. index is an upper bound for its Raft entry.
func (a *assessment) noteRemoval(e *event.Event, index uint64) error {
	switch {
	case event.IsErasure(e):
		body, err := event.DecodeErasure(e)
		if err != nil {
			return err
		}
		a.erased = a.erased.With(slices.Sorted(slices.Values(body.Positions)))
		a.lastErasure = max(a.lastErasure, index)
	case event.IsDeletion(e):
		body, err := event.DecodeDeletion(e)
		if err != nil {
			return err
		}
		a.erased = a.erased.With(body.TimerPayloads())
		for _, stream := range body.Streams {
			all, err := stream.Events()
			if err != nil {
				return err
			}
			copies, err := stream.Copies() // in fired timers
			if err != nil {
				return err
			}
			a.deleted, a.erased = a.deleted.With(all), a.erased.With(copies)
			if last, ok := a.lastDeletion[stream.Stream]; ok {
				a.lastDeletion[stream.Stream] = max(last, index)
			}
		}
	}
	return nil
}

// readDeletionCache adds the node's checkpoint of deletions, which may be the only trace of a deletion in a gap.
func (a *assessment) readDeletionCache() {
	f, err := a.fs.Open(a.fs.PathJoin(a.found.Image, "DELETIONS"))
	if err != nil { // a snapshot may have brought one
		f, err = a.fs.Open(a.fs.PathJoin(a.found.StateDir, "DELETIONS"))
	}
	if err != nil {
		return
	}
	defer f.Close()
	b, _ := io.ReadAll(f) // an incomplete read fails the checksum
	cached := removed.DecodeCheckpoint(b, a.logID())
	if cached.NewestPosition() <= a.log.Last() {
		return
	}
	const batch = 1 << 20
	for first := uint64(0); first < cached.NewestPosition(); first += batch {
		a.deleted = a.deleted.With(cached.Events().Within(first, first+batch-1))
	}
	a.cached = cached
}

// mayBeRemoved reports whether a later removal may refer to an event of a stream, in the entry of s with the given index.
func (a *assessment) mayBeRemoved(s span, index uint64, stream string) bool {
	if index < a.lastErasure && s.overlaps(a.erased) {
		return true
	}
	deletedLater := index <= a.lastDeletion[stream] || a.cached.NewestPositionOf(stream) > s.after.Last
	return deletedLater && s.overlaps(a.deleted)
}

// logID returns the ID of the node's log, or "" if no intact file has it.
func (s *salvage) logID() string {
	if id := s.dir.LogID(); id != "" {
		return id
	}
	names, _ := s.fs.List(s.found.LogDir) // FindIntact has listed it
	slices.Sort(names)
	for _, name := range slices.Backward(names) { // earlier segments may belong to an ancestor
		if id, err := eventlog.LogOf(s.fs, s.fs.PathJoin(s.found.LogDir, name)); err == nil {
			return uuid.UUID(id).String()
		}
	}
	return ""
}

// findUndecided collects the clients' events from the entries in damaged spans. It assumes that their removals were accepted.
// The events have no positions, so it omits all that a removal may refer to.
func (a *assessment) findUndecided() error {
	for _, l := range slices.Backward(a.raft.Entries) { // a removal is seen before the events that it removes
		i := slices.IndexFunc(a.spans, func(s span) bool { return s.hasEntry(l.Index) })
		if i < 0 || !isCommand(l) {
			continue
		}
		events, err := proposedEvents(l)
		if err != nil {
			return fmt.Errorf("entry %d of Raft's log: %w", l.Index, err)
		}
		for _, e := range slices.Backward(events) {
			_ = a.noteRemoval(&e, l.Index) // the state machine has rejected an invalid removal
			if !event.IsSystem(e.Stream) && !a.mayBeRemoved(a.spans[i], l.Index, e.Stream) {
				a.undecided = append(a.undecided, e)
			}
		}
	}
	slices.Reverse(a.undecided)
	return a.dropStored()
}

func proposedEvents(l *raft.Log) (events []event.Event, err error) {
	entry, err := event.DecodeEntry(l.Data)
	for _, encoded := range entry.Commands {
		c, err := event.DecodeCommand(encoded)
		if err != nil {
			return nil, err
		}
		events = append(events, c.Append.Events...)
	}
	return events, err
}

// dropStored removes the undecided events whose IDs the segments have in the same stream. They are retries, or intact parts of
// a damaged frame.
func (a *assessment) dropStored() error {
	if len(a.undecided) == 0 {
		return nil
	}
	type key struct{ stream, id string }
	keyOf := func(e *event.Event) key { return key{e.Stream, e.ID} }
	unseen := map[key]bool{}
	for _, e := range a.undecided {
		unseen[keyOf(&e)] = true
	}
	scan := a.log.Scan(1)
	defer scan.Close()
	for scan.Next() {
		delete(unseen, keyOf(scan.Event()))
	}
	err := eventlog.Remnants(a.fs, a.found.LogDir, a.log.Last(), nil, func(r *eventlog.Remnant) error {
		delete(unseen, keyOf(&r.Event))
		return nil
	})
	a.undecided = slices.DeleteFunc(a.undecided, func(e event.Event) bool { return e.ID != "" && !unseen[keyOf(&e)] })
	a.Undecided = len(a.undecided)
	return errors.Join(scan.Err(), err)
}

// checkRemovals sets Resurrects.
func (a *assessment) checkRemovals() error {
	if a.erased.Len()+a.deleted.Len() == 0 {
		return nil
	}
	known, err := removed.ReadRemovals(a.log)
	lacks := func(set *positions.Set, has func(uint64) bool) bool {
		for p, ok := set.Next(1); ok && p <= a.log.Last(); p, ok = set.Next(p + 1) {
			if !has(p) {
				return true
			}
		}
		return false
	}
	a.Resurrects = lacks(a.erased, known.IsPayloadHidden) || lacks(a.deleted, known.Deletions.Deleted)
	return err
}
