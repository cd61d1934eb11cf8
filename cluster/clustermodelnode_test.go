package cluster

import (
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/internal/testutil/crashfs"
)

// clusterModel is one run of the cluster model.
type clusterModel struct {
	*modelScheduler
	voters int
	book   *addressBook
	facts  *modelFacts

	nodes     []*clusterProcess // the latest process of each node; only the test's goroutine uses this and the next field
	proposals int

	healed  atomic.Bool
	changed atomic.Bool // a disk or an applied state has changed since the last check
}

// newClusterModel creates the nodes. One of them is not a member at first.
func newClusterModel(r *modelRun, voters int) *clusterModel {
	c := &clusterModel{
		voters: voters,
		book:   &addressBook{addrs: map[raft.ServerID]raft.ServerAddress{}},
		facts:  &modelFacts{run: r, values: map[modelFact]any{}},
	}
	c.modelScheduler = newModelScheduler(r, func() {
		c.restart()
		c.check()
	})
	for i := range voters + 1 {
		id := fmt.Sprint("n", i+1)
		c.book.set(raft.ServerID(id), raft.ServerAddress(id))
		c.nodes = append(c.nodes, c.open(id, modelDisk{files: crashfs.New()}))
	}
	return c
}

// byID returns the latest process of a node, or nil.
func (c *clusterModel) byID(id string) *clusterProcess {
	if i := slices.IndexFunc(c.nodes, func(p *clusterProcess) bool { return p.id == id }); i >= 0 {
		return c.nodes[i]
	}
	return nil
}

// restart starts the processes that have been down for long enough, and replaces dead ones. That includes a process that dies while it
// starts, because check cannot read the closed log of a dead process.
func (c *clusterModel) restart() {
	for i, p := range c.nodes {
		isDue := c.healed.Load() || !time.Now().Before(p.startTime)
		if p.alive() && !p.started && isDue {
			p.start()
			synctest.Wait()
		}
		if p.alive() {
			continue
		}
		if next := c.open(p.id, p.remains); next != nil {
			next.startTime = time.Now().Add(c.span(10 * time.Second))
			c.nodes[i] = next
		}
		p.release()
	}
}

func (c *clusterModel) stop() {
	c.healed.Store(true)
	for _, p := range c.nodes {
		p.kill(0)
		p.release()
	}
}

// check verifies the invariants of the whole cluster. The others are checked where a node acts.
func (c *clusterModel) check() {
	for _, p := range c.nodes {
		n := p.node.Load()
		if n == nil || n.raft.State() != raft.Leader || n.raft.CurrentTerm() == p.ledTerm {
			continue
		}
		p.ledTerm = n.raft.CurrentTerm()
		c.note("%s leads term %d", p.id, p.ledTerm)
		c.count("elections won")
		c.facts.agree(modelFact{what: "leader", term: p.ledTerm}, p.id)
		// A non-voter that is asked to start an election needs a quorum of the others, and may give its own vote to a rival.
		if own, ok := membership.FindServer(membership.Servers(n.raft), p.id); ok && own.Suffrage == raft.Voter {
			c.facts.agree(modelFact{what: "vote of " + p.id, term: p.ledTerm}, p.id)
		}
	}
	if c.changed.Swap(false) && !c.failed() {
		c.facts.checkDurable(func(id string, index, term uint64) bool { return c.byID(id).hasOnDisk(index, term) })
	}
}

// clusterProcess is a process whose writes and state machine wait for the scheduler.
type clusterProcess struct {
	*modelProcess
	cluster *clusterModel

	// Only the test's goroutine uses these fields.
	startTime time.Time
	started   bool
	ledTerm   uint64 // the last term in which it was seen to lead
}

// open returns a process that has not started yet, or nil after a violation.
func (c *clusterModel) open(id string, disk modelDisk) *clusterProcess {
	opened := openModelProcess(c.modelRun, id, disk, anyOf(c.modelRun, 0, 0, 50, 100))
	if opened == nil {
		return nil
	}
	p := &clusterProcess{modelProcess: opened, cluster: c}
	p.onDeath = p.countCrash
	p.snaps.beforeCommit = func(s *storedSnapshot) {
		_ = p.awaitTurn(diskOf(id), taskSnapshot, fmt.Sprintf("%d/%d, received: %t", s.Meta.Index, s.Meta.Term, s.Received))
	}
	p.snaps.beforeOpen = func(snapshot string) error {
		if p.node.Load() == nil {
			return nil
		}
		return p.awaitTurn(diskOf(id), taskOpen, snapshot) // the real store reads the size of every file
	}
	c.changed.Store(true)
	return p
}

func (p *clusterProcess) start() {
	c := p.cluster
	c.note("%s starts", p.id)
	p.started = true
	cfg := p.config(c.voters, c.book)
	cfg.Stores.Log = scheduledLog{p.wal, p}
	cfg.Stores.Stable = scheduledStable{p.stable, p}
	cfg.Network = func(o wire.Options) (wire.Network, error) {
		transport := &scheduledTransport{modelEndpoint: modelEndpoint{p: p.modelProcess}, from: p, options: o}
		return modelNetwork{p: p.modelProcess, transport: transport, call: transport.call}, nil
	}
	go p.serve(cfg, scheduledMachine{p.machine, p})
}

// release closes the log of a dead process that never started.
func (p *clusterProcess) release() {
	if !p.started {
		_ = p.wal.Close()
	}
}

func (p *clusterProcess) countCrash() {
	if n := p.node.Load(); n != nil && !p.cluster.healed.Load() {
		p.run.count("crashes")
		p.run.countIf(n.log.Written() < n.raft.Raft.CommitIndex(), "crashes of a leader whose Raft has committed unwritten entries")
	}
}

// do calls a function in the background if the node is running.
func (p *clusterProcess) do(f func(*Node)) {
	if n := p.node.Load(); n != nil && p.alive() {
		go f(n)
	}
}

// awaitTurn blocks until the scheduler lets an operation proceed, or fails it. A dead process never waits.
func (p *clusterProcess) awaitTurn(site taskSite, kind taskKind, detail string) error {
	if !p.alive() {
		return nil
	}
	done := make(chan error, 1)
	p.cluster.post(&modelTask{site: site, kind: kind, detail: detail, run: func() { done <- nil }, abort: func(err error) { done <- err }})
	select {
	case err := <-done:
		p.run.note("%s %s: %s (error: %v)", p.id, kind, detail, err)
		p.cluster.changed.Store(true)
		return err
	case <-p.ctx.Done():
		return nil
	}
}

// scheduledLog is the log store of a clusterProcess.
type scheduledLog struct {
	*storage.WAL
	p *clusterProcess
}

func (l scheduledLog) StoreLogs(entries []*raft.Log) error {
	p := l.p
	if err := p.awaitTurn(diskOf(p.id), taskStore, describeEntries(entries)); err != nil {
		return err
	}
	prevTerm := p.termAt(entries[0].Index - 1)
	if meta := p.snaps.current().Meta; meta.Index == entries[0].Index-1 {
		prevTerm = meta.Term
	}
	for _, e := range entries {
		if p.alive() {
			p.cluster.facts.noteStored(e, prevTerm)
		}
		prevTerm = e.Term
	}
	return l.WAL.StoreLogs(entries)
}

func (l scheduledLog) DeleteRange(first, last uint64) error {
	p := l.p
	_ = p.awaitTurn(diskOf(p.id), taskDelete, fmt.Sprintf("%d to %d", first, last))
	if !p.alive() {
		time.Sleep(time.Millisecond) // lets Close overtake the deletion, unless it waits
	}
	end, err := l.LastIndex()
	if err != nil { // raft-wal can panic if a deletion overlaps with Close
		p.run.fail("%s deletes entries after it has closed its log: %v", p.id, err)
	}
	snapshot := p.snapshotEnd()
	p.run.countIf(snapshot < first && first <= end, "truncations")
	p.run.countIf(first <= snapshot && snapshot <= last, "installs over a conflicting log")
	return l.WAL.DeleteRange(first, last)
}

// scheduledStable is the stable store of a clusterProcess.
type scheduledStable struct {
	raft.StableStore
	p *clusterProcess
}

func (s scheduledStable) Set(key, value []byte) error {
	_ = s.p.awaitTurn(diskOf(s.p.id), taskSetTerm, string(key))
	return s.StableStore.Set(key, value)
}

// scheduledMachine is the state machine of a clusterProcess. It checks that all nodes apply the same entries and events.
type scheduledMachine struct {
	*memMachine
	p *clusterProcess
}

func (m scheduledMachine) ApplyBatch(entries []*raft.Log) []any {
	p := m.p
	_ = p.awaitTurn(machineOf(p.id), taskApply, describeEntries(entries))
	_, before := m.Applied()
	responses := m.memMachine.ApplyBatch(entries)
	for _, e := range entries {
		if p.alive() {
			p.cluster.facts.noteApplied(e)
		}
	}
	m.compareEventsAfter(before)
	return responses
}

func (m scheduledMachine) Restore(source io.ReadCloser) error {
	p := m.p
	_ = p.awaitTurn(machineOf(p.id), taskRestore, fmt.Sprint(p.snapshotEnd()))
	p.run.countIf(p.node.Load() != nil, "installs")
	defer m.compareEventsAfter(0)
	return m.memMachine.Restore(source)
}

func (m scheduledMachine) compareEventsAfter(position uint64) {
	if !m.p.alive() {
		return
	}
	for _, id := range m.ids[position:] {
		position++
		m.p.cluster.facts.agree(modelFact{what: "event at the position", index: position}, id)
	}
}
