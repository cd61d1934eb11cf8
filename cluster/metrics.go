package cluster

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"cairn/cluster/wire"
)

// metrics are the metrics of this package. Counters and histograms are stored here; gauges are read
// from the node on request.
type metrics struct {
	registry *prometheus.Registry // all metrics of this node, which it registers as one collector

	entries      prometheus.Counter
	appends      prometheus.Counter
	entryBytes   prometheus.Histogram
	entryAppends prometheus.Histogram
	commit       prometheus.Histogram
	lost         prometheus.Counter
	overlaps     *prometheus.CounterVec

	forwards       prometheus.Counter
	forwardAppends prometheus.Counter
	forwardErrors  prometheus.Counter

	readRounds prometheus.Counter
	snapshots  prometheus.Counter
	installs   prometheus.Counter

	leadershipChanges  prometheus.Counter
	unplannedElections prometheus.Counter

	logEntries prometheus.Counter
	logBytes   prometheus.Counter
	logWrite   prometheus.Histogram
	syncs      wire.Latency // the newest samples of logWrite
}

func newMetrics() *metrics {
	m := &metrics{registry: prometheus.NewRegistry()}
	registered := promauto.With(m.registry)
	counter := func(name, help string) prometheus.Counter {
		return registered.NewCounter(prometheus.CounterOpts{Name: "cairn_" + name, Help: help})
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		return registered.NewHistogram(prometheus.HistogramOpts{Name: "cairn_" + name, Help: help, Buckets: buckets})
	}
	latency := prometheus.ExponentialBuckets(0.0001, 2, 18) // 0.1 ms to 13 s
	m.entries = counter("proposed_entries_total", "Entries that this node proposed as the leader.")
	m.appends = counter("proposed_appends_total", "Appends in the entries that this node proposed.")
	m.entryBytes = histogram("proposed_entry_bytes", "Size of the entries proposed.", prometheus.ExponentialBuckets(256, 4, 8))
	m.entryAppends = histogram("proposed_entry_appends", "Appends in each entry proposed.", prometheus.ExponentialBuckets(1, 2, 12))
	m.commit = histogram("commit_seconds", "Time from proposing an entry until it was applied here.", latency)
	m.lost = counter("proposed_entries_unknown_total", "Entries whose outcome this node could not learn.")
	m.overlaps = registered.NewCounterVec(prometheus.CounterOpts{
		Name: "cairn_entry_overlaps_total",
		Help: "Times that several entries were in flight at a proposal, a leader_change, a full_disk or a removal of payloads.",
	}, []string{"at"})

	m.forwards = counter("forwarded_batches_total", "Batches of appends sent to the leader.")
	m.forwardAppends = counter("forwarded_appends_total", "Appends sent to the leader.")
	m.forwardErrors = counter("forward_errors_total", "Batches forwarded to the leader whose call failed.")

	m.readRounds = counter("read_index_rounds_total", "Read index rounds that this node ran as the leader to confirm its leadership.")
	m.leadershipChanges = counter("leadership_changes_total", "Times that this node won or lost leadership.")
	m.unplannedElections = counter("unplanned_elections_total", "Elections that this node won, except for planned leadership transfers.")
	m.snapshots = counter("raft_snapshots_total", "Raft snapshots taken here.")
	m.installs = counter("raft_installs_total", "Raft snapshots received from the leader and installed.")

	m.logEntries = counter("raft_log_entries_total", "Entries written to Raft's log.")
	m.logBytes = counter("raft_log_written_bytes_total", "Bytes written to Raft's log.")
	m.logWrite = histogram("raft_log_write_seconds", "Time of one durable write to Raft's log.", latency)
	return m
}

func (m *metrics) stored(entries int, bytes int64, took time.Duration) {
	m.logEntries.Add(float64(entries))
	m.logBytes.Add(float64(bytes))
	m.logWrite.Observe(took.Seconds())
	m.syncs.Record(took)
}

func (m *metrics) proposed(appends, bytes int) {
	m.entries.Inc()
	m.appends.Add(float64(appends))
	m.entryBytes.Observe(float64(bytes))
	m.entryAppends.Observe(float64(appends))
}

func (m *metrics) applied(took time.Duration, err error) {
	if err == nil {
		m.commit.Observe(took.Seconds())
	} else if isUnknown(proposeError(err)) {
		m.lost.Inc()
	}
}

func (m *metrics) forwarded(appends int, err error) {
	m.forwards.Inc()
	m.forwardAppends.Add(float64(appends))
	if err != nil {
		m.forwardErrors.Inc()
	}
}

// registerMetrics registers all metrics of a node, or none after an error.
func (n *Node) registerMetrics(r prometheus.Registerer) error {
	if r == nil {
		return nil
	}
	gauge := func(name, help string, f func() float64) {
		promauto.With(n.stats.registry).NewGaugeFunc(prometheus.GaugeOpts{Name: "cairn_" + name, Help: help}, f)
	}
	gauge("raft_term", "Raft's current term.", func() float64 { return float64(n.raft.CurrentTerm()) })
	gauge("raft_commit_index", "Last index known to be committed.", func() float64 { return float64(n.raft.CommitIndex()) })
	gauge("raft_last_index", "Last index in Raft's log.", func() float64 { return float64(n.raft.LastIndex()) })
	gauge("leader", "1 if this node is the leader and accepts appends.", func() float64 {
		if n.leadership.load().accepts() {
			return 1
		}
		return 0
	})
	gauge("leaderless_seconds", "How long this node has known no leader; 0 if it knows one.", func() float64 { return n.Leaderless().Seconds() })
	gauge("cluster_version", "Active cluster version; 0 until the log is created.", func() float64 { return float64(n.sm.ClusterVersion()) })
	gauge("raft_contact_seconds", "Time since the last contact with the leader; 0 on the leader.", func() float64 {
		if n.raft.State() == raft.Leader {
			return 0
		}
		return n.voteTransport.LeaderSilence().Seconds()
	})
	gauge("clock_offset_seconds", "How far this node's clock is ahead of the median of the voters' clocks.", func() float64 { return n.members.ClockOffset().Seconds() })
	gauge("log_time_ahead_seconds", "How far the time of the newest event is ahead of the voters' clocks.", func() float64 { return n.members.TimeAhead().Seconds() })
	gauge("applied_index", "Index of the last command applied.", func() float64 {
		index, _ := n.sm.Applied()
		return float64(index)
	})
	gauge("raft_log_cache_bytes", "Bytes of recent Raft entries cached in memory.", func() float64 { return float64(n.cache.Size()) })
	gauge("raft_log_pending_bytes", "Bytes written to Raft's log since the last snapshot.", func() float64 { return float64(n.log.Sizes.Fresh.Load()) })
	gauge("propose_queue_appends", "Appends queued on the leader and not yet proposed.", func() float64 {
		count, _ := n.proposer.queue.depth()
		return float64(count)
	})
	n.stats.registry.MustRegister(memberCollector{n.members, n.health})
	if err := r.Register(n.stats.registry); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	n.unregister = func() { r.Unregister(n.stats.registry) }
	return nil
}
