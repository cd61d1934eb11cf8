package datadir

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/snapshot"
)

// Site is the target directory of a restore. It stays locked until Close, so that no node can start in it during the
// restore.
type Site struct {
	fs   vfs.FS
	path string
	lock io.Closer
	// Made is true if Reserve created the directory.
	Made bool
}

// ErrTaken means that the restore target already holds a data directory or unrelated files.
var ErrTaken = errors.New("is not empty")

// Reserve locks dir as the target of a restore, creating it if necessary. It removes the remains of an earlier restore,
// except the downloads in Site.Copied, and the files of a node that never had a log. dir must come from Canonical.
//
// hasCommands reports whether the Raft log in a directory may have commands, which such a node has stored but not yet applied.
func Reserve(fs vfs.FS, dir string, hasCommands func(wal string) bool) (*Site, error) {
	free := func() error {
		st, err := stateOf(fs, dir)
		mayHaveEvents := st == ready || st == begun && (!withoutLog(fs, dir) || hasCommands(fs.PathJoin(dir, "raft", "wal")))
		if errors.As(err, new(*ForeignError)) || err == nil && mayHaveEvents {
			return fmt.Errorf("%s %w", dir, ErrTaken)
		}
		return err
	}
	if err := free(); err != nil {
		return nil, err
	}
	_, missing := fs.Stat(dir)
	if err := snapshot.MakeDir(fs, dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := lockDir(fs, dir)
	if err != nil {
		return nil, inDir(dir, "data directory", err)
	}
	s := &Site{fs: fs, path: dir, lock: lock, Made: errors.Is(missing, os.ErrNotExist)}
	if err = free(); err == nil {
		err = errors.Join(s.clear(), s.removeNode())
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return s, nil
}

// withoutLog reports whether dir belongs to a node that never joined a cluster, for example because its service started
// on an empty disk. It returns false on any read error.
func withoutLog(fs vfs.FS, dir string) bool {
	n, err := readNode(fs, dir, math.MaxUint32)
	if err != nil || n.LogID != "" {
		return false
	}
	names, err := fs.List(dir)
	if err != nil || slices.ContainsFunc(names, func(name string) bool { return !fromSystem(name) && !ofNode(name) }) {
		return false
	}
	return !hasSegment(fs, fs.PathJoin(dir, "logs"))
}

// nodeParts lists a node's files and directories, except the lock file, in deletion order. node.json is last, because a
// directory that has the others without it counts as corrupt.
var nodeParts = []string{"raft", "logs", "ballast", runsFile, metFile, upgradeFile, signerFile, archiveFile, nodeFile}

// ofNode reports whether name is one that a node or a restore creates in a data directory.
func ofNode(name string) bool {
	return slices.Contains(nodeParts, strings.TrimSuffix(name, ".tmp")) || slices.Contains([]string{lockFile, buildingName, restoringName, readyName}, name)
}

// hasSegment reports whether the tree at path may contain a log segment. It returns true on read errors.
func hasSegment(fs vfs.FS, path string) bool {
	st, err := fs.Stat(path)
	if err != nil || !st.IsDir() {
		return !errors.Is(err, os.ErrNotExist) && (err != nil || strings.HasSuffix(path, ".seg"))
	}
	names, err := fs.List(path)
	return err != nil || slices.ContainsFunc(names, func(name string) bool { return hasSegment(fs, fs.PathJoin(path, name)) })
}

// removeNode deletes the files of a node that never had a log, if there are any. If it is interrupted, withoutLog is
// still true for the directory, so it can be retried.
func (s *Site) removeNode() error {
	if _, err := s.fs.Stat(s.fs.PathJoin(s.path, nodeFile)); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range nodeParts {
		path := s.fs.PathJoin(s.path, name)
		if err := errors.Join(s.fs.RemoveAll(path+".tmp"), s.fs.RemoveAll(path), snapshot.SyncDir(s.fs, s.path)); err != nil {
			return err
		}
	}
	return nil
}

// Staged returns the staging directory into which the restore writes.
func (s *Site) Staged() string { return s.fs.PathJoin(s.path, restoringName) }

// Copied returns the directory for downloads, which a later restore can reuse if this one is interrupted. The caller
// must create it.
func (s *Site) Copied() string { return s.fs.PathJoin(s.Staged(), copiedName) }

// clear empties the staging directory, except for the downloads in Copied.
func (s *Site) clear() error {
	names, err := s.fs.List(s.Staged())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		if name != copiedName {
			err = errors.Join(err, s.fs.RemoveAll(s.fs.PathJoin(s.Staged(), name)))
		}
	}
	return err
}

// Lock returns the path of the lock file.
func (s *Site) Lock() string { return s.fs.PathJoin(s.path, lockFile) }

// Place moves the staged data, which must be complete and durable, into the data directory. After an error, the move
// may or may not have taken effect.
func (s *Site) Place() error {
	err := s.fs.RemoveAll(s.Copied())
	if err == nil {
		err = activate(s.fs, s.path, s.Staged())
	}
	if err == nil {
		err = sweep(s.fs, s.path)
	}
	if err != nil {
		return fmt.Errorf("put %s in place: %w", s.path, err)
	}
	return nil
}

// Abandon removes everything that the restore created and unlocks the directory.
func (s *Site) Abandon() error {
	err := s.fs.RemoveAll(s.Staged())
	names, err2 := s.fs.List(s.path)
	if s.Made && len(names) == 1 { // only the lock file remains
		err2 = s.fs.RemoveAll(s.path)
	}
	return errors.Join(err, err2, s.lock.Close())
}

// Pause removes the staged data, except the downloads in Copied, and unlocks the directory. The staging directory
// remains, so a node refuses to start there.
func (s *Site) Pause() error { return errors.Join(s.clear(), s.lock.Close()) }

// Close unlocks the directory.
func (s *Site) Close() error { return s.lock.Close() }
