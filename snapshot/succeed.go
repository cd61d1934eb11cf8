package snapshot

import (
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// 'cairn recover' turns a stopped node's data into a log with a new ID. The new data is staged as the next image (gen-N
// directory) and is committed by one rename, like a received snapshot.

// stateLock is Pebble's lock file.
const stateLock = "LOCK"

// Staged returns an Images that treats the staged image as current, so that callers can open and populate it.
func (g *Images) Staged(image string) *Images {
	return &Images{fs: g.fs, dir: g.dir, current: image}
}

// CloneState clones the Pebble database in from. Changes to the clone do not affect the original, which must not be open.
func CloneState(fs vfs.FS, from, to string) error {
	names, err := list(fs, from)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == stateLock })
	return shareState(fs, from, to, names)
}

// Succeed commits a staged image, described by draft, as a snapshot with the given Raft term and membership. The node
// starts from that snapshot next time. No file in the image may be open. A crash leaves either the old or the new image
// current. After an error, the outcome is unknown until OpenImages runs again.
func (s *Store) Succeed(draft *Manifest, term uint64, members raft.Configuration) error {
	_, before, err := s.Newest()
	if err != nil {
		return err
	}
	var known knownState // reusable sstable hashes from the previous snapshot
	if before != nil {
		known = s.knownState(before.Image)
	}
	m, err := s.describe(draft, known)
	if err != nil {
		return err
	}
	in := &install{store: s, fs: s.fs, manifest: m, image: m.Image, dir: s.images.Path(m.Image)}
	state := s.fs.PathJoin(in.dir, stateName)
	if err := s.fs.RemoveAll(state); err != nil {
		return fmt.Errorf("remove %s: %w", state, err)
	}
	if err := s.fs.Rename(s.checkpointDir(m), state); err != nil {
		return fmt.Errorf("put the checkpoint in place: %w", err)
	}
	s.mu.Lock()
	f := s.newFolderLocked(m.Index, term, members, m.Index)
	s.mu.Unlock()
	return s.finishInstall(f, in)
}
