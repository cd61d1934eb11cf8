package cluster

import (
	"maps"
	"reflect"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/cluster/health"
	"cairn/cluster/membership"
)

// watchedMembers is a membership that reports a preset status.
type watchedMembers struct {
	fixedMembers
	seen membership.Status
}

func (m *watchedMembers) Watched() membership.Status { return m.seen }

// gathered returns all values of a collector, by name, member and role.
func gathered(t *testing.T, c prometheus.Collector) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	if err := registry.Register(c); err != nil {
		t.Fatal(err)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			name := f.GetName()
			for _, l := range m.Label {
				name += " " + l.GetValue()
			}
			got[name] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return got
}

// A node that lost its disk rejoins with a new Raft server ID, while the configuration may still contain the old one. The metrics
// show the node once.
func TestMemberCollector(t *testing.T) {
	members := &watchedMembers{}
	collector := memberCollector{members, health.NewMonitor(health.Config{})}
	noProblems := map[string]float64{}
	for _, kind := range health.Kinds {
		noProblems["cairn_cluster_problems "+kind] = 0
	}
	if got := gathered(t, collector); !maps.Equal(got, noProblems) {
		t.Errorf("a node that does not lead says %v", got)
	}
	members.seen = membership.Status{Survives: 1, Size: 3, Zones: &membership.Zones{SurvivesLoss: true}, Members: []membership.Member{
		{ID: "a", Role: membership.RoleLeader, Alive: true},
		{ID: "b~2", Role: membership.RoleNonVoter, Alive: true, Lag: 7},
		{ID: "b", Role: membership.RoleVoter, Lag: 30},
		{ID: "c", Role: membership.RoleVoter, Lag: 9},
	}}
	want := map[string]float64{
		"cairn_survivable_failures": 1, "cairn_wanted_voters": 3, "cairn_survives_zone_loss": 1,
		"cairn_member_alive a voter": 1, "cairn_member_lag_events a voter": 0,
		"cairn_member_alive b non-voter": 1, "cairn_member_lag_events b non-voter": 7,
		"cairn_member_alive c voter": 0, "cairn_member_lag_events c voter": 9,
	}
	maps.Copy(want, noProblems)
	if got := gathered(t, collector); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}
