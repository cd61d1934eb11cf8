// Package partial describes lasting partial faults: firewall rules, packet loss and slow nodes that leave a healthy,
// mutually connected majority. It only describes them. Package sim injects them into simulated nodes, and package nemesis
// into real ones. Nodes are identified by their numbers, from 1 on.
package partial

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cairn/jepsen-lite/history"
)

// The ports on which nodes listen for each other.
const (
	RaftPort   = 7071
	GossipPort = 7072
)

// The fsync latencies of faulty disks.
const (
	slow = 1500 * time.Millisecond
	hung = time.Hour
)

// Packet is what a firewall knows about a packet between two nodes.
type Packet struct {
	From, To int
	Caller   int  // the node that opened the TCP connection; 0 for UDP
	Port     int  // the listening port, in either direction
	Size     int  // in bytes
	Opens    bool // it is the first packet of a TCP connection
}

// Rule drops the packets that match all its nonzero fields.
type Rule struct {
	From, To, Caller, Port int
	Over                   int  // matches packets of more than this many bytes
	Opens                  bool // matches only new TCP connections, so established ones continue
}

// Cycle is a periodic outage, which begins with the fault. The zero value has none.
type Cycle struct{ Down, Up time.Duration }

// Left returns how long the current outage continues at a time since the start of the fault, or 0 between outages.
func (c Cycle) Left(at time.Duration) time.Duration { return max(0, c.Down-at%max(1, c.Down+c.Up)) }

// Drag slows down one node, although its disk syncs quickly and all its links work most of the time.
type Drag struct {
	Node     int
	Loss     int           // percent of the packets between it and its peers that are lost
	Flap     Cycle         // outages of its links to its peers
	Throttle Cycle         // pauses of its process
	Apply    time.Duration // latency of each write to its event log
}

// Affects reports whether the slow node is at one end of a link.
func (d Drag) Affects(from, to int) bool { return d.Node == from || d.Node == to }

// Fault is a set of firewall rules, slow disks and a slow node.
type Fault struct {
	Name  string
	Rules []Rule
	Disks map[int]time.Duration // fsync latency by node
	Drag  Drag
	// Suspects are the faulty nodes, or both ends of a faulty link. The status must name one of them, if there are any.
	Suspects []int
	// Tolerated means that the pauses of Drag are so short and rare that the cluster must not react to them.
	Tolerated bool
}

// Drops reports whether a rule matches the packet.
func (f Fault) Drops(p Packet) bool {
	matches := func(want, got int) bool { return want == 0 || want == got }
	return slices.ContainsFunc(f.Rules, func(r Rule) bool {
		onLink := matches(r.From, p.From) && matches(r.To, p.To)
		onConnection := matches(r.Caller, p.Caller) && matches(r.Port, p.Port) && (p.Opens || !r.Opens)
		return onLink && onConnection && p.Size > r.Over
	})
}

// Episode returns what the liveness checker expects during the fault, in a cluster with this many voters.
func (f Fault) Episode(voters int, start time.Duration) history.Episode {
	e := history.Episode{Fault: f.Name, Expect: history.Degraded, Start: start}
	if len(f.Disks) >= voters {
		e.Expect = history.Overloaded
		return e
	}
	if f.Tolerated {
		e.Expect = history.Stalling
		e.Stall = f.Drag.Throttle.Down
		return e
	}
	for _, n := range f.Suspects {
		e.Suspects = append(e.Suspects, fmt.Sprintf("n%d", n))
	}
	e.Unsteady = f.Drag.Loss > 0 || f.Drag.Flap.Down > 0
	hitsRaft := f.Drag.Node > 0 || len(f.Disks) > 0 || slices.ContainsFunc(f.Rules, func(r Rule) bool { return r.Port != GossipPort })
	e.Fragile = voters == 3 && hitsRaft
	return e
}

// Random is the name for which New draws a fault.
const Random = "random-partial"

// Names returns the names of all faults. The last one is Random.
func Names() (names []string) {
	for _, f := range catalogue([]int{1, 2, 3}) {
		names = append(names, f.Name)
	}
	return append(names, Random)
}

// New returns the fault with one of Names for at least three nodes, of which the first is the leader.
func New(name string, nodes []int, rng *rand.Rand) Fault {
	for _, f := range catalogue(nodes) {
		if f.Name == name {
			return f
		}
	}
	return draw(nodes, rng)
}

// catalogue returns the named faults for these nodes, of which the first is the leader.
func catalogue(nodes []int) []Fault {
	leader := nodes[0]
	follower := nodes[1]
	other := nodes[2]
	network := func(name string, node int, rules ...Rule) Fault {
		return Fault{Name: name, Rules: rules, Suspects: []int{node}}
	}

	disk := func(name string, latency time.Duration, nodes ...int) Fault {
		f := Fault{Name: name, Disks: map[int]time.Duration{}, Suspects: nodes}
		for _, n := range nodes {
			f.Disks[n] = latency
		}
		return f
	}

	cut := func(name string, a, b int) Fault {
		return Fault{Name: name, Rules: []Rule{{From: a, To: b}, {From: b, To: a}}, Suspects: []int{a, b}}
	}
	drag := func(name string, d Drag) Fault { return Fault{Name: name, Drag: d, Suspects: []int{d.Node}} }
	const ms = time.Millisecond
	callsTo := func(node, port int) (rules []Rule) {
		for _, n := range nodes {
			rules = append(rules, Rule{From: n, To: node, Caller: n, Port: port})
		}
		return rules
	}
	return []Fault{
		disk("leader-slow-disk", slow, leader),
		disk("leader-hung-disk", hung, leader),
		network("leader-mtu-4000", leader, Rule{From: leader, Over: 4000}, Rule{To: leader, Over: 4000}),
		network("leader-mtu-1400", leader, Rule{From: leader, Over: 1400}, Rule{To: leader, Over: 1400}),
		network("leader-uncallable", leader, callsTo(leader, 0)...),
		network("follower-cannot-call", follower, Rule{Caller: follower}),
		network("follower-mtu-4000", follower, Rule{From: follower, Over: 4000}, Rule{To: follower, Over: 4000}),
		disk("follower-slow-disk", slow, follower),
		disk("follower-hung-disk", hung, follower),
		network("follower-raft-port", follower, callsTo(follower, RaftPort)...),
		cut("leader-follower-link", leader, follower),
		cut("follower-follower-link", follower, other),
		network("leader-gossip-port", leader, Rule{To: leader, Port: GossipPort}),
		network("leader-isolated", leader, Rule{From: leader}, Rule{To: leader}),
		network("leader-mute", leader, Rule{From: leader}),
		network("leader-new-connections", leader, Rule{To: leader, Opens: true}),
		network("follower-new-connections", follower, Rule{From: follower, Opens: true}, Rule{To: follower, Opens: true}),
		drag("leader-stalled-apply", Drag{Node: leader, Apply: hung}),
		drag("leader-slow-apply", Drag{Node: leader, Apply: 200 * ms}),
		drag("leader-loss-10", Drag{Node: leader, Loss: 10}),
		drag("leader-loss-30", Drag{Node: leader, Loss: 30}),
		drag("leader-flapping", Drag{Node: leader, Flap: Cycle{800 * ms, 1500 * ms}}),
		drag("leader-throttled", Drag{Node: leader, Throttle: Cycle{96 * ms, 4 * ms}}),
		{Name: "leader-stalls", Drag: Drag{Node: leader, Throttle: Cycle{800 * ms, 7200 * ms}}, Tolerated: true},
		drag("follower-loss-20", Drag{Node: follower, Loss: 20}),
		disk("all-disks-slow", slow, nodes...), // a control: no node is better than another, so nothing may change
	}
}

// draw returns up to five random defects. Each affects the disk or a link of a node from a fixed minority, so the other
// nodes remain healthy and connected.
func draw(nodes []int, rng *rand.Rand) Fault {
	f := Fault{Disks: map[int]time.Duration{}}
	minority := rng.Perm(len(nodes))[:(len(nodes)-1)/2]
	cutFrom := map[int]int{} // for each peer, the faulty node at the other end of its latest broken link
	for range 1 + rng.IntN(5) {
		i := minority[rng.IntN(len(minority))]
		faulty := nodes[i]
		distance := 1 + rng.IntN(len(nodes)-1) // selects any other node
		peer := nodes[(i+distance)%len(nodes)]
		directions := []Rule{{From: faulty, To: peer}, {From: peer, To: faulty}}
		rule := directions[rng.IntN(2)]

		switch rng.IntN(6) { // in the sixth case, the link drops everything
		case 0:
			f.Disks[faulty] = []time.Duration{slow, 3 * slow, hung}[rng.IntN(3)]
			f.Suspects = append(f.Suspects, faulty)
			continue
		case 1:
			rule.Caller = rule.From
		case 2:
			rule.Port = []int{RaftPort, GossipPort}[rng.IntN(2)]
		case 3:
			rule.Over = 1400 + rng.IntN(7000)
		case 4:
			rule.Opens = true
		}
		f.Rules = append(f.Rules, rule)
		if rule.Port == GossipPort { // gossip routes around a single link, so there is nothing to report
			continue
		}
		f.Suspects = append(f.Suspects, faulty)
		if other, ok := cutFrom[peer]; ok && other != faulty { // one fault at the peer would break the same two links
			f.Suspects = append(f.Suspects, peer)
		}
		cutFrom[peer] = faulty
	}
	f.Name = fmt.Sprintf("%s (drop %+v, fsync %v)", Random, f.Rules, f.Disks)
	return f
}
