package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/hashicorp/memberlist"
)

// Handling a change of this node's IP address. Other nodes resolve its advertised Raft and HTTP host names on every
// connection, so those may change at any time. In gossip, however, a node announces a fixed IP address. If its gossip
// host name starts to resolve to a different one, the node leaves the gossip and rejoins under a new gossip name with
// the same run ID.

// addressChanged reports whether the name of this node's gossip address no longer resolves to the
// address that it has announced.
func (m *Membership) addressChanged(ctx context.Context) bool {
	addrs, err := m.lookupAll(ctx, cmp.Or(m.cfg.Gossip.Advertise, m.cfg.Gossip.Bind), netip.Addr{})
	own, ownErr := netip.ParseAddrPort(m.GossipAddress())
	return err == nil && ownErr == nil && !slices.ContainsFunc(addrs, func(a netip.AddrPort) bool { return a.Addr() == own.Addr() })
}

// restartGossip leaves the gossip, clears the roster and rejoins. It is safe to retry after an error.
func (m *Membership) restartGossip(ctx context.Context) error {
	before := m.GossipAddress()
	if list := m.list.Swap(nil); list != nil {
		if err := m.leaveGossip(list); err != nil {
			return err
		}
	}
	m.roster.forget()
	if err := m.enterGossip(ctx, ctx); err != nil {
		return err
	}
	m.log.Info("this node's address changed", "before", before, "gossip", m.GossipAddress())
	return nil
}

// enterGossip starts memberlist. Its connections are closed when lifetime is done.
func (m *Membership) enterGossip(ctx, lifetime context.Context) error {
	list, err := m.openGossip(ctx, lifetime)
	if err != nil {
		return err
	}
	own := list.LocalNode().Address()
	m.gossip.Store(&own) // stored atomically, because status RPCs may already be reading it
	m.list.Store(list)
	return nil
}

// leaveGossip announces that this node is leaving and then shuts memberlist down. The order matters, because the
// announcement needs memberlist's goroutines.
func (m *Membership) leaveGossip(list *memberlist.Memberlist) error {
	if err := list.Leave(m.tune.leave); err != nil {
		m.log.Debug("could not announce leaving the gossip", "error", err)
	}
	if err := list.Shutdown(); err != nil {
		return fmt.Errorf("close gossip: %w", err)
	}
	return nil
}

// errNoGossip is returned by join while memberlist is being restarted.
var errNoGossip = errors.New("the gossip is not open")
