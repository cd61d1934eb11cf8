// Package reads answers reads and subscriptions: events one by one, in pages, as they are committed, and how many there are. All
// pages of one read are as of the same position, and a subscriber gets each matching event once, in order.
//
// New returns its Service, and Routes says what it answers. Any number of goroutines may use it.
//
// # Where to find what
//
//	read*.go, query.go, counts.go   events one by one, in pages, and how many there are
//	readline*.go                    many reads in one request
//	cloudeventbatch.go              a page as CloudEvents
//	textsearch.go                   events by what their data say
//	subscri*.go, sse.go             subscribers: the history, then new events
package reads

import (
	"net/http"
	"sync"
	"time"

	"cairn/httpapi/request"
)

// Service answers reads and subscriptions.
type Service struct {
	*request.Node
	api        http.Handler // serves the reads that come as lines
	hub        *hub
	leader     *leaderWatch
	shared     shared
	background sync.WaitGroup
}

const wakeDelay = 2 * time.Millisecond // least time between two wake-ups of subscribers

// New returns what answers reads and subscriptions. Subscribers are sent to other nodes when this one has been without a leader,
// or behind it, for that long. api is the whole server. Close ends the goroutines, after the node has ended.
func New(n *request.Node, leaderlessAfter time.Duration, api http.Handler) *Service {
	s := &Service{
		Node: n, api: api, leader: &leaderWatch{cluster: n.Cluster, node: n.NodeID, patience: leaderlessAfter, lost: make(chan struct{})},
		hub: startHub(n.Reads, func() uint64 { return n.Machine.Erasures().Newest() }, n.Machine.Deletions, wakeDelay, n.Logger, n.Metrics),
	}
	s.background.Go(func() { s.leader.run(n.Ending) })
	return s
}

// Close ends what New began.
func (s *Service) Close() {
	s.hub.close()
	s.background.Wait()
}
