package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// StoreOptions configures NewStore.
type StoreOptions struct {
	FS     vfs.FS
	Dir    string  // data/raft/snapshots, on the same file system as the images
	Images *Images // must come from OpenImages with Dir as its snapshots directory
	// VerifySegment checks a sealed segment completely and returns the hash in its footer, in hex.
	// It may be called while the log is in use.
	VerifySegment func(path string) (hash string, err error)
	// VerifyActive verifies the first size bytes of an unsealed segment. The manifest's hash is not enough, because the
	// sender may have hashed bytes that were already corrupt. The sender uses it to tell a wipe from corruption. If it is nil,
	// the receiver skips this check, and the sender treats every change as corruption.
	VerifyActive func(path string, size int64) error
	// Accept can reject another node's snapshot, for example because of its log ID, before anything is written. If it
	// is nil, all snapshots are accepted.
	Accept func(m *Manifest) error
	// CheckStaged, if not nil, can reject another node's snapshot once its files are in the image m.Image. That is the last moment
	// at which the current image can be kept.
	CheckStaged func(m *Manifest) error
	// Sealed, if not nil, returns this node's sealed and durable segments, which need not be downloaded.
	Sealed func() []Segment
	// Damaged, if not nil, returns the names of those that Prepare must download anyway. It may read segments.
	Damaged func(ctx context.Context) ([]string, error)
	// Earlier, if not nil, returns directories with the segments that this node had before it rejoined. Those that match a
	// snapshot's manifest are not downloaded.
	Earlier func() []string
	// MayReuse reports whether a sealed segment in one of those directories has the payloads that a log needs. Its hash does not
	// cover them. It must be set if Earlier is.
	MayReuse func(path, log string) bool
	// MakeRoom, if not nil, tries to make the given number of bytes available before a snapshot is received.
	MakeRoom func(size int64)
	// Merge, if not nil, assembles and syncs a log's sealed segment at path, after no node has sent an intact copy.
	Merge func(ctx context.Context, path, log string) error
	// Suspect, if not nil, verifies a local segment that is missing or has the wrong size, and arranges its repair.
	Suspect func(name string) error
	// Fold computes the state as of m in the new directory stateDir, by replaying the events in logDir onto a copy of
	// this node's state. It returns false if the state should be downloaded instead. If it is nil, the state is always
	// downloaded.
	Fold func(ctx context.Context, m *Manifest, logDir, stateDir string) (bool, error)
	// OnError, if not nil, is called once after a failed sync. The state of the disk is then unknown, and the process
	// must exit.
	OnError func(error)
	Logger  *slog.Logger // nil disables logging
}

// Store implements raft.SnapshotStore in a directory.
type Store struct {
	o      StoreOptions
	fs     vfs.FS
	images *Images
	log    *slog.Logger

	parallel int // number of files that Prepare downloads concurrently

	mu       sync.Mutex
	newest   *snapshotRef // guarded by mu, as are the fields below and snapshotRef.readers
	reading  map[*snapshotRef]bool
	prepared *prepared // result of the last successful Prepare, or nil
	number   uint64    // sequence number of the most recently created snapshot
	failed   error
	reported bool // OnError was called
}

// snapshotRef is a snapshot on disk: the newest one, or an older one that is still being read.
type snapshotRef struct {
	*folder
	readers int
}

var _ raft.SnapshotStore = (*Store)(nil)

// NewStore opens the directory o.Dir. It removes unfinished snapshots and all but the newest
// complete one.
func NewStore(o StoreOptions) (*Store, error) {
	if o.FS == nil || o.Images == nil || o.VerifySegment == nil {
		return nil, errors.New("snapshot store: FS, Images and VerifySegment are needed")
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{o: o, fs: o.FS, images: o.Images, log: o.Logger, parallel: fetchParallel, reading: make(map[*snapshotRef]bool)}
	if err := s.fs.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("snapshot store: %w", err)
	}
	complete, unfinished, err := scanFolders(s.fs, o.Dir)
	if err != nil {
		return nil, fmt.Errorf("snapshot store: %w", err)
	}
	for _, name := range unfinished {
		if err := s.fs.RemoveAll(s.fs.PathJoin(o.Dir, name)); err != nil {
			return nil, fmt.Errorf("snapshot store: remove %s: %w", name, err)
		}
	}
	for i, f := range complete {
		s.number = max(s.number, f.number)
		if i > 0 {
			if err := s.removeFolder(f); err != nil {
				return nil, fmt.Errorf("snapshot store: %w", err)
			}
		}
	}
	if len(complete) > 0 {
		s.newest = &snapshotRef{folder: complete[0]}
		if g := s.newest.manifest.Image; g != s.images.Current() {
			return nil, &CorruptError{s.newest.path, fmt.Sprintf("it is a snapshot of %s, but %s is current", g, s.images.Current())}
		}
	}
	return s, nil
}

// Create begins a snapshot. Nothing is on disk before the first Write. The first bytes tell the
// sink whether the snapshot is local or received.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if version != 1 {
		return nil, fmt.Errorf("create snapshot: version %d is unknown", version)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil {
		return nil, s.failed
	}
	return newSink(s, s.newFolderLocked(index, term, configuration, configurationIndex)), nil
}

// newFolderLocked allocates the ID, directory path and Raft metadata of a new snapshot. The caller must hold s.mu.
func (s *Store) newFolderLocked(index, term uint64, members raft.Configuration, membersIndex uint64) *folder {
	s.number++
	f := &folder{id: folderName(term, index, s.number), number: s.number}
	f.path = s.fs.PathJoin(s.o.Dir, f.id)
	f.meta = raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: f.id, Index: index, Term: term,
		Configuration: members.Clone(), ConfigurationIndex: membersIndex,
	}
	return f
}

// List returns the newest snapshot. Older ones are removed, at the latest when their last reader
// closes.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	meta, _, err := s.Newest()
	if err != nil || meta == nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, nil
}

// Newest returns the newest snapshot's metadata and manifest, or nil for both if there is no snapshot. The caller must
// not modify the manifest's slices.
func (s *Store) Newest() (*raft.SnapshotMeta, *Manifest, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil {
		return nil, nil, nil
	}
	manifest := *s.newest.manifest
	return s.newest.metaCopy(), &manifest, nil
}

func (f *folder) metaCopy() *raft.SnapshotMeta {
	meta := f.meta
	meta.Configuration = f.meta.Configuration.Clone()
	return &meta
}

// Open returns the full stream of a snapshot, exactly meta.Size bytes. The snapshot stays on disk until the reader is
// closed, even if a newer one is taken. Reads fail if installing another node's snapshot removes the segments.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	k := s.newest
	if k == nil || k.id != id {
		s.mu.Unlock()
		return nil, nil, fmt.Errorf("open snapshot %s: it is not the newest", id)
	}
	k.readers++
	s.mu.Unlock()
	r, err := s.newReader(k)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, errors.Join(err, s.release(k)))
	}
	return k.metaCopy(), r, nil
}

// PinnedBytes returns the checkpoint size of superseded snapshots that are kept only because they are still being read.
func (s *Store) PinnedBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	var n int64
	for k := range s.reading {
		n += k.stateSize()
	}
	return n
}

// release drops one reference to k, and deletes k if it is superseded and has no readers left.
func (s *Store) release(k *snapshotRef) error {
	s.mu.Lock()
	k.readers--
	last := k.readers == 0 && s.reading[k]
	if last {
		delete(s.reading, k)
	}
	s.mu.Unlock()
	if !last {
		return nil
	}
	return s.note(s.removeFolder(k.folder))
}

// commit makes the complete snapshot in tmp the newest one. If the rename or a later step fails, all files are left for
// recovery at the next startup.
func (s *Store) commit(f *folder, tmp string) error {
	old, err := s.putInPlace(f, tmp)
	if err != nil {
		return s.note(err)
	}
	s.log.Info("snapshot complete", "id", f.id, "image", f.manifest.Image,
		"index", f.manifest.Index, "position", f.manifest.Position, "bytes", f.meta.Size)
	if old != nil {
		if err := s.note(s.removeFolder(old.folder)); err != nil {
			// The new snapshot is valid. The next start removes the old one.
			s.log.Warn("superseded snapshot not removed", "id", old.id, "error", err)
		}
	}
	return nil
}

// putInPlace renames the snapshot to its final name. It returns the previous one if that can be
// removed now.
func (s *Store) putInPlace(f *folder, tmp string) (old *snapshotRef, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil {
		return nil, s.failed
	}
	// An install commits its snapshot before it updates CURRENT, so one of these two comparisons detects every install
	// that has superseded f.
	if imageNumber(f.manifest.Image) < imageNumber(s.images.Current()) ||
		s.newest != nil && s.newest.compare(f) > 0 {
		return nil, ErrSuperseded
	}
	if err := renameDurably(s.fs, tmp, f.path); err != nil {
		return nil, err
	}
	old, s.newest = s.newest, &snapshotRef{folder: f}
	if old != nil && old.readers > 0 {
		s.reading[old] = true
		old = nil
	}
	return old, nil
}

// removeFolder removes a snapshot after a newer one is durable. It renames the directory first, so
// that a directory without .tmp is always complete.
func (s *Store) removeFolder(f *folder) error {
	tmp := f.path + tmpSuffix
	if err := s.fs.Rename(f.path, tmp); err != nil {
		return fmt.Errorf("rename %s: %w", f.path, err)
	}
	if err := SyncDir(s.fs, s.o.Dir); err != nil {
		return err
	}
	if err := s.fs.RemoveAll(tmp); err != nil {
		return fmt.Errorf("remove %s: %w", tmp, err)
	}
	return nil
}

// note returns err. If err is a failed sync, it also marks the store as failed and calls OnError once.
func (s *Store) note(err error) error {
	if !isSyncError(err) {
		return err
	}
	s.mu.Lock()
	if s.failed == nil {
		s.failed = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	report := !s.reported && s.o.OnError != nil
	s.reported = true
	s.mu.Unlock()
	if report {
		s.o.OnError(err)
	}
	return err
}
