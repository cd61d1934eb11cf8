package snapshot

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// Found describes where a log's data and newest snapshot are on disk, before crash recovery has run.
type Found struct {
	Image    string // the gen-N directory that the next startup will use
	LogDir   string
	StateDir string
	Snapshot string // directory of the newest snapshot, or "" if there is none
	Meta     raft.SnapshotMeta
	Manifest *Manifest // nil without a snapshot
}

// Inspect finds what OpenImages would open, without changing anything. It reads CURRENT and the
// manifests, not the files that they list.
func Inspect(fs vfs.FS, dir, snapshots string) (Found, error) {
	current, err := readCurrent(fs, dir)
	if err != nil {
		return Found{}, err
	}
	newest, err := newestFolder(fs, snapshots)
	if err != nil {
		return Found{}, err
	}
	var f Found
	if newest != nil {
		f.Snapshot = newest.path
		f.Meta = newest.meta
		f.Manifest = newest.manifest
		if current, err = nextImage(current, newest); err != nil {
			return Found{}, err
		}
	}
	f.setImage(fs, fs.PathJoin(dir, current))
	return f, nil
}

func (f *Found) setImage(fs vfs.FS, image string) {
	f.Image = image
	f.LogDir = fs.PathJoin(f.Image, logName)
	f.StateDir = fs.PathJoin(f.Image, stateName)
	if rebuilt := fs.PathJoin(f.Image, rebuiltStateName); exists(fs, rebuilt) {
		f.StateDir = rebuilt
	}
}

func exists(fs vfs.FS, path string) bool {
	_, err := fs.Stat(path)
	return !errors.Is(err, os.ErrNotExist)
}

// VerifyFile checks that the first f.Size bytes of a file match f.Hash and, if whole is true, that the file is no
// longer. It returns a *CorruptError on a mismatch.
func VerifyFile(fs vfs.FS, path string, f File, whole bool) error {
	st, err := fs.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return &CorruptError{path, "it is missing"}
	}
	if err != nil {
		return fmt.Errorf("stat %s: %w", path, err)
	}
	if whole && st.Size() != f.Size {
		return &CorruptError{path, fmt.Sprintf("it has %d bytes, but the snapshot manifest lists %d", st.Size(), f.Size)}
	}
	switch hash, err := hashPrefix(fs, path, f.Size, false); {
	case err != nil:
		return err
	case hash != f.Hash:
		return &CorruptError{path, "its hash does not match the snapshot manifest"}
	}
	return nil
}

// VerifyState compares the newest snapshot's state files with their hashes, reading through fs. It returns a
// *CorruptError for the first mismatch, and whether that file is a hard link to one of the current state. It does not
// pin the snapshot, because that would delay erasures.
func (s *Store) VerifyState(fs vfs.FS) (live bool, err error) {
	_, m, err := s.Newest()
	if m == nil {
		return false, err
	}
	for _, f := range m.StateFiles {
		meta, now, _ := s.Newest()
		if !slices.Contains(now.StateFiles, f) {
			continue
		}
		err := f.Verify(fs, fs.PathJoin(s.o.Dir, meta.ID, stateName, f.Name))
		if errors.Is(err, os.ErrNotExist) {
			if newest, _, _ := s.Newest(); newest.ID == meta.ID {
				return false, &CorruptError{f.Name, "it is missing"}
			}
		} else if err != nil {
			st, missing := s.fs.Stat(fs.PathJoin(s.images.StateDir(), f.Name))
			return missing == nil && s.knownState(now.Image).hash(s.fs, st) == f.Hash, err
		}
	}
	return false, nil
}
