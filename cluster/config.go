package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/internal/space"
)

// Members is the part of a Config that package membership uses.
type Members = membership.Config

// Config configures a node.
type Config struct {
	Members

	StableDB string // path of the file that stores the Raft term and vote
	WAL      string // directory of the Raft log

	Secret       []byte                // cluster secret, shared by all nodes; may be empty
	Certificates wire.CertificateFiles // PKI certificates for peer connections, used in addition to the secret

	// Requests handles the HTTP requests that other nodes send to the URLs from Node.Peers. If nil, such requests are
	// rejected.
	Requests http.Handler

	SegmentSize int64 // size of the event log's segments in bytes, if this node creates the log; 0 = 64 MiB

	// HeartbeatTimeout is how long the leader, or its quorum, may stall without causing an election. The default is 1 s. It does not
	// delay the replacement of a leader whose process has exited. All other election timeouts derive from it (timeouts.go).
	HeartbeatTimeout time.Duration
	CommitTimeout    time.Duration // interval at which Raft resends the commit index to idle followers (wire.Commits usually sends it sooner); 0 = 5 ms
	StallTimeout     time.Duration // a Raft log write that takes longer than this is a fatal error; 0 = 15 s

	SnapshotBytes int64 // maximum bytes of Raft entries written between two snapshots; 0 = 96 MiB
	TrailingBytes int64 // bytes of entries kept after a snapshot for lagging live followers (catchup.go); a quarter is always kept; 0 = 64 MiB
	CatchUpBytes  int64 // what the leader keeps at most beyond TrailingBytes for a follower that installs a snapshot; 0 = 1 GiB
	CacheBytes    int64 // size of the cache of recent Raft entries; 0 = 4 MiB, small because reusing memory is cheaper than growing the heap

	ReleaseSpace func() bool // frees reserved disk space after a write hits a full disk, and reports success; may be nil
	AwaitSpace   func() bool // like ReleaseSpace, but blocks until space is free; returns false on shutdown

	// Calls maps names to additional RPC handlers, which other nodes invoke with AskVoters or AskServer.
	Calls map[string]func(ctx context.Context, body []byte) ([]byte, error)

	Preparer Preparer // downloads snapshots before they are installed; if nil, Raft streams them

	// DamagedSince returns an error if the state machine's files may have lost events that a replay from the given Raft
	// index would restore. That suspends compaction. It may read those files, is never called concurrently, and may be nil.
	DamagedSince func(index uint64) error

	OnFatal    func(error)           // called once, when the process must exit immediately; see the package comment
	Registerer prometheus.Registerer // nil = no metrics

	// Network and Stores replace TCP and files in simulations. If nil, the real implementations are used.
	Network func(wire.Options) (wire.Network, error)
	Stores  *Stores

	// members replaces the membership in tests.
	members func(*membership.Config, membership.Deps) (memberships, error)
}

// withDefaults sets the fields that are zero to their defaults.
func (c Config) withDefaults() Config {
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, DefaultHeartbeatTimeout)
	c.CommitTimeout = cmp.Or(c.CommitTimeout, 5*time.Millisecond)
	c.StallTimeout = cmp.Or(c.StallTimeout, 15*time.Second)
	c.ReplaceAfter = cmp.Or(c.ReplaceAfter, 10*time.Minute)
	c.SegmentSize = cmp.Or(c.SegmentSize, 64<<20)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, 96<<20)
	c.TrailingBytes = cmp.Or(c.TrailingBytes, 64<<20)
	c.CatchUpBytes = cmp.Or(c.CatchUpBytes, holdBytes) // a recovery loads the whole Raft log
	c.CacheBytes = cmp.Or(c.CacheBytes, 4<<20)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Room == nil {
		c.Room = func() space.Room { return space.Room{} }
	}
	return c
}

// MaxExpect is the maximum number of nodes that can bootstrap a cluster. More nodes can join later.
const MaxExpect = membership.MaxSize

// Validate returns all problems of the Config as one error. Start applies the defaults before calling it.
func (c *Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.NodeID == "" || len(c.NodeID) > 255 {
		bad("the node id must have 1 to 255 bytes")
	}
	if c.Stores == nil && (c.StableDB == "" || c.WAL == "") {
		bad("the paths of Raft's stable store and log are needed")
	}
	if c.OnFatal == nil {
		bad("OnFatal is required: it must exit the process after a fatal error")
	}
	if c.Expect < 0 || c.Expect > MaxExpect {
		bad("a new cluster may have 1 to %d nodes, not %d", MaxExpect, c.Expect)
	}
	if c.Network == nil {
		c.Raft.Validate("raft", bad)
		c.Gossip.Validate("gossip", bad)
	}
	if c.HeartbeatTimeout < 20*time.Millisecond {
		bad("the heartbeat timeout must be at least 20ms, and more than the worst stall of an fsync")
	}
	if c.CommitTimeout < time.Millisecond || c.StallTimeout < time.Second {
		bad("commit timeout (%s) or stall timeout (%s) is too short", c.CommitTimeout, c.StallTimeout)
	}
	if c.UpgradeAfter < 0 {
		bad("the delay before a cluster version upgrade must not be negative, got %s", c.UpgradeAfter)
	}
	if c.ReplaceAfter < c.HeartbeatTimeout {
		bad("the delay before a dead server is replaced (%s) must be at least the heartbeat timeout (%s)", c.ReplaceAfter, c.HeartbeatTimeout)
	}
	if min(c.SegmentSize, c.SnapshotBytes, c.TrailingBytes, c.CatchUpBytes, c.CacheBytes) < 0 {
		bad("sizes must not be negative")
	}
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("configuration: %w", errors.Join(errs...))
}

// Stores holds a node's persistent stores other than the event log. The node never closes stores supplied by the
// caller.
type Stores struct {
	Log     raft.LogStore
	Stable  raft.StableStore
	FS      vfs.FS // holds the watermark of Log and Stable; nil if they are in memory
	Dir     string // the directory of the watermark in FS
	Promise membership.PromiseStore
	Probe   func() // takes as long as a sync of the disk that holds the stores; may be nil
}
