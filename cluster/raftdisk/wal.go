package raftdisk

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/types"

	"cairn/snapshot"
)

// fileList is raft-wal's list of its files.
type fileList struct{ file File }

func (l fileList) Load(string) (types.PersistentState, error) {
	var state types.PersistentState
	err := l.file.Load(&state)
	return state, err
}

func (l fileList) CommitState(state types.PersistentState) error { return l.file.Save(state) }

func (fileList) Close() error { return nil }

// GetStable is not used, because the stable store is another file.
func (fileList) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// SetStable is not used either.
func (fileList) SetStable(_, _ []byte) error { return errors.ErrUnsupported }

// walFS gives raft-wal this file system with the guarantees that it expects: a new file has its
// full length, and its first sync also syncs the directory.
type walFS struct{ fs vfs.FS }

func (w walFS) ListDir(dir string) ([]string, error) { return w.fs.List(dir) }

func (w walFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	path := w.fs.PathJoin(dir, name)
	if _, err := w.fs.Stat(path); err == nil {
		return nil, fmt.Errorf("create %s: %w", path, fs.ErrExist)
	}
	f, err := w.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	if _, err := f.WriteAt(make([]byte, size), 0); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &newWALFile{File: f, fs: w.fs, dir: dir}, nil
}

func (w walFS) Delete(dir, name string) error {
	if err := w.fs.Remove(w.fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return snapshot.SyncDir(w.fs, dir)
}

func (w walFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	return w.fs.Open(w.fs.PathJoin(dir, name))
}

func (w walFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	path := w.fs.PathJoin(dir, name)
	if _, err := w.fs.Stat(path); err != nil {
		return nil, err
	}
	return w.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
}

type newWALFile struct {
	vfs.File
	fs   vfs.FS
	dir  string
	once sync.Once
}

func (f *newWALFile) Sync() error {
	err := f.File.Sync()
	f.once.Do(func() { err = errors.Join(err, snapshot.SyncDir(f.fs, f.dir)) })
	return err
}
