package node

import (
	"cmp"
	"context"
	"errors"

	"cairn/feature/task"
	"cairn/snapshot/datadir"
)

// tidy performs periodic housekeeping. It fails the node if the data directory or part of it has vanished. While the
// node is ready, it also removes leftover snapshot downloads, enables authentication, and records the log ID next to
// the data directory.
func (n *Node) tidy(context.Context) error {
	if err := n.present(); err != nil {
		if gone, ok := errors.AsType[*datadir.VanishedError](err); ok && gone.Part != "" && len(n.addresses) > 0 {
			err = &RestartError{err} // the next start gets the part from the peers, or rejoins
		}
		n.options.OnFatal(err)
		return task.ErrDone
	}
	if n.cluster.Ready() != nil {
		return n.catchUp.lackOfSpace() // the cluster status shows the error
	}
	n.catchUp.forget()
	err := errors.Join(n.requireAuth(), n.noteAddresses())
	n.warned.Do(n.logWarnings)
	n.accessMessage = n.logAccess(n.accessMessage)
	if err := n.dir.NoteBeside(); err != nil { // not a failure, because the parent directory is often read-only
		n.options.Logger.Debug("could not record the log id next to the data directory", "error", err)
	}
	return err
}

// present returns a *datadir.VanishedError if the data directory or a file being written was deleted or replaced, so
// that writes would be lost.
func (n *Node) present() error {
	if err := n.dir.Present(); err != nil {
		return err
	}
	if path := cmp.Or(n.cluster.LostFile(), n.machine.LostFile()); path != "" {
		return &datadir.VanishedError{Dir: n.dir.Path(), Part: path}
	}
	return nil
}
