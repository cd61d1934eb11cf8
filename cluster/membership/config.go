package membership

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"

	"cairn/cluster/health"
	"cairn/cluster/wire"
	"cairn/event"
	"cairn/internal/space"
)

// Config configures the membership of a node.
type Config struct {
	NodeID  string // Raft server ID, never reused: a node with a wiped disk gets a new one
	Version string // release version of this binary, for display

	HTTP   string        // this node's HTTP URL for clients
	Raft   wire.Endpoint // endpoint for Raft and peer RPCs
	Gossip wire.Endpoint // endpoint for membership gossip, over TCP and UDP

	Expect int      // how many nodes form a new cluster; 0 = this node only joins one
	Join   []string // gossip addresses of some other nodes; may include this node's own

	Standby bool // this node never becomes a voter and never bootstraps a cluster

	Zone       string // this node's failure domain, such as an availability zone; "" = unknown
	LeaderZone string // the zone in which this node wants the leader to be; "" = no preference

	ReadSecret   func() ([]byte, error) // reloads the cluster secret, up to once a second; nil disables rotation
	UpgradeAfter time.Duration          // how long all nodes must support the next cluster version before it is raised automatically
	ReplaceAfter time.Duration          // how long a server must be unreachable before a non-voter may replace it; 0 = 10 minutes

	Run     string            // ID of this process start (run), as stored in Memory; "" = generate one
	Memory  Memory            // durable membership state on this node's disk
	Room    func() space.Room // free space on the disk of the node's data; nil = unlimited
	Archive func() *Archive   // returns this node's status of the log archive; may be nil
	Logger  *slog.Logger

	// CertificateExpires returns the earliest expiry of this node's certificates, or zero if unknown. It is nil if the
	// node has none.
	CertificateExpires func() time.Time
	// FailingTasks returns the background tasks that keep failing on this node. It may be nil.
	FailingTasks func() []TaskFailure

	// MayBootstrap returns an error if this node must not bootstrap a new cluster. It must not block, and may be nil.
	MayBootstrap func() error
	// MayAppend returns an error if the log must accept no appends. leads is true on the leader. It must not block, and may be nil.
	MayAppend func(leads bool) error
	// JustRestored reports whether the log was restored from a backup and no client has appended since. It may be nil.
	JustRestored func() (bool, error)
	// Rivals returns this node's peers in oldLog that were recovered separately. It does not call those that skip
	// selects. It may be nil.
	Rivals func(ctx context.Context, oldLog string, skip func(raft.Server) bool) ([]Rival, error)

	// GossipNet and ClockOffset replace the network and skew the clock in simulations. Both may be nil.
	GossipNet   func() (memberlist.NodeAwareTransport, error)
	ClockOffset func() time.Duration // simulated skew of this node's wall clock

	// Package cluster sets these.
	Keys    *wire.Keys   // keys derived from the cluster secret; nil if there is no secret
	Fresh   bool         // Raft has never run on this node's disk
	Promise PromiseStore // persists this node's promise to a bootstrap coordinator
}

// Log provides the cluster metadata recorded in the event log, as far as this node has applied it.
type Log interface {
	// Applied returns the Raft index of the last applied command entry, ignoring other entry types, and the last event
	// position.
	Applied() (index, position uint64)
	// Time returns the time of the newest event, in nanoseconds.
	Time() int64
	// LogID returns the log's id, "" before it exists.
	LogID() string
	// Ancestors returns the logs from which this one was restored or recovered, oldest first.
	Ancestors() []event.Ancestor
	// ClusterVersion returns the active cluster version, or 0 before the log exists.
	ClusterVersion() uint32
	// Size returns the target number of voters, or 0 if the log does not record one.
	Size() int
	// Removed reports whether the log records the permanent removal of a server.
	Removed(server string) bool
	// RemovedServers returns all removed servers, sorted.
	RemovedServers() []string
}

// Deps holds the parts of the node that Membership depends on.
type Deps struct {
	// Raft returns the node's Raft instance, or nil if it is not running yet. It is running by the time Start is
	// called.
	Raft func() *Raft
	Log  Log
	// Peers calls other nodes at their Raft address. Server holds the handlers for such calls,
	// which New registers.
	Peers  *wire.Client
	Server wire.Server
	// ProposeAsLeader proposes a command for a system stream and returns once it is applied locally. It returns
	// ErrNoLeader on any node but the leader.
	ProposeAsLeader func(ctx context.Context, c event.Command) (event.Outcome, error)
	// Handover transfers leadership to a voter that is not excluded, and waits for the new leader. It does nothing if
	// this node is not the leader.
	Handover func(ctx context.Context, excluded ...string) error
	// Health returns the latest evidence of the health probes, without blocking.
	Health func() *health.Evidence
	// Stopping reports whether the node has begun to shut down.
	Stopping func() bool
	// Elect calls an election now, instead of after the heartbeat timeout.
	Elect func()
	// Entry returns the term and checksum of the Raft entry at index, and whether it is a command. ok is false if the
	// entry is not in the log.
	Entry func(index uint64) (e Entry, command, ok bool)
	// Diverged shuts the node down because the cluster has continued without entries that this node applied.
	Diverged func()
	// Expel shuts the node down because it may no longer be a member of the cluster.
	Expel func(error)
}

// tuning holds the membership intervals and timeouts. They affect only liveness, never safety. Tests shorten them.
type tuning struct {
	leaderTick    time.Duration // interval between the leader's status polls
	busyTick      time.Duration // shorter poll interval while a member is being added
	idleTick      time.Duration // interval between status polls on followers
	bootstrapTick time.Duration // interval between bootstrap attempts
	selfTick      time.Duration // interval between checks that gossip has this node's current profile
	handshakeTick time.Duration // interval between handshakes with each other server
	call          time.Duration // timeout of one peer RPC
	statusCalls   time.Duration // timeout of the RPCs made by Status
	change        time.Duration // timeout for committing a Raft configuration change
	insist        time.Duration // how long to retry an operator request whose context has no deadline
	gone          time.Duration // how long a server must be unreachable before it is dropped in favour of its replacement
	joinMin       time.Duration // initial backoff after failing to reach a gossip address
	joinMax       time.Duration // maximum backoff between attempts to reach a gossip address
	leave         time.Duration // timeout for announcing that this node leaves the gossip
	secretTick    time.Duration // interval between reloads of the cluster secret
	secretOverlap time.Duration // how long the old secret stays valid after all nodes use the new one, so that RPCs can finish
	patience      time.Duration // how long a node may be unreachable before a warning is logged; longer than a restart
	settle        time.Duration // how long a voter in the leader zone must be healthy to receive leadership; longer than a diagnosis takes

	probeInterval  time.Duration // this and the next four fields are memberlist settings
	probeTimeout   time.Duration
	gossipInterval time.Duration
	pushPull       time.Duration
	stream         time.Duration
}

func defaultTuning() tuning {
	return tuning{
		leaderTick:    time.Second,
		busyTick:      250 * time.Millisecond,
		idleTick:      5 * time.Second,
		bootstrapTick: 250 * time.Millisecond,
		selfTick:      500 * time.Millisecond,
		handshakeTick: time.Second,
		call:          800 * time.Millisecond,
		statusCalls:   400 * time.Millisecond,
		change:        5 * time.Second,
		insist:        15 * time.Second,
		gone:          5 * time.Second, // longer than gossip takes to see that a node is dead
		joinMin:       250 * time.Millisecond,
		joinMax:       5 * time.Second,
		leave:         time.Second,
		secretTick:    time.Second,
		secretOverlap: 15 * time.Second,
		settle:        10 * time.Second,
		patience:      3 * time.Second,

		probeInterval:  time.Second,
		probeTimeout:   250 * time.Millisecond,
		gossipInterval: 200 * time.Millisecond,
		pushPull:       10 * time.Second,
		stream:         5 * time.Second,
	}
}
