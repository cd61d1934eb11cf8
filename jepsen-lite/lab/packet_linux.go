package lab

import (
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

// Offsets in a frame with a TCP segment, whose IP header has no options.
const (
	frameLength      = frameIP + 2
	frameIPChecksum  = frameIP + 10
	frameSource      = frameIP + 12
	frameSequence    = frameHeader + 4
	frameAcknowledge = frameHeader + 8
	frameTCPWords    = frameHeader + 12 // the upper four bits are the size of the TCP header, in words of four bytes
	frameFlags       = frameHeader + 13
	frameTCPChecksum = frameHeader + 16
	frameOptions     = frameHeader + 20
)

// The flags of a TCP segment.
const (
	flagFIN = 0x01
	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10
)

// packet is a frame with a TCP segment.
type packet []byte

func asTCP(frame []byte) (packet, bool) {
	return frame, len(frame) >= frameOptions && frame[frameProtocol] == unix.IPPROTO_TCP
}

func (p packet) sourcePort() int      { return int(binary.BigEndian.Uint16(p[frameHeader:])) }
func (p packet) destinationPort() int { return int(binary.BigEndian.Uint16(p[frameHeader+2:])) }
func (p packet) sequence() uint32     { return binary.BigEndian.Uint32(p[frameSequence:]) }
func (p packet) dataBytes() int       { return len(p) - frameHeader - 4*int(p[frameTCPWords]>>4) }

// has reports whether any of these flags is set.
func (p packet) has(flags byte) bool { return p[frameFlags]&flags != 0 }

// headers returns a copy without the TCP options and the data.
func (p packet) headers() packet { return slices.Clone(p[:frameOptions]) }

// refusal returns the RST with which a machine responds to p if it does not know the connection (RFC 9293, section 3.5.2).
func (p packet) refusal() packet {
	const tcpBytes = frameOptions - frameHeader
	r := make(packet, frameOptions)
	copy(r[frameTo:frameSource], p[frameTo:])
	binary.BigEndian.PutUint16(r[frameLength:], frameOptions-frameIP)
	copy(r[frameSource:], p[frameDest:frameHeader])
	copy(r[frameDest:], p[frameSource:frameDest])
	clear(r[frameIPChecksum:frameSource])
	binary.BigEndian.PutUint16(r[frameIPChecksum:], checksum(r[frameIP:frameHeader]))

	binary.BigEndian.PutUint16(r[frameHeader:], uint16(p.destinationPort()))
	binary.BigEndian.PutUint16(r[frameHeader+2:], uint16(p.sourcePort()))
	copy(r[frameSequence:], p[frameAcknowledge:frameTCPWords])
	r[frameTCPWords] = tcpBytes / 4 << 4
	r[frameFlags] = flagRST
	// The checksum also covers the two addresses, which precede the TCP header, the protocol and the length.
	covered := slices.Concat(r[frameSource:], packet{0, unix.IPPROTO_TCP, 0, tcpBytes})
	binary.BigEndian.PutUint16(r[frameTCPChecksum:], checksum(covered))
	return r
}

// checksum returns the Internet checksum of an even number of bytes.
func checksum(b []byte) uint16 {
	sum := uint32(0)
	for word := range slices.Chunk(b, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}
