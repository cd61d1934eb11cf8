package fsm

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/fsm/fold"
	"cairn/fsm/index"
)

// stats are counters since the machine was opened.
type stats struct {
	commands, events, waits, installs atomic.Uint64
	savepoints, replaced              atomic.Uint64
	savepointNanos                    atomic.Int64
	folding                           fold.Stopwatch
}

func (s *stats) savepoint(took time.Duration) {
	s.savepoints.Add(1)
	s.savepointNanos.Add(int64(took))
}

// Collectors returns the machine's metrics, to be registered by the caller.
func (m *Machine) Collectors() []prometheus.Collector {
	counter := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value)
	}
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	count := func(v *atomic.Uint64) func() float64 { return func() float64 { return float64(v.Load()) } }
	return []prometheus.Collector{
		counter("cairn_applied_commands_total", "Commands applied since the start of the node.", count(&m.stats.commands)),
		counter("cairn_applied_events_total", "Events accepted since the start of the node.", count(&m.stats.events)),
		counter("cairn_savepoints_total", "Savepoints taken since the start of the node.", count(&m.stats.savepoints)),
		counter("cairn_savepoint_seconds_total", "Time spent writing savepoints.",
			func() float64 { return time.Duration(m.stats.savepointNanos.Load()).Seconds() }),
		counter("cairn_savepoint_waits_total", "Times that Apply had to wait for a savepoint.", count(&m.stats.waits)),
		counter("cairn_installs_total", "Snapshots of other nodes installed since the start of the node.", count(&m.stats.installs)),
		counter("cairn_log_rolls_total", "Segments sealed since the start of the node.",
			func() float64 { return float64(m.logStats().Rolls) }),
		gauge("cairn_log_segments", "Segments of the event log.", func() float64 { return float64(m.logStats().Segments) }),
		gauge("cairn_log_bytes", "Size of the event log.", func() float64 { return float64(m.logStats().Bytes) }),
		gauge("cairn_applied_position", "Position of the last applied event.", func() float64 {
			_, position := m.Applied()
			return float64(position)
		}),
		gauge("cairn_durable_position", "Position of the last event covered by the latest savepoint.", func() float64 {
			_, position := m.Durable()
			return float64(position)
		}),
		gauge("cairn_pending_schemas", "Schemas that are registered but not yet active, because they are waiting for projections to be rebuilt.", func() float64 {
			if pending, _, _ := m.Catalog().Pending(); pending != nil {
				return 1
			}
			return 0
		}),
		counter("cairn_stream_cache_hits_total", "Stream reads served from the stream cache, in whole or in part.",
			func() float64 { return float64(m.streams.Stats().Hits) }),
		counter("cairn_stream_cache_misses_total", "Stream reads that found nothing in the stream cache.",
			func() float64 { return float64(m.streams.Stats().Misses) }),
		counter("cairn_stream_cache_evictions_total", "Streams removed from the stream cache to make room.",
			func() float64 { return float64(m.streams.Stats().Evictions) }),
		gauge("cairn_stream_cache_bytes", "Size of the streams in the stream cache.", func() float64 { return float64(m.streams.Stats().Bytes) }),
		indexCollector{new(recentStats), &m.core, indexFigures()},
	}
}

// ProjectionCost is the time that this node has spent on a projection since it started, summed over all generations.
type ProjectionCost struct {
	Name    string
	Folding time.Duration // time spent in the background goroutine
	Guards  time.Duration // time spent in Apply
}

// ProjectionCosts returns the costs of all projections.
func (m *Machine) ProjectionCosts() []ProjectionCost {
	names := m.Catalog().Names()
	folding, guards := m.stats.folding.Read(names), m.decider.guarded.Spent.Read(names)
	costs := make([]ProjectionCost, len(names))
	for i, name := range names {
		costs[i] = ProjectionCost{Name: name, Folding: folding[name], Guards: guards[name]}
	}
	return costs
}

// indexCollector exports all index metrics from one call to Stats, because that call is expensive.
type indexCollector struct {
	recent  *recentStats
	core    *core
	figures []indexFigure
}

// indexFigure describes one index metric.
type indexFigure struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*index.Stats) float64
}

func figure(name, help string, kind prometheus.ValueType, value func(*index.Stats) float64) indexFigure {
	return indexFigure{prometheus.NewDesc("cairn_index_"+name, help, nil, nil), kind, value}
}

// indexFigures returns all index metrics. Counters restart from 0 when a snapshot from another node is installed.
func indexFigures() []indexFigure {
	return []indexFigure{
		figure("disk_bytes", "Size of the index on disk.", prometheus.GaugeValue, func(s *index.Stats) float64 { return float64(s.DiskBytes) }),
		figure("overlay_bytes", "Size of the index changes that are held only in memory.", prometheus.GaugeValue, func(s *index.Stats) float64 { return float64(s.OverlayBytes + s.FrozenBytes) }),
		figure("cache_bytes", "Size of the index's block cache.", prometheus.GaugeValue, func(s *index.Stats) float64 { return float64(s.CacheBytes) }),
		figure("compaction_debt_bytes", "Bytes that compactions of the index have yet to write.", prometheus.GaugeValue, func(s *index.Stats) float64 { return float64(s.CompactionDebt) }),
		figure("open_views", "Readers that hold a view of the index.", prometheus.GaugeValue, func(s *index.Stats) float64 { return float64(s.OpenViews) }),
		figure("cache_hits_total", "Blocks of the index found in its cache.", prometheus.CounterValue, func(s *index.Stats) float64 { return float64(s.CacheHits) }),
		figure("cache_misses_total", "Blocks of the index read from disk.", prometheus.CounterValue, func(s *index.Stats) float64 { return float64(s.CacheMisses) }),
		figure("commits_total", "Savepoints committed to the index.", prometheus.CounterValue, func(s *index.Stats) float64 { return float64(s.Commits) }),
		figure("commit_bytes_total", "Bytes of index tables written by savepoints.", prometheus.CounterValue, func(s *index.Stats) float64 { return float64(s.CommitBytes) }),
		figure("flushes_total", "Memtables of the index written to disk.", prometheus.CounterValue, func(s *index.Stats) float64 { return float64(s.Flushes) }),
		figure("compactions_total", "Compactions of the index.", prometheus.CounterValue, func(s *index.Stats) float64 { return float64(s.Compactions) }),
		figure("write_stalls_total", "Commits that waited for a flush or a compaction.", prometheus.CounterValue, func(s *index.Stats) float64 { return float64(s.WriteStalls) }),
	}
}

// Describe implements prometheus.Collector.
func (c indexCollector) Describe(out chan<- *prometheus.Desc) {
	for _, f := range c.figures {
		out <- f.desc
	}
}

// Collect implements prometheus.Collector.
func (c indexCollector) Collect(out chan<- prometheus.Metric) {
	s := c.recent.get(func() index.Stats {
		c.core.imageMu.RLock()
		defer c.core.imageMu.RUnlock()
		return c.core.image.index.Stats()
	})
	for _, f := range c.figures {
		out <- prometheus.MustNewConstMetric(f.desc, f.kind, f.value(&s))
	}
}
