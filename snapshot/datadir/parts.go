package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/abspath"
)

// parts lists the required files and subdirectories of a data directory. node.json is checked separately, by readNode.
var parts = []struct {
	path   string // slash-separated path relative to the data directory
	folder bool
}{
	{"raft", true},
	{"raft/stable.db", false},
	{"raft/wal", true},
	{"raft/wal/wal-meta.db", false}, // required because raft-wal would silently create an empty log without it
	{"raft/snapshots", true},
	{"logs/main", true},
	{"logs/main/CURRENT", false},
}

// checkParts returns a *MissingPartError for the first required file or subdirectory that is missing.
func checkParts(fs vfs.FS, dir string) error {
	for _, p := range parts {
		if err := checkPart(fs, dir, p.path, p.folder); err != nil {
			return err
		}
	}
	return nil
}

func checkPart(fs vfs.FS, dir, part string, folder bool) error {
	st, err := fs.Stat(fs.PathJoin(dir, part))
	if errors.Is(err, os.ErrNotExist) || err == nil && st.IsDir() != folder {
		return &MissingPartError{dir, part}
	}
	if err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	return nil
}

const lockFile = "lock"

// lockDir acquires the directory's lock file. It returns ErrInUse if the lock is already held.
func lockDir(fs vfs.FS, dir string) (io.Closer, error) {
	lock, held, err := Lock(fs, fs.PathJoin(dir, lockFile))
	if held {
		return nil, fmt.Errorf("%w (%w)", ErrInUse, err)
	}
	return lock, err
}

// Lock locks a file. held is true if the error means that another process holds the lock. Other
// errors mean that the file can't be written, because the disk is read-only or full, or that the
// file system has no locks.
func Lock(fs vfs.FS, path string) (lock io.Closer, held bool, err error) {
	if lock, err = fs.Lock(path); err == nil {
		return lock, false, nil
	}
	for _, other := range []error{errors.ErrUnsupported, syscall.ENOLCK, syscall.EINVAL, syscall.EIO} {
		if errors.Is(err, other) {
			return nil, false, fmt.Errorf("%s can't be locked: %w", path, err)
		}
	}
	return nil, !errors.As(err, new(*os.PathError)), fmt.Errorf("lock: %w", err)
}

// Abs returns the absolute path of a data directory on disk. If a node has used the location at which earlier releases looked, it
// stays there, even while its data is damaged or moved aside. See [abspath.OfStored].
func Abs(dir string) (string, error) {
	return abspath.OfStored(dir, func(path string) bool {
		names, err := vfs.Default.List(path)
		isOwn := func(name string) bool { return name == nodeFile || name == lockFile || name == "raft" }
		return errors.Is(err, os.ErrPermission) || slices.ContainsFunc(names, isOwn) || len(EarlierLogDirs(vfs.Default, path)) > 0
	})
}

// Canonical returns a canonical path for dir, because locks within a process are compared by path. It resolves symbolic
// links, so that a rename affects the directory and not a link to it.
func Canonical(fs vfs.FS, dir string) (string, error) {
	if vfs.Root(fs) != vfs.Default {
		return dir, nil
	}
	abs, err := Abs(dir)
	if err != nil {
		return "", err
	}
	real, err := filepath.EvalSymlinks(abs)
	if err == nil {
		return real, nil
	}
	parent, perr := filepath.EvalSymlinks(filepath.Dir(abs))
	if perr != nil {
		return abs, nil
	}
	abs = filepath.Join(parent, filepath.Base(abs))
	target, lerr := os.Readlink(abs)
	if lerr != nil || !errors.Is(err, os.ErrNotExist) {
		return abs, nil
	}
	if !filepath.IsAbs(target) { // a dangling symlink's relative target is resolved against the link's directory
		target = filepath.Join(parent, target)
	}
	return Canonical(fs, target)
}

// readFile reads at most limit+1 bytes of a file, so a result longer than limit means that the file is too large.
func readFile(fs vfs.FS, path string, limit int64) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit+1))
}
