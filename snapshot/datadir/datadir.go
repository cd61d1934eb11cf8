// Package datadir creates, locks and validates a node's data directory. It checks that the directory is complete and
// belongs to the expected node and log.
//
// Creation is atomic: either all required files exist or none do (see DESIGN.md). A missing file causes an error that
// names it, never a silent fresh start. Only one process can open the directory at a time. A directory that requires a
// newer binary is rejected before its databases are opened. SetLogID and RaiseMinVersion are durable when they return
// nil.
//
// The package does not validate the contents of the Raft and log files; raft-boltdb, raft-wal and package snapshot do
// that.
//
// A command calls Open before it accesses any data, and Close last. A Dir is safe for concurrent use.
package datadir

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/nodeid"
	"cairn/snapshot"
)

// Options configures Open.
type Options struct {
	// ID is the node ID, in the format described by nodeid.Form. If it is empty, Open uses the stored ID, or generates
	// node-<8 hex digits> for a new directory.
	ID string
	// Version is the highest cluster version that this binary supports; zero means 1. Open rejects a directory that
	// requires a higher version.
	Version uint32
	// Build creates and closes raft/stable.db and an empty Raft log in raft/wal for a new data directory. The
	// subdirectories already exist. If Build is nil, the data directory must exist.
	Build func(dir string) error
}

// Dir is an open data directory.
type Dir struct {
	fs      vfs.FS
	path    string
	given   string // path before symbolic links were resolved
	version uint32
	lock    io.Closer

	unsynced atomic.Pointer[[]string] // directories that MovedAside could not sync; nil until it has found no data

	mu     sync.Mutex
	node   node                                      // contents of node.json; guarded by mu
	runs   runs                                      // contents of runs.json; guarded by mu
	notes  map[string][]byte                         // contents of the notes by file name; guarded by mu
	met    atomic.Pointer[map[string]nodeid.Meeting] // contents of met.json; copy-on-write under mu, so reads never wait for disk I/O
	failed error                                     // set if a write of node.json failed with an unknown outcome; guarded by mu
	closed bool                                      // guarded by mu
}

// Open locks the directory and checks that it is complete, has a known format and belongs to the
// node. If it does not exist or is empty, Open builds a new one.
func Open(fs vfs.FS, dir string, o Options) (*Dir, error) {
	if o.Version == 0 {
		o.Version = 1
	}
	if o.ID != "" && !nodeid.Valid(o.ID) {
		return nil, fmt.Errorf("node id %q is not %s", o.ID, nodeid.Form)
	}
	given := fs.PathJoin(dir) // without a trailing slash
	dir, err := Canonical(fs, dir)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	st, err := stateOf(fs, dir)
	if err != nil {
		return nil, err
	}
	if st == absent {
		if o.Build == nil {
			return nil, fmt.Errorf("data directory %s %w", dir, ErrMissing)
		}
		if err := snapshot.MakeDir(fs, dir, 0o700); err != nil {
			return nil, fmt.Errorf("make data directory: %w", err)
		}
	}
	lock, err := lockDir(fs, dir)
	if err != nil {
		return nil, inDir(dir, "data directory", err)
	}
	d := &Dir{fs: fs, path: dir, given: given, version: o.Version, lock: lock}
	if err := d.enter(o); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return d, nil
}

// enter initializes the directory or finishes an interrupted initialization, and then validates it. It re-reads the
// directory's state, because another process may have changed it before the lock was acquired.
func (d *Dir) enter(o Options) error {
	st, err := stateOf(d.fs, d.path)
	switch {
	case err != nil:
		return err
	case st == restoring:
		return &RestoringError{d.path}
	case st == ready:
		err = finishBuild(d.fs, d.path)
	case st == absent && o.Build == nil:
		return fmt.Errorf("data directory %s %w", d.path, ErrMissing)
	case st == absent:
		err = build(d.fs, d.path, o)
	}
	if err != nil {
		return inDir(d.path, "build data directory", err)
	}
	return d.check(o)
}

// check validates the data directory. It reads node.json first, because a newer format may require different files.
func (d *Dir) check(o Options) error {
	var err error
	if d.node, err = readNode(d.fs, d.path, o.Version); err != nil {
		return err
	}
	if err := checkParts(d.fs, d.path); err != nil {
		return err
	}
	if has := nodeid.Of(d.node.NodeID); o.ID != "" && o.ID != has {
		return &IdentityError{Dir: d.path, What: "node", Has: has, Asked: o.ID}
	}
	if err := d.readNotes(); err != nil {
		return err
	}
	return sweep(d.fs, d.path)
}

// inDir adds the directory path to err, unless the error type already includes it.
func inDir(dir, what string, err error) error {
	if errors.As(err, new(*MissingPartError)) || errors.As(err, new(*ForeignError)) {
		return err
	}
	return fmt.Errorf("%s %s: %w", what, dir, err)
}

// Server returns the Raft server ID stored in this directory (see package nodeid).
func (d *Dir) Server() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.node.NodeID
}

// LogID returns the id of the node's log, "" before it has one.
func (d *Dir) LogID() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.node.LogID
}

// MinVersion returns the cluster version that a binary must support to open the directory.
func (d *Dir) MinVersion() uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.node.MinVersion
}

// SetLogID durably stores the log ID. It returns an error if a different ID is stored, because event positions are
// meaningful only within one log.
func (d *Dir) SetLogID(id string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case !validLogID(id):
		return fmt.Errorf("log id %q: 1 to 128 printable ASCII characters are allowed", id)
	case d.failed == nil && id == d.node.LogID:
		return nil
	case d.node.LogID != "" && id != d.node.LogID:
		return &IdentityError{Dir: d.path, What: "log", Has: d.node.LogID, Asked: id}
	}
	n := d.node
	n.LogID = id
	return d.replaceLocked(n)
}

// ForgetLogID clears the stored log ID, so that the next startup adopts the ID of whichever log it finds. Call it
// before replacing the log, so that the directory stays valid whether a crash leaves the old log or the new one.
func (d *Dir) ForgetLogID() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.node
	n.LogID = ""
	return d.replaceLocked(n)
}

// RaiseMinVersion durably records that opening the directory requires a binary that supports cluster version v. It
// never lowers the version.
func (d *Dir) RaiseMinVersion(v uint32) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case v > d.version:
		return &VersionError{Dir: d.path, What: "cluster version", Needs: v, Knows: d.version}
	case d.failed == nil && v <= d.node.MinVersion:
		return nil
	}
	n := d.node
	n.MinVersion = max(n.MinVersion, v)
	return d.replaceLocked(n)
}

// replaceLocked atomically rewrites node.json. After an error the file holds either the old or the new contents, and
// all further writes fail. The caller must hold d.mu.
func (d *Dir) replaceLocked(n node) error {
	switch {
	case d.failed != nil:
		return d.failed
	case d.closed:
		return errors.New("data directory is closed")
	}
	// The copy comes first, so that a repair never restores contents that were already replaced.
	for _, name := range []string{nodeCopy, nodeFile} {
		if err := snapshot.ReplaceFile(d.fs, d.Path(name), encodeNode(n)); err != nil {
			d.failed = fmt.Errorf("write %s: %w", name, err)
			return d.failed
		}
	}
	d.node = n
	return nil
}

// Path returns a path in the directory.
func (d *Dir) Path(parts ...string) string {
	return d.fs.PathJoin(append([]string{d.path}, parts...)...)
}

// StableDB returns the file with Raft's term and vote.
func (d *Dir) StableDB() string { return d.Path("raft", "stable.db") }

// WAL returns the directory of the Raft log.
func (d *Dir) WAL() string { return d.Path("raft", "wal") }

// Snapshots returns the directory of Raft's snapshots.
func (d *Dir) Snapshots() string { return d.Path("raft", "snapshots") }

// Log returns the directory that holds the event log's images (gen-N directories).
func (d *Dir) Log() string { return d.Path("logs", "main") }

// Close unlocks the directory.
func (d *Dir) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil
	}
	d.closed = true
	if err := d.lock.Close(); err != nil {
		return fmt.Errorf("unlock data directory %s: %w", d.path, err)
	}
	return nil
}
