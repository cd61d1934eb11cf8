package datadir

import (
	"errors"
	"fmt"
)

// ErrInUse means that another process, or this one, has the directory open.
var ErrInUse = errors.New("is in use by another process: stop that one first, or give this node a directory of its own")

// ErrMissing means that the data directory does not exist and the caller did not ask to create it.
var ErrMissing = errors.New("does not exist")

// MissingPartError means that a required file or subdirectory is missing. If the node started anyway, it could forget
// Raft votes that it cast or entries that it acknowledged.
type MissingPartError struct {
	Dir  string
	Part string // relative to Dir
}

func (e *MissingPartError) Error() string {
	return fmt.Sprintf("data directory %s is incomplete: %s is missing; put it back or, if the other nodes have a leader, "+MoveAside+
		" and start the node again with the same settings; otherwise run 'cairn recover'", e.Dir, e.Part)
}

// VanishedError means that an open directory, or a part of it, was moved, removed or unmounted.
type VanishedError struct {
	Dir  string
	Part string // path of the missing file or subdirectory; "" if the whole directory is gone
}

func (e *VanishedError) Error() string {
	if e.Part != "" {
		return fmt.Sprintf("%s has vanished while the node ran: if it was moved, put it back. Otherwise "+MoveAside+
			", and let the node join again. Without other nodes, run 'cairn recover' instead", e.Part)
	}
	return fmt.Sprintf("data directory %s has vanished while the node ran: put it back, or mount its disk, and start the node again", e.Dir)
}

// RestoringError means that a restore into this directory was interrupted. A node that initialized the directory from
// scratch would lack the backup's events.
type RestoringError struct{ Dir string }

func (e *RestoringError) Error() string {
	return fmt.Sprintf("%s contains an interrupted restore: repeat 'cairn restore', or empty the directory", e.Dir)
}

// ForeignError means that the path is neither an empty directory nor a Cairn data directory.
type ForeignError struct {
	Dir, Reason string
	DevNode     string // the data directory of a development node in Dir, if there is one
}

// FirstDevNode is the subdirectory in which 'cairn dev --data' keeps the data of its first or only node.
const FirstDevNode = "node-1"

func (e *ForeignError) Error() string {
	if e.DevNode != "" {
		return fmt.Sprintf("%s is not a Cairn data directory, but contains one: specify %s", e.Dir, e.DevNode)
	}
	return fmt.Sprintf("%s is not a Cairn data directory: %s; specify another directory that is empty or does not exist", e.Dir, e.Reason)
}

// DamageError means that node.json is corrupt.
type DamageError struct{ File, Reason string }

func (e *DamageError) Error() string {
	return fmt.Sprintf("%s is damaged: %s; put back a good copy or, if the other nodes have a leader, "+MoveAside+
		" and start the node again with the same settings; otherwise run 'cairn recover'", e.File, e.Reason)
}

// UnreadableError means that an optional file exists but cannot be read.
type UnreadableError struct {
	File string
	Err  error
}

func (e *UnreadableError) Error() string { return fmt.Sprintf("cannot read %s: %v", e.File, e.Err) }
func (e *UnreadableError) Unwrap() error { return e.Err }

// VersionError means that the directory requires a newer format or cluster version than this binary supports.
type VersionError struct {
	Dir   string
	What  string // "format" or "cluster version"
	Needs uint32
	Knows uint32
}

func (e *VersionError) Error() string {
	return fmt.Sprintf("data directory %s needs %s %d, but this cairn-node supports up to %d: start the newer cairn-node that was used last",
		e.Dir, e.What, e.Needs, e.Knows)
}

// IdentityError means that the directory belongs to another node or log.
type IdentityError struct {
	Dir   string
	What  string // "node" or "log"
	Has   string
	Asked string
}

func (e *IdentityError) Error() string {
	if e.What == "node" {
		return fmt.Sprintf("data directory %s belongs to node %q, not %q: start it with -id %[2]s, or use the directory of %[3]q; "+
			"a backup is restored for that node by 'cairn restore --id %[3]s'", e.Dir, e.Has, e.Asked)
	}
	return fmt.Sprintf("data directory %s belongs to %s %q, not %q: use the directory of %q, or leave this one to %q",
		e.Dir, e.What, e.Has, e.Asked, e.Asked, e.Has)
}
