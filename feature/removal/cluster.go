package removal

import (
	"context"
	"time"

	"cairn/feature/task"
)

// Leader is the subset of *cluster.Node that the Expirer uses.
type Leader interface {
	task.Proposer
	// Leader returns the leader known to this node, or "" if there is none.
	Leader() (id, httpURL string)
	// Clock returns the time according to a majority of voters, in Unix nanoseconds, or 0 if it is not known yet.
	Clock() int64
}

// Cluster is the subset of *cluster.Node that the Eraser uses.
type Cluster interface {
	Leader
	task.Members
	RaftLog
	// Ready returns nil if this node is up to date.
	Ready() error
	// LogTime returns the timestamp that an entry proposed now would get.
	LogTime() int64
	// AskServer sends the named RPC to another server and returns the response.
	AskServer(ctx context.Context, id, name string, body []byte) ([]byte, error)
}

// RaftLog is this node's Raft log, whose entries also contain event payloads.
type RaftLog interface {
	// Snapshot takes a savepoint (a local durable checkpoint) and creates a Raft snapshot from it.
	Snapshot(ctx context.Context) error
	// Forget deletes the entries up to index from the disk. done is true once no file contains them. needed is true while
	// they must stay, because a follower lacks them or the repair of a damaged segment may depend on them.
	Forget(ctx context.Context, index uint64) (done, needed bool, err error)
	// Writes returns the current write latency and throughput.
	Writes() (took time.Duration, bytesPerSecond int64)
}

// DataDir is the subset of *datadir.Dir that the Eraser uses.
type DataDir interface {
	Path(parts ...string) string
	// Log returns the directory that contains the node's event log and state, and the files downloaded from other nodes.
	Log() string
	// MovedAside returns the directories with earlier data of this node, which it renamed instead of deleting them, for
	// example when its log diverged.
	MovedAside() []string
	// Unsearched returns the directories that MovedAside cannot list or sync.
	Unsearched() []string
}
