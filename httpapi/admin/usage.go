package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/feature/usage"
	"cairn/fsm/access"
	"cairn/httpapi/request"
	"cairn/internal/sleep"
)

// Default and maximum measurement interval of GET /v1/usage.
const (
	defaultWatch = 2 * time.Second
	longestWatch = time.Minute
)

// Peers are the other nodes of the cluster.
type Peers interface {
	// Ask sends a GET request to all other nodes concurrently and returns the response bodies by node ID. A body is nil
	// if the node did not respond or does not support the route. Peers treat the request as internal and apply no
	// permission checks.
	Ask(ctx context.Context, path string) map[string][]byte
}

// maySeeUsage reports whether c may see the names and usage of all tokens.
func maySeeUsage(c *access.Caller) bool { return c.Rights.Admin || c.Rights.Metrics }

// readUsage handles GET /v1/usage. It computes rates from two samples of the nodes' counters, so no background sampling
// is needed.
func (s *Service) readUsage(x *request.Exchange) error {
	p := x.Params()
	during := time.Duration(0)
	if p.Text("during") != "0s" {
		during = p.Duration("during", defaultWatch, longestWatch)
	}
	allNodes := p.Choice("nodes", "all", "self") == "all"
	if p.Err != nil {
		return p.Err
	}
	x.Timer.TakesLong()
	before := s.sample(x, allNodes)
	after := before
	var elapsed time.Duration
	if during > 0 {
		begun := time.Now()
		ctx, cancel := context.WithCancel(x.Request.Context())
		defer cancel()
		defer context.AfterFunc(x.Ending, cancel)()
		_ = sleep.For(ctx, during) // on shutdown, report on a shorter interval
		after = s.sample(x, allNodes)
		elapsed = time.Since(begun)
	}
	report := usage.Report(before, after, elapsed)
	if c := x.Caller; !maySeeUsage(c) {
		callerName := cmp.Or(s.Reads.Access().Name(c.Number), usage.NoToken)
		report.Tokens = slices.DeleteFunc(report.Tokens, func(t api.TokenUsage) bool { return t.Name != callerName })
		report.Projections = slices.DeleteFunc(report.Projections, func(p api.ProjectionUsage) bool { return !s.MayReadProjection(c, p.Name) })
	}
	return x.AnswerJSON(http.StatusOK, &report)
}

// sample returns the usage counters of this node or, if all is true, of every node.
func (s *Service) sample(x *request.Exchange, all bool) usage.Sample {
	sample := usage.Sample{}
	if all && s.options.Peers != nil {
		for node, body := range s.options.Peers.Ask(x.Within(request.DefaultTimeout), "/v1/usage?nodes=self&during=0s") {
			theirs := new(api.Usage)
			if json.Unmarshal(body, theirs) != nil {
				theirs = nil
			}
			sample[node] = theirs
		}
	}
	own := &api.Usage{Tokens: s.Usage.Totals()}
	for _, c := range s.Reads.ProjectionCosts() {
		own.Projections = append(own.Projections, api.ProjectionUsage{
			Name:  c.Name,
			Total: api.Spent{Folding: c.Folding.Seconds(), Guards: c.Guards.Seconds()},
		})
	}
	sample[s.NodeID] = own
	return sample
}
