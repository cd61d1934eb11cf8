package cluster

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/internal/testutil/sample"
)

// Real nodes run under one scheduler, which delays, loses and repeats their messages and disk operations, and checks Raft's
// invariants after each step. Timers and select statements use the runtime's random numbers, so a seed fixes only the mix of
// faults. Diagnose a failure from its trace, and then write a directed test.
func TestClusterModel(t *testing.T) {
	sample.Long(t)
	model{
		seeds: sample.Size(400, 4000),
		rare: []string{
			"acknowledged appends",
			"linearizable reads",
			"transfers",
			"changes of servers",
			"truncations",
			"installs over a conflicting log",
			"snapshots for a node that holds them",
			"acknowledged entries that the follower has compacted",
			"late snapshots",
			"late requests of a dead process",
			"crashes of a leader whose Raft has committed unwritten entries",
			"exits after a disk error",
			"starts with a replay",
		},
		run: func(r *modelRun) { newClusterModel(r, *modelVoters).play() },
	}.check(t)
}

// The check for durability must read what a dead process has left on its disk, even if the process died while it started.
func TestClusterModel_CrashDuringStart(t *testing.T) {
	r := runModel(t, 1, func(r *modelRun) {
		c := newClusterModel(r, 3)
		defer c.stop()
		c.form()
		for _, p := range c.nodes {
			p.kill(0)
		}
		c.advance(0)

		starting := slices.Clone(c.nodes[:c.voters])
		for _, p := range starting {
			p.startTime = time.Now()
			p.fuse.Store(1)
		}
		c.changed.Store(true)
		c.advance(0)
		if c.facts.applied.Index == 0 || slices.ContainsFunc(starting, (*clusterProcess).alive) {
			c.fail("want an applied entry, and every voter to die during its start")
		}
	})
	if r.failure != "" {
		t.Fatalf("%s\nviolation: %s", r.trace(), r.failure)
	}
}

// play forms the cluster, and performs random steps.
func (c *clusterModel) play() {
	defer c.stop()
	c.form()
	deck := c.shuffleDeck(
		c.propose, c.propose, c.propose, c.propose, c.read, c.read, c.compact, c.compact, c.transfer, c.reconfigure,
		c.crash, c.isolate, c.disturbLink, c.disturbNode, c.deliverAnyLate, c.deliverAnyLate, c.deliverAnyLate,
		c.leaveBehind, c.loseResponses, c.outrunDisk, c.usurp,
	)
	c.noise = anyOf(c.modelRun, 1000, 300, 50, 10)
	pace := anyOf(c.modelRun, 100*time.Millisecond, time.Second, 2*time.Second)
	for steps := c.between(20, 100); steps > 0 && !c.failed(); steps-- {
		anyOf(c.modelRun, deck...)()
		c.advance(c.span(pace))
	}
	c.heal()
}

func (c *clusterModel) form() {
	var voters []raft.Server
	for _, p := range c.nodes[:c.voters] {
		voters = append(voters, raft.Server{ID: raft.ServerID(p.id), Address: raft.ServerAddress(p.id)})
	}
	c.advance(10 * time.Millisecond)
	c.nodes[0].do(func(n *Node) {
		if err := n.raft.BootstrapCluster(raft.Configuration{Servers: voters}).Error(); err != nil {
			c.fail("the cluster does not form: %v", err)
		}
		n.elect()
	})
	c.advance(100 * time.Millisecond)
}

// heal ends all faults. An append must then succeed within a minute, and all members must apply it without a newer snapshot.
func (c *clusterModel) heal() {
	c.note("all faults end")
	c.healed.Store(true)
	c.endFaults()
	for _, p := range c.nodes {
		p.fuse.Store(0)
	}
	before, problem := c.facts.seenPosition(), ""
	for range 120 {
		c.advance(500 * time.Millisecond)
		if problem = c.lagsSince(before); problem == "" || c.failed() {
			return
		}
	}
	c.fail("after all faults have ended, %s", problem)
}

// lagsSince returns what keeps all members from having an append after a position, or "". It proposes one if there is none.
func (c *clusterModel) lagsSince(position uint64) string {
	leader, seen := c.leader(), c.facts.seenPosition()
	n := leader.node.Load()
	if seen <= position || n == nil {
		c.proposeAt(leader)
		return "no append succeeds"
	}
	for _, server := range membership.Servers(n.raft) {
		if _, applied := c.byID(string(server.ID)).machine.Applied(); applied < seen {
			return fmt.Sprintf("%s never catches up", server.ID)
		}
	}
	return ""
}

// leader returns the leader of the latest term, or any node if none leads.
func (c *clusterModel) leader() *clusterProcess {
	best, term := c.anyNode(), uint64(0)
	for _, p := range c.nodes {
		if n := p.node.Load(); n != nil && n.raft.State() == raft.Leader && n.raft.CurrentTerm() > term {
			best, term = p, n.raft.CurrentTerm()
		}
	}
	return best
}

func (c *clusterModel) anyNode() *clusterProcess { return anyOf(c.modelRun, c.nodes...) }

// victim returns any node, but the leader more often than the others.
func (c *clusterModel) victim() *clusterProcess {
	return anyOf(c.modelRun, c.leader(), c.anyNode(), c.anyNode())
}

// links returns the links between a group and the other nodes.
func (c *clusterModel) links(group ...*clusterProcess) (sites []taskSite) {
	for _, inside := range group {
		for _, outside := range c.nodes {
			if !slices.Contains(group, outside) {
				sites = append(sites, taskSite{inside.id, outside.id}, taskSite{outside.id, inside.id})
			}
		}
	}
	return sites
}

func (c *clusterModel) propose() { c.proposeAt(c.victim()) }

func (c *clusterModel) proposeAt(p *clusterProcess) {
	c.proposals++
	id := fmt.Sprint("e", c.proposals)
	p.do(func(n *Node) {
		outcome, err := n.Propose(p.ctx, one(id))
		if err != nil || !outcome.OK() || !p.alive() {
			return
		}
		c.note("%s acknowledges %s at position %d", p.id, id, outcome.First)
		c.count("acknowledged appends")
		c.facts.agree(modelFact{what: "event at the position", index: outcome.First}, id)
		c.facts.see(outcome.Last)
	})
}

// read makes a linearizable read on every node.
func (c *clusterModel) read() {
	seen := c.facts.seenPosition()
	for _, p := range c.nodes {
		p.do(func(n *Node) {
			if n.ReadIndex(p.ctx) != nil || !p.alive() {
				return
			}
			c.count("linearizable reads")
			_, position := p.machine.Applied()
			if position < seen {
				c.fail("a read on %s sees position %d, but a client had seen %d", p.id, position, seen)
			}
			c.facts.see(position)
		})
	}
}

// burst adds a few entries, or more than fit into one request. It stops when Raft is blocked, because a full queue would make
// proposals wait for a mutex, which stops the virtual clock.
func (c *clusterModel) burst(p *clusterProcess) {
	n, last := p.node.Load(), uint64(math.MaxUint64)
	for left := anyOf(c.modelRun, 1, 1, 2, 3, 5, 8, 40); left > 0 && n != nil && n.raft.LastIndex() != last; left-- {
		last = n.raft.LastIndex()
		if c.oneIn(2) {
			c.proposeAt(p)
		}
		p.do(func(n *Node) { n.raft.Barrier(time.Second) })
		c.advance(3 * time.Millisecond)
	}
}

func (c *clusterModel) compact() { c.compactAt(c.victim()) }

func (c *clusterModel) compactAt(p *clusterProcess) {
	trailing := anyOf[uint64](c.modelRun, 0, 0, 0, 2, 5)
	if c.oneIn(3) {
		p.wal.Rotate()
	}
	p.do(func(n *Node) {
		if !n.gate.enter() { // as in Node.Snapshot, so that Close waits before the log is closed
			return
		}
		defer n.gate.leave()
		if !n.snapshots.TryAcquire(1) {
			return
		}
		defer n.snapshots.Release(1)
		if n.waitFuture(p.ctx, func() raft.Future { return n.raft.Snapshot() }) == nil {
			_ = n.dropEntries(max(p.snapshotEnd(), trailing+1) - trailing) // a failure is fatal, and thus noticed
		}
	})
}

func (c *clusterModel) transfer() {
	from, to := c.leader(), c.anyNode()
	c.note("%s is asked to transfer the leadership to %s", from.id, to.id)
	from.do(func(n *Node) { c.countIf(n.Transfer(from.ctx, to.id) == nil && to != from, "transfers") })
}

// reconfigure changes one server, without the precautions of package membership.
func (c *clusterModel) reconfigure() {
	id := raft.ServerID(c.anyNode().id)
	promotes, removes := !c.oneIn(3), c.oneIn(2)
	c.leader().do(func(n *Node) {
		_, isMember := membership.FindServer(membership.Servers(n.raft), string(id))
		others, _ := n.otherVoters()
		switch {
		case !isMember:
			n.raft.AddNonvoter(id, raft.ServerAddress(id), 0, time.Second)
		case promotes:
			n.raft.AddVoter(id, raft.ServerAddress(id), 0, time.Second)
		case len(others) < c.voters-1: // the cluster is already smaller than it was
		case removes:
			n.raft.RemoveServer(id, 0, time.Second)
		default:
			n.raft.DemoteVoter(id, 0, time.Second)
		}
	})
}

func (c *clusterModel) crash() {
	p := c.victim()
	if c.oneIn(2) {
		p.fuse.Store(int64(c.between(1, 30)))
	} else {
		p.kill(p.kept)
	}
}

// isolate disturbs the links between a minority and the other nodes.
func (c *clusterModel) isolate() {
	group := []*clusterProcess{c.victim()}
	if c.voters > 3 && c.oneIn(2) {
		group = append(group, c.victim())
	}
	fault := anyOf(c.modelRun, faultDrop, faultReset, faultHold, faultLate)
	c.disturb(fault, anyTask, time.Duration(c.rng.Int64N(int64(6*time.Second))), c.links(group...)...)
}

func (c *clusterModel) disturbLink() {
	a, b := c.victim().id, c.anyNode().id
	only := anyOf(c.modelRun, anyTask, taskEntries, taskEntries, taskInstall)
	c.disturb(anyOf(c.modelRun, linkFaults...), only, c.span(20*time.Second), anyOf(c.modelRun, taskSite{a, b}, taskSite{b, a}))
}

func (c *clusterModel) disturbNode() {
	id, length := c.victim().id, c.span(10*time.Second)
	switch c.rng.IntN(5) {
	case 0:
		c.disturb(anyOf(c.modelRun, faultFull, faultFull, faultBroken), taskStore, length/4, diskOf(id))
	case 1, 2:
		c.disturb(faultHold, anyTask, length, machineOf(id))
	default:
		c.disturb(faultHold, anyOf(c.modelRun, anyTask, taskStore), length, diskOf(id))
	}
}

func (c *clusterModel) deliverAnyLate() { c.deliverLate(c.anyNode().id) }

// leaveBehind cuts a node off until the others have compacted what it lacks. A leader keeps entries that conflict with theirs.
func (c *clusterModel) leaveBehind() {
	const moment = 200 * time.Millisecond
	p, untilElection := c.victim(), time.Duration(0)
	if p == c.leader() {
		untilElection = 3 * time.Second
	}
	if c.oneIn(2) {
		c.compactAt(p)
	}
	c.disturb(anyOf(c.modelRun, faultReset, faultLate), anyTask, untilElection+moment, c.links(p)...)
	c.burst(p)
	c.advance(untilElection)
	c.burst(c.leader())
	c.advance(10 * time.Millisecond)
	if c.oneIn(3) {
		c.transfer()
	} else {
		c.compactAt(c.leader())
	}
	c.advance(c.span(time.Second))
}

// loseResponses lets a follower get ahead of what the leader knows about it. Then one of them compacts, or both do.
func (c *clusterModel) loseResponses() {
	leader, follower := c.leader(), c.anyNode()
	c.disturb(faultReset, taskEntries, time.Second, taskSite{follower.id, leader.id})
	for _, p := range []*clusterProcess{leader, follower} {
		c.burst(leader)
		c.advance(300 * time.Millisecond)
		if !c.oneIn(3) {
			c.compactAt(p)
		}
	}
}

// outrunDisk lets the leader replicate entries that its own disk lacks, and then adds another event.
func (c *clusterModel) outrunDisk() {
	p := c.leader()
	c.disturb(faultHold, taskStore, c.span(5*time.Second), diskOf(p.id))
	c.disturb(faultLate, taskEntries, c.span(time.Second), taskSite{p.id, c.anyNode().id})
	c.proposeAt(p)
	c.advance(c.span(time.Second))
	anyOf(c.modelRun, c.read, c.transfer, c.reconfigure, c.isolate, func() { p.kill(0) })()
}

// usurp starts one or two elections while there is a leader, as late requests for a transfer would.
func (c *clusterModel) usurp() {
	if c.oneIn(2) {
		c.disturb(anyOf(c.modelRun, faultDrop, faultHold, faultLate), anyTask, c.span(5*time.Second), c.links(c.leader())...)
	}
	for range c.between(1, 2) {
		p := c.anyNode()
		p.do(func(n *Node) { _ = n.voteTransport.RequestElection("", raft.Server{ID: raft.ServerID(p.id)}, false) })
	}
	c.advance(50 * time.Millisecond)
	c.proposeAt(c.leader())
	c.advance(20 * time.Millisecond)
	c.read()
}
