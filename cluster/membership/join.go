package membership

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/nodeid"
	"cairn/internal/parallel"
)

// joinLoop keeps this node in contact with the others. An address is tried until it was reached
// once. All addresses are tried again, and their names looked up again, whenever this node is
// alone, belongs to no log, or does not see a server of Raft's configuration in gossip. The reason
// is that memberlist never looks again for a node that it has declared dead. Without this, the two
// halves of a healed partition would not find each other, and neither would the nodes of a cluster
// that was stopped as a whole.
func (m *Membership) joinLoop(ctx context.Context) {
	reached := map[string]bool{}
	tried := sync.OnceFunc(func() { close(m.joinTried) })
	wait := m.tune.joinMin
	var since time.Time // start of the current streak of failures; zero if all targets were reached
	for {
		if m.list.Load() == nil || m.addressChanged(ctx) {
			if err := m.restartGossip(ctx); err != nil {
				m.log.Warn("the gossip could not be restarted at another address", "error", err)
			}
			clear(reached)
		}
		targets := m.joinTargets(ctx, reached)
		errs := parallel.Map(targets, func(target string) error { return m.join(ctx, target) })
		tried()
		failed := false
		for i, target := range targets {
			if isSecretFault(errs[i]) && m.joinWithNextSecret(ctx, target) {
				errs[i] = nil
			}
			reached[target] = errs[i] == nil
			if errs[i] != nil {
				failed = true
				if since.IsZero() {
					since = time.Now()
				}
				m.logJoinFailure(target, errs[i], time.Since(since))
			}
		}
		if !failed {
			wait, since = m.tune.joinMin, time.Time{}
			if !Pause(ctx, m.tune.joinMax, m.joinSignal) {
				return
			}
			continue
		}
		// Ignore joinSignal during the backoff, because frequent roster changes would turn this into a busy loop.
		// Jitter keeps nodes that started together from connecting simultaneously.
		if !Pause(ctx, wait/2+rand.N(wait), nil) {
			return
		}
		wait = min(2*wait, m.tune.joinMax)
	}
}

// secretFaults are substrings of the untyped errors that memberlist returns when two nodes have different secrets.
var secretFaults = []string{"no installed keys could decrypt", "encryption is not configured", "remote state is not encrypted"}

func isSecretFault(err error) bool {
	return err != nil && slices.ContainsFunc(secretFaults, func(fault string) bool { return strings.Contains(err.Error(), fault) })
}

// logJoinFailure logs why a gossip address is unreachable. A secret mismatch is a warning immediately. An unreachable
// -join address becomes a warning after a while, unless it belongs to a known server, which the leader warns about.
func (m *Membership) logJoinFailure(target string, err error, silent time.Duration) {
	switch {
	case isSecretFault(err):
		// Log the address as an error value, which log deduplication ignores, so that one wrong secret produces one
		// warning.
		m.log.Warn("not allowed to join: the node there has another cluster secret", "address", errors.New(target),
			"hint", "give all nodes of a cluster the same -secret-file; during a rotation, 'cairn cluster status' shows which nodes it waits for")
	case silent >= m.tune.patience && slices.Contains(m.cfg.Join, target) && !slices.Contains(slices.Collect(maps.Values(m.missing(nil))), target):
		m.log.Warn("a -join address is unreachable", "address", target, "error", err,
			"hint", "start the node there, or remove the address from -join")
	default:
		m.log.Debug("gossip address not reached", "address", target, "error", err)
	}
}

// joinTargets returns the gossip addresses to try now.
func (m *Membership) joinTargets(ctx context.Context, reached map[string]bool) []string {
	missing := m.missing(m.roster.alive())
	if m.alone() || len(missing) > 0 || m.LogID() == "" {
		clear(reached)
	}
	var targets []string
	for _, seed := range slices.Concat(m.cfg.Join, m.confirmed(ctx, missing)) {
		if !reached[seed] && !slices.Contains(targets, seed) {
			targets = append(targets, seed)
		}
	}
	return targets
}

// alone reports whether no other node is alive in gossip.
func (m *Membership) alone() bool {
	return !slices.ContainsFunc(m.roster.alive(), func(i instance) bool { return i.ID != m.cfg.NodeID })
}

// missing returns the last known gossip addresses of Raft's servers that are not alive in gossip.
func (m *Membership) missing(alive []instance) map[raft.ServerID]string {
	list := map[raft.ServerID]string{}
	for _, s := range Servers(m.deps.Raft()) {
		if s.ID == raft.ServerID(m.cfg.NodeID) ||
			slices.ContainsFunc(alive, func(i instance) bool { return raft.ServerID(i.ID) == s.ID }) {
			continue
		}
		i, _ := m.roster.get(string(s.ID))
		if known := cmp.Or(m.lastAnswer(string(s.ID)).Gossip, i.gossip); known != "" {
			list[s.ID] = known
		}
	}
	return list
}

// confirmed asks the nodes at the Raft addresses of missing servers for their gossip addresses. The last known one must not be
// joined, because its IP address may now belong to a copy of this cluster.
func (m *Membership) confirmed(ctx context.Context, missing map[raft.ServerID]string) []string {
	ctx, cancel := context.WithTimeout(ctx, m.tune.call)
	defer cancel()
	return slices.Concat(parallel.Map(slices.Sorted(maps.Keys(missing)), func(id raft.ServerID) []string {
		addr, _ := m.Address(id)
		s, err := m.askStatus(ctx, string(addr))
		if err != nil || s.Gossip == "" {
			return nil // the status polls report an unreachable server
		}
		if nodeid.Of(s.ID) != nodeid.Of(string(id)) && s.Gossip != missing[id] {
			return nil // an unrelated node has the Raft address now
		}
		if run := m.expectedRun(string(id)); run != "" && run != s.Run && s.Gossip != missing[id] {
			return nil // the missing server may be a copy that advertised its original's host name
		}
		return []string{s.Gossip}
	})...)
}

// join exchanges gossip state with the nodes at target. A host name may resolve to many nodes, which may have formed
// separate gossip groups, so join contacts every one that is not known to be alive. It succeeds if at least one is
// reachable, even this node itself. It resolves the name itself, because memberlist's lookup cannot be cancelled.
func (m *Membership) join(ctx context.Context, target string) error {
	addrs, err := m.lookupAll(ctx, target, netip.Addr{})
	if err != nil {
		return err
	}
	if slices.Contains(m.cfg.Join, target) {
		m.mu.Lock()
		for _, a := range addrs {
			m.joined[a.String()] = true
		}
		m.mu.Unlock()
	}
	list := m.list.Load()
	if list == nil {
		return errNoGossip
	}
	known := []string{m.GossipAddress()}
	for _, i := range m.roster.alive() {
		known = append(known, i.gossip)
	}
	errs := parallel.Map(addrs, func(a netip.AddrPort) error {
		if slices.Contains(known, a.String()) {
			return nil
		}
		_, err := list.Join([]string{a.String()})
		return cmp.Or(errors.Unwrap(err), err) // unwrap memberlist's single-element multierror
	})
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// GossipAddress returns this node's gossip address, "" before Start.
func (m *Membership) GossipAddress() string {
	if own := m.gossip.Load(); own != nil {
		return *own
	}
	return ""
}
