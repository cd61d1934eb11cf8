package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// tailFS wraps raft-wal's file system to detect external deletion or replacement of the active log file. Writes to such
// a file would still succeed, but would be lost at the next restart.
type tailFS struct {
	types.VFS

	mu   sync.Mutex
	path string      // guarded by mu; path of the active file, or "" if there is none
	file fs.FileInfo // guarded by mu
}

func (t *tailFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := t.VFS.Create(dir, name, size)
	if err == nil {
		t.note(filepath.Join(dir, name))
	}
	return f, err
}

func (t *tailFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := t.VFS.OpenWriter(dir, name)
	if err == nil {
		t.note(filepath.Join(dir, name))
	}
	return f, err
}

func (t *tailFS) Delete(dir, name string) error {
	t.mu.Lock()
	if t.path == filepath.Join(dir, name) {
		t.path = ""
	}
	t.mu.Unlock()
	return t.VFS.Delete(dir, name)
}

func (t *tailFS) note(path string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.path = ""
	if file, err := os.Stat(path); err == nil { // a file for which Stat fails is not monitored
		t.path, t.file = path, file
	}
}

// lost returns the path of the active file if it was deleted or replaced, and "" otherwise.
func (t *tailFS) lost() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.path == "" {
		return ""
	}

	file, err := os.Stat(t.path)
	deleted := errors.Is(err, fs.ErrNotExist)
	replaced := err == nil && !os.SameFile(file, t.file)
	if deleted || replaced {
		return t.path
	}
	return ""
}

// LostFile returns the path of the active Raft log file if it was deleted or replaced externally, and "" otherwise.
func (s *Stores) LostFile() string { return s.tail.lost() }
