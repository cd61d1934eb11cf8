package fsm

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/access"
	"cairn/fsm/group"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	"cairn/internal/parallel"
	eventlog "cairn/log"
)

// state is the machine's in-memory state, excluding the log and its index. It is owned by the Apply goroutine and
// stored with each savepoint.
type state struct {
	index    uint64 // Raft index of the last applied entry
	position uint64 // position of the last event
	time     int64  // time of the last event, in Unix nanoseconds

	logID       string
	segmentSize int64
	membership
	tree    tree
	rowSum  rowSum
	catalog *projection.Catalog // this and the next four fields are not stored; load replays them from system events
	access  *access.Registry
	groups  *group.Registry
	removed.Removals
	expiry    *removed.Expiry
	ancestors []event.Ancestor // not stored, but read when the image is opened; no entry changes it

	systemVersions SystemVersions // not stored; set by load
	checkpointCost uint64         // the ReplayCost of the deletions in deletionsFile
	superseded     supersession   // not stored; set by load
	eventsLoaded   int            // the number of system events that load has read
}

// savedState is the stored form of a state. Only this node reads it.
type savedState struct {
	Format      int      `json:"format"`
	Time        int64    `json:"time"`
	LogID       string   `json:"log_id"`
	SegmentSize int64    `json:"segment_size"`
	Version     uint32   `json:"cluster_version"`
	Size        int      `json:"cluster_size,omitempty"`
	Removed     []string `json:"removed,omitempty"`
	Frontier    [][]byte `json:"tree_frontier,omitempty"`
	RowSum      rowSum   `json:"row_sum,omitzero"` // absent in states written by older binaries
	// RowSumWithoutCadence replaces RowSum if the checksum omits the cadence, so that release 0.10 does not continue it.
	RowSumWithoutCadence rowSum `json:"row_sum_without_cadence,omitzero"`
}

const savedStateFormat = 1

func newState() state {
	return state{tree: newTree(), catalog: projection.NewCatalog(), access: access.NewRegistry(), groups: group.NewRegistry()}
}

func (s *state) encode() []byte {
	saved := savedState{
		Format:      savedStateFormat,
		Time:        s.time,
		LogID:       s.logID,
		SegmentSize: s.segmentSize,
		Version:     s.version,
		Size:        s.size,
		Removed:     s.removed,
		Frontier:    s.tree.frontier(),
	}
	if s.rowSum.OmitsCadence {
		saved.RowSumWithoutCadence = s.rowSum
	} else {
		saved.RowSum = s.rowSum
	}
	b, err := json.Marshal(saved)
	if err != nil {
		panic(fmt.Sprintf("encode the state: %v", err)) // savedState contains nothing that can fail to marshal
	}
	return b
}

func decodeState(index, position uint64, b []byte) (state, error) {
	s := newState()
	s.index = index
	s.position = position
	if index == 0 && len(b) == 0 {
		return s, nil // nothing was saved yet
	}

	var saved savedState
	if err := json.Unmarshal(b, &saved); err != nil {
		return state{}, fmt.Errorf("decode the saved state: %w", err)
	}
	if saved.Format != savedStateFormat {
		return state{}, fmt.Errorf("the saved state has format %d, but this binary only supports format %d: start a newer cairn-node", saved.Format, savedStateFormat)
	}

	s.rowSum = cmp.Or(saved.RowSumWithoutCadence, saved.RowSum)
	if s.rowSum == (rowSum{}) {
		s.rowSum.At = position // no checksum was stored, so it is unknown until its next periodic reset
	}
	s.time = saved.Time
	s.logID = saved.LogID
	s.segmentSize = saved.SegmentSize
	s.membership = membership{saved.Version, saved.Size, saved.Removed}
	var err error
	s.tree, err = loadTree(position, saved.Frontier)
	return s, err
}

// load rebuilds the parts of the state that a savepoint does not store, by replaying system events up to the state's
// position. It skips the deletions and wipe permits in saved, and the events that summary replaces. Each may be the zero value.
func (s *state) load(x *index.Index, log *eventlog.Log, saved removed.Checkpoint, summary removed.Summary) error {
	catalog, err := s.restoreCatalog(log, summary, saved)
	if err != nil {
		return err
	}
	var logEvents []event.Event // events of the '$log' stream
	replayed := newState()      // a separate state preserves s.logID: a partly replayed restored log yields its ancestor's ID
	replayed.catalog = catalog
	replayed.Deletions = saved.Deletions
	replayed.Erasures = summary.Erasures
	s.superseded = supersession{events: summary.Superseded}
	s.checkpointCost = saved.ReplayCost()
	lastSaved := max(saved.NewestPosition(), saved.LastPermitPosition()) // is read, so that the catalog receives the last deletion
	skip := func(stream string, position uint64) bool {
		if isSummarized(stream) {
			return position <= summary.Position
		}
		return position < lastSaved && saved.Includes(position) || summary.Superseded.Has(position)
	}
	var lastAccess uint64     // the last event of '$access' or '$log'
	var newestDeletion uint64 // the last deletion in saved that the catalog has seen
	err = eachOf(x, log, s.position, skip, func(e *event.Event, deletion *removed.Deletion) (err error) {
		if e.Stream == event.StreamLog {
			logEvents = append(logEvents, *e)
		}
		if e.Stream == event.StreamAccess || e.Stream == event.StreamLog { // skipped erasures may have removed names
			replayed.access.Forget(summary.Erasures.PositionsBetween(max(lastAccess, 1), e.Position))
			lastAccess = e.Position
		}
		s.eventsLoaded++
		previousDeletion := newestDeletion
		for at, ok := saved.Next(newestDeletion + 1); ok && at <= e.Position; at, ok = saved.Next(at + 1) {
			newestDeletion = at
		}
		if newestDeletion > previousDeletion { // the set is missing only for generations that a later event replaces
			replayed.catalog = replayed.catalog.WithDeleted(saved.SkippedByProjections[newestDeletion], newestDeletion)
		}
		switch {
		case e.Position == lastSaved: // saved already includes this event
		case isCatalog(e.Stream):
			replayed.catalog, err = replayed.catalog.Replay(e)
		case deletion != nil:
			replayed.setDeletions(replayed.Deletions.WithDecoded(deletion))
			if e.Position <= summary.Position {
				catalog.RestoreUnseen(replayed.Deletions.Events(), e.Position)
			}
		case removed.IsDeletionPermit(e) && saved.Deletions == nil:
			replayed.Deletions, err = replayed.Deletions.ReplayPermit(e)
		default:
			err = replayed.applyFrom(log, e)
		}
		if err != nil {
			return err
		}
		s.superseded.note(e, replayed.expiry)
		if e.Position <= summary.Position {
			s.superseded.unsummarized = 0
		}
		return nil
	}, event.StreamLog, event.StreamAccess, event.StreamProjections, event.StreamTypes, event.StreamErasures, event.StreamDeletions, event.StreamGroups)
	if err != nil {
		return err
	}
	if err := s.systemVersions.load(x, s.position); err != nil {
		return err
	}
	if err := replayed.catalog.Compile(); err != nil {
		return err
	}
	if saved.Deletions == nil {
		replayed.Deletions, err = replayed.Deletions.FinishReplay(log)
		if err != nil {
			return err
		}
	}

	log.Hide(replayed.IsPayloadHidden)
	replayed.access.Forget(replayed.Erasures.Positions())
	s.catalog = replayed.catalog
	s.access = replayed.access
	s.groups = replayed.groups
	s.Removals = replayed.Removals
	if s.Deletions.AnyWipeable() && !s.rowSum.OmitsCadence { // the state was rebuilt, or saved by release 0.10
		s.rowSum = rowSum{At: s.position, OmitsCadence: true}
	}
	s.expiry = replayed.expiry
	s.ancestors, err = event.Ancestors(logEvents)
	return err
}

// readAhead is the number of system events that eachOf reads and decodes concurrently.
const readAhead = 32

// eachOf calls take for each event of the given system streams up to position through, in log order, unless skip
// returns true. It also passes a deletion in decoded form, because decoding dominates the replay of many deletions.
func eachOf(
	x *index.Index,
	log *eventlog.Log,
	through uint64,
	skip func(stream string, position uint64) bool,
	take func(*event.Event, *removed.Deletion) error,
	streams ...string,
) error {
	v := x.View(through)
	defer v.Close()
	var positions []uint64
	for _, stream := range streams {
		it := v.Stream(stream, 1, false)
		for p, ok := it.Next(); ok; p, ok = it.Next() {
			if !skip(stream, p) {
				positions = append(positions, p)
			}
		}
		err := it.Err()
		it.Close()
		if err != nil {
			return err
		}
	}
	slices.Sort(positions)
	type read struct {
		event    event.Event
		deletion *removed.Deletion
		err      error
	}
	for batch := range slices.Chunk(positions, readAhead) {
		reads := parallel.Map(batch, func(p uint64) (r read) {
			r.event, r.err = log.Read(p)
			if r.err == nil && event.IsDeletion(&r.event) {
				r.deletion, r.err = removed.DecodeDeletion(&r.event)
			}
			return r
		})
		for i, r := range reads {
			if r.err == nil {
				r.err = take(&r.event, r.deletion)
			}
			if r.err != nil {
				return fmt.Errorf("read the event at position %d: %w", batch[i], r.err)
			}
		}
	}
	return nil
}

// Definitions tracks projections and schemas from their system events alone, without an open log. Its zero value is not
// valid.
//
// A point-in-time restore needs it because extracts of deleted events hold only the fields read by the projections that
// existed when the extracts were written, which may differ from the projections at the restore point.
type Definitions struct{ state }

// NewDefinitions returns the Definitions of an empty log.
func NewDefinitions() *Definitions { return &Definitions{newState()} }

// Add applies the next event of '$projections', '$types', '$erasures' or '$deletions'.
func (d *Definitions) Add(e *event.Event) error { return d.apply(e) }

// Catalog returns the projections and schemas as of the last added event. The result is immutable.
func (d *Definitions) Catalog() *projection.Catalog { return d.catalog }
