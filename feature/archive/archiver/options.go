package archiver

import (
	"context"
	"log/slog"
	"time"

	"cairn/cluster/membership"
	"cairn/feature/archive"
	"cairn/fsm"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Options configures an Archiver. All fields except Every and Store are required.
type Options struct {
	Place string        // a directory or s3://BUCKET/PREFIX
	Every time.Duration // interval between uploads of new events; 0 means 10 s
	Store archive.Store // replaces the store at Place, in tests

	Machine   *fsm.Machine
	Snapshots *snapshot.Store
	Dir       *datadir.Dir
	Logger    *slog.Logger

	// Head returns the signed tree head of the first size events.
	Head func(ctx context.Context, size uint64) ([]byte, error)
	// OnRestorable is called when everything that was acknowledged before a time can be restored.
	OnRestorable func(time.Time)
}

// Cluster is the subset of *cluster.Node that an Archiver uses.
type Cluster interface {
	// Ready returns nil if this node is up to date.
	Ready() error
	// ReadIndex returns nil when this node has applied everything that was acknowledged before the call.
	ReadIndex(context.Context) error
	// Status returns the members, including the archive status that each has reported.
	Status(context.Context) membership.Status
	// ServerIDs returns the sorted server IDs of the members, without blocking.
	ServerIDs() []string
	// Clock returns the time according to a majority of voters, in nanoseconds, or 0 if it is not yet known.
	Clock() int64
}
