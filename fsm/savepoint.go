package fsm

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cairn/fsm/index"
	"cairn/snapshot"
)

// savepointer writes savepoints (durable local checkpoints) while Apply continues. Apply freezes the overlay, which
// holds the in-memory index changes, in O(1) and continues with an empty one. For a savepoint at Raft index A and
// position P, a background goroutine takes these steps:
//
//  1. fsync the segments up to P, and their directory
//  2. commit the frozen overlay and (A, P) as tables, which Pebble ingests atomically
//  3. write (A, P) to the file SAVEPOINT
//
// After a crash before step 2, the previous savepoint is valid: the log's tail is truncated, and Raft replays the
// entries. After a crash between steps 2 and 3, SAVEPOINT is older than the state, which is allowed. A state that is
// older than SAVEPOINT has lost data.
type savepointer struct {
	core    *core
	state   *state       // guarded by Machine.applying
	jobs    chan *frozen // savepoints for run to write, one at a time; closed by stop
	current *frozen      // latest job, or nil; guarded by Machine.applying
	yields  bool         // a Raft snapshot is waiting to take the next savepoint; guarded by Machine.applying
	pushing atomic.Bool  // backpressure: unsaved changes are near their limit while a savepoint is in flight
	raised  uint32       // highest cluster version passed to RaiseVersion; owned by run
	done    sync.WaitGroup
}

// frozen is a savepoint that is being written.
type frozen struct {
	image     *image
	savepoint index.Savepoint
	version   uint32
	logID     string
	deletions func() []byte // encodes deletionsFile; nil if it is not due
	summary   func() []byte // nil if it is not due
	// wantManifest is set by Snapshot. Then a checkpoint and its manifest are created.
	wantManifest bool
	manifest     snapshot.Manifest
	manifestErr  error         // why there is no manifest; the savepoint is durable nevertheless
	done         chan struct{} // closed when the savepoint is durable or has failed
	err          error         // set before done is closed
}

func (f *frozen) writing() bool {
	if f == nil {
		return false
	}
	select {
	case <-f.done:
		return false
	default:
		return true
	}
}

func startSavepointer(c *core, st *state) *savepointer {
	s := &savepointer{core: c, state: st, jobs: make(chan *frozen, 1)}
	s.done.Go(s.run)
	return s
}

func (s *savepointer) run() {
	for f := range s.jobs {
		f.err = s.core.Err()
		if f.err == nil || errors.Is(f.err, ErrClosed) {
			f.err = s.write(f)
		}
		f.image.release()
		close(f.done)
		s.pushing.Store(false) // must follow close(f.done), or consider could leave the flag set
	}
}

// pressed reports whether Apply may soon block on the savepoint in flight.
func (s *savepointer) pressed() bool { return s.pushing.Load() }

// consider starts a savepoint if the overlay of in-memory index changes is full. Apply calls it after each entry. It
// blocks only if the previous savepoint is still being written and the overlay has reached twice its limit, because
// blocking Apply soon stalls Raft and its heartbeats.
//
// Under sustained load, savepoints run back to back. To avoid starving Raft snapshots, consider leaves the next
// savepoint to a waiting snapshot, unless the overlay is at twice its limit.
func (s *savepointer) consider() error {
	// The thresholds are multiples of the overlay's limit.
	const (
		startAt        = 1
		backpressureAt = 1.5
		blockAt        = 2
	)
	x := s.core.image.index
	byteFill := float64(x.OverlayBytes()) / float64(s.core.opts.SavepointBytes)
	eventFill := float64(x.OverlayEvents()) / float64(s.core.opts.SavepointEvents)
	fill := max(byteFill, eventFill)
	if fill < startAt {
		return nil
	}
	if s.current.writing() {
		s.pushing.Store(fill >= backpressureAt)
		if !s.current.writing() { // the savepoint ended before the flag was set
			s.pushing.Store(false)
		}
		if fill < blockAt {
			return nil
		}
		s.core.stats.waits.Add(1)
		<-s.current.done
	}
	if s.current != nil && s.current.err != nil {
		return s.current.err
	}
	if s.yields && fill < blockAt {
		return nil
	}
	s.freeze(false /* wantManifest */)
	return nil
}

// freeze begins a savepoint of everything that is applied. No other savepoint may be in progress.
func (s *savepointer) freeze(wantManifest bool) *frozen {
	st := s.state
	f := &frozen{
		image: s.core.image, version: st.version, logID: st.logID, wantManifest: wantManifest, done: make(chan struct{}),
		savepoint: index.Savepoint{Index: st.index, Position: st.position, Extra: st.encode()}, deletions: st.deletionCheckpointIfDue(),
		summary: st.summaryIfDue(),
	}
	s.yields = false
	f.image.acquire()
	f.image.index.Freeze()
	s.current = f
	s.jobs <- f
	return f
}

// last takes the final savepoint at shutdown and waits until it is durable.
func (s *savepointer) last() error {
	if s.current != nil {
		<-s.current.done
		if s.current.err != nil {
			return s.current.err
		}
	}
	if s.core.durable.Load().Index == s.state.index {
		return nil
	}
	f := s.freeze(false /* wantManifest */)
	<-f.done
	return f.err
}

// saveThrough reports whether a savepoint includes an applied position. If none does, it starts one when possible.
func (m *Machine) saveThrough(position uint64) bool {
	saved := func() bool { return m.durable.Load().Position >= position }
	if saved() {
		return true
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	if !m.savepoint.current.writing() && !saved() && m.Err() == nil {
		m.savepoint.freeze(false /* wantManifest */)
	}
	return false
}

// AwaitSavepoint waits until no savepoint is being written.
func (m *Machine) AwaitSavepoint() {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.savepoint.await()
}

// await waits until no savepoint is being written.
func (s *savepointer) await() {
	if s.current != nil {
		<-s.current.done
	}
}

func (s *savepointer) stop() {
	close(s.jobs)
	s.done.Wait()
}

// write makes one savepoint durable. An error stops the machine, because after a failed fsync the
// content of the disk is unknown.
func (s *savepointer) write(f *frozen) error {
	start := time.Now()
	if err := s.writeSteps(f); err != nil {
		return s.core.fail(fmt.Errorf("savepoint at index %d, position %d: %w", f.savepoint.Index, f.savepoint.Position, err))
	}
	s.core.stats.savepoint(time.Since(start))
	s.core.logger.Debug("savepoint", "index", f.savepoint.Index, "position", f.savepoint.Position, "took", time.Since(start))
	return nil
}

func (s *savepointer) writeSteps(f *frozen) error {
	if f.version > s.raised {
		if err := s.core.opts.RaiseVersion(f.version); err != nil {
			return fmt.Errorf("record cluster version %d: %w", f.version, err)
		}
		s.raised = f.version
	}
	sp := f.savepoint
	if err := f.image.log.Sync(sp.Position); err != nil {
		return err
	}
	if f.summary != nil { // the commit makes it durable
		if err := f.image.index.WriteRows([]index.Pair{{Key: summaryKey(), Value: f.summary()}}); err != nil {
			return err
		}
	}
	if err := f.image.commit(sp); err != nil {
		return err
	}
	if err := snapshot.WriteSavepoint(s.core.opts.FS, f.image.dir, sp.Index, sp.Position); err != nil {
		return err
	}
	if f.deletions != nil {
		if err := snapshot.ReplaceFile(s.core.opts.FS, s.core.opts.FS.PathJoin(f.image.dir, deletionsFile), f.deletions()); err != nil {
			return err
		}
	}
	s.core.durable.Store(&sp)
	if f.wantManifest {
		f.manifest, f.manifestErr = s.core.checkpoint(f)
	}
	return nil
}
