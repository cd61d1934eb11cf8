package rows

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/cluster/membership"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/internal/testutil/eventually"
)

// fakeMembers maps the members of a cluster to their URLs. The member "standby" does not vote.
type fakeMembers map[string]string

func (f fakeMembers) Peers() map[string]string { return f }

func (f fakeMembers) Status(context.Context) (s membership.Status) {
	for id := range f {
		m := membership.Member{ID: id, Alive: id != "down"}
		if id == "standby" {
			m.Role = membership.RoleNonVoter
		}
		s.Members = append(s.Members, m)
	}
	return s
}

func TestVoters_Slowest(t *testing.T) {
	responses := map[string]string{
		"fast":    `{"generation":7,"position":0,"head":1000,"progress":0.9,"rate":90,"seconds_left":2}`,
		"slow":    `{"generation":3,"progress":1,"next":{"generation":7,"position":400,"head":1000,"progress":0.5,"rate":50,"seconds_left":10}}`,
		"older":   `{"generation":7,"position":300,"head":1000,"progress":0.3}`,
		"lagging": `{"generation":7,"position":250,"head":250,"progress":1}`,
		"unaware": `{"generation":3,"position":5,"head":5,"progress":1}`,
		"broken":  `{"generation":7,`,
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/{node}/v1/projections/p", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, responses[r.PathValue("node")]) })
	server := httptest.NewServer(mux)
	defer server.Close()
	peers := task.NewPeerClient(nil)
	defer peers.Close()
	g := new(projection.Generation)
	g.ID = 7
	g.Name = "p"

	for _, tt := range []struct {
		voters      []string
		want        api.BuildProgress
		unreachable []string
	}{
		{[]string{"fast", "slow"}, api.BuildProgress{Node: "slow", Progress: 0.5, Rate: 50, SecondsLeft: 10}, nil},
		{[]string{"slow", "older"}, api.BuildProgress{Node: "older", Progress: 0.3}, nil},
		{[]string{"slow", "lagging"}, api.BuildProgress{Node: "lagging", Progress: 0.25}, nil},
		{[]string{"slow", "unaware"}, api.BuildProgress{Node: "unaware"}, nil},
		{[]string{"older", "down", "broken"}, api.BuildProgress{Node: "older", Progress: 0.3}, []string{"broken", "down"}},
	} {
		members := fakeMembers{"standby": ""}
		for _, id := range tt.voters {
			members[id] = server.URL + "/" + id
		}
		eventually.Succeeds(t, func() error { // a query may time out on a busy machine
			got, unreachable := NewVoters(nil, members, "standby", peers).Slowest(t.Context(), g)
			if got == nil || *got != tt.want || !slices.Equal(unreachable, tt.unreachable) {
				return fmt.Errorf("slowest of %v = %+v without %v, want %+v without %v", tt.voters, got, unreachable, tt.want, tt.unreachable)
			}
			return nil
		})
	}
}

func TestEstimate(t *testing.T) {
	got := Estimate(fsm.FoldStatus{Head: 100_000, Estimated: 99_999, Rate: 2.5, TimeLeft: 400 * time.Millisecond}, false /* isPaused */)
	if want := (api.BuildProgress{Progress: 0.9999, Rate: 3, SecondsLeft: 1}); got != want {
		t.Errorf("estimate = %+v, want %+v", got, want)
	}
}
