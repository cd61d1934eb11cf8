package membership

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/health"
)

func TestStatus_UnsupportedVersion(t *testing.T) {
	t.Parallel()
	const tooOld = "b runs 0.8.0, which does not support cluster version 11: upgrade it"
	start := func(m *Membership, server, release string, oldest, newest uint32) {
		p := profile{ID: server, Raft: "rb", Version: release, Forms: [2]uint32{oldest, newest}}
		m.roster.seen(server+release, "gb", p.encode())
	}
	exit := func(m *Membership, _ *memberSM) { m.roster.gone("b~10.8.0") }
	respondAs := func(release string) func(*Membership, *memberSM) {
		return func(m *Membership, _ *memberSM) {
			m.seen["b~1"] = answer{peerStatus: peerStatus{ID: "b~1", Version: release}, at: time.Now().Add(time.Hour)} // stays recent on a busy machine
		}
	}
	tests := []struct {
		name   string
		listed bool
		then   func(*Membership, *memberSM) // what happens after b~1 has started with release 0.8
		want   string
	}{
		{"a new node waits", false, respondAs("0.8.0"), tooOld},
		{"a new node has stopped", false, exit, ""},
		{"a member has exited", true, exit, tooOld},
		{"removed", true, func(_ *Membership, sm *memberSM) { sm.removed = map[string]bool{"b~1": true} }, ""},
		{"before the version advances", true, func(_ *Membership, sm *memberSM) { sm.version = 10 }, ""},
		{"before there is a log", false, func(_ *Membership, sm *memberSM) { sm.version = 0 }, ""},
		{"upgraded", true, func(m *Membership, sm *memberSM) {
			exit(m, sm)
			start(m, "b~1", "0.9.0", 1, 11)
		}, ""},
		{"upgraded while gossip is blocked", true, respondAs("0.9.0"), ""},
		{"upgraded with an empty disk", true, func(m *Membership, sm *memberSM) {
			exit(m, sm)
			start(m, "b~2", "0.9.0", 1, 11)
		}, ""},
		{"the cluster version is too old", false, func(m *Membership, sm *memberSM) {
			exit(m, sm)
			start(m, "b~1", "9.0.0", 12, 20)
		}, "b needs cluster version 12, but the cluster has 11: see 'cairn cluster upgrade'"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			sm := &memberSM{version: 11}
			m := bareMembership(t, sm, &Config{NodeID: "a"})
			start(m, "b~1", "0.8.0", 1, 10)
			test.then(m, sm)
			var list []raft.Server
			if test.listed {
				list = []raft.Server{{ID: "b~1", Suffrage: raft.Nonvoter}}
			}

			var status Status
			status.describe(m, list, freshness)
			var got, want []string
			for _, p := range status.Problems {
				got = append(got, p.Kind, p.Nodes[0], p.Detail)
			}
			if test.want != "" {
				want = []string{health.KindUnsupportedVersion, "b", test.want}
			}
			if !slices.Equal(got, want) {
				t.Errorf("problems = %q, want %q", got, want)
			}
		})
	}
}
