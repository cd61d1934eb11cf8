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

// network carries the messages between nodes. While a link is cut, messages of connections (Raft,
// calls, HTTP) wait, as with TCP, until their sender gives up. Packets of the gossip are lost.
type network struct {
	mu       sync.Mutex
	rng      *rand.Rand           // under mu
	ends     map[string]*endpoint // by address; under mu
	links    map[way]quality      // under mu
	firewall partial.Fault        // under mu
	began    time.Time            // when firewall was set; under mu
	changed  chan struct{}        // closed and replaced when links or firewall change; under mu

	held, lost, slowed atomic.Int64 // messages that waited, packets that were lost, messages that were delayed
}

// way is the direction from one address to another.
type way struct{ from, to string }

// quality says how a way is disturbed.
type quality struct {
	cut   bool
	delay time.Duration // maximum additional delay
	loss  int           // percent of packets
}

func newNetwork(rng *rand.Rand) *network {
	return &network{rng: rng, ends: map[string]*endpoint{}, links: map[way]quality{}, changed: make(chan struct{})}
}

// set replaces all disturbances.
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

// message is what a firewall knows about a message. It travels as a single packet.
type message struct {
	caller *endpoint // opened the connection; nil for UDP
	gossip bool      // it uses the gossip port instead of the Raft port
	opens  bool      // it needs a new connection
	size   int       // of the payload, in bytes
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

// endpoint is one run of a node in the network. After kill nothing arrives that its node sends.
type endpoint struct {
	net     *network
	address string
	dead    chan struct{} // closed by kill
	shut    chan struct{} // closed by Close, when the node has stopped cleanly
	once    sync.Once     // guards shut

	raft    *transport
	packets chan *packet
	streams chan net.Conn
	web     *web     // for the requests of other nodes
	opened  sync.Map // the set of connections that this run has opened

	service atomic.Pointer[wire.Service] // nil before Serve
	options atomic.Pointer[wire.Options] // of the node; nil before it has a network
}

// listen creates the endpoint of a run, which replaces the one before at this address.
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

// kill ends a run for all others. When it returns, nothing that the run does has an effect on them.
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

// send sends a message to an address, as over a connection, and returns the endpoint at which it
// arrives. The sender gives up when done is closed, and has ended when shut is.
func (e *endpoint) send(done, shut <-chan struct{}, to string, m message) (*endpoint, error) {
	n := e.net
	for first := true; ; first = false {
		n.mu.Lock()
		blocked, changed, delay := n.blocksLocked(way{e.address, to}, m), n.changed, n.delayLocked(way{e.address, to})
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

// connection identifies the connection that a run keeps to another run for one purpose: Raft, or the calls of one name.
type connection struct {
	peer    *endpoint
	purpose string
}

// request sends a message to a Raft address, and returns the endpoint that accepts it, which must be that of server unless
// server is "". It opens a connection for the first message of each purpose, and for every message without a purpose.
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

// delayLocked returns how long a message travels: 0.1 to 1 ms, and longer on a disturbed way. A
// lost part of a connection is sent again.
func (n *network) delayLocked(w way) time.Duration {
	q := n.links[w]
	d := 100*time.Microsecond + time.Duration(n.rng.Int64N(int64(900*time.Microsecond)))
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
	go func() { // ends with the endpoint
		_ = (&http.Server{Handler: o.Requests}).Serve(e.web)
	}()
	return e, nil
}

// greet does what the handshake of a connection does between real nodes. It refuses a node of
// another log, or another node than expected. A node without a log takes that of the caller.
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

// Call runs a call on the node at a Raft address.
func (e *endpoint) Call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	peer, err := e.request(ctx.Done(), addr, "", name, len(body))
	if err != nil {
		return nil, wire.NotSent(err)
	}
	service := peer.service.Load()
	if service == nil {
		return nil, wire.NotSent(fmt.Errorf("dial %s: %w", addr, errRefused))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type reply struct {
		body []byte
		err  error
	}
	got := make(chan reply, 1)
	go func() {
		body, err := (*service)(ctx, name, append([]byte(nil), body...))
		got <- reply{body, err}
	}()
	select {
	case r := <-got:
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

// Close ends all waiting calls. The owner of the run also kills the endpoint.
func (e *endpoint) Close() error {
	e.once.Do(func() { close(e.shut) })
	e.web.kill()
	return nil
}
