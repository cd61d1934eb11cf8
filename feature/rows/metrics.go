package rows

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/fsm"
)

// Collector returns the metrics of projections, to be registered by the caller.
func Collector(m *fsm.Machine) prometheus.Collector { return projectionCollector{m} }

// projectionCollector reports the lag, the build progress and the stopped rows of each generation of a projection, and
// whether the newest one is blocked.
type projectionCollector struct{ m *fsm.Machine }

// Describe implements prometheus.Collector.
func (c projectionCollector) Describe(out chan<- *prometheus.Desc) {
	out <- projectionLag
	out <- projectionStopped
	out <- projectionLarge
	out <- projectionBlocked
	out <- projectionSeconds
	out <- buildProgress
	out <- buildRate
	out <- buildRemaining
}

// Collect implements prometheus.Collector.
func (c projectionCollector) Collect(out chan<- prometheus.Metric) {
	catalog := c.m.Catalog()
	c.m.LargeRows().Forget(catalog)
	for _, name := range catalog.Names() {
		newest := catalog.Newest(name)
		if blocked, err := Blocked(c.m, newest); err == nil {
			position := uint64(0)
			if blocked != nil {
				position = blocked.Position
			} else if newest.Withdrawn != nil {
				position = newest.Withdrawn.BlockedBy
			}
			out <- prometheus.MustNewConstMetric(projectionBlocked, prometheus.GaugeValue, float64(position), name)
		}
	}
	for _, cost := range c.m.ProjectionCosts() {
		out <- prometheus.MustNewConstMetric(projectionSeconds, prometheus.CounterValue, cost.Folding.Seconds(), cost.Name, "folding")
		out <- prometheus.MustNewConstMetric(projectionSeconds, prometheus.CounterValue, cost.Guards.Seconds(), cost.Name, "guards")
	}
	for _, g := range catalog.Generations() {
		state := "building"
		lag := uint64(0)
		if g.Live > 0 {
			state = "live"
		} else {
			collectBuild(out, c.m.Folds().Folded(g.ID), g.Name, strconv.FormatUint(g.ID, 10))
		}
		if g.Live == 0 || !g.Guarding() {
			s := c.m.Folds().Folded(g.ID)
			lag = s.Head - min(s.Position, s.Head)
		}
		labels := []string{g.Name, strconv.FormatUint(g.ID, 10), state}
		out <- prometheus.MustNewConstMetric(projectionLag, prometheus.GaugeValue, float64(lag), labels...)
		out <- prometheus.MustNewConstMetric(projectionLarge, prometheus.GaugeValue, float64(c.m.LargeRows().Count(g.Origin())), labels...)
		if _, stopped, _, err := Failures(c.m, g, 0); err == nil { // an error means that the index is corrupt, which reads will report
			out <- prometheus.MustNewConstMetric(projectionStopped, prometheus.GaugeValue, float64(stopped), labels...)
		}
	}
}

// collectBuild omits unknown figures, because zero would suggest a stalled or a finished build.
func collectBuild(out chan<- prometheus.Metric, s fsm.FoldStatus, labels ...string) {
	out <- prometheus.MustNewConstMetric(buildProgress, prometheus.GaugeValue, s.Progress(), labels...)
	if s.Rate > 0 {
		out <- prometheus.MustNewConstMetric(buildRate, prometheus.GaugeValue, s.Rate, labels...)
	}
	if s.TimeLeft > 0 {
		out <- prometheus.MustNewConstMetric(buildRemaining, prometheus.GaugeValue, s.TimeLeft.Seconds(), labels...)
	}
}

var buildProgress = prometheus.NewDesc("cairn_projection_build_progress_ratio",
	"Estimated share of a projection build that this node has done, from 0 to 1; absent once the generation is live.",
	[]string{"projection", "generation"}, nil)

var buildRate = prometheus.NewDesc("cairn_projection_build_events_per_second",
	"Recent rate of a projection build on this node, in log positions; absent if unknown or finished.", []string{"projection", "generation"}, nil)

var buildRemaining = prometheus.NewDesc("cairn_projection_build_remaining_seconds",
	"Estimated time until this node finishes a projection build; absent if unknown or finished.", []string{"projection", "generation"}, nil)

var projectionLag = prometheus.NewDesc("cairn_projection_lag_events",
	"Number of positions by which a projection lags behind this node's applied position.", []string{"projection", "generation", "state"}, nil)

var projectionStopped = prometheus.NewDesc("cairn_projection_stopped_rows",
	"Projection rows stopped by an event that failed to apply, plus failed events without a row, capped at 1,000.",
	[]string{"projection", "generation", "state"}, nil)

var projectionLarge = prometheus.NewDesc("cairn_projection_large_rows",
	"Projection rows that were at least 48 KiB when this node last changed them, capped at 1,000. The size limit is 64 KiB.",
	[]string{"projection", "generation", "state"}, nil)

var projectionBlocked = prometheus.NewDesc("cairn_projection_blocked_position",
	"Position of the event that blocks the activation of a new projection definition; 0 if there is none.", []string{"projection"}, nil)

var projectionSeconds = prometheus.NewDesc("cairn_projection_seconds_total",
	"Time this node has spent on a projection, by work: folding (asynchronous) or guards (blocks all appends).",
	[]string{"projection", "work"}, nil)
