package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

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

	StableDB string // file of Raft's term and vote
	WAL      string // directory of Raft's entries

	Secret       []byte                // shared by all nodes of a cluster; empty = none
	Certificates wire.CertificateFiles // of a PKI, in addition to the secret

	// Requests answers requests of other nodes to URLs from Peers; nil = there are none.
	Requests http.Handler

	SegmentSize int64 // size of the event log's segments in bytes, if this node creates the log; 0 = 64 MiB

	// A follower without a heartbeat for this time calls an election; 0 = 1 s. Heartbeats wait
	// for its writes to the disk, so the timeout must be longer than the slowest of these. The leader sends five to
	// ten of them in that time. They are most of what an idle cluster does.
	HeartbeatTimeout time.Duration
	LeaseTimeout     time.Duration // a leader without contact to a majority for this time steps down; 0 = 500 ms, or four fifths of a shorter HeartbeatTimeout
	CommitTimeout    time.Duration // after this time Raft repeats the commit index to idle followers, which wire.Commits has usually told before; 0 = 5 ms
	StallTimeout     time.Duration // a write to Raft's log that takes longer ends the node; 0 = 15 s

	SnapshotBytes int64 // bytes of entries between two snapshots, at most; 0 = 96 MiB
	TrailingBytes int64 // bytes of entries kept after a snapshot for live followers that lack them, a quarter of it always; 0 = 64 MiB
	CacheBytes    int64 // bytes of the newest entries kept in memory, for followers and for applying; 0 = 4 MiB: reused memory costs less than new memory

	ReleaseSpace func() bool // frees reserved space for a write that found none, and returns true if it did; nil = can't
	AwaitSpace   func() bool // the same, but waits for free space; returns false when the node ends

	// Calls are further calls that other nodes may make (AskVoters), by name.
	Calls map[string]func(ctx context.Context, body []byte) ([]byte, error)

	Preparer Preparer // downloads snapshots before they are installed; nil = Raft sends them

	OnFatal    func(error)           // called once, when the process must end at once: see doc.go
	Registerer prometheus.Registerer // nil = no metrics

	// Replacements for TCP and files in a simulation; nil = the real ones.
	Network func(wire.Options) (wire.Network, error)
	Stores  *Stores

	// members replaces the membership in tests.
	members func(*membership.Config, membership.Deps) (memberships, error)
}

// withDefaults sets the fields that are zero to their defaults.
func (c Config) withDefaults() Config {
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, time.Second)
	c.LeaseTimeout = cmp.Or(c.LeaseTimeout, min(500*time.Millisecond, c.HeartbeatTimeout*4/5))
	c.CommitTimeout = cmp.Or(c.CommitTimeout, 5*time.Millisecond)
	c.StallTimeout = cmp.Or(c.StallTimeout, 15*time.Second)
	c.ReplaceAfter = cmp.Or(c.ReplaceAfter, 10*time.Minute)
	c.SegmentSize = cmp.Or(c.SegmentSize, 64<<20)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, 96<<20)
	c.TrailingBytes = cmp.Or(c.TrailingBytes, 64<<20)
	c.CacheBytes = cmp.Or(c.CacheBytes, 4<<20)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Room == nil {
		c.Room = func() space.Room { return space.Room{} }
	}
	return c
}

// MaxExpect is how many nodes may form a cluster; more may join it.
const MaxExpect = membership.MaxSize

// Validate reports all faults of a Config at once. Start sets the defaults before.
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
		bad("OnFatal is needed: it ends the process after a fatal error")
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
	if c.LeaseTimeout > c.HeartbeatTimeout || c.LeaseTimeout < 5*time.Millisecond {
		bad("the leader's lease (%s) must be from 5ms to the heartbeat timeout (%s)", c.LeaseTimeout, c.HeartbeatTimeout)
	}
	if c.CommitTimeout < time.Millisecond || c.StallTimeout < time.Second {
		bad("commit timeout (%s) or stall timeout (%s) is too short", c.CommitTimeout, c.StallTimeout)
	}
	if c.UpgradeAfter < 0 {
		bad("the cluster version can't rise after %s", c.UpgradeAfter)
	}
	if c.ReplaceAfter < c.HeartbeatTimeout {
		bad("a server can't count as dead after %s: that is less than the heartbeat timeout (%s)", c.ReplaceAfter, c.HeartbeatTimeout)
	}
	if min(c.SegmentSize, c.SnapshotBytes, c.TrailingBytes, c.CacheBytes) < 0 {
		bad("sizes must not be negative")
	}
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("configuration: %w", errors.Join(errs...))
}

// Stores are the stores that a node has in addition to the event log. The node never closes stores
// that it is given.
type Stores struct {
	Log     raft.LogStore
	Stable  raft.StableStore
	Promise membership.PromiseStore
}
