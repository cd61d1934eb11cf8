package membership

import (
	"encoding/json"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/testutil/eventually"
)

func TestStatus_Cluster(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	leader := awaitLeader(t, nodes)
	follower := without(nodes, leader)[0]
	_, position := leader.state.Applied()
	var st Status
	eventually.True(t, "all three alive, with nothing to catch up", func() bool {
		st = follower.Status(t.Context())
		for _, m := range st.Members {
			if !m.Alive || m.Applied != position || m.Lag != 0 {
				return false
			}
		}
		return len(st.Members) == 3
	})
	if st.Size != 3 || st.Survives != 1 {
		t.Errorf("size %d, survives %d", st.Size, st.Survives)
	}
	if st.Log != leader.state.LogID() || st.Leader != leader.id || st.LeaderHTTP != "http://"+leader.id || st.Term != leader.rf.CurrentTerm() {
		t.Errorf("status %+v", st)
	}
	for i, id := range []string{"a", "b", "c"} {
		want := Member{ID: id, HTTP: "http://" + id, Role: RoleVoter, Alive: true, Applied: position, Version: "test"}
		if id == leader.id {
			want.Role = RoleLeader
		}
		if !reflect.DeepEqual(st.Members[i], want) {
			t.Errorf("member %+v, want %+v", st.Members[i], want)
		}
	}
	eventually.True(t, "the leader knows that it has caught up", func() bool {
		leader.Status(t.Context())
		leader.Membership.mu.Lock()
		defer leader.Membership.mu.Unlock()
		return leader.seen[follower.id].Position == position
	})
	eventually.True(t, "the leader sees all three without asking them", func() bool {
		seen := leader.Watched()
		return len(seen.Members) == 3 && len(seen.able()) == 3 && seen.Survives == 1 && seen.Size == 3
	})
	if seen := follower.Watched(); len(seen.Members) != 0 {
		t.Errorf("a follower says of the members %+v", seen)
	}
	follower.stop(t, false)
	// The leader continues while the follower is away.
	declare(t, without(nodes, follower), "somebody")
	_, now := leader.state.Applied()
	eventually.True(t, "the leader sees that one is gone", func() bool {
		seen := leader.Watched()
		return len(seen.Members) == 3 && len(seen.able()) == 2 && seen.Survives == 0
	})
	st = leader.Status(t.Context())
	if st.Size != 3 || st.Survives != 0 {
		t.Errorf("with one dead: size %d, survives %d", st.Size, st.Survives)
	}
	for _, m := range st.Members {
		if m.ID == follower.id && (m.Alive || m.Failure == "" || m.Applied != position || m.Lag != now-position || m.Role != RoleVoter) {
			t.Errorf("stopped member %+v", m)
		}
	}
}

// Slowest, which determines how much of the Raft log is kept, considers only followers that have responded recently.
func TestMembership_Slowest(t *testing.T) {
	t.Parallel()
	nodes := formThree(t, newSwitchboard())
	leader := awaitLeader(t, nodes)
	others := without(nodes, leader)
	hear := func(last uint64, ago time.Duration, from *member) {
		leader.Membership.mu.Lock()
		defer leader.Membership.mu.Unlock()
		h := leader.seen[from.id]
		h.LastIndex, h.at = last, time.Now().Add(-ago)
		leader.seen[from.id] = h
	}
	for _, c := range []struct {
		ago      time.Duration // time since the slower follower was last heard
		patience time.Duration
		want     uint64
	}{{0, 0, 6}, {2 * slowAge, 0, 10}, {2 * slowAge, time.Hour, 6}, {2 * time.Hour, time.Hour, 10}} {
		// Retry, because the leader's own polls may overwrite the injected reports.
		eventually.True(t, "the slowest to be known", func() bool {
			hear(5, c.ago, others[0])
			hear(9, 0, others[1])
			return leader.Slowest(c.patience) == c.want
		})
	}
	eventually.True(t, "a follower that refuses connections to be ignored", func() bool {
		hear(5, 0, others[0])
		hear(9, 0, others[1])
		leader.Membership.mu.Lock()
		refused := leader.seen[others[0].id]
		refused.at = time.Time{}
		leader.seen[others[0].id] = refused
		leader.Membership.mu.Unlock()
		return leader.Slowest(math.MaxInt64) == 10
	})
	if got := others[0].Slowest(0); got != 0 {
		t.Errorf("a follower keeps entries from %d on", got)
	}
}

func TestStatus_BeforeTheCluster(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	a := startMember(t, board, memberOptions{id: "a", expect: 3})
	b := startMember(t, board, memberOptions{id: "b", expect: 3, join: a.seeds()})
	eventually.True(t, "they see each other", func() bool { return len(b.roster.alive()) == 2 })
	st := b.Status(t.Context())
	want := []Member{
		{ID: "a", HTTP: "http://a", Role: RoleNonVoter, Alive: true, Version: "test"},
		{ID: "b", HTTP: "http://b", Role: RoleNonVoter, Alive: true, Version: "test"},
	}
	if st.Leader != "" || st.Log != "" || !reflect.DeepEqual(st.Members, want) {
		t.Errorf("status %+v", st)
	}
	eventually.True(t, "the status to say why there is no cluster", func() bool {
		return strings.Contains(b.Status(t.Context()).Reason, "3")
	})
}

// The status that a node gives to a non-member lists the logs from which its log was restored or recovered.
func TestStatus_Ancestors(t *testing.T) {
	t.Parallel()
	a := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 1})
	answer, err := a.deps.Server.Serve(t.Context(), "status", []byte(`{}`))
	if err != nil || !strings.Contains(string(answer), `"ancestors":[{"log":"before","position":7}]`) {
		t.Errorf("%s, %v", answer, err)
	}
}

func TestStatus_JSON(t *testing.T) {
	st := Status{Log: "l", Leader: "a", LeaderHTTP: "http://a", Term: 3, Size: 3, Survives: 1, ClusterVersion: 3,
		Members: []Member{{ID: "a", HTTP: "http://a", Role: RoleLeader, Alive: true, Applied: 9, Lag: 1, Version: "v"}}}
	b, err := json.Marshal(st)
	want := `{"log":"l","leader":"a","term":3,"size":3,"survives":1,"members":[{"id":"a","http":"http://a","role":"leader","alive":true,"applied":9,"lag":1,"version":"v"}],"cluster_version":3}`
	if err != nil || string(b) != want {
		t.Errorf("%s, %v", b, err)
	}
}

// If several servers have the same node id or address, the current one comes first.
func TestStatus_ReplacedServer(t *testing.T) {
	st := Status{Members: []Member{{ID: "b", HTTP: "hb", Alive: true}, {ID: "a~1", HTTP: "ha"}, {ID: "a~2", HTTP: "ha", Alive: true}, {ID: "c", HTTP: "hc"}}}
	st.arrange()
	want := []Member{{ID: "a~2", HTTP: "ha", Alive: true}, {ID: "a~1"}, {ID: "b", HTTP: "hb", Alive: true}, {ID: "c", HTTP: "hc"}}
	if !reflect.DeepEqual(st.Members, want) {
		t.Errorf("got %+v, want %+v", st.Members, want)
	}
}

// Without a leader, the lag is measured from the most advanced member.
func TestStatus_LagWithoutLeader(t *testing.T) {
	t.Parallel()
	a := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 3})
	var list []raft.Server
	a.Membership.mu.Lock()
	for id, position := range map[string]uint64{"x": 40, "y": 52, "z": 1} {
		a.seen[id] = answer{peerStatus: peerStatus{Position: position}}
		list = append(list, raft.Server{ID: raft.ServerID(id)})
	}
	a.Membership.mu.Unlock()
	for _, leader := range []string{"", "x"} { // x is still known as the leader, but does not respond
		st := Status{Leader: leader}
		st.describe(a.Membership, list, freshness)
		var got []uint64
		for _, m := range st.Members {
			got = append(got, m.Lag)
		}
		if want := []uint64{12, 0, 51}; !reflect.DeepEqual(got, want) {
			t.Errorf("leader %q: lags = %v, want %v", leader, got, want)
		}
	}
}

func TestRejoinedHint(t *testing.T) {
	seen := poll{answers: map[string]answer{"a~new": {}, "b~1": {}}}
	for id, want := range map[string]bool{"a~old": true, "c~1": false} {
		if got := rejoinedHint(seen, id); (got != "") != want {
			t.Errorf("hint for %s = %q, want one: %t", id, got, want)
		}
	}
}
