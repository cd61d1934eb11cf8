package lab

import (
	"slices"
	"sync"

	"cairn/jepsen-lite/partial"
)

// Message describes a packet with new data on a connection to a Raft port. The data is encrypted, so only its position and size
// suggest what it is.
type Message struct {
	Caller, Callee int  // the node that opened the connection, and the node that accepted it
	Response       bool // the callee sent the packet
	New            bool // the connection was opened during the interception
	Exchange       int  // counts the requests from 1; a request is what the caller sends between two responses
	RequestBytes   int  // the size of this exchange's request so far
	openingBytes   int  // the part of it that was in the first packet
}

// handshakeExchanges is the number of round trips for TLS and for the handshake of package wire.
const handshakeExchanges = 3

// First reports whether the message belongs to the first exchange after the connection's handshake.
func (m Message) First() bool { return m.New && m.Exchange == handshakeExchanges+1 }

// LeastInstall is less than the size of any whole install request, which has at least a snapshot's manifest after its first packet.
const LeastInstall = 1000

// MayInstall reports whether the exchange looks like a snapshot install. A leader opens a connection for each install, and begins with a
// packet that lists the servers. That is larger than a heartbeat, a vote or the header of a call, but a few entries may have the same size.
func (m Message) MayInstall() bool {
	return m.First() && m.openingBytes > 300 && m.openingBytes < LeastInstall
}

// Stall keeps a message, and all that follows it in its direction, until Deliver. Other connections are not affected. The receiver's
// kernel acknowledges nothing meanwhile, so a stall keeps at most one TCP window, which is about 60 KB on a new connection.
type Stall struct {
	Message

	owner *interception // its mutex guards the following fields
	conn  *connection
	keeps [directions]bool
	kept  [directions][][]byte
	reset bool
	fate  Fate
}

// Fate is what has become of a stall.
type Fate struct {
	Bytes     int  // how much data it has kept
	Abandoned bool // the caller closed the connection, died or was reset before the delivery
	Answered  bool // the callee has responded after the delivery of a request
}

// The directions of a connection.
const (
	toCallee = iota
	toCaller
	directions
)

// connection is what an interception knows about a TCP connection.
type connection struct {
	latest Message
	next   [directions]uint32 // the sequence number that follows the newest data
	seen   [directions]bool   // next is valid
	call   packet             // the headers of the caller's latest packet
	stall  *Stall             // the latest one, or nil
}

type connectionID struct{ caller, callee, port int }

// interception tracks the connections to the Raft ports, before their packets enter the links.
type interception struct {
	net    *ethernet
	stalls func(*Stall) bool

	mu          sync.Mutex                   // taken before that of a link
	connections map[connectionID]*connection // nil after the end
}

// Intercept offers each message between nodes to stalls, unless its connection is already stalled. The stall begins if that function
// returns true. Its calls do not overlap. It must neither block nor call the methods of a Stall.
//
// The function end delivers all that is still kept, after which Reset and Deliver do nothing. Only one interception may exist at a time.
func (l *Lab) Intercept(stalls func(*Stall) bool) (end func()) {
	in := &interception{net: l.net, stalls: stalls, connections: map[connectionID]*connection{}}
	l.net.interception.Store(in)
	return in.end
}

func (in *interception) end() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, c := range in.connections {
		if c.stall != nil {
			c.stall.releaseLocked(toCallee)
			c.stall.releaseLocked(toCaller)
		}
	}
	in.connections = nil
	in.net.interception.CompareAndSwap(in, nil)
}

// takes reports whether a stall keeps or drops a frame. Otherwise the caller passes it to the link.
func (in *interception) takes(from, to int, frame []byte) bool {
	p, ok := asTCP(frame)
	if !ok || from == Client || to == Client {
		return false
	}
	var id connectionID
	var direction int
	switch partial.RaftPort {
	case p.destinationPort():
		id, direction = connectionID{from, to, p.sourcePort()}, toCallee
	case p.sourcePort():
		id, direction = connectionID{to, from, p.destinationPort()}, toCaller
	default:
		return false
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	if in.connections == nil {
		return false
	}
	c := in.connections[id]
	opens := direction == toCallee && p.has(flagSYN)
	if c == nil || opens && !c.isStalled() {
		c = &connection{latest: Message{Caller: id.caller, Callee: id.callee, Response: true, New: opens}}
		in.connections[id] = c
	}
	if direction == toCallee && p.has(flagACK) {
		c.call = p.headers()
	}
	isNew := c.advance(direction, p)
	if isNew && p.dataBytes() > 0 {
		c.count(direction, p.dataBytes())
		in.offerLocked(c)
	}
	return c.isStalled() && c.stall.takesLocked(direction, p, isNew)
}

// offerLocked lets the interception's function stall a connection at its latest message.
func (in *interception) offerLocked(c *connection) {
	if s := c.stall; s != nil && !s.Response && !s.keeps[toCallee] && c.latest.Response {
		s.fate.Answered = true
	}
	if c.isStalled() {
		return
	}
	s := &Stall{Message: c.latest, owner: in, conn: c}
	if in.stalls(s) {
		s.keeps[s.direction()] = true
		c.stall = s
	}
}

func (c *connection) isStalled() bool {
	return c.stall != nil && (c.stall.keeps[toCallee] || c.stall.keeps[toCaller])
}

// advance reports whether a packet has data or a FIN, and is not a retransmission.
func (c *connection) advance(direction int, p packet) bool {
	end := p.sequence() + uint32(p.dataBytes())
	if p.has(flagFIN) {
		end++
	}
	repeated := c.seen[direction] && int32(end-c.next[direction]) <= 0
	if end == p.sequence() || repeated {
		return false
	}
	c.next[direction] = end
	c.seen[direction] = true
	return true
}

// count updates the description of the latest message.
func (c *connection) count(direction, bytes int) {
	m := &c.latest
	if direction == toCallee && m.Response {
		m.Exchange++
		m.openingBytes = bytes
		m.RequestBytes = 0
	}
	if direction == toCallee {
		m.RequestBytes += bytes
	}
	m.Response = direction == toCaller
}

func (s *Stall) direction() int {
	if s.Response {
		return toCaller
	}
	return toCallee
}

// takesLocked reports whether a packet must not pass now, and keeps it if the receiver needs it later.
func (s *Stall) takesLocked(direction int, p packet, isNew bool) bool {
	if direction == toCallee && s.reset {
		if !p.has(flagRST) {
			s.resetCallerLocked() // the first RST was lost, or had an outdated sequence number
		}
		return true
	}
	if direction == toCallee && p.has(flagFIN|flagRST) && s.keeps[s.direction()] {
		s.fate.Abandoned = true
	}
	onlyAcknowledges := p.dataBytes() == 0 && !p.has(flagFIN|flagRST)
	if !s.keeps[direction] || onlyAcknowledges && !s.reset {
		return false // without acknowledgements, the opposite direction would stall too
	}
	if isNew && direction == s.direction() {
		s.fate.Bytes += p.dataBytes()
	}
	// A caller that was reset answers a kept acknowledgement with an RST, from which the callee learns that the connection is gone.
	if isNew || onlyAcknowledges || p.has(flagRST) {
		s.kept[direction] = append(s.kept[direction], slices.Clone(p))
	}
	return true
}

// Reset makes the caller give up at once, as a firewall does that has forgotten the connection. The callee notices nothing until the
// interception ends: it still receives a kept request, and its responses are lost. Reset does nothing after Deliver.
func (s *Stall) Reset() {
	s.owner.mu.Lock()
	defer s.owner.mu.Unlock()
	if !s.keeps[s.direction()] {
		return
	}
	s.reset = true
	s.fate.Abandoned = true
	s.keeps[toCaller] = true
	s.resetCallerLocked()
}

func (s *Stall) resetCallerLocked() {
	if s.conn.call != nil {
		s.owner.net.links[s.Callee][s.Caller].carry(s.conn.call.refusal())
	}
}

// Deliver passes the kept packets to their link in their order, which ends the stall.
func (s *Stall) Deliver() {
	s.owner.mu.Lock()
	defer s.owner.mu.Unlock()
	s.releaseLocked(toCallee)
	if !s.reset {
		s.releaseLocked(toCaller)
	}
}

func (s *Stall) releaseLocked(direction int) {
	link := s.owner.net.links[s.Caller][s.Callee]
	if direction == toCaller {
		link = s.owner.net.links[s.Callee][s.Caller]
	}
	for _, frame := range s.kept[direction] {
		link.carry(frame)
	}
	s.kept[direction] = nil
	s.keeps[direction] = false
}

// Fate returns what has become of the stall until now, or until the end of the interception.
func (s *Stall) Fate() Fate {
	s.owner.mu.Lock()
	defer s.owner.mu.Unlock()
	return s.fate
}
