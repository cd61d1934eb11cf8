package health

import (
	"fmt"
	"slices"
	"strings"

	"cairn/internal/nodeid"
)

// Problem describes a fault for the operator. api.ClusterProblem documents the fields and the kinds.
type Problem struct {
	Kind   string
	Nodes  []string
	Detail string
}

// Kinds lists the values of Problem.Kind.
var Kinds = []string{"unreachable", "link", "large-packets", "new-connections", "gossip", "slow-disk", "slow-node", "disk-error", "stalled", "behind", "no-leader", "leader-critical", KindUnsupportedVersion}

// KindUnsupportedVersion is the kind of a node that does not support the cluster version. Package membership finds it.
const KindUnsupportedVersion = "unsupported-version"

// Problems returns the faults that the evidence shows, causes before consequences. It omits the links of the servers in
// explained, for which the caller knows a cause other than the network.
func (e *Evidence) Problems(explained ...string) []Problem {
	return e.problems(e.serversAndSelf(), explained)
}

// Alerts is like Problems, but omits that a non-voter is behind, which is routine after it has joined.
func (e *Evidence) Alerts() []Problem { return e.problems(e.voters, nil) }

// problems returns the faults, but reports the kind "behind" only for the servers in mustKeepUp.
func (e *Evidence) problems(mustKeepUp, explained []string) []Problem {
	linked := slices.DeleteFunc(slices.Clone(e.servers), func(id string) bool { return slices.Contains(explained, id) })
	problems := slices.Concat(
		e.linkProblems(linked, linkDown, "link", "calls %s fail: check that the nodes run, and the network to their Raft ports"),
		e.linkProblems(linked, linkSmallOnly, "large-packets", "large packets %s are lost: check the MTU"),
		e.linkProblems(linked, linkOldOnly, "new-connections", "new connections %s fail, although established ones work: check firewalls, connection tracking and DNS"),
		e.linkProblems(linked, linkNoGossip, "gossip", "gossip pings %s fail: open the gossip port for UDP and TCP"),
	)
	add := func(kind, id, detail string) {
		problems = append(problems, Problem{kind, names(id), nodeid.Of(id) + " " + detail})
	}

	leader := e.Leader()
	for _, id := range e.serversAndSelf() {
		r := e.reports[id]
		switch {
		case e.conditions[id].disk != "":
			add("slow-disk", id, e.conditions[id].disk)
		case r.DiskError && !r.Full:
			add("disk-error", id, "cannot write a file: check its disk and its limit on open files; its log output has the error")
		case r.Stalled && e.mayConnect(id, leader) && slices.Contains(e.voters, id):
			add("stalled", id, "is behind other nodes and applies no entries: unless it is downloading a snapshot, read its log output")
		case e.slow(id):
			add("slow-node", id, e.conditions[id].lag)
		case !slices.Contains(mustKeepUp, id):
		case e.Behind(id) && e.mayConnect(id, leader) && !r.Full:
			add("behind", id, "is behind other nodes, and is not ready until it has caught up: if its lag does not shrink, check its network and its load")
		}
	}

	switch {
	case len(e.voters) > 0 && leader == "":
		problems = append(problems, Problem{"no-leader", []string{}, "no leader is known, so appends and linearizable reads fail at this node"})
	case len(e.voters) > 2 && !e.hasQuorum(without(e.writable(), leader)):
		add("leader-critical", leader, "must keep running: the cluster would not survive losing its leader")
	}
	return problems
}

// linkProblems describes the links between servers that are in the given state. It repeatedly selects the server with the most
// affected peers, so that a fault at one node is reported once, with that node as the suspect.
func (e *Evidence) linkProblems(servers []string, state link, kind, format string) (problems []Problem) {
	// The network to a node works if it waits for a repair or runs as a new server, and the member's status has the cause.
	remaining := slices.DeleteFunc(slices.Clone(servers), func(id string) bool { return slices.Contains(e.repairing, id) || e.Replaced(id) })
	// If a node's new server is silent too, the node is still named only once.
	remaining = slices.CompactFunc(remaining, func(a, b string) bool {
		return nodeid.Of(a) == nodeid.Of(b) && e.reports[a].Server == "" && e.reports[b].Server == ""
	})
	for {
		var worst affected
		for _, id := range remaining {
			if a := e.affectedLinks(id, remaining, state); len(a.peers) > len(worst.peers) {
				worst = a
			}
		}
		if worst.peers == nil {
			return problems
		}

		p := Problem{kind, names(worst.server), fmt.Sprintf(format, worst.directions())}
		if len(worst.peers) == 1 || len(e.reports) == 1 { // the fault may be at either end
			p.Nodes = append(p.Nodes, names(worst.peers...)...)
		} else if state == linkDown && len(worst.from) > 1 {
			p.Kind = "unreachable"
		}
		problems = append(problems, p)
		remaining = without(remaining, worst.server)
	}
}

// affected lists the peers whose links from or to a server have the same fault.
type affected struct {
	server          string
	from, to, peers []string // peers is the union of from and to
}

func (e *Evidence) affectedLinks(id string, others []string, state link) affected {
	a := affected{server: id}
	for _, other := range others {
		if e.reports[other].Links[id] == state {
			a.from = append(a.from, other)
			a.peers = append(a.peers, other)
		}
		if e.reports[id].Links[other] == state {
			a.to = append(a.to, other)
			a.peers = append(a.peers, other)
		}
	}
	a.peers = slices.Compact(a.peers)
	return a
}

func (a affected) directions() string {
	var parts []string
	if len(a.from) > 0 {
		parts = append(parts, "from "+strings.Join(names(a.from...), ", ")+" to "+nodeid.Of(a.server))
	}
	if len(a.to) > 0 {
		parts = append(parts, "from "+nodeid.Of(a.server)+" to "+strings.Join(names(a.to...), ", "))
	}
	return strings.Join(parts, " and ")
}

// names converts server IDs to node IDs.
func names(servers ...string) (nodes []string) {
	for _, id := range servers {
		nodes = append(nodes, nodeid.Of(id))
	}
	return nodes
}
