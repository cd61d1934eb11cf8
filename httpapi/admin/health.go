package admin

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// healthy handles GET /healthz, the liveness probe. It succeeds whenever the process serves requests.
func (s *Service) healthy(x *request.Exchange) error {
	return x.Answer(http.StatusOK, []byte(`{"status":"ok"}`))
}

// ready handles GET /readyz. Success means that the node is ready for traffic and that a rolling restart may stop the
// next node.
func (s *Service) ready(x *request.Exchange) error {
	if s.draining.Load() || s.Ending.Err() != nil {
		return request.Problemf(api.CodeOverloaded, "the node is stopping")
	}
	if err := s.Cluster.Established(); err != nil {
		if _, leader := s.Cluster.Leader(); leader == "" || s.Cluster.Superseded() != nil {
			return request.Problemf(api.CodeNoLeader, "%v", err)
		}
		return request.Problemf(api.CodeTimeout, "%v", err)
	}
	s.Started.Store(true)
	if !s.Reads.Loaded() {
		return request.Problemf(api.CodeTimeout, "the node is loading its stream versions; appends wait until that is done")
	}
	return x.Answer(http.StatusOK, []byte(`{"status":"ready"}`))
}

// withTokens returns a handler that serves the node's metrics plus per-token usage metrics. If the node has no
// registry, it returns others, which serves the node's metrics only.
func withTokens(n *request.Node, others http.Handler) http.Handler {
	if n.Registerer == nil {
		return others
	}
	tokens := prometheus.NewRegistry()
	tokens.MustRegister(n.Usage)
	return promhttp.HandlerFor(prometheus.Gatherers{n.Registerer, tokens}, promhttp.HandlerOpts{})
}

// serveMetrics handles GET /metrics. Any token may read the node's metrics. Per-token metrics require a permission,
// because they reveal the names and activity of other tokens.
func (s *Service) serveMetrics(x *request.Exchange) error {
	if s.options.Metrics == nil {
		return request.Problemf(api.CodeNotFound, "this node has no metrics")
	}
	metrics := s.options.Metrics
	if maySeeUsage(x.Caller) {
		metrics = s.allMetrics
	}
	metrics.ServeHTTP(x, x.Request)
	return nil
}
