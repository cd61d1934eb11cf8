package cluster

import (
	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
)

// Errors returned by the methods of Node. If Propose returns one of them, nothing was written.
var (
	ErrNoLeader   = wire.ErrNoLeader   // no leader was found in time
	ErrOverloaded = wire.ErrOverloaded // the leader or this node is shedding load
	ErrTimeout    = wire.ErrTimeout    // the deadline passed before anything was sent
	ErrClosed     = wire.ErrClosed     // the node is closing
)

// Additional errors returned by Remove and Transfer.
var (
	ErrUnknownMember  = wire.ErrUnknownMember  // no member has this id
	ErrSeveralServers = wire.ErrSeveralServers // the node ID matches several Raft servers
	ErrLastVoter      = wire.ErrLastVoter      // there is no voter except the one to remove
	ErrNoQuorum       = wire.ErrNoQuorum       // too few of the remaining voters are alive to form a quorum
	ErrNotPossible    = wire.ErrNotPossible    // the current state of the cluster does not allow the operation
)

// DiskFullError means that too few voters have free disk space for an append. Nothing was written.
type DiskFullError = wire.DiskFullError

// UnknownError means that an append may or may not have been accepted.
type UnknownError = wire.UnknownError

// RolledBackError is the fatal error of a node whose disk was reverted to an earlier state. After a restart the node
// joins under a new Raft server ID.
type RolledBackError = membership.RolledBackError

// StartError means that a node must not start with the data on its disk.
type StartError = storage.StartError

// Endpoint is a TCP address of a node.
type Endpoint = wire.Endpoint

// Status describes the cluster as one node sees it.
type Status = membership.Status
