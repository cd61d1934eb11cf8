package request

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics are the Prometheus metrics of this package.
type Metrics struct {
	requests    *prometheus.CounterVec   // by route, method and status
	seconds     *prometheus.HistogramVec // request latency by route, excluding subscriptions and NDJSON appends
	Appends     *prometheus.CounterVec   // by outcome
	refusals    *prometheus.CounterVec   // error responses by problem code
	Workflows   *prometheus.CounterVec   // finished workflows by group and outcome
	appendWait  prometheus.Observer
	readWait    prometheus.Observer
	slow        prometheus.Counter
	Backup      prometheus.Gauge
	Events      prometheus.Counter // events appended, excluding duplicates
	Read        prometheus.Counter // events sent to readers and subscribers
	inFlight    prometheus.Gauge
	Streams     prometheus.Gauge
	Subscribers prometheus.Gauge
	WakeUps     prometheus.Counter
	Conns       prometheus.Gauge
}

func NewMetrics(reg *prometheus.Registry) *Metrics {
	waits := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "cairn_http_wait_seconds", Help: "Time spent waiting for the cluster to commit an append or confirm a linearizable read, by kind. Includes multiplexed connections.",
		Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
	}, []string{"kind"})
	m := &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cairn_http_requests_total", Help: "Completed requests, by route, method and status.",
		}, []string{"route", "method", "status"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "cairn_http_request_seconds", Help: "Time from receiving a request's headers to the end of its response, by route. Excludes subscriptions and NDJSON appends.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 60},
		}, []string{"route"}),
		Appends: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cairn_http_appends_total", Help: "Appends handled by this node, by outcome: accepted, duplicate or a problem code.",
		}, []string{"outcome"}),
		refusals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cairn_http_refusals_total", Help: "Requests that received an error response, by problem code. Excludes probes.",
		}, []string{"code"}),
		Workflows: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cairn_workflows_finished_total", Help: "Workflows whose end this node stored, by consumer group and outcome: completed, failed, cancelled or terminated.",
		}, []string{"group", "outcome"}),
		appendWait: waits.WithLabelValues("append"),
		readWait:   waits.WithLabelValues("read"),
		slow:       prometheus.NewCounter(prometheus.CounterOpts{Name: "cairn_http_slow_requests_total", Help: "Requests that took longer than -slow-after, including those that were not logged."}),
		Backup: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "cairn_backup_timestamp_seconds", Help: "Unix time up to which this node knows all events to be in a backup or the archive; 0 if it has seen none since it started.",
		}),
		Events:      prometheus.NewCounter(prometheus.CounterOpts{Name: "cairn_http_appended_events_total", Help: "Events accepted through this node."}),
		Read:        prometheus.NewCounter(prometheus.CounterOpts{Name: "cairn_http_read_events_total", Help: "Events sent to readers and subscribers."}),
		inFlight:    prometheus.NewGauge(prometheus.GaugeOpts{Name: "cairn_http_requests_in_flight", Help: "Requests in flight, excluding subscriptions and NDJSON appends."}),
		Streams:     prometheus.NewGauge(prometheus.GaugeOpts{Name: "cairn_http_append_streams", Help: "NDJSON append requests in flight."}),
		Subscribers: prometheus.NewGauge(prometheus.GaugeOpts{Name: "cairn_http_followers", Help: "Connected subscribers."}),
		WakeUps:     prometheus.NewCounter(prometheus.CounterOpts{Name: "cairn_http_follower_wakeups_total", Help: "Times that a subscriber was woken for a matching event."}),
		Conns:       prometheus.NewGauge(prometheus.GaugeOpts{Name: "cairn_http_connections", Help: "Open connections."}),
	}
	// Initialize every series to zero so that monitoring sees the first occurrence as an increase.
	m.Appends.WithLabelValues("accepted")
	m.Appends.WithLabelValues("duplicate")
	for code := range Problems {
		m.Appends.WithLabelValues(string(code))
		m.refusals.WithLabelValues(string(code))
	}
	if reg != nil {
		reg.MustRegister(m.requests, m.seconds, m.Appends, m.refusals, m.Workflows, waits, m.slow, m.Backup, m.Events, m.Read, m.inFlight, m.Streams, m.Subscribers, m.WakeUps, m.Conns)
	}
	return m
}

var knownMethods = []string{"GET", "POST", "HEAD", "DELETE", "PUT", "PATCH", "OPTIONS"}

// done records the metrics of a finished request.
func (m *Metrics) done(x *Exchange, took time.Duration) {
	status := x.Status
	if status == 0 {
		status = 499 // the client disconnected before a response was sent
	}
	method := x.Request.Method
	if !slices.Contains(knownMethods, method) {
		method = "other" // a client could otherwise create any number of labels
	}
	m.requests.WithLabelValues(x.Route, method, strconv.Itoa(status)).Inc()
	if !x.long {
		m.seconds.WithLabelValues(x.Route).Observe(took.Seconds())
	}
}
