package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
)

// memberships is the subset of the membership component that this package uses. Tests replace it. All methods except
// Start and Close are safe for concurrent use, and none may block Raft's main goroutine unless documented otherwise.
type memberships interface {
	// Start joins the gossip and starts the loops that discover nodes, bootstrap the cluster and keep addresses
	// current. Raft must already be running. Start does not wait for a cluster to form. An error means that this node
	// cannot participate.
	Start(ctx context.Context) error
	// Address returns the Raft address at which a member may be dialed, or wire.NoAddress and false. It is called for every message, so it
	// must not block or allocate much.
	Address(id raft.ServerID) (raft.ServerAddress, bool)
	// ByGossip implements wire.Options.ByGossip.
	ByGossip(addr string) (server, direct string)
	// Pinned returns the form of an RPC name or server ID that only the known run of a server accepts. It does not block.
	Pinned(server, name string) string
	// Answers reports whether a server has responded to an RPC in the last few seconds.
	Answers(id raft.ServerID) bool
	// Ping blocks briefly and reports whether a server responds on its gossip port.
	Ping(id string) bool
	// Established reports whether the cluster is no longer waiting for this node to become a voter. It blocks while it
	// queries the other nodes.
	Established(ctx context.Context) bool
	// LogID returns the id of the log that this node belongs to, "" if it belongs to none yet.
	LogID() string
	// Emptied reports whether the data directory is empty although it previously held a log or the archive contains
	// one.
	Emptied() bool
	// Unjoined returns an error if this node must reject appends, because it was restored and is waiting for other
	// nodes to join, or because a rival log exists.
	Unjoined() error
	// MajorityJoined reports whether a majority of the intended voters have joined this log and have a leader. It does not block.
	MajorityJoined() bool
	// Superseded returns an error if a standby of this cluster was recovered as a new log. It does not block.
	Superseded() error
	// PeerVeto returns the objection of Config.MayAppend on another member, if there is one. It does not block.
	PeerVeto() error
	// Bind durably assigns a log ID to this node, which must not have one yet.
	Bind(logID string) error
	// The methods of Contacts do not block, except for Handshake.
	wire.Contacts
	// HasSpace reports whether a server last reported enough disk space for new entries. DiskFull returns an error if
	// appends must be rejected for lack of space. Neither blocks.
	HasSpace(id raft.ServerID) bool
	DiskFull() error
	// CheckOwnDisk refreshes the result of DiskFull with the current state of this node's disk.
	CheckOwnDisk()
	// AwaitSpace reserves disk space for the given bytes of appends, or returns the error with which to reject them.
	// After a successful call, the caller must call SpaceUsed once the appends have completed.
	AwaitSpace(ctx context.Context, bytes int) error
	SpaceUsed(bytes int)
	// Founding returns the values for a new log's first entry: the log ID ("" to generate one), the cluster version
	// that all founding nodes support, and the target number of voters (0 if it need not be recorded).
	Founding() (logID string, version uint32, size int)
	// HTTPURL returns a member's HTTP address, "" if unknown.
	HTTPURL(id string) string
	// Peers returns the URLs of the other live members, by ID. A URL's host may be a pseudo-host: a server ID followed
	// by membership.NodeHost.
	Peers() map[string]string
	// Plain reports whether the node at addr supports only unencrypted connections. If addr is empty, it reports
	// whether any such node may exist.
	Plain(addr string) bool
	// Slowest returns the index of the first entry that the slowest live follower lacks, on a
	// leader that knows it; otherwise 0. A follower that has been silent for no longer than patience also counts as live.
	Slowest(patience time.Duration) uint64
	// ClockStamp returns the leader's time in nanoseconds, within 1 s of the median of the voters'
	// clocks. It is called once per entry.
	ClockStamp() int64
	// LogTime returns the timestamp that an entry proposed now would get. Clock is similar but ignores the timestamps
	// of earlier events, and returns 0 until the clocks of a quorum are known.
	LogTime() int64
	Clock() int64
	// ClockOffset returns how far this node's clock is ahead of the median of the voters' clocks.
	ClockOffset() time.Duration
	// TimeAhead returns how far the log's latest timestamp is ahead of the median of the voters' clocks.
	TimeAhead() time.Duration
	// Lead reconciles the Raft configuration with the gossip members. The leader calls it after its barrier, and
	// cancels ctx when it loses leadership.
	Lead(ctx context.Context)
	// Preferred returns the healthy voters in the leader zone. It does not block.
	Preferred() []string
	// LeaderChosen announces that an operator has chosen the current leader. It blocks briefly.
	LeaderChosen(ctx context.Context)
	// Status describes the cluster as this node sees it.
	Status(ctx context.Context) membership.Status
	// Watched describes the members as the leader knows them, without calling them. On any other
	// node it is empty.
	Watched() membership.Status
	// Remove removes a member permanently and returns its server ID. It may be called on any node.
	Remove(ctx context.Context, name string) (server string, err error)
	// Resize sets the target number of voters. It may be called on any node.
	Resize(ctx context.Context, size int) error
	// Upgrade raises the cluster version immediately or, if hold is set, suspends automatic upgrades. It may be called
	// on any node.
	Upgrade(ctx context.Context, hold bool) error
	// Close leaves the gossip and stops the goroutines that Start started. Raft and peer RPCs are still available while
	// it runs.
	Close() error
}
