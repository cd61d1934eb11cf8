package health

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// These durations are in ticks of the monitor. A process that is paused or starved of CPU time skips ticks, so it does
// not blame its peers for that time.
const (
	freshTicks  = 2  // how long a report or a successful probe counts as evidence
	faultTicks  = 4  // how long a symptom must last to be a fault
	gossipTicks = 6  // the same for gossip pings, which have a short timeout and are not retransmitted
	holdTicks   = 60 // how long a node remembers that it was a slow leader; counted from the end of its probation
	retryTicks  = 15 // how long a slow leader waits between attempts to transfer leadership, which pause appends
	routeTicks  = 30 // how often a link's distance is measured anew, because its route may have changed

	// If the fit voters elect no leader within electionTicks, they have a fault that the probes miss. Any voter may then
	// lead for fallbackTicks, doubled with each repetition.
	electionTicks = 8
	fallbackTicks = 60
)

// State is a node's own view of Raft.
type State struct {
	Servers       []raft.Server
	Leader        string
	Term, Applied uint64
	Full          bool // the node has no disk space for entries
}

// Config connects a Monitor to its node. All fields are required.
type Config struct {
	Server   string        // this node's server ID
	Interval time.Duration // duration of a tick; each tick starts one round of probes

	State     func() State                                                           // must not wait for the disk
	Call      func(ctx context.Context, to raft.Server, body []byte) ([]byte, error) // invokes a peer's Monitor.Serve
	Reach     func(ctx context.Context, to raft.Server) bool                         // opens a new connection to a peer, which Call rarely does
	Ping      func(server string) bool                                               // probes a peer's gossip port
	Sync      func() bool                                                            // makes a small durable write and reports success
	CPU       func() time.Duration                                                   // returns the CPU time that the process has used
	Diagnosed func(before, now *Diagnosis)                                           // receives each diagnosis; must not block
}

// Diagnosis holds the evidence and the conclusions on which a node acts. It is immutable.
type Diagnosis struct {
	Evidence
	Unfit      []string // servers that must not be or become the leader
	Successor  string   // the voter to which this node should now transfer leadership; set in one diagnosis per attempt
	Impairment string   // why this node should reject requests; "" if it should not
	Stalled    bool     // this node applies nothing although another is ahead
}

// Monitor collects evidence and keeps a current Diagnosis.
type Monitor struct {
	Writes, Applies Stopwatch // the node times its Raft log writes and its state machine with these

	cfg     Config
	syncs   Stopwatch
	run     string
	wake    chan struct{}
	current atomic.Pointer[Diagnosis]
	probes  sync.WaitGroup

	mu         sync.Mutex // guards the following fields, and those of each peer
	peers      map[string]*peer
	pinged     []raft.Server // the voters that respond, including this node
	queueing   roundTrips    // this node's pings of itself
	latencies  latencies     // as of the last tick
	ticks      int
	failed     int    // consecutive disk probes that failed
	applied    uint64 // this node's applied index at the last tick
	idle       int    // consecutive ticks in which this node applied nothing
	stalled    int    // consecutive ticks in which this node was behind another and applied nothing
	grace      int    // how many of those ticks any voter might spend waiting for its disk
	cutOff     bool   // this node lost its leader and its links to a quorum, and replication has not resumed
	leaderless int    // consecutive ticks with unfit voters and no leader
	fallback   int    // remaining ticks in which any voter may lead
	fallbacks  int    // number of fallbacks since the last tick with a fit leader
	slowLeader int    // remaining ticks in which this node reports that it was a slow leader
	retryAt    int    // the first tick in which a diagnosis may name a successor again
}

// NewMonitor returns a Monitor, which finds no faults until Run is called.
func NewMonitor(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, run: rand.Text(), wake: make(chan struct{}, 1)}
	m.current.Store(&Diagnosis{})
	return m
}

// Diagnosis returns the latest diagnosis without blocking.
func (m *Monitor) Diagnosis() *Diagnosis { return m.current.Load() }

// Unfit reports whether a server must not be or become the leader. It does not block.
func (m *Monitor) Unfit(server string) bool { return slices.Contains(m.Diagnosis().Unfit, server) }

// Refresh requests a new diagnosis before the next tick. It does not block.
func (m *Monitor) Refresh() { notify(m.wake) }

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run probes and diagnoses until ctx is done, and then waits for the probes in progress.
func (m *Monitor) Run(ctx context.Context) {
	defer m.probes.Wait()
	m.probes.Go(func() { m.pingVoters(ctx) })
	syncs := make(chan struct{}, 1)
	synced := make(chan struct{})
	go func() {
		defer close(synced)
		m.probeDisk(syncs)
	}()
	defer func() {
		close(syncs)
		select {
		case <-synced:
		case <-time.After(faultTicks * m.cfg.Interval): // a hung disk must not prevent the process from exiting
		}
	}()
	ticker := time.NewTicker(m.cfg.Interval)
	defer ticker.Stop()
	for tick := true; ; {
		state, before := m.cfg.State(), m.Diagnosis()
		suspect := before.slow(before.self) || before.reports[before.self].DiskError
		if tick && (len(state.Servers) > 1 || suspect) { // a single node has no peer to compare with, but may recover
			m.advance(state, before)
			notify(syncs)
		}
		now := m.diagnose(state, before)
		m.current.Store(now)
		m.cfg.Diagnosed(before, now)
		// Peers learn of a change immediately, so that they do not avoid a node that has recovered.
		was, own := before.reports[m.cfg.Server], now.reports[m.cfg.Server]
		if tick || own.Leader != was.Leader || !maps.Equal(own.Links, was.Links) {
			m.probePeers(ctx, state.Servers)
		}
		select {
		case <-ticker.C:
			tick = true
		case <-m.wake:
			tick = false
		case <-ctx.Done():
			return
		}
	}
}

// advance ages all observations by one tick.
func (m *Monitor) advance(state State, last *Diagnosis) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		p.advance()
		if r := &p.trips; m.ticks%routeTicks == 0 {
			r.best, r.next = max(r.best, min(r.next, maxRoute)), 0
		}
	}
	m.ticks++
	syncLow, syncHigh := m.syncs.tick()
	if last.slowDisk(last.self) { // one fast sync does not show that a slow disk has recovered
		syncLow = syncHigh
	}
	writeLow, writeHigh := m.Writes.tick()
	applyLow, applyHigh := m.Applies.tick()
	m.latencies = latencies{syncLow, syncHigh, writeLow + applyLow, writeHigh + applyHigh}
	if m.idle = streak(m.idle, state.Applied == m.applied); m.idle < faultTicks && last.lagging[last.self].detail != "" {
		m.latencies.EntryLow = m.latencies.EntryHigh // neither one quick entry nor a pause, as after an election, shows recovery
	}
	leader := last.Leader()
	behind := last.anyAhead(state.Applied)
	waiting := m.cutOff && state.Applied == m.applied && (behind || !last.connects(last.self, leader))
	m.cutOff = waiting || state.Leader == "" && !last.canLead(last.self, last.voters, last.connects)
	if m.stalled = streak(m.stalled, leader != "" && behind && state.Applied == m.applied); m.stalled == 0 {
		m.grace = 0
	} else if m.stalled <= faultTicks+m.grace { // a stall that was reported stays reported
		spent := min(m.grace, m.stalled) // the rest is withdrawn if the disks recover
		m.grace = max(spent, int(stallSyncs*last.fastest(last.voters, func(r report) time.Duration { return r.SyncHigh })/m.cfg.Interval))
	}
	m.applied = state.Applied
	m.leaderless = streak(m.leaderless, leader == "" && len(last.Unfit) > 0)
	m.fallback = max(0, m.fallback-1)
	if m.leaderless >= electionTicks {
		m.fallback = fallbackTicks << m.fallbacks
		m.fallbacks++
	} else if leader != "" && !slices.Contains(last.unfit(), leader) {
		m.fallbacks = 0
	}
	if recovered := m.slowLeader <= holdTicks-faultTicks; recovered || !last.onProbation(last.self) {
		m.slowLeader = max(0, m.slowLeader-1)
	}
}

// streak counts the consecutive ticks in which a condition holds.
func streak(ticks int, holds bool) int {
	if holds {
		return ticks + 1
	}
	return 0
}

// diagnose updates the set of peers, and builds this node's report and a diagnosis.
func (m *Monitor) diagnose(state State, last *Diagnosis) *Diagnosis {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := Evidence{self: m.cfg.Server, reports: map[string]report{}}
	if last.slow(e.self) && last.reports[e.self].Leader == e.self {
		m.slowLeader = holdTicks
	}
	own := report{
		Server: e.self, Run: m.run, Sequence: last.reports[e.self].Sequence + 1, Links: map[string]link{},
		Term: state.Term, Leader: state.Leader, Applied: state.Applied, Stalled: m.stalled >= faultTicks+m.grace && state.Applied == m.applied,
		Full: state.Full, SlowLeader: m.slowLeader > 0, DiskError: m.failed >= faultTicks,
		latencies: m.latencies, Delays: map[string]time.Duration{e.self: m.queueing.delays.mean()}, Trips: map[string]time.Duration{},
	}
	peers, latest := map[string]*peer{}, map[string]report{e.self: own}
	m.pinged = nil
	for _, s := range state.Servers {
		id := string(s.ID)
		e.servers = append(e.servers, id)
		if s.Suffrage == raft.Voter {
			e.voters = append(e.voters, id)
		}
		p := cmp.Or(m.peers[id], &peer{})
		if s.Suffrage == raft.Voter && p.link() != linkDown && len(state.Servers) > 2 { // two nodes have no links to compare
			m.pinged = append(m.pinged, s)
		}
		if id == e.self {
			continue
		}
		peers[id] = p
		own.Links[id] = p.link()
		if p.link() != linkDown {
			own.Delays[id] = p.trips.delays.mean()
			own.Trips[id] = max(p.trips.best, p.trips.totals.mean())
			latest[id] = p.report
		}
		if s.Suffrage == raft.Voter && p.silent && p.link() == linkDown {
			e.silent++
		}
		if p.report.Server != "" && p.sinceReport <= freshTicks {
			e.reports[id] = p.report
		}
	}
	slices.Sort(e.servers)
	m.peers, e.reports[e.self] = peers, own
	// Use the latest reports even if they are not fresh, because those from and to a lagging node arrive late.
	e.lagging = m.confirmLagsLocked(&Evidence{voters: e.voters, reports: latest}, last.lagging)
	d := &Diagnosis{Evidence: e, Impairment: e.impairment(), Stalled: own.Stalled}
	// After a partition, heartbeats and probes can resume seconds before entries, which wait for a TCP retransmission.
	if m.cutOff && state.Applied == m.applied && e.anyAhead(state.Applied) {
		d.Stalled = true
	}
	if m.fallback == 0 {
		d.Unfit = e.unfit()
	}
	if to := e.successor(); to != "" && m.ticks >= m.retryAt {
		d.Successor, m.retryAt = to, m.ticks+retryTicks
	}
	return d
}
