// Package admin implements the HTTP routes for operators: cluster membership, health probes, metrics, backup files, and
// the list of items that need manual intervention.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package admin

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"cairn/client/api"
	"cairn/feature/attention"
	"cairn/feature/work"
	"cairn/fsm"
	"cairn/httpapi/request"
	"cairn/snapshot"
)

// Segments gives read access to the files of the event log. *fsm.Storage implements it.
type Segments interface {
	LogFiles() (fsm.LogFiles, error)
	OpenSegment(name string) (vfs.File, int64, error)
	Packed() (saved int64, left int)
}

// Options configures a Service.
type Options struct {
	Segments  Segments
	Snapshots *snapshot.Store
	Metrics   http.Handler      // serves GET /metrics; if nil, that route returns 404
	Peers     Peers             // nil if there are no other nodes
	FileRate  int64             // combined limit for all file downloads, in bytes per second
	Patience  func() int        // returns the factor by which downloads are currently slowed; nil means 1
	Settings  map[string]string // the node's explicit settings by flag name
}

// Service handles cluster administration requests.
type Service struct {
	*request.Node
	options Options

	allMetrics http.Handler // serves Options.Metrics plus the per-token metrics
	attention  attention.Scanner
	status     atomic.Pointer[cachedStatus]
	fileRate   *rate.Limiter       // bandwidth limit shared by all file downloads
	snapshots  *semaphore.Weighted // serializes snapshot requests
	draining   atomic.Bool         // Drain was called
}

// New returns a Service for n.
func New(n *request.Node, o Options, groups *work.Groups) *Service {
	failingTasks := func(ctx context.Context) []api.FailingTask { return statusOf(n.Cluster.Status(ctx)).FailingTasks }
	return &Service{
		Node: n, options: o, fileRate: newRate(o.FileRate), snapshots: semaphore.NewWeighted(1),
		allMetrics: withTokens(n, o.Metrics),
		attention:  attention.Scanner{Reads: n.Reads, Groups: groups, Decisions: &n.Decisions, InTurn: n.Turns.Read, FailingTasks: failingTasks},
	}
}

// Drain makes /readyz report that the node is stopping.
func (s *Service) Drain() { s.draining.Store(true) }
