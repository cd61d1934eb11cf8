package membership

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/event"
)

// The cluster version advances one step at a time, after all members have supported the next version for long enough.
func TestClusterVersion_Next(t *testing.T) {
	const from = newestClusterVersion - 1
	knows, older := [2]uint32{1, newestClusterVersion}, [2]uint32{1, from}
	news := func(lasts time.Duration) upgradeReport { return upgradeReport{Knows: newestClusterVersion, For: lasts} }
	hour := news(time.Hour)
	for _, test := range []struct {
		name  string
		from  uint32
		forms map[string][2]uint32 // oldest and newest version that each node ever seen knows
		dead  string
		news  map[string]upgradeReport // reports of the nodes that respond
		want  rise
	}{
		{"no log yet", 0, nil, "", nil, rise{}},
		{"at the newest", newestClusterVersion, nil, "", nil, rise{}},
		{"all know it", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "",
			map[string]upgradeReport{"a": hour, "b": hour, "c": hour}, rise{to: from + 1}},
		{"one step at a time", 1, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "",
			map[string]upgradeReport{"a": hour, "b": hour, "c": hour}, rise{to: 2}},
		{"one has known it for less", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "",
			map[string]upgradeReport{"a": hour, "b": news(time.Minute), "c": hour}, rise{to: from + 1, in: 59 * time.Minute}},
		{"one has not seen it yet", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "",
			map[string]upgradeReport{"a": hour, "b": {Knows: from, For: time.Hour}, "c": hour}, rise{to: from + 1, in: time.Hour}},
		{"the non-voter is older", from, map[string][2]uint32{"a": knows, "b": knows, "c": older}, "",
			map[string]upgradeReport{"a": hour, "b": hour, "c": hour}, rise{to: from + 1, lacks: []string{"c"}}},
		{"one was never seen", from, map[string][2]uint32{"a": knows, "b": knows}, "",
			map[string]upgradeReport{"a": hour, "b": hour}, rise{to: from + 1, lacks: []string{"c"}, in: time.Hour}},
		{"one is away", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "c",
			map[string]upgradeReport{"a": hour, "b": hour, "c": hour}, rise{to: from + 1, lacks: []string{"c"}}},
		{"one does not answer", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "",
			map[string]upgradeReport{"a": hour, "c": hour}, rise{to: from + 1, lacks: []string{"b"}, in: time.Hour}},
		{"a stranger does not matter", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows, "d": older}, "",
			map[string]upgradeReport{"a": hour, "b": hour, "c": hour}, rise{to: from + 1}},
		{"held", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "",
			map[string]upgradeReport{"a": hour, "b": {Knows: from + 1, For: time.Hour, upgradeHold: upgradeHold{Held: from}}, "c": hour}, rise{to: from + 1, held: true}},
		{"a node has missed the lifting", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "",
			map[string]upgradeReport{
				"a": hour,
				"b": {Knows: from + 1, For: time.Hour, upgradeHold: upgradeHold{Held: from, Revision: 2}},
				"c": {Knows: from + 1, For: time.Hour, upgradeHold: upgradeHold{Held: from, Revision: 3}},
			}, rise{to: from + 1}},
		{"an earlier one was held", from, map[string][2]uint32{"a": knows, "b": knows, "c": knows}, "",
			map[string]upgradeReport{"a": hour, "b": {Knows: from + 1, For: time.Hour, upgradeHold: upgradeHold{Held: from - 1}}, "c": hour}, rise{to: from + 1}},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := bareMembership(t, &memberSM{version: test.from}, &Config{NodeID: "a", UpgradeAfter: time.Hour})
			m.upgrade.note = upgradeNote{Knows: newestClusterVersion, Since: m.clock.mono().Add(-2 * time.Hour)}
			for id, forms := range test.forms {
				p := profile{ID: id, Raft: "r" + id, Forms: forms}
				m.roster.seen(id+"#", "", p.encode())
			}
			m.roster.gone(test.dead + "#")
			seen := poll{servers: []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c", Suffrage: raft.Nonvoter}}, answers: map[string]answer{}}
			for id, n := range test.news {
				seen.answers[id] = answer{peerStatus: peerStatus{ID: id, Upgrade: n}}
			}
			got := m.nextRise(seen)
			if got.to != test.want.to || !slices.Equal(got.lacks, test.want.lacks) || got.held != test.want.held || got.in != test.want.in {
				t.Errorf("got %+v, want %+v", got, test.want)
			}
			var proposed uint32
			m.deps.ProposeAsLeader = func(_ context.Context, c event.Command) (event.Outcome, error) {
				e := c.Append.Events[0]
				var v event.ClusterVersion
				if err := json.Unmarshal(e.Data, &v); err != nil || e.Stream != event.StreamLog || e.Type != event.TypeClusterVersion {
					t.Errorf("proposed %s %s %s: %v", e.Stream, e.Type, e.Data, err)
				}
				proposed = v.Version
				return event.Outcome{Code: event.Refused, Reason: "no"}, nil
			}
			rises := test.want.to != 0 && len(test.want.lacks) == 0 && !test.want.held && test.want.in == 0
			if err := m.raiseVersion(t.Context(), seen); (err != nil) != rises || (proposed == test.want.to) != (rises || test.want.to == 0) {
				t.Errorf("proposed %d, %v", proposed, err)
			}
		})
	}
}

// The status names the version that the oldest node allows, or else the one for which the upgrade is waiting.
func TestClusterVersion_Announced(t *testing.T) {
	const from = newestClusterVersion - 3
	for oldestNodeSupports, want := range map[uint32]uint32{from: from + 1, from + 2: from + 2, from + 3: from + 3} {
		m := bareMembership(t, &memberSM{version: from}, &Config{NodeID: "a", UpgradeAfter: time.Hour})
		seen := poll{answers: map[string]answer{}}
		for id, supported := range map[string]uint32{"a": newestClusterVersion, "b": oldestNodeSupports} {
			m.roster.seen(id+"#", "", profile{ID: id, Raft: "r" + id, Forms: [2]uint32{1, supported}}.encode())
			seen.servers = append(seen.servers, raft.Server{ID: raft.ServerID(id)})
			seen.answers[id] = answer{}
		}
		if got := m.nextRise(seen).announced(); got != want {
			t.Errorf("announced version with a node that supports %d = %d, want %d", oldestNodeSupports, got, want)
		}
	}
}

// The leader loop does not block while a manual upgrade waits for a busy node.
func TestClusterVersion_DoesNotWait(t *testing.T) {
	m := bareMembership(t, &memberSM{version: newestClusterVersion}, &Config{NodeID: "a"})
	m.upgrade.raising.Lock()
	defer m.upgrade.raising.Unlock()
	raised := make(chan error, 1)
	go func() { raised <- m.raiseVersion(t.Context(), poll{}) }()
	select {
	case err := <-raised:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("it waits for the upgrade")
	}
}
