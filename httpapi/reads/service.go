// Package reads implements the HTTP routes for reading, counting and subscribing to events. All pages of one read
// reflect the same log position, and a subscriber receives each matching event once, in order.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
//
// # Layout
//
//	read.go, query.go, counts.go      single events, queries and counts
//	listrequest.go, listing.go        reading a range of events; start here
//	span.go, encoder.go               the steps of a read, and the encoding of its events
//	sink.go, pump.go, overlap.go      sending a response after the read barrier
//	page.go, basis.go, ndjson.go      pages, their validity, and unpaged responses
//	load.go                           the start of a read, and the stream cache
//	readlines.go, line.go             multiplexed reads (POST /v1/reads)
//	cloudeventbatch.go                pages as CloudEvents
//	textsearch.go                     full-text search in payloads
//	subscri*.go, sse.go, schemas.go   catch-up subscriptions
//	share.go                          encoded history shared between subscribers
package reads

import (
	"net/http"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/feature/subscription"
	"cairn/httpapi/request"
)

// Service handles reads and subscriptions.
type Service struct {
	*request.Node
	api        http.Handler // executes the individual reads of POST /v1/reads
	hub        *subscription.Hub
	leader     *subscription.LeaderWatch
	shared     shared
	background sync.WaitGroup
}

// New returns a Service and starts its background goroutines. Subscribers are disconnected once the node has been
// leaderless or behind for leaderlessAfter. api is the server's root handler.
func New(n *request.Node, leaderlessAfter time.Duration, api http.Handler) *Service {
	s := &Service{
		Node: n, api: api, leader: subscription.NewLeaderWatch(n.Cluster, leaderlessAfter),
		hub: subscription.StartHub(n.Reads, n.Logger, n.Metrics.WakeUps),
	}
	s.background.Go(func() { s.leader.Run(n.Ending) })
	return s
}

// Close stops the background goroutines and waits for them. Call Node.End first.
func (s *Service) Close() {
	s.hub.Close()
	s.background.Wait()
}

// leaderLost returns the error sent to disconnected subscribers. It uses the no-leader code for lag too, because clients
// of every release fail over on that code.
func (s *Service) leaderLost() error {
	return request.Problemf(api.CodeNoLeader, "%s and may be missing events: subscribe on another node, or use consistency=local to accept stale data", s.leader.Cause())
}
