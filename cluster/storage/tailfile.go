package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// tailFS is a file system of Raft's log that remembers the file to which entries are written. Writes to an open file still
// succeed after somebody has removed or replaced it, and nobody would find them again.
type tailFS struct {
	types.VFS

	mu   sync.Mutex
	path string      // under mu; "" = there is no such file
	file fs.FileInfo // under mu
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
	if file, err := os.Stat(path); err == nil { // otherwise it can't be watched
		t.path, t.file = path, file
	}
}

// lost returns the path of the file if it was removed or replaced, otherwise "".
func (t *tailFS) lost() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.path == "" {
		return ""
	}
	if file, err := os.Stat(t.path); errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(file, t.file) {
		return t.path
	}
	return ""
}

// LostFile returns the path of the file to which entries are written, if somebody has removed or replaced it. Otherwise it returns "".
func (s *Stores) LostFile() string { return s.tail.lost() }
