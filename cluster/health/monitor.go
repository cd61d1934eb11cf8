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

	behindSince time.Time // zero unless this node is behind
}

// Monitor collects evidence and keeps a current Diagnosis.
//
// On each tick, Run ages the observations, publishes a diagnosis and starts probes in the background. The result of each
// peer's probe requests another diagnosis, so conclusions do not wait for the next tick.
type Monitor struct {
	Writes, Applies Stopwatch // the node times its Raft log writes and its state machine with these

	cfg     Config
	syncs   Stopwatch
	run     string
	wake    chan struct{}
	current atomic.Pointer[Diagnosis]
	probes  sync.WaitGroup
	gaveWay atomic.Bool // set by NoteSlowLeader, and cleared by the next diagnosis

	mu        sync.Mutex // guards the following fields, and those of each peer
	peers     map[string]*peer
	pinged    []raft.Server // the voters that respond, including this node
	queueing  roundTrips    // this node's pings of itself
	latencies latencies     // as of the last tick
	ticks     int
	failed    int // consecutive disk probes that failed
	progress  progress
	fallback  fallback
	retryAt   int // the first tick in which a diagnosis may name a successor again
}

// NewMonitor returns a Monitor, which finds no faults until Run is called.
func NewMonitor(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, run: rand.Text(), wake: make(chan struct{}, 1)}
	m.progress.callers = map[string]callerReport{}
	m.current.Store(&Diagnosis{})
	return m
}

// Diagnosis returns the latest diagnosis without blocking.
func (m *Monitor) Diagnosis() *Diagnosis { return m.current.Load() }

// Unfit reports whether a server must not be or become the leader. It does not block.
func (m *Monitor) Unfit(server string) bool { return slices.Contains(m.Diagnosis().Unfit, server) }

// NoteSlowLeader records that this node has given up leadership because of a delay that was too short for a diagnosis.
func (m *Monitor) NoteSlowLeader() {
	m.gaveWay.Store(true)
	m.Refresh()
}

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
		state := m.cfg.State()
		previous := m.Diagnosis()
		faulty := previous.slow(previous.self) || previous.reports[previous.self].DiskError
		if tick {
			m.recordProgress(state, previous)
		}
		if tick && (len(state.Servers) > 1 || faulty) { // a single node has no peer to compare with, but may recover
			m.advance(previous)
			notify(syncs)
		}

		current := m.diagnose(state, previous)
		m.current.Store(current)
		m.cfg.Diagnosed(previous, current)
		// Peers learn of a change immediately, so that they do not avoid a node that has recovered.
		oldReport := previous.reports[m.cfg.Server]
		newReport := current.reports[m.cfg.Server]
		changed := newReport.Leader != oldReport.Leader || newReport.isBehind() != oldReport.isBehind()
		if tick || changed || !maps.Equal(newReport.Links, oldReport.Links) {
			m.probePeers(ctx, state.Servers)
		}

		var check <-chan time.Time
		if newReport.isBehind() {
			check = time.After(m.cfg.Interval / catchUpChecks)
		}
		select {
		case <-check:
			tick = false
		case <-ticker.C:
			tick = true
		case <-m.wake:
			tick = false
		case <-ctx.Done():
			return
		}
	}
}

// recordProgress notes the applied indexes of a tick. A single node does so too, because it decides when to promote a new one.
func (m *Monitor) recordProgress(state State, last *Diagnosis) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.record(state.Applied, &last.Evidence)
}

// advance ages all observations by one tick.
func (m *Monitor) advance(last *Diagnosis) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		p.advance()
		if m.ticks%routeTicks == 0 {
			p.trips.remeasure()
		}
	}
	m.queueing.advance()
	m.ticks++
	syncLow, syncHigh := m.syncs.tick()
	writeLow, writeHigh := m.Writes.tick()
	applyLow, applyHigh := m.Applies.tick()
	m.latencies = latencies{syncLow, syncHigh, writeLow + applyLow, writeHigh + applyHigh}
	m.fallback = m.fallback.next(last)
}

// streak counts the consecutive ticks in which a condition holds.
func streak(ticks int, holds bool) int {
	if holds {
		return ticks + 1
	}
	return 0
}

// diagnose builds this node's report and a diagnosis.
func (m *Monitor) diagnose(state State, last *Diagnosis) *Diagnosis {
	m.mu.Lock()
	defer m.mu.Unlock()
	e, late := m.collectLocked(state, last)
	// Late reports count, because the transfer that makes a node catch up can delay them.
	behind := m.progress.judge(state.Applied, &late, last.Behind(e.self))
	e.conclude(&last.Evidence, &late, behind, m.gaveWay.Swap(false), moment{m.ticks, time.Now(), m.cfg.Interval})

	d := &Diagnosis{Evidence: e, Impairment: e.impairment()}
	if e.Behind(e.self) {
		d.behindSince = cmp.Or(last.behindSince, time.Now().Add(-faultTicks*m.cfg.Interval))
	}
	if m.fallback.remaining == 0 {
		d.Unfit = e.unfit()
	}
	if to := e.successor(); to != "" && m.ticks >= m.retryAt {
		d.Successor = to
		m.retryAt = m.ticks + retryTicks
	}
	return d
}

// conclude advances the condition of every server, and adds this node's own to its report.
func (e *Evidence) conclude(last, late *Evidence, behind, gaveWay bool, now moment) {
	e.conditions = map[string]condition{}
	for _, id := range e.serversAndSelf() {
		o := e.observe(id, late)
		o.led = id == e.self && last.reports[id].Leader == id
		o.gaveWay = id == e.self && gaveWay
		e.conditions[id] = next(last.conditions[id], o, now)
	}

	own := e.reports[e.self]
	c := e.conditions[e.self]
	own.SlowDisk = c.disk != ""
	own.Lags = c.lag != ""
	own.SlowLeader = c.slowLeader > 0
	own.Behind = &behind
	own.Stalled = behind && own.Idle
	e.reports[e.self] = own
}

// collectLocked updates the set of peers, and returns the evidence without conditions. late has the latest report of each
// reachable peer, even if it is not fresh.
func (m *Monitor) collectLocked(state State, last *Diagnosis) (e, late Evidence) {
	e = Evidence{self: m.cfg.Server, reports: map[string]report{}}
	before := last.reports[e.self]
	own := report{
		Server: e.self, Run: m.run, Sequence: before.Sequence + 1,
		Term: state.Term, Leader: state.Leader, Applied: state.Applied, Full: state.Full,
		Idle:       m.progress.idle >= faultTicks,
		DiskError:  m.failed >= faultTicks,
		SlowDisk:   before.SlowDisk,
		Lags:       before.Lags,
		thresholds: m.progress.thresholds(&last.Evidence, m.cfg.Interval),
		latencies:  m.latencies,
		Links:      map[string]link{},
		Delays:     map[string]time.Duration{e.self: m.queueing.delays.mean()},
		HighDelays: map[string]time.Duration{e.self: slices.Max(m.queueing.recentDelays[:])},
		Trips:      map[string]time.Duration{},
	}

	peers := map[string]*peer{}
	latest := map[string]report{e.self: own}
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
			own.HighDelays[id] = slices.Max(p.trips.recentDelays[:])
			own.Trips[id] = max(p.trips.best, p.trips.totals.mean())
			latest[id] = p.report
		}
		if s.Suffrage == raft.Voter && p.silent && p.link() == linkDown {
			e.silent++
		}
		if p.repairing {
			e.repairing = append(e.repairing, id)
		}
		if p.report.Server != "" && p.sinceReport <= freshTicks {
			e.reports[id] = p.report
		} else if p.link() != linkDown && last.Behind(id) {
			e.lastBehind = append(e.lastBehind, id)
		}
	}

	slices.Sort(e.servers)
	m.peers = peers
	e.reports[e.self] = own
	return e, Evidence{self: e.self, voters: e.voters, reports: latest}
}
