package snapshot

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Directory names used while state/ is rebuilt. state.new is incomplete, and startup removes it. state.rebuilt is
// complete, and startup renames it to state/.
const (
	newStateName     = "state.new"
	rebuiltStateName = "state.rebuilt"
)

// NewStateDir returns the directory in which a new state is built for ReplaceState. OpenImages
// removes it.
func (g *Images) NewStateDir() string { return g.fs.PathJoin(g.Dir(), newStateName) }

// ReplaceState atomically replaces the current Pebble database with the complete one in NewStateDir. Both must be
// closed. After a crash, OpenImages finds either the old or the new database. Once ReplaceState has returned nil, it
// finds the new one.
func (g *Images) ReplaceState() error {
	if err := SyncTree(g.fs, g.NewStateDir()); err != nil {
		return fmt.Errorf("replace the state: %w", err)
	}
	if err := renameDurably(g.fs, g.NewStateDir(), g.fs.PathJoin(g.Dir(), rebuiltStateName)); err != nil {
		return fmt.Errorf("replace the state: %w", err)
	}
	if err := recoverState(g.fs, g.Dir()); err != nil {
		return fmt.Errorf("replace the state: %w", err)
	}
	return nil
}

// recoverState completes an interrupted ReplaceState, or removes an unfinished new state. The old
// state is removed durably before the new one gets its name, so a crash can't leave a mixture.
func recoverState(fs vfs.FS, dir string) error {
	if err := fs.RemoveAll(fs.PathJoin(dir, newStateName)); err != nil {
		return fmt.Errorf("remove %s: %w", newStateName, err)
	}
	rebuilt, state := fs.PathJoin(dir, rebuiltStateName), fs.PathJoin(dir, stateName)
	if _, err := fs.Stat(rebuilt); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("stat %s: %w", rebuilt, err)
	}
	if err := fs.RemoveAll(state); err != nil {
		return fmt.Errorf("remove %s: %w", state, err)
	}
	if err := SyncDir(fs, dir); err != nil {
		return err
	}
	return renameDurably(fs, rebuilt, state)
}
