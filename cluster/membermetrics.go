package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"cairn/cluster/health"
	"cairn/cluster/membership"
	"cairn/internal/nodeid"
)

// memberCollector exports per-member metrics. Only the leader knows and exports them, so each member has one time
// series in the whole cluster, and none while there is no leader. Every node exports the problems that it sees.
type memberCollector struct {
	members memberships
	health  *health.Monitor
}

var (
	memberAlive = prometheus.NewDesc("cairn_member_alive",
		"1 if the leader considers the member alive, otherwise 0. Reported only by the leader.", []string{"member", "role"}, nil)
	memberLag = prometheus.NewDesc("cairn_member_lag_events",
		"Number of events by which the member lags behind the leader. Reported only by the leader.", []string{"member", "role"}, nil)
	survivable = prometheus.NewDesc("cairn_survivable_failures",
		"Number of voters that can fail without the cluster losing its quorum. Reported only by the leader.", nil, nil)
	survivesZone = prometheus.NewDesc("cairn_survives_zone_loss",
		"1 if the cluster would keep its quorum after losing any one zone, otherwise 0. Reported only by the leader, if nodes have zones.", nil, nil)
	wantedVoters = prometheus.NewDesc("cairn_wanted_voters",
		"Target number of voters. Reported only by the leader.", nil, nil)
	clusterProblems = prometheus.NewDesc("cairn_cluster_problems",
		"Number of problems that this node reports in the cluster status, except for non-voters that are behind.", []string{"kind"}, nil)
)

// Describe implements prometheus.Collector.
func (c memberCollector) Describe(out chan<- *prometheus.Desc) {
	out <- memberAlive
	out <- memberLag
	out <- survivable
	out <- survivesZone
	out <- wantedVoters
	out <- clusterProblems
}

// Collect implements prometheus.Collector.
func (c memberCollector) Collect(out chan<- prometheus.Metric) {
	status := c.members.Watched()
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	problems := map[string]float64{}
	for _, p := range c.health.Diagnosis().Alerts() {
		problems[p.Kind]++
	}
	for _, p := range status.Problems { // only the leader counts this kind, because the health monitor does not know releases
		if p.Kind == health.KindUnsupportedVersion {
			problems[p.Kind]++
		}
	}
	for _, kind := range health.Kinds {
		gauge(clusterProblems, problems[kind], kind)
	}
	if len(status.Members) == 0 {
		return
	}
	gauge(survivable, float64(status.Survives))
	gauge(wantedVoters, float64(status.Size))
	if status.Zones != nil {
		survives := 0.0
		if status.Zones.SurvivesLoss {
			survives = 1
		}
		gauge(survivesZone, survives)
	}
	seen := map[string]bool{}
	for _, m := range status.Members {
		node := nodeid.Of(m.ID)
		if seen[node] { // a node that lost its disk is also listed under its former server ID
			continue
		}
		seen[node] = true
		role := string(m.Role)
		alive := 0.0
		if m.Role == membership.RoleLeader {
			role = string(membership.RoleVoter) // cairn_leader shows the leader; a change of leadership must not make a new time series
		}
		if m.Alive {
			alive = 1
		}
		gauge(memberAlive, alive, node, role)
		gauge(memberLag, float64(m.Lag), node, role)
	}
}
