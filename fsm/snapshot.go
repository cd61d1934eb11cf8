package fsm

import (
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/hashicorp/raft"

	eventlog "cairn/log"
	"cairn/snapshot"
)

// ErrSavepointBusy is returned by Snapshot while another savepoint is being written. The caller should retry.
var ErrSavepointBusy = errors.New("a savepoint is still being written")

// Snapshot implements raft.FSM. It freezes the state before it returns, so the snapshot's savepoint covers every entry
// up to the index that Raft records for the snapshot. Raft may then compact its log up to that index.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	if err := m.Err(); err != nil {
		return nil, err
	}
	current := m.savepoint.current
	switch {
	case current.writing():
		m.savepoint.yields = true
		return nil, ErrSavepointBusy
	case current != nil && current.err != nil:
		return nil, current.err
	}
	return &persister{logger: m.logger, f: m.savepoint.freeze(true /* wantManifest */)}, nil
}

// persister passes the manifest of a savepoint to the snapshot store.
type persister struct {
	logger *slog.Logger
	f      *frozen
}

// Persist returns when the savepoint is durable and its manifest is written.
func (p *persister) Persist(sink raft.SnapshotSink) error {
	<-p.f.done
	if err := errors.Join(p.f.err, p.f.manifestErr); err != nil {
		return err
	}
	b, err := snapshot.EncodeLocal(&p.f.manifest)
	if err != nil {
		return err
	}
	if _, err := sink.Write(b); err != nil {
		return fmt.Errorf("write the manifest: %w", err)
	}
	return nil
}

// Release is called when Raft no longer needs the snapshot. It removes the checkpoint if the store
// did not take it over, because the checkpoint would keep old tables on the disk.
func (p *persister) Release() {
	<-p.f.done
	if p.f.err != nil {
		return
	}
	fs := p.f.image.fs
	if err := fs.RemoveAll(fs.PathJoin(p.f.image.dir, snapshot.StateName(p.f.savepoint.Index))); err != nil {
		p.logger.Warn("removing a checkpoint that was not used", "error", err)
	}
}

// checkpoint creates hard links to the state as of the savepoint that was just committed, and
// returns the manifest. The snapshot store adds the hashes. It runs on the savepointer's goroutine,
// so no other savepoint is committed at the same time.
func (c *core) checkpoint(f *frozen) (snapshot.Manifest, error) {
	fs, sp := c.opts.FS, f.savepoint
	name := snapshot.StateName(sp.Index)
	dir := fs.PathJoin(f.image.dir, name)
	if err := fs.RemoveAll(dir); err != nil {
		return snapshot.Manifest{}, fmt.Errorf("remove an old checkpoint: %w", err)
	}
	if err := f.image.checkpoint(dir); err != nil {
		return snapshot.Manifest{}, err
	}
	if err := copyDeletionCheckpoint(fs, f.image.dir, dir, f.version); err != nil {
		return snapshot.Manifest{}, err
	}
	manifest := snapshot.Manifest{
		LogID: f.logID, Version: f.version, Image: fs.PathBase(f.image.dir),
		Index: sp.Index, Position: sp.Position, State: name,
	}
	manifest.Segments = manifestSegments(f.image.log.Sealed(sp.Position))
	active, length, err := f.image.log.ActiveAt(sp.Position)
	if err == nil && active != "" { // do not send corrupt data to other nodes
		err = f.image.log.VerifyPrefix(active, length)
	}
	manifest.Active = snapshot.File{Name: active, Size: length}
	return manifest, err
}

// Restore implements raft.FSM. It switches, with one rename, to the directory in which the snapshot store has already
// staged and verified the snapshot's files. If the machine is shutting down, the next start performs the switch.
func (m *Machine) Restore(source io.ReadCloser) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	manifest, err := snapshot.ReadManifest(source)
	if err := errors.Join(err, source.Close()); err != nil {
		return err
	}
	if err := m.Err(); err != nil {
		if errors.Is(err, ErrClosed) {
			return nil
		}
		return err
	}
	if err := m.install(manifest); err != nil {
		return m.fail(fmt.Errorf("install a snapshot: %w", err))
	}
	return nil
}

// LostEventError means that a snapshot lacks an event that this node has applied, so the cluster has lost an acknowledged event.
type LostEventError struct{ Position uint64 }

func (e *LostEventError) Error() string {
	return fmt.Sprintf("the cluster continues without the event at position %d, which this node has applied: the disk of at least one other node was rolled back or lost. "+
		"Keep this data directory, because it has that event ('cairn export --data' reads it), and start this node with an empty one", e.Position)
}

// CheckStaged returns a *LostEventError if a staged snapshot lacks the last event that this node has applied. Call it before the
// snapshot is committed, because the next start then deletes the current image even if Restore has failed.
func (m *Machine) CheckStaged(manifest *snapshot.Manifest) error {
	img, err := m.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	index, position := m.Applied()
	if manifest.Index < index {
		return fmt.Errorf("the snapshot is as of index %d, but this node has meanwhile applied index %d", manifest.Index, index)
	}
	return m.checkNothingLost(img, position, manifest)
}

// checkNothingLost returns a *LostEventError if a staged snapshot lacks the event at a position of img. If this node cannot read its
// own copy of that event, it compares an earlier one, because the snapshot then replaces corrupt data but must not replace intact data.
func (m *Machine) checkNothingLost(img *image, position uint64, manifest *snapshot.Manifest) error {
	if position == 0 {
		return nil
	}
	if position > manifest.Position {
		return &LostEventError{position}
	}
	localEvent, err := img.log.Read(position)
	for last := position; err != nil; localEvent, err = img.log.Read(position) {
		step := 1 + (last-position)/64 // grows, so that a missing segment does not cost one read for each of its events
		if step >= position {
			return nil // no event is readable
		}
		position -= step
	}
	staged, err := eventlog.Open(eventlog.Options{
		FS:      m.opts.FS,
		Dir:     m.opts.Images.Staged(manifest.Image).LogDir(),
		Through: manifest.Position,
		Logger:  m.logger,
	})
	if err != nil {
		return err
	}
	stagedEvent, err := staged.Read(position)
	if err = errors.Join(err, staged.Close()); err != nil {
		return err
	}
	if stagedEvent.ID != localEvent.ID || stagedEvent.Stream != localEvent.Stream {
		return &LostEventError{position}
	}
	return nil
}

// install replaces the machine's image (the directory with its log and index) with the one staged for a snapshot, and
// publishes the new state. The caller must hold m.applying.
func (m *Machine) install(manifest *snapshot.Manifest) error {
	m.savepoint.await()
	if manifest.Image == m.opts.Images.Current() {
		return fmt.Errorf("its image %s is already in use", manifest.Image)
	}
	// An older binary must stop before it opens files that it cannot read.
	if err := supports(manifest.Version); err != nil {
		return err
	}
	if err := m.checkNothingLost(m.image, m.decider.state.position, manifest); err != nil { // entries may have been applied since CheckStaged
		return err
	}
	if err := m.opts.RaiseVersion(manifest.Version); err != nil {
		return fmt.Errorf("record cluster version %d: %w", manifest.Version, err)
	}
	if _, err := m.opts.Images.Promote(manifest.Image); err != nil {
		return err
	}
	img, st, saved, err := m.openImage()
	if err != nil {
		return err
	}
	if err := img.log.Cut(); err != nil {
		return errors.Join(err, img.close())
	}
	if st.index < m.decider.state.index || m.decider.state.logID != "" && st.logID != m.decider.state.logID {
		return errors.Join(fmt.Errorf("the snapshot belongs to log %s as of index %d, but this node has log %s as of index %d",
			st.logID, st.index, m.decider.state.logID, m.decider.state.index), img.close())
	}
	learnsLogID := m.decider.state.logID == "" && st.logID != ""
	old := m.image
	m.storage.noteReplaced(img)
	m.streams.Clear(st.position)
	m.imageMu.Lock()
	m.image = img
	m.imageMu.Unlock()
	m.decider.state = st
	m.durable.Store(&saved)
	m.published.setMembers(st.membership)
	if learnsLogID {
		if err := m.opts.OnBirth(st.logID); err != nil {
			return err
		}
	}
	m.published.advance(&st)
	m.rowSums.begin(st.rowSum)
	m.timerBound.Lower(0) // the snapshot may contain timers that are due before the current bound
	m.stats.installs.Add(1)
	old.superseded.Store(true)
	old.release()
	return nil
}
