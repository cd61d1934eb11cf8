// Package reads implements the HTTP routes for reading, counting and subscribing to events. All pages of one read
// reflect the same log position, and a subscriber receives each matching event once, in order.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
//
// # Layout
//
//	read.go, query.go, counts.go      single events, queries and counts
//	page.go, span.go, pump.go         paged and streamed reads
//	readlines.go, line.go             multiplexed reads (POST /v1/reads)
//	cloudeventbatch.go                pages as CloudEvents
//	textsearch.go                     full-text search in payloads
//	subscri*.go, sse.go, schemas.go   catch-up subscriptions
//	hub.go, share.go, leaderless.go   state shared by all subscribers
package reads

import (
	"net/http"
	"sync"
	"time"

	"cairn/httpapi/request"
)

// Service handles reads and subscriptions.
type Service struct {
	*request.Node
	api        http.Handler // executes the individual reads of POST /v1/reads
	hub        *hub
	leader     *leaderWatch
	shared     shared
	background sync.WaitGroup
}

const wakeDelay = 2 * time.Millisecond // minimum interval between rounds of subscriber wake-ups

// New returns a Service and starts its background goroutines. Subscribers are disconnected once the node has been
// leaderless or lagging for leaderlessAfter. api is the server's root handler.
func New(n *request.Node, leaderlessAfter time.Duration, api http.Handler) *Service {
	s := &Service{
		Node: n, api: api, leader: &leaderWatch{cluster: n.Cluster, node: n.NodeID, patience: leaderlessAfter, lost: make(chan struct{})},
		hub: startHub(n.Reads, func() uint64 { return n.Machine.Erasures().Newest() }, n.Machine.Deletions, wakeDelay, n.Logger, n.Metrics),
	}
	s.background.Go(func() { s.leader.run(n.Ending) })
	return s
}

// Close stops the background goroutines and waits for them. Call Node.End first.
func (s *Service) Close() {
	s.hub.close()
	s.background.Wait()
}
