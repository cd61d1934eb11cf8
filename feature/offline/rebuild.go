package offline

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/fsm"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Progress is the progress of an operation.
type Progress struct {
	Stage       string // human-readable description of the current step
	Done, Total uint64 // measured in Unit; Total is 0 if unknown
	Unit        string // "bytes", "events", "records", "files" or "entries"
	Scratch     string // a temporary directory that Salvage has just created, or ""
}

// RebuildOptions are the options of Rebuild.
type RebuildOptions struct {
	FS       vfs.FS
	Dir      string         // the data directory of a node
	Progress func(Progress) // called regularly on the caller's goroutine; may be nil
	Agreed   bool           // fail unless the result is certain to equal the other nodes' state
}

// Rebuilt is the result of Rebuild.
type Rebuilt struct {
	Index    uint64 `json:"index"`    // Raft index of the last command in the state
	Position uint64 `json:"position"` // position of the last event in the state
	LogID    string `json:"log_id"`   // "" if the log does not exist yet
	Version  uint32 `json:"cluster_version"`
}

// Rebuild builds a node's state from its log, up to the position in the SAVEPOINT file, and replaces the old state,
// which may be missing. It needs disk space for both. Events after the savepoint are left for the next startup to
// truncate, as after any crash.
//
// The log must be intact up to the savepoint; otherwise Rebuild returns an *eventlog.CorruptError. An error or crash
// before the new state is complete and durable leaves the node unchanged.
func Rebuild(ctx context.Context, o RebuildOptions) (r Rebuilt, err error) {
	d, err := datadir.Open(o.FS, o.Dir, datadir.Options{Version: fsm.SupportedVersion})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	images, err := snapshot.OpenImages(o.FS, d.Log(), d.Snapshots())
	if err != nil {
		return r, err
	}
	r.Index, r.Position, err = savepoint(o.FS, d, images)
	if err != nil {
		return r, err
	}
	fold := fsm.FoldOptions{
		FS: o.FS, LogDir: images.LogDir(), StateDir: images.NewStateDir(),
		Index: r.Index, Position: r.Position, Agreed: o.Agreed,
	}
	if o.Progress != nil {
		fold.Progress = func(position uint64) {
			o.Progress(Progress{Stage: "rebuilding the state", Done: position, Total: r.Position, Unit: "events"})
		}
	}
	folded, err := fsm.Fold(ctx, fold)
	bothHaveIDs := err == nil && d.LogID() != "" && folded.LogID != ""
	if bothHaveIDs && folded.LogID != d.LogID() {
		err = &datadir.IdentityError{Dir: o.Dir, What: "log", Has: d.LogID(), Asked: folded.LogID}
	}
	if err != nil {
		// The next startup would remove the partial state, but a full disk needs the space now.
		return r, errors.Join(fmt.Errorf("rebuild the state: %w", err), o.FS.RemoveAll(images.NewStateDir()))
	}
	r.LogID, r.Version = folded.LogID, folded.Version
	return r, images.ReplaceState()
}

// savepoint returns the Raft index and event position in the SAVEPOINT file. A missing file is an error if there is a
// snapshot, because every snapshot implies a savepoint.
func savepoint(fs vfs.FS, d *datadir.Dir, g *snapshot.Images) (index, position uint64, err error) {
	index, position, err = snapshot.ReadSavepoint(fs, g.Dir())
	if !errors.Is(err, os.ErrNotExist) {
		return index, position, err
	}
	found, err := snapshot.Inspect(fs, d.Log(), d.Snapshots())
	if err == nil && found.Manifest != nil && found.Manifest.Index > 0 {
		err = &snapshot.CorruptError{File: g.Dir(), Reason: "its SAVEPOINT is missing, but there is a snapshot; if other nodes have the log, " + datadir.MoveAside + " and start this node again"}
	}
	return 0, 0, err
}
