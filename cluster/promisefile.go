package cluster

import (
	"errors"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/jsonsum"
	"cairn/snapshot"
)

// PromiseFile is a file-backed membership.PromiseStore. It adds a checksum to a JSON object.
type PromiseFile struct {
	FS   vfs.FS
	Path string
}

// Load returns what Save has written last, nil if there is no file.
func (f PromiseFile) Load() ([]byte, error) {
	r, err := f.FS.Open(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(r)
	if b = jsonsum.Check(b); b == nil && err == nil {
		err = errors.New(f.Path + " does not match its checksum")
	}
	return b, errors.Join(err, r.Close())
}

// Save replaces the file, or removes it if b is nil. The directory is synced in either case, so that
// a promise can neither vanish nor come back after a crash.
func (f PromiseFile) Save(b []byte) error {
	if b != nil {
		return snapshot.ReplaceFile(f.FS, f.Path, jsonsum.Add(b))
	}
	if err := f.FS.Remove(f.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return snapshot.SyncDir(f.FS, f.FS.PathDir(f.Path))
}
