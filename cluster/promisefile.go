package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/jsonsum"
	"cairn/snapshot"
)

var errChecksum = errors.New("does not match its checksum")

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
	b = jsonsum.Check(b)
	if b == nil && err == nil {
		err = fmt.Errorf("%s %w", f.Path, errChecksum)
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

// discardCorruptPromise deletes a corrupt bootstrap promise. A node without Raft entries is then like one with a new disk,
// and any other needs only the promised log ID. A coordinator that crashed before it recorded that ID keeps the file and
// does not start, because it would give the log another ID than its peers expect.
func (n *Node) discardCorruptPromise() error {
	b, err := n.cfg.Promise.Load()
	malformed := err == nil && b != nil && !json.Valid(b)
	if !malformed && !errors.Is(err, errChecksum) {
		return nil // the membership reports other errors
	}
	last, err := n.log.LastIndex()
	if err != nil {
		return err
	}
	if last > 0 && n.cfg.Memory.LogID() == "" {
		return nil
	}

	n.stores.Corrected++
	n.logger.Warn("repaired corrupt data at startup", "part", "raft/pledge.json", "cause", "the contents are corrupt and were discarded")
	return n.cfg.Promise.Save(nil)
}
