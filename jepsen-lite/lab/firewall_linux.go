package lab

import (
	"encoding/binary"

	"golang.org/x/sys/unix"

	"cairn/jepsen-lite/partial"
)

// mtu is that of jumbo frames, so that a packet-size limit can lie between the sizes of a TLS handshake and a full packet.
const mtu = 9000

// Firewall drops the packets between nodes that match the rules of f, and counts them as cut. It replaces earlier rules.
func (l *Lab) Firewall(f partial.Fault) { l.net.firewall.Store(&f) }

// blocks reports whether the firewall drops a frame. It assumes an IP header without options.
func (e *ethernet) blocks(from, to int, frame []byte) bool {
	f := e.firewall.Load()
	betweenNodes := from != Client && to != Client
	if f == nil || !betweenNodes || len(frame) < frameHeader+4 {
		return false
	}
	source := binary.BigEndian.Uint16(frame[frameHeader:])
	destination := binary.BigEndian.Uint16(frame[frameHeader+2:])
	// The ephemeral port of a caller is higher than any port on which a node listens.
	p := partial.Packet{From: from, To: to, Port: int(min(source, destination)), Size: min(len(frame)-frameIP, mtu)}
	switch {
	case frame[frameProtocol] != unix.IPPROTO_TCP:
	case source > destination:
		p.Caller = from
		p.Opens = len(frame) > frameFlags && frame[frameFlags]&flagSYN != 0
	default:
		p.Caller = to
	}
	return f.Drops(p)
}
