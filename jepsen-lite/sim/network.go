package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"cairn/cluster/wire"
	"cairn/jepsen-lite/partial"
)

var (
	errReset   = errors.New("connection reset")
	errRefused = errors.New("connection refused")
	errTimeout = errors.New("i/o timeout")
)

// network simulates the network between nodes. While a link is cut, TCP traffic (Raft, RPCs, HTTP) blocks until the sender times out, and
// UDP gossip packets are dropped.
type network struct {
	roundTrip time.Duration // added between any two nodes; set before they start

	mu       sync.Mutex
	rng      *rand.Rand           // guarded by mu
	ends     map[string]*endpoint // by address; guarded by mu
	links    map[way]quality      // the impaired links; guarded by mu
	firewall partial.Fault        // rules that drop packets; guarded by mu
	began    time.Time            // when firewall was set; guarded by mu
	changed  chan struct{}        // closed and replaced when links or firewall change; guarded by mu

	held, lost, slowed atomic.Int64 // numbers of blocked messages, dropped packets and delayed messages
	prepared           atomic.Int64 // number of snapshots that were sent without their files
	stragglers         stragglers
}

// way is one direction of the link between two addresses.
type way struct{ from, to string }

// quality describes how one direction of a link is impaired. The zero value is a healthy link.
type quality struct {
	cut   bool
	delay time.Duration // maximum additional delay
	loss  int           // percentage of packets that are dropped
}

func newNetwork(rng *rand.Rand) *network {
	return &network{rng: rng, ends: map[string]*endpoint{}, links: map[way]quality{}, changed: make(chan struct{})}
}

// set impairs the given links, and heals all others.
func (n *network) set(links map[way]quality) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links = links
	close(n.changed)
	n.changed = make(chan struct{})
}

// setFirewall replaces the rules that drop packets, and heals all links.
func (n *network) setFirewall(f partial.Fault) {
	n.mu.Lock()
	n.firewall, n.began = f, time.Now()
	n.mu.Unlock()
	n.set(nil)
}

// message holds the properties of a message that firewall rules can match. Each message is modelled as a single packet.
type message struct {
	caller *endpoint // the side that opened the connection; nil for UDP
	gossip bool      // sent to the gossip port instead of the Raft port
	opens  bool      // the message opens a new connection
	size   int       // payload size in bytes
}

// headerSize approximates the bytes that all protocol layers add to a payload.
const headerSize = 150

// blocksLocked reports whether a cut link or the firewall stops a message.
func (n *network) blocksLocked(w way, m message) bool {
	p := partial.Packet{From: numberAt(w.from), To: numberAt(w.to), Port: partial.RaftPort, Size: headerSize + m.size, Opens: m.opens}
	if m.gossip {
		p.Port = partial.GossipPort
	}
	if m.caller == nil {
		return n.links[w].cut || n.firewall.Drops(p)
	}
	p.Caller = numberAt(m.caller.address)
	ack := partial.Packet{From: p.To, To: p.From, Caller: p.Caller, Port: p.Port, Size: headerSize} // TCP needs both directions
	return n.links[w].cut || n.firewall.Drops(p) || n.firewall.Drops(ack)
}

// numberAt returns the number of the host at an address, which is the last digit.
func numberAt(address string) int { return int(address[len(address)-1] - '0') }

// endpoint connects one node process to the simulated network. After kill, nothing that the process sends is delivered.
type endpoint struct {
	net     *network
	address string
	dead    chan struct{} // closed by kill
	shut    chan struct{} // closed by Close, when the node has stopped cleanly
	once    sync.Once     // guards shut

	raft    *transport
	packets chan *packet
	streams chan net.Conn
	web     *web     // serves HTTP requests from other nodes
	opened  sync.Map // the set of connections that this process has opened

	// unanswered counts the snapshots that this process may install although their sender sees a broken connection.
	unanswered atomic.Int64

	service atomic.Pointer[wire.Service] // handles incoming RPCs; nil until Serve is called
	options atomic.Pointer[wire.Options] // the node's network options; nil until open is called
}

// listen creates the endpoint for a new node process, replacing any previous one at this address.
func (n *network) listen(address string) *endpoint {
	e := &endpoint{
		net: n, address: address, dead: make(chan struct{}), shut: make(chan struct{}),
		packets: make(chan *packet, 64), streams: make(chan net.Conn), web: newWeb(),
	}
	e.raft = newTransport(e)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ends[address] = e
	return e
}

// kill disconnects a node process. Once it returns, nothing that the process does affects other nodes.
func (e *endpoint) kill() {
	e.web.kill()
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	close(e.dead)
	if e.net.ends[e.address] == e {
		delete(e.net.ends, e.address)
	}
}

func (e *endpoint) killed() bool {
	select {
	case <-e.dead:
		return true
	default:
		return false
	}
}

// send simulates sending a message over TCP, and returns the receiving endpoint. While the link is blocked it waits, and fails with a
// timeout if done is closed, or with a connection reset if shut is closed.
func (e *endpoint) send(done, shut <-chan struct{}, to string, m message) (*endpoint, error) {
	n := e.net
	for first := true; ; first = false {
		n.mu.Lock()
		blocked := n.blocksLocked(way{e.address, to}, m)
		changed := n.changed
		delay := n.delayLocked(way{e.address, to})
		drag := n.dragLocked(way{e.address, to})
		n.mu.Unlock()
		switch {
		case e.killed():
			return nil, errReset
		case blocked:
			if first {
				n.held.Add(1)
			}
			select {
			case <-changed:
				continue
			case <-done:
				return nil, errTimeout
			case <-e.dead:
				return nil, errReset
			case <-shut:
				return nil, errReset
			}
		case drag > 0:
			select {
			case <-time.After(drag):
			case <-done:
				return nil, errTimeout
			}
		}
		time.Sleep(delay)
		peer := n.at(to)
		if peer == nil {
			return nil, errRefused
		}
		return peer, nil
	}
}

// connection identifies a persistent connection between two node processes. Raft has one, and so does each RPC name.
type connection struct {
	peer    *endpoint
	purpose string
}

// request sends a message to a Raft address and returns the receiving endpoint, whose node ID must be server unless that is empty. Messages
// with the same purpose (Raft or an RPC name) reuse a connection. With an empty purpose, each opens a new one.
func (e *endpoint) request(done <-chan struct{}, addr, server, purpose string, size int) (*endpoint, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	_, open := e.opened.Load(connection{e.net.at(host), purpose})
	peer, err := e.send(done, e.shut, host, message{caller: e, size: size, opens: !open || purpose == ""})
	if err == nil {
		err = e.greet(peer, server)
	}
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	e.opened.Store(connection{peer, purpose}, true)
	return peer, nil
}

// at returns the endpoint that listens at an address, or nil.
func (n *network) at(address string) *endpoint {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ends[address]
}

// delayLocked returns a message's latency: 0.1 to 1 ms, plus the distance and any delay injected on the link, plus
// 200 ms for each TCP retransmission.
func (n *network) delayLocked(w way) time.Duration {
	q := n.links[w]
	d := n.roundTrip/2 + 100*time.Microsecond + time.Duration(n.rng.Int64N(int64(900*time.Microsecond)))
	if q.delay > 0 {
		n.slowed.Add(1)
		d += time.Duration(n.rng.Int64N(int64(q.delay)))
	}
	for q.loss > 0 && n.rng.IntN(100) < q.loss {
		d += 200 * time.Millisecond
	}
	return d
}

// respond sends a response over the connection of the request.
func (e *endpoint) respond(done <-chan struct{}, to *endpoint, size int) error {
	back, err := e.send(done, to.shut, to.address, message{caller: to, size: size})
	if err == nil && back != to {
		err = errReset
	}
	return err
}

// The methods below make an endpoint a wire.Network.

// Serve sets the function that answers calls of other nodes.
func (e *endpoint) Serve(s wire.Service) { e.service.Store(&s) }

// Transport returns Raft's transport.
func (e *endpoint) Transport() wire.Transport { return e.raft }

// open stores the node's options and serves HTTP to other nodes.
func (e *endpoint) open(o wire.Options) (wire.Network, error) {
	e.options.Store(&o)
	go func() { // exits when the endpoint is closed
		_ = (&http.Server{Handler: o.Requests}).Serve(e.web)
	}()
	return e, nil
}

// greet simulates the connection handshake. It rejects a peer with a different log ID, or with a node ID other than meant. A peer that has
// no log ID yet adopts the caller's.
func (e *endpoint) greet(peer *endpoint, meant string) error {
	own, other := e.options.Load(), peer.options.Load()
	if own == nil || other == nil {
		return errRefused
	}
	mine, theirs := own.LogID(), other.LogID()
	switch {
	case meant != "" && meant != other.NodeID:
		return fmt.Errorf("%s is at %s, not %s", other.NodeID, peer.address, meant)
	case mine != "" && theirs == "":
		return other.Bind(mine)
	case mine != "" && mine != theirs:
		return fmt.Errorf("%s is of log %s, not of %s", other.NodeID, theirs, mine)
	}
	return nil
}

// Call sends an RPC to the node at a Raft address.
func (e *endpoint) Call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	peer, err := e.request(ctx.Done(), addr, "", name, len(body))
	if err != nil {
		return nil, wire.NotSent(err)
	}
	if peer.service.Load() == nil {
		return nil, wire.NotSent(fmt.Errorf("dial %s: %w", addr, errRefused))
	}
	fate := e.net.fateOfCall(name)
	if fate == late || fate == twice {
		e.callLater(peer.address, name, body)
	}
	if fate == late {
		return nil, fmt.Errorf("call %s at %s: %w", name, addr, errReset)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type reply struct {
		body []byte
		err  error
	}
	got := make(chan reply, 1)
	go func() {
		body, err := peer.handle(ctx, name, append([]byte(nil), body...))
		got <- reply{body, err}
	}()
	select {
	case r := <-got:
		if fate == responseLost {
			break
		}
		if err := peer.respond(ctx.Done(), e, len(r.body)); err != nil {
			return nil, fmt.Errorf("call %s at %s: %w", name, addr, err)
		}
		if r.err != nil {
			return nil, wire.Answered(r.err)
		}
		return r.body, nil
	case <-peer.dead:
	case <-e.dead:
	case <-e.shut:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return nil, fmt.Errorf("call %s at %s: %w", name, addr, errReset)
}

// handle passes a call to the endpoint's service, which must be set. As over TCP, Close cancels the call's context.
func (e *endpoint) handle(ctx context.Context, name string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // exits when handle returns
		select {
		case <-e.shut:
			cancel()
		case <-ctx.Done():
		}
	}()
	return (*e.service.Load())(ctx, name, body)
}

// Close aborts all pending RPCs. It does not disconnect the endpoint, for which the host calls kill.
func (e *endpoint) Close() error {
	e.once.Do(func() { close(e.shut) })
	e.web.kill()
	return nil
}
