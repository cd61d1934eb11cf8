package health

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// A probe is an RPC whose request and response are the two nodes' reports as JSON, so evidence crosses a link even if
// only one end can call. A large probe appends paddingBytes zero bytes to the request, which exceeds a jumbo frame.
const paddingBytes = 10_000

// peer holds the observations of another server.
type peer struct {
	report    report
	trips     roundTrips
	proven    bool // a large probe has succeeded
	silent    bool // the last failed probe timed out, so the peer may be running behind a partition
	repairing bool // the peer responded to the last probe that it waits for a repair

	// Ticks since the last report, and since the last successful probe of any size, large probe and gossip ping.
	sinceReport, sinceAny, sinceLarge, sincePing int
	// Ticks with a successful probe since the last new connection. Other ticks do not count, so that a link that was
	// down is not reported for its new connections while it recovers.
	sinceReach int
}

func (p *peer) advance() {
	if p.sinceAny == 0 {
		p.sinceReach++
	}
	p.trips.advance()
	p.sinceReport++
	p.sinceAny++
	p.sinceLarge++
	p.sincePing = streak(p.sincePing, p.link().works())
}

func (p *peer) link() link {
	switch {
	case p.sinceAny >= faultTicks:
		return linkDown
	case p.sinceLarge >= faultTicks:
		return linkSmallOnly
	case p.sinceReach >= faultTicks:
		return linkOldOnly
	case !p.proven || max(p.sinceLarge, p.sinceReach) > freshTicks:
		return ""
	case p.sincePing >= gossipTicks:
		return linkNoGossip
	}
	return linkUp
}

// receive stores a report, unless a newer one has overtaken it.
func (p *peer) receive(r report) {
	if r.Run != p.report.Run {
		*p = peer{} // probes that failed before the peer started are no evidence against it
	}
	if r.Sequence >= p.report.Sequence {
		p.report = r
		p.sinceReport = 0
	}
}

// observe updates the observations of a server, unless it is not a peer.
func (m *Monitor) observe(server string, update func(*peer)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[server]; p != nil {
		update(p)
		m.Refresh()
	}
}

// probePeers starts a round of probes. Rounds overlap, so neither a slow response nor one dead connection is a fault.
func (m *Monitor) probePeers(ctx context.Context, servers []raft.Server) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range servers {
		p := m.peers[string(s.ID)]
		if p == nil {
			continue
		}
		m.probes.Go(func() {
			if m.probe(ctx, s, paddingBytes) && m.cfg.Ping(string(s.ID)) {
				m.observe(string(s.ID), func(p *peer) { p.sincePing = 0 })
			}
		})
		if p.sinceReach > 0 {
			m.probes.Go(func() { m.reach(ctx, s) })
		}
		if p.sinceLarge > 1 { // a small probe distinguishes a link that loses large packets from one that is down
			m.probes.Go(func() { m.probe(ctx, s, 0) })
		}
	}
}

// reach tests whether a new connection to a server can be opened, which elections and bursts of requests need.
func (m *Monitor) reach(ctx context.Context, s raft.Server) {
	ctx, cancel := context.WithTimeout(ctx, faultTicks*m.cfg.Interval)
	defer cancel()
	if m.cfg.Reach(ctx, s) {
		m.observe(string(s.ID), func(p *peer) { p.sinceReach = 0 })
	}
}

// probe exchanges reports with a server, and reports whether that server responded.
func (m *Monitor) probe(ctx context.Context, s raft.Server, padding int) bool {
	ctx, cancel := context.WithTimeout(ctx, faultTicks*m.cfg.Interval)
	defer cancel()
	begun := time.Now()
	body, err := m.encodeReport()
	if err == nil {
		body, err = m.cfg.Call(ctx, s, append(body, make([]byte, padding)...))
	}

	// Release 0.5 rejects the call after it has read the whole request, which proves the link too.
	refused, ok := errors.AsType[*wire.PeerError](err)
	isOldRelease := ok && refused.Code == wire.CodeNoHandler
	var peerReport report
	reported := err == nil && json.Unmarshal(body, &peerReport) == nil && peerReport.Server == string(s.ID)
	if !reported && !isOldRelease {
		m.observe(string(s.ID), func(p *peer) {
			p.silent = time.Since(begun) >= m.cfg.Interval
			p.repairing = wire.Repairing(err) != ""
		})
		return false
	}

	m.observe(string(s.ID), func(p *peer) {
		p.receive(peerReport)
		p.sinceAny = 0
		p.repairing = false
		if padding > 0 {
			p.proven = true
			p.sinceLarge = 0
		}
	})
	return true
}

// Serve handles a peer's probe or ping.
func (m *Monitor) Serve(_ context.Context, body []byte) ([]byte, error) {
	if len(body) == 0 {
		return nil, nil
	}
	var r report
	body, _, _ = bytes.Cut(body, []byte{0}) // drop the padding of a large probe
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("decode health report: %w", err)
	}
	m.observe(r.Server, func(p *peer) { p.receive(r) })
	m.noteCaller(r)
	return m.encodeReport()
}

// noteCaller keeps a report if this node is joining the sender's cluster: only the sender's Raft configuration lists this server.
// Any other stranger may have the indexes of another log, as after an address was reused or this node was recovered.
func (m *Monitor) noteCaller(r report) {
	_, listedThere := r.Links[m.cfg.Server]
	d := m.Diagnosis()
	listedHere := d.self == "" || slices.Contains(d.servers, d.self) // before the first diagnosis, it may be
	if !listedThere || listedHere {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.callers[r.Server] = callerReport{report: r}
	m.Refresh()
}

func (m *Monitor) encodeReport() ([]byte, error) {
	return json.Marshal(m.Diagnosis().reports[m.cfg.Server])
}

// probeDisk times one sync for each request.
func (m *Monitor) probeDisk(requests <-chan struct{}) {
	for range requests {
		begun := time.Now()
		stop := m.syncs.Start(1)
		ok := m.cfg.Sync()
		stop()
		if !ok && time.Since(begun) < slowSync.floor {
			m.syncs.Record(0) // a quick failure does not show that the disk is fast
		}
		m.mu.Lock()
		m.failed = streak(m.failed, !ok)
		m.mu.Unlock()
	}
}
