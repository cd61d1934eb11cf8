package membership

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
)

// gossipLabel prefixes every gossip packet and stream, so that traffic from other memberlist applications is ignored.
const gossipLabel = "cairn/1"

// lookupTimeout bounds a DNS lookup.
const lookupTimeout = 5 * time.Second

// profile returns the metadata that this node currently advertises in gossip.
func (m *Membership) profile() profile {
	oldest := uint32(oldestClusterVersion)
	if m.cfg.Standby {
		oldest = standbyVersion
	}
	p := profile{
		ID:      m.cfg.NodeID,
		Run:     m.run,
		HTTP:    m.cfg.HTTP,
		Raft:    m.raftAddress(),
		Expect:  m.expect(),
		LogID:   m.LogID(),
		Version: m.cfg.Version,
		Pledges: true,
		Forms:   [2]uint32{oldest, newestClusterVersion},
		Secret:  m.secretNames().text(),
		Asks:    true,
		Parent:  m.parent(),
	}
	if p.Parent != "" && len(p.encode()) > memberlist.MetaMaxSize {
		p.Parent = "" // omit this optional field, so that a node with very long names can still start after a recovery
	}
	return p
}

// raftAddress returns this node's advertised Raft address.
func (m *Membership) raftAddress() string {
	return cmp.Or(m.cfg.Raft.Advertise, m.cfg.Raft.Bind)
}

// openGossip starts memberlist. ctx bounds the DNS lookups. Connections are closed when lifetime is done.
func (m *Membership) openGossip(ctx, lifetime context.Context) (*memberlist.Memberlist, error) {
	bind, err := m.lookup(ctx, m.cfg.Gossip.Bind, netip.IPv4Unspecified())
	if err != nil {
		return nil, fmt.Errorf("gossip address: %w", err)
	}
	conf := m.gossipConfig()
	if m.cfg.Gossip.Advertise != "" {
		advertise, err := m.lookup(ctx, m.cfg.Gossip.Advertise, netip.Addr{})
		if err != nil {
			return nil, fmt.Errorf("advertised gossip address: %w", err)
		}
		conf.AdvertiseAddr, conf.AdvertisePort = advertise.Addr().String(), int(advertise.Port())
	} else if bind.Addr() == netip.IPv6Unspecified() {
		return nil, errors.New("gossip on all IPv6 addresses needs an advertised address")
	}
	if conf.Keyring, err = m.newKeyring(); err != nil {
		return nil, fmt.Errorf("keys of the gossip: %w", err)
	}
	m.keyring.Store(conf.Keyring)
	if err := m.openTransport(lifetime, bind, conf); err != nil {
		return nil, fmt.Errorf("listen for gossip on %s: %w", bind, err)
	}
	list, err := memberlist.Create(conf)
	if err != nil {
		_ = conf.Transport.Shutdown() // harmless if Create has already shut the transport down
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	return list, nil
}

// openTransport opens the gossip's sockets, or uses the transport from the configuration, and
// writes the address to conf.
func (m *Membership) openTransport(lifetime context.Context, bind netip.AddrPort, conf *memberlist.Config) error {
	conf.BindAddr, conf.BindPort = bind.Addr().String(), int(bind.Port())
	if m.cfg.GossipNet != nil {
		var err error
		conf.Transport, err = m.cfg.GossipNet()
		return err
	}
	transport, err := listenGossip(bind, conf)
	if err != nil {
		return err
	}
	conf.Transport = &gossipTransport{NetTransport: transport, lifetime: lifetime}
	conf.BindPort = transport.GetAutoBindPort()
	if conf.AdvertisePort == 0 {
		conf.AdvertisePort = conf.BindPort
	}
	return nil
}

// gossipConfig returns memberlist's LAN defaults with half the suspicion timeout, which detects a dead node in about
// four seconds. Probing more often instead would add about a tenth to an idle cluster's CPU use.
func (m *Membership) gossipConfig() *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = fmt.Sprintf("%s#%s.%d", m.cfg.NodeID, m.run, m.instances.Add(1)) // unique per join, because memberlist does not let a name return at another address
	c.Label = gossipLabel
	c.AdvertisePort = 0
	c.Delegate = &gossipDelegate{m}
	c.Events = (*gossipEvents)(m.roster)
	c.Merge = (*gossipEvents)(m.roster)
	// Log memberlist's messages at debug level, because this package logs the important events itself.
	c.Logger = slog.NewLogLogger(m.log.With("source", "memberlist").Handler(), slog.LevelDebug)
	c.ProbeInterval = m.tune.probeInterval
	c.SuspicionMult = 2
	c.ProbeTimeout = m.tune.probeTimeout
	c.GossipInterval = m.tune.gossipInterval
	c.PushPullInterval = m.tune.pushPull
	c.TCPTimeout = m.tune.stream
	c.EnableCompression = false // the messages are small
	return c
}

// Ping reports whether a server responds to a UDP packet on its gossip port. Gossip itself hides a blocked port,
// because it falls back to indirect probes.
func (m *Membership) Ping(id string) bool {
	i, _ := m.roster.get(id)
	addr, err := netip.ParseAddrPort(i.gossip)
	list := m.list.Load()
	if err != nil || list == nil {
		return false
	}
	_, err = list.Ping(i.name, net.UDPAddrFromAddrPort(addr))
	return err == nil
}

// lookup resolves host:port to an address. empty is the address for an empty host.
func (m *Membership) lookup(ctx context.Context, hostPort string, empty netip.Addr) (netip.AddrPort, error) {
	all, err := m.lookupAll(ctx, hostPort, empty)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return all[0], nil
}

// lookupAll is lookup for a name with several addresses. It returns at least one, or an error.
func (m *Membership) lookupAll(ctx context.Context, hostPort string, empty netip.Addr) ([]netip.AddrPort, error) {
	host, portText, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, fmt.Errorf("%q is not host:port: %w", hostPort, err)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("port of %q: %w", hostPort, err)
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addrs := []netip.Addr{empty}
	if host != "" || !empty.IsValid() {
		if addrs, err = m.dns(ctx, "ip", host); err != nil {
			return nil, fmt.Errorf("look up %q: %w", host, err)
		}
	}
	list := make([]netip.AddrPort, len(addrs))
	for i, a := range addrs {
		list[i] = netip.AddrPortFrom(a.Unmap(), uint16(port))
	}
	return list, nil
}

// listenGossip opens TCP and UDP on one port. If the system picks the port for TCP, it may be in
// use for UDP: then it tries again.
func listenGossip(bind netip.AddrPort, conf *memberlist.Config) (*memberlist.NetTransport, error) {
	for tries := 10; ; tries-- {
		t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{bind.Addr().String()},
			BindPort:  int(bind.Port()),
			Logger:    conf.Logger,
		})
		// Match on the text, because memberlist does not wrap the cause.
		if err == nil || bind.Port() != 0 || tries == 0 || !strings.Contains(err.Error(), "address already in use") {
			return t, err
		}
	}
}

// gossipTransport wraps memberlist's transport to close its connections on shutdown. memberlist does not support
// contexts, so an unresponsive address would otherwise delay Close.
type gossipTransport struct {
	*memberlist.NetTransport
	lifetime context.Context
}

// DialTimeout connects to a gossip address.
func (t *gossipTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout connects to a node's gossip address.
func (t *gossipTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.lifetime, timeout)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", a.Addr)
	if err != nil {
		return nil, err
	}
	return &boundConn{Conn: conn, release: context.AfterFunc(t.lifetime, func() { _ = conn.Close() })}, nil
}

// boundConn is a connection that is closed when the lifetime of its transport ends.
type boundConn struct {
	net.Conn
	release func() bool
}

// Close closes the connection.
func (c *boundConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// gossipEvents forwards memberlist's events to the roster. memberlist holds its lock during these callbacks, so they
// must not block or call memberlist. They copy the node's data, because memberlist modifies it later.
type gossipEvents roster

// NotifyJoin is called when a node appears.
func (e *gossipEvents) NotifyJoin(n *memberlist.Node) { e.NotifyUpdate(n) }

// NotifyUpdate is called when a node's profile changes.
func (e *gossipEvents) NotifyUpdate(n *memberlist.Node) {
	(*roster)(e).seen(n.Name, n.Address(), bytes.Clone(n.Meta))
}

// NotifyLeave is called when a node dies or leaves.
func (e *gossipEvents) NotifyLeave(n *memberlist.Node) { (*roster)(e).gone(n.Name) }

// gossipDelegate gives memberlist this node's profile. The gossip carries nothing else.
type gossipDelegate struct{ m *Membership }

// NodeMeta returns the encoded profile. New has verified that it fits memberlist's size limit.
func (d *gossipDelegate) NodeMeta(int) []byte {
	return d.m.profile().encode()
}

// NotifyMsg does nothing, because Cairn sends no user messages over gossip.
func (d *gossipDelegate) NotifyMsg([]byte) {}

// GetBroadcasts returns nothing.
func (d *gossipDelegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState returns nothing.
func (d *gossipDelegate) LocalState(bool) []byte { return nil }

// MergeRemoteState does nothing, because Cairn exchanges no user state over gossip.
func (d *gossipDelegate) MergeRemoteState([]byte, bool) {}
