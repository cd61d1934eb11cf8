package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/group"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	"cairn/internal/sleep"
	eventlog "cairn/log"
)

// The state is derived from the event log, so it can be rebuilt by applying (folding) the events in order. The replay
// proceeds by frames, the events of one Raft entry. Between two frames it can take a savepoint: a durable commit of the
// index, labelled with the Raft index and the event position that it includes.

// FoldOptions are the options of Fold.
type FoldOptions struct {
	FS       vfs.FS
	LogDir   string // segments that are intact up to Position; Fold does not read what follows
	StateDir string // a state as of an earlier savepoint of the same log, or empty
	// Index and Position are the Raft index (A) and event position (P) as of which Fold builds the state. Position must
	// be the last event of a frame, and no frame up to it may belong to an entry after Index.
	Index, Position uint64
	// Agreed requires the result to equal the state that other nodes built by applying the entries. Fold fails if
	// overwritten payloads make that impossible.
	Agreed bool
	// Explained, together with Agreed, requires every missing payload to be accounted for by an erasure or deletion at
	// or before Position. Otherwise Fold returns ErrOverwritten.
	Explained bool
	// Wiped lists additional events with missing payloads for the Explained check. Fold itself finds only those after
	// the savepoint in StateDir.
	Wiped *positions.Set
	// SavepointBytes is how much memory the state may take before it is written, in bytes. While it
	// is written, up to twice as much is used. 0 means 64 MiB.
	SavepointBytes int64
	CacheBytes     int64        // limits the index's block cache; 0 means 128 MiB
	Logger         *slog.Logger // nil discards log messages
	// Progress, if not nil, is called on Fold's goroutine with the current position every few thousand events.
	Progress func(position uint64)
}

// Folded is the result of Fold.
type Folded struct {
	LogID   string
	Version uint32 // cluster version of the state
	Events  uint64 // number of events that were folded
}

// Fold rebuilds the state as of Raft index o.Index (A) and position o.Position (P) by replaying the event log. It
// starts from the savepoint in StateDir, or from an empty state. It is used for offline rebuilds, and by a node that
// has fetched segments without the Raft entries that produced them.
//
// On success, StateDir holds a savepoint at (A, P), from which a Machine continues with the next entry. With o.Agreed,
// it is identical to that of a Machine that applied every entry up to A.
//
// The savepoint is durable, but the parent directory of StateDir
// is not synced. Fold verifies the CRCs, digest and frame of every record that it replays. It does not write to the
// log.
//
// If a crash, an error or ctx interrupts Fold, StateDir holds an earlier consistent savepoint from which another call
// resumes. A corrupt log yields an *eventlog.CorruptError. Fold also fails, without changing the state, if the state is
// ahead of (A, P) or belongs to another log, or if this binary does not recognize an event. After a write error, parts
// of the index may have stopped, and the process should exit.
//
// Nothing else may use StateDir during Fold, and nothing may change the segments up to P.
func Fold(ctx context.Context, o FoldOptions) (Folded, error) {
	f, err := openStateFold(&o)
	if err != nil {
		return Folded{}, err
	}
	from := f.state.position
	err = f.run(ctx)
	err = errors.Join(err, f.close())
	return Folded{LogID: f.state.logID, Version: f.state.version, Events: f.state.position - from}, err
}

// progressEvery is the number of events between two calls of Progress.
const progressEvery = 4096

// stateFold holds the working state of one call to Fold. It is not safe for concurrent use.
type stateFold struct {
	options *FoldOptions
	log     *eventlog.Log
	index   *index.Index
	state   state
	saving  chan error     // receives the result of the savepoint in flight; nil if there is none
	missing []uint64       // positions of overwritten payloads that a projection with guards needed
	ahead   bool           // Row has already loaded all of the log's extracts into the index
	wiped   *positions.Set // events without a payload, collected for FoldOptions.Explained

	replaying sleep.Mutex // serializes the calls from the workers of a fold.Replay
}

// run replays the log, checks the result if it must agree with other nodes, and takes the final savepoint.
func (f *stateFold) run(ctx context.Context) error {
	if err := f.fold(ctx); err != nil {
		return err
	}
	if f.options.Agreed {
		if err := f.complete(); err != nil {
			return err
		}
	}
	return f.finish()
}

func (f *stateFold) resolver(st *state) fold.Resolver {
	return fold.Resolver{Removals: st.Removals, Extracts: f, Missing: f.noteMissing}
}

func (f *stateFold) noteMissing(_ *projection.Generation, position uint64) error {
	f.replaying.Lock()
	defer f.replaying.Unlock()
	f.missing = append(f.missing, position)
	return nil
}

// ErrOverwritten is returned when rebuilding the state needs a payload that has been erased and overwritten.
var ErrOverwritten = errors.New("it was erased and overwritten")

// complete returns ErrOverwritten if a projection with guards lacks an event that other nodes have applied to it. That
// happens if payloads were overwritten for an erasure that comes after the target position, or after the definition of
// one of the state's generations.
func (f *stateFold) complete() error {
	for p, ok := f.wiped.Next(1); ok; p, ok = f.wiped.Next(p + 1) {
		if !f.state.IsPayloadHidden(p) {
			return fmt.Errorf("%s: no erasure or deletion up to position %d explains why position %d has no payload: %w", f.options.LogDir, f.state.position, p, ErrOverwritten)
		}
	}
	for _, position := range f.missing {
		if !f.state.Erasures.ErasedBefore(position, f.state.catalog.ErasuresAppliedBefore()) && !f.state.Deletions.IsWipeable(position) {
			return fmt.Errorf("%s: the state as of position %d needs the payload at position %d: %w", f.options.LogDir, f.state.position, position, ErrOverwritten)
		}
	}
	return nil
}

// openStateFold opens the state and the log, and checks that they belong together.
func openStateFold(o *FoldOptions) (*stateFold, error) {
	o.SavepointBytes = cmp.Or(o.SavepointBytes, 64<<20)
	log, err := eventlog.Open(eventlog.Options{FS: o.FS, Dir: o.LogDir, Through: o.Position, Logger: o.Logger})
	if err != nil {
		return nil, err
	}
	x, saved, err := index.Open(index.Options{FS: o.FS, Dir: o.StateDir, CacheBytes: o.CacheBytes, Logger: o.Logger})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the state in %s: %w", o.StateDir, err), log.Close())
	}
	f := &stateFold{options: o, log: log, index: x, wiped: o.Wiped}
	if err := f.loadState(saved); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

// loadState sets f.state to the savepoint from which the replay starts.
func (f *stateFold) loadState(saved index.Savepoint) (err error) {
	o := f.options
	f.state, err = decodeState(saved.Index, saved.Position, saved.Extra)
	if err != nil {
		return err
	}
	if saved.Index > o.Index || saved.Position > o.Position {
		return fmt.Errorf("the state in %s is as of index %d, position %d, which is after index %d, position %d",
			o.StateDir, saved.Index, saved.Position, o.Index, o.Position)
	}
	if f.state.logID == "" {
		return nil // the state is empty
	}

	if err := errors.Join(supports(f.state.version), checkIdentity(o.LogDir, f.log, &f.state)); err != nil {
		return err
	}
	deletions, _ := readDeletionCheckpoint(o.FS, o.deletionsPath(), &f.state)
	return f.state.load(f.index, f.log, deletions, removed.Summary{})
}

// Row looks up an extract (the retained fields of a deleted event). The first call loads all extracts from the rest of
// the log, because the replay reaches an overwritten event before the later event that holds its extract.
func (f *stateFold) Row(key []byte) (value []byte, position uint64, err error) {
	f.replaying.Lock()
	defer f.replaying.Unlock()
	if !f.ahead {
		f.ahead = true
		err := f.log.EachOf([]string{event.StreamExtracts}, func(e *event.Event) error {
			if e.Position <= f.state.position {
				return nil
			}
			return f.addExtracts(e)
		})
		if err != nil {
			return nil, 0, err
		}
	}
	return f.index.Row(key)
}

// fold replays the frames after the state's position, and takes a savepoint whenever the memory limit is reached.
func (f *stateFold) fold(ctx context.Context) error {
	progress := f.options.Progress
	if progress == nil {
		progress = func(uint64) {}
	}
	return foldFrames(ctx, f.log, &f.state, f.index, f.rows(ctx), progress, func() error {
		if f.index.OverlayBytes() < f.options.SavepointBytes {
			return nil
		}
		return f.save()
	})
}

// finish takes the final savepoint at options.Index and options.Position. The Raft entries between the last frame and
// that index produced no events.
func (f *stateFold) finish() error {
	o := f.options
	switch {
	case f.state.position != o.Position:
		return fmt.Errorf("%s: the log ends at position %d, not %d", o.LogDir, f.state.position, o.Position)
	case f.state.index > o.Index:
		return fmt.Errorf("%s: position %d belongs to entry %d, which is after entry %d", o.LogDir, o.Position, f.state.index, o.Index)
	}
	if err := checkIdentity(o.LogDir, f.log, &f.state); err != nil {
		return err
	}
	f.state.index = o.Index
	if err := f.save(); err != nil {
		return err
	}
	if err := f.awaitSave(); err != nil {
		return err
	}
	return f.saveDeletionCheckpoint()
}

// save begins a savepoint. It is written while the next frames are read.
func (f *stateFold) save() error {
	if err := f.awaitSave(); err != nil {
		return err
	}
	sp := index.Savepoint{Index: f.state.index, Position: f.state.position, Extra: f.state.encode()}
	f.index.Freeze()
	f.saving = make(chan error, 1)
	go func() { f.saving <- f.index.Commit(sp) }() // joined by awaitSave
	return nil
}

// awaitSave waits for the savepoint that is being written.
func (f *stateFold) awaitSave() error {
	if f.saving == nil {
		return nil
	}
	err := <-f.saving
	f.saving = nil
	return err
}

func (f *stateFold) close() error {
	return errors.Join(f.awaitSave(), f.index.Close(), f.log.Close())
}

// sink receives the index writes of a replay. It is either a real index or a digest used to verify one.
type sink interface {
	// Add adds the next event.
	Add(e *event.Event)
	// Put adds a record of the state machine.
	Put(key, value []byte)
}

// rowFold applies an event to the projections with guards. A nil rowFold skips projection rows.
type rowFold func(st *state, e *event.Event) error

// rows returns a function that updates projection rows and consumer group records as Apply does. At the event that
// makes a generation with guards live, it folds all earlier events into that generation. From then on it folds one
// event at a time.
func (f *stateFold) rows(ctx context.Context) rowFold {
	var rows fold.Append
	var work group.Rules
	return func(st *state, e *event.Event) error {
		if f.options.Explained && e.Erased && !e.ErasedCopy {
			f.wiped = f.wiped.With([]uint64{e.Position})
		}
		if err := foldWork(&work, st, e, f.index, f.addRows); err != nil {
			return err
		}
		if event.IsDeletion(e) {
			return f.endRows(&rows, st, e)
		}
		if event.IsExtraction(e) && !f.ahead { // once Row has preloaded the extracts, this could overwrite a newer one
			return f.addExtracts(e)
		}
		if event.IsSystem(e.Stream) {
			return errors.Join(f.addRows(fold.DroppedExtracts(st.Removals, e)), f.takeOver(ctx, st, e))
		}
		return f.foldGuarded(&rows, st, e)
	}
}

// foldGuarded applies a client's event to the live generations with guards.
func (f *stateFold) foldGuarded(rows *fold.Append, st *state, e *event.Event) error {
	if len(st.catalog.Guarding()) == 0 {
		return nil
	}
	rows.Reset(st.catalog, f.index, e.Position)
	resolver := f.resolver(st)
	for _, g := range st.catalog.Guarding() {
		folded, err := resolver.Resolve(g, e)
		if err != nil {
			return err
		}
		if folded == nil {
			continue
		}
		if err := rows.FoldAccepted(g, folded); err != nil {
			return err
		}
	}
	f.index.AddAppend(nil, rows.Changes.Pairs)
	return nil
}

// endRows removes the guarded rows of deleted streams, as decideDeletion does.
func (f *stateFold) endRows(rows *fold.Append, st *state, e *event.Event) error {
	body, err := event.DecodeDeletion(e)
	if err != nil {
		return err
	}
	rows.Reset(st.catalog, f.index, e.Position)
	if err := rows.EndGuardedRows(body, e.Position); err != nil {
		return err
	}
	return f.addRows(rows.Changes.Pairs)
}

func (f *stateFold) addExtracts(e *event.Event) error {
	all, err := event.DecodeExtraction(e)
	return errors.Join(err, f.addRows(fold.ExtractPairs(all)))
}

func (f *stateFold) addRows(pairs []index.Pair) error {
	f.index.AddAppend(nil, pairs)
	return nil
}

// takeOver brings the generations with guards that e makes live up to the position before e.
func (f *stateFold) takeOver(ctx context.Context, st *state, e *event.Event) error {
	all := st.catalog.WentLive(e.Position)
	if len(all) == 0 {
		return nil
	}
	resolver := f.resolver(st)
	var built []*projection.Generation
	for _, g := range all {
		if !g.SharesRecords() {
			built = append(built, g)
			continue
		}
		batch := fold.Batch{Catalog: st.catalog, Generation: g, Resolver: resolver, Stop: ctx.Err}
		pairs, err := refoldGuarded(nil, batch, f.index, e.Position-1, f.log.ReadStored)
		if err != nil {
			return err
		}
		f.index.AddAppend(nil, pairs)
	}
	replay := fold.Replay{Catalog: st.catalog, Open: fold.ChunksOf(f.log, resolver), Stop: ctx.Err}
	return replay.CatchUp(f.index, built, e.Position-1, func(uint64) {})
}

// foldFrames replays the events after st.position into st, and calls complete after each frame.
func foldFrames(
	ctx context.Context,
	log *eventlog.Log,
	st *state,
	into sink,
	rows rowFold,
	progress func(position uint64),
	complete func() error,
) error {
	scanner := log.ScanFrames(st.position + 1)
	defer scanner.Close()

	rawID, _, _ := log.Identity()
	segmentsLogID := uuid.UUID(rawID).String()
	eventsLogID := segmentsLogID // the log id in the last event that has one
	st.rowSum = rowSum{}
	for scanner.Next() {
		e, frame := scanner.Event(), scanner.Frame()
		err := st.fold(log, e, scanner.Header(), frame, into)
		if err == nil && rows != nil {
			err = rows(st, e)
		}
		if err != nil {
			return fmt.Errorf("fold position %d: %w", e.Position, err)
		}
		if removed.ChangesPayloadAccess(e) || event.IsDeletion(e) {
			log.Hide(st.IsPayloadHidden)
		}
		if e.Stream == event.StreamLog { // the early events of a restored log carry its ancestor's ID
			eventsLogID = st.logID
			st.logID = segmentsLogID
		}
		if e.Position%progressEvery == 0 {
			if err := ctx.Err(); err != nil {
				return err
			}
			progress(e.Position)
		}
		if e.Position == frame.Last {
			if err := complete(); err != nil {
				return err
			}
		}
	}
	if err := scanner.Err(); err != nil {
		return err
	}
	if eventsLogID != segmentsLogID {
		return fmt.Errorf("the segments belong to log %s, but their events to log %s", segmentsLogID, eventsLogID)
	}
	return nil
}

// fold adds the next event of the log to the index, the tree and the state, like Apply when it
// accepted the event. s.index and s.time are those of the last complete frame.
func (s *state) fold(log *eventlog.Log, e *event.Event, header []byte, frame eventlog.Frame, into sink) error {
	precedesLogID := s.logID == "" && e.Stream != event.StreamLog
	if e.Position == frame.First && (frame.Index <= s.index || precedesLogID) {
		return fmt.Errorf("a frame of entry %d can't follow entry %d", frame.Index, s.index)
	}
	if err := s.applyFrom(log, e); err != nil {
		return err
	}
	if err := s.tree.add(eventlog.Leaf(header), into.Put); err != nil {
		return err
	}
	into.Add(e)
	s.position = e.Position
	if e.Position == frame.Last {
		s.index = frame.Index
		s.time = frame.Time
	}
	return nil
}
