package fsm

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/fsm/index"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// Describe returns the manifest of a snapshot of the current image, and creates the checkpoint of
// the state for it. Nothing else may have the log or the state open. It is for data directories
// that were created or changed without a running machine.
func Describe(fs vfs.FS, generations *snapshot.Images) (*snapshot.Manifest, error) {
	x, saved, err := index.Open(index.Options{FS: fs, Dir: generations.StateDir()})
	if err != nil {
		return nil, err
	}
	name := snapshot.StateName(saved.Index)
	st, err := decodeState(saved.Index, saved.Position, saved.Extra)
	if err == nil {
		err = x.Checkpoint(fs.PathJoin(generations.Dir(), name))
	}
	if err = errors.Join(err, x.Close()); err != nil {
		return nil, err
	}
	if err := copyDeletionCheckpoint(fs, generations.Dir(), fs.PathJoin(generations.Dir(), name), st.version); err != nil {
		return nil, err
	}
	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: generations.LogDir(), Through: saved.Position})
	if err != nil {
		return nil, err
	}
	m := &snapshot.Manifest{
		LogID: st.logID, Version: st.version, Image: generations.Current(), Index: saved.Index, Position: saved.Position, State: name,
		Segments: manifestSegments(log.Sealed(saved.Position)),
	}
	m.Active.Name, m.Active.Size, err = log.ActiveAt(saved.Position)
	return m, errors.Join(err, log.Close())
}
