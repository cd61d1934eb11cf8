package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"

	"cairn/fsm"
)

// Log cleanup jobs sometimes delete *.log files, among them the write-ahead log of the state. Pebble keeps writing to the
// open file, so only a snapshot, which copies it by name, notices. Every snapshot then fails, which stops compaction and
// erasures. The node therefore restarts, which creates a new file and rebuilds the state if that has lost anything.

// watchedMachine is a state machine whose failed snapshots are reported to onFailure.
type watchedMachine struct {
	*fsm.Machine
	onFailure func(error)
}

// Snapshot implements raft.FSM.
func (m watchedMachine) Snapshot() (raft.FSMSnapshot, error) {
	s, err := m.Machine.Snapshot()
	if err != nil {
		return nil, err
	}
	return watchedSnapshot{s, m.onFailure}, nil
}

type watchedSnapshot struct {
	raft.FSMSnapshot
	onFailure func(error)
}

// Persist implements raft.FSMSnapshot.
func (s watchedSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.FSMSnapshot.Persist(sink)
	if err != nil {
		s.onFailure(err)
	}
	return err
}

// restartIfWALIsLost restarts the node if a snapshot has failed because the state's write-ahead log was deleted.
func (n *Node) restartIfWALIsLost(err error) {
	missing, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(missing, fs.ErrNotExist) {
		return
	}
	// A snapshot install removes the files of the previous image, which is no loss.
	state := n.options.FS.PathJoin(n.dir.Log(), n.store.Image(), "state")
	if filepath.Ext(missing.Path) == ".log" && n.options.FS.PathDir(missing.Path) == state {
		n.options.OnFatal(&RestartError{fmt.Errorf("%s was deleted: it is a database file, so exclude the data directory from log cleanup", missing.Path)})
	}
}
