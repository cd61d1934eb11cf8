package snapshot

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// finishLocal completes a snapshot taken on this node by moving the state machine's Pebble checkpoint into the snapshot
// directory.
func (s *Store) finishLocal(f *folder, draft *Manifest) error {
	err := s.moveLocal(f, draft)
	if err != nil && !errors.Is(err, ErrSuperseded) && draft.Image != s.images.Current() {
		// A concurrent snapshot install may have caused the error by removing the files.
		return fmt.Errorf("%w: %w", ErrSuperseded, err)
	}
	return err
}

func (s *Store) moveLocal(f *folder, draft *Manifest) error {
	if draft.Image != s.images.Current() {
		return ErrSuperseded
	}
	m, err := s.describe(draft, s.knownState(draft.Image))
	if err != nil {
		return err
	}
	if err := f.setManifest(m); err != nil {
		return err
	}
	tmp := f.path + tmpSuffix
	if err := s.fs.MkdirAll(tmp, 0o700); err != nil {
		return fmt.Errorf("make %s: %w", tmp, err)
	}
	checkpoint := s.checkpointDir(m)
	if err := s.fs.Rename(checkpoint, s.fs.PathJoin(tmp, stateName)); err != nil {
		return fmt.Errorf("move %s: %w", checkpoint, err)
	}
	// The rename's source directory need not be synced. If the checkpoint's old name reappears after a crash, startup
	// removes it.
	if err := f.write(s.fs, tmp); err != nil {
		return err
	}
	return s.commit(f, tmp)
}

// setManifest sets the manifest of a snapshot that is being made.
func (f *folder) setManifest(m *Manifest) error {
	f.manifest = m
	f.encoded = encodeManifest(m)
	if len(f.encoded) > MaxManifest {
		return fmt.Errorf("manifest of %d bytes is larger than %d", len(f.encoded), MaxManifest)
	}
	f.meta.Size = f.streamSize()
	return nil
}

func (s *Store) checkpointDir(m *Manifest) string {
	return s.fs.PathJoin(s.images.Path(m.Image), m.State)
}

// describe completes a draft manifest with the hash of the active segment's prefix and the list of checkpoint files. It
// also syncs the checkpoint.
func (s *Store) describe(draft *Manifest, known knownState) (*Manifest, error) {
	m := *draft
	logDir := s.fs.PathJoin(s.images.Path(m.Image), logName)
	if m.Active.Name != "" {
		var err error
		m.Active.Hash, err = hashPrefix(s.fs, s.fs.PathJoin(logDir, m.Active.Name), m.Active.Size, false)
		if err != nil {
			return nil, err
		}
	}
	var err error
	m.StateFiles, err = s.describeState(s.checkpointDir(&m), known)
	if err != nil {
		return nil, err
	}
	for _, p := range m.files(s.fs, logDir, "")[:len(m.Segments)] {
		if err := checkSize(s.fs, p); err != nil {
			if s.o.Suspect != nil {
				err = errors.Join(err, s.o.Suspect(s.fs.PathBase(p.path)))
			}
			return nil, err
		}
	}
	return &m, m.Check()
}

// describeState lists, hashes and syncs the files of a Pebble checkpoint. It reuses the previous snapshot's hashes for
// unchanged sstables, so its cost is proportional to the new data.
func (s *Store) describeState(dir string, known knownState) ([]File, error) {
	names, err := list(s.fs, dir)
	if err != nil {
		return nil, err
	}
	files := make([]File, 0, len(names))
	for _, name := range names {
		path := s.fs.PathJoin(dir, name)
		st, err := s.fs.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("stat %s: %w", path, err)
		}
		if st.IsDir() {
			return nil, &CorruptError{path, "it is a folder inside a checkpoint"}
		}
		f := File{Name: name, Size: st.Size()}
		f.Hash = known.hash(s.fs, st)
		if f.Hash != "" {
			files = append(files, f)
			continue
		}
		f.Hash, err = hashPrefix(s.fs, path, f.Size, true)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, SyncDir(s.fs, dir)
}

// knownState holds the hashes of the newest snapshot's sstables, for reuse by the next snapshot.
type knownState struct {
	dir   string
	files map[string]File
}

// knownState returns the newest snapshot's sstable hashes, or the zero value if that snapshot belongs to a different
// image.
func (s *Store) knownState(image string) knownState {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil || s.newest.manifest.Image != image {
		return knownState{}
	}
	known := knownState{s.fs.PathJoin(s.newest.path, stateName), make(map[string]File)}
	for _, f := range s.newest.manifest.StateFiles {
		if immutable(f.Name) {
			known.files[f.Name] = f
		}
	}
	return known
}

// hash returns the previous snapshot's hash for a checkpoint file, or "" if the file must be hashed. It compares
// modification times: hard links share one, whereas a file with the same name and size in a rebuilt database does not.
func (k knownState) hash(fs vfs.FS, st vfs.FileInfo) string {
	f, ok := k.files[st.Name()]
	if !ok || f.Size != st.Size() {
		return ""
	}
	previous, err := fs.Stat(fs.PathJoin(k.dir, f.Name))
	if err != nil || previous.Size() != f.Size || !previous.ModTime().Equal(st.ModTime()) {
		return ""
	}
	return f.Hash
}

// immutable reports whether a Pebble file never changes and can therefore be hard-linked, which is true for sstables
// and blob files. WALs, manifests and markers must be copied, as in Pebble's own checkpoints.
func immutable(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
}
