package node

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/feature/rows"
	"cairn/feature/task"
	"cairn/feature/work/dispatch"
)

// register registers the metrics of all components. A duplicate name is a bug, but is only logged, so that the node
// still starts.
func (n *Node) register() {
	own := []prometheus.Collector{
		n.scheduler.Refusals,
		task.Gauge("cairn_snapshot_pinned_bytes", "Bytes kept only because a snapshot is being sent.", func() float64 { return float64(n.store.PinnedBytes()) }),
		task.Gauge("cairn_catch_up_fetched_bytes", "Bytes downloaded so far of the snapshot that this node is fetching; 0 if it is fetching none.", func() float64 { fetched, _ := n.catchUp.bytes(); return float64(fetched) }),
		task.Gauge("cairn_catch_up_missing_bytes", "Total bytes to download for the snapshot that this node is fetching.", func() float64 { _, total := n.catchUp.bytes(); return float64(total) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "cairn_catch_up_received_bytes_total", Help: "Bytes of snapshot files that this node has downloaded since it started.",
		}, func() float64 { return float64(n.catchUp.received.Load()) }),
		task.Gauge("cairn_disk_free_bytes", "Free bytes on the disk of the data directory; 0 if unknown.", func() float64 { return float64(n.disk.Room().Free) }),
		task.Gauge("cairn_disk_reserve_bytes", "Free bytes reserved for essential operations. Appends are rejected unless a quorum of voters has more free space than this.", func() float64 { return float64(n.disk.Room().Reserve) }),
		task.Gauge("cairn_archive_failing", "1 if this node can't store the log in the archive; 0 if it can, or has none.", n.archiver.Failing),
		task.Gauge("cairn_archive_age_seconds", "Age of the newest restore point that this node archived, or time since it first used the archive; 0 without an archive. Use the minimum across the nodes that share an archive.", n.archiver.Age),
		task.Gauge("cairn_deleted_data_age_seconds", "Age of the oldest deletion or erasure whose data may still be on this node's disk; 0 if there is none.", n.eraser.DeletedDataAge),
		task.Gauge("cairn_standby", "1 if this node runs with -standby, otherwise 0.", func() float64 { return oneIf(n.options.Cluster.Standby) }),
		task.Gauge("cairn_log_superseded", "1 if a standby of this node's cluster was recovered as a new log, otherwise 0.", func() float64 { return oneIf(n.cluster.Superseded() != nil) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "cairn_build_info", Help: "Always 1; its label is the version of the node.",
			ConstLabels: prometheus.Labels{"version": n.options.Version},
		}, func() float64 { return 1 }),
	}
	if dropped := n.options.DroppedLogLines; dropped != nil {
		own = append(own, prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "cairn_output_dropped_lines_total", Help: "Log lines that were dropped because standard error was blocked or failed.",
		}, func() float64 { return float64(dropped()) }))
	}
	if n.options.API.TLS != nil || n.options.Cluster.Certificates.Cert != "" {
		own = append(own, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "cairn_certificate_expiry_timestamp_seconds",
			Help: "Earliest expiry of the certificates that this node presents to clients and other nodes, including their chains and CAs, as a Unix time; 0 if one cannot be read.",
		}, n.certificateExpiry))
	}
	for _, c := range slices.Concat(own, n.machine.Collectors(), []prometheus.Collector{n.tasks, rows.Collector(n.machine), dispatch.Collector(n.machine)}, n.scrubber.Collectors(), n.comparer.Collectors(), n.packer.collectors()) {
		if err := n.registry.Register(c); err != nil {
			n.options.Logger.Warn("could not register a metric", "error", err)
		}
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
