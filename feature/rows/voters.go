package rows

import (
	"context"
	"math"
	"net/url"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/cluster/membership"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/internal/nodeid"
)

// Voters queries how far the voters have built a generation. It works on any node, and is safe for concurrent use.
type Voters struct {
	machine fsm.Reader
	members task.Members
	id      string // this server's ID
	peers   *task.PeerClient
}

// NewVoters returns a Voters for the server with the given ID.
func NewVoters(machine fsm.Reader, members task.Members, id string, peers *task.PeerClient) *Voters {
	return &Voters{machine: machine, members: members, id: id, peers: peers}
}

// voter is a voter's progress in building a generation.
type voter struct {
	id       string
	alive    bool   // only live voters are queried
	built    uint64 // position up to which the rows are stored
	err      error  // set if the query failed
	isPaused bool   // it lacks the disk space to continue

	// These fields are for display, and must not decide an activation.
	estimate api.BuildProgress
	head     uint64 // the end of the voter's log, to which its estimate refers
}

// Slowest returns the responding voter that has built the least of g, or nil if none responds, and the node IDs of the
// voters that do not respond.
func (vs *Voters) Slowest(ctx context.Context, g *projection.Generation) (slowest *api.BuildProgress, unreachable []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*task.AskTimeout) // listing the members also waits for a node that hangs
	defer cancel()
	return slowestOf(vs.askAll(ctx, g))
}

func slowestOf(all []*voter) (slowest *api.BuildProgress, unreachable []string) {
	slices.SortFunc(all, func(a, b *voter) int { return strings.Compare(a.id, b.id) })
	var head uint64
	for _, v := range all {
		head = max(head, v.head)
	}
	for _, v := range all {
		if !v.alive || v.err != nil {
			unreachable = append(unreachable, nodeid.Of(v.id))
			continue
		}
		estimate := v.estimate
		estimate.Node = nodeid.Of(v.id)
		if v.head < head { // the voter must also process the events that it has not applied yet
			estimate.Progress = roundShare(estimate.Progress * float64(v.head) / float64(head))
		}
		if slowest == nil || isSlower(&estimate, slowest) {
			slowest = &estimate
		}
	}
	return slowest, unreachable
}

// isSlower reports whether a is further from finishing than b. A paused build is slower than any that runs.
func isSlower(a, b *api.BuildProgress) bool {
	if a.Paused != b.Paused {
		return a.Paused
	}
	return a.Progress < b.Progress
}

// askAll returns the progress of all voters, including this node if it is one.
func (vs *Voters) askAll(ctx context.Context, g *projection.Generation) []*voter {
	all := task.AskOthers(ctx, vs.members, "" /* exclude no member */, func(m membership.Member, url string) *voter {
		switch {
		case m.Role == membership.RoleNonVoter:
			return nil
		case m.ID == vs.id:
			s := vs.machine.Folds().Folded(g.ID)
			isPaused := vs.machine.Folds().IsPaused(g)
			return &voter{id: m.ID, alive: true, built: s.Position, isPaused: isPaused, estimate: Estimate(s, isPaused), head: s.Head}
		case url == "":
			return &voter{id: m.ID}
		}
		s, err := vs.ask(ctx, url, g)
		return &voter{id: m.ID, alive: true, built: s.Position, err: err, isPaused: s.Paused, estimate: s.BuildProgress, head: s.Head}
	})
	return slices.DeleteFunc(all, func(v *voter) bool { return v == nil })
}

// peerStatus is the subset of api.Projection that Voters decodes. Release 0.9 sends no rate and no time left.
type peerStatus struct {
	api.BuildProgress
	Generation uint64      `json:"generation"`
	Position   uint64      `json:"position"`
	Head       uint64      `json:"head"`
	Next       *peerStatus `json:"next"`
}

// ask returns the status of g on another node, or the zero value if that node does not know g yet.
func (vs *Voters) ask(ctx context.Context, node string, g *projection.Generation) (peerStatus, error) {
	var s peerStatus
	err := vs.peers.Get(ctx, node+"/v1/projections/"+url.PathEscape(g.Name)+"?consistency=local&failures=false", &s)
	if s.Next != nil {
		s = *s.Next
	}
	if err != nil || s.Generation != g.ID {
		return peerStatus{}, err
	}
	return s, nil
}

// Estimate converts this node's progress to the units of the API. It rounds the rate and the time up, because zero means unknown.
func Estimate(s fsm.FoldStatus, isPaused bool) api.BuildProgress {
	if isPaused {
		return api.BuildProgress{Progress: roundShare(s.Progress()), Paused: true}
	}
	return api.BuildProgress{
		Progress:    roundShare(s.Progress()),
		Rate:        uint64(math.Ceil(s.Rate)),
		SecondsLeft: uint64(math.Ceil(s.TimeLeft.Seconds())),
	}
}

// roundShare rounds down to four decimal places, so that unfinished work is never reported as 1.
func roundShare(share float64) float64 { return math.Floor(share*10_000) / 10_000 }
