package lab

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"cairn/jepsen-lite/partial"
)

const (
	// MaxNodes is the maximum number of nodes in a lab.
	MaxNodes = 9
	machines = 1 + MaxNodes // with the machine of the clients

	nearDevice = "eth0" // of a node
	homeDevice = "lab0" // of the client, in the same namespace as the far ends
)

// With PACKET_VNET_HDR, each frame is preceded by a header that describes pending checksum and segmentation offloads. The switch forwards
// it unchanged, because virtual devices need neither.
//
//	┌──────────┬───────────────┬──────────┬──────┬─────────────────────────────
//	│ virtio 10│ destination 6 │ source 6 │ type │ IPv4: … source, destination …
//	└──────────┴───────────────┴──────────┴──────┴─────────────────────────────
//	                                             24          36       40
const (
	frameTo       = 10
	frameIP       = frameTo + 2*hardwareAddress + 2
	frameProtocol = frameIP + 9
	frameDest     = frameIP + 16
	frameHeader   = frameIP + 20
	maxFrame      = frameIP + 1<<16
)

// port is the far end of a machine's device.
type port struct {
	socket *os.File // a packet socket for the device
	far    string   // name of the device
}

// ethernet is the network between the machines. For each port one goroutine reads the packets of
// its machine, and the link to the destination handles them.
type ethernet struct {
	ports    [machines]atomic.Pointer[port] // nil until attached
	links    [machines][machines]*link      // by sender and receiver
	firewall atomic.Pointer[partial.Fault]  // nil until the first call of Lab.Firewall
	readers  sync.WaitGroup
	spied    atomic.Bool // a frame had spyText in it

	interception atomic.Pointer[interception] // nil except during Lab.Intercept
}

// spyText is part of the names of most streams.
var spyText = []byte("append-")

// newSwitch returns an ethernet without machines. The seed determines which packets lossy links
// lose.
func newSwitch(seed uint64) *ethernet {
	e := &ethernet{}
	for from := range e.links {
		for to := range e.links[from] {
			e.links[from][to] = newLink(e, from, to, seed)
		}
	}
	return e
}

// machineAddress returns the IPv4 address of a machine.
func machineAddress(machine int) [4]byte {
	if machine == Client {
		return [4]byte{10, 7, 0, 254}
	}
	return [4]byte{10, 7, 0, byte(machine)}
}

// machineAt returns the machine with an address, or false.
func machineAt(address []byte) (int, bool) {
	last := int(address[3])
	switch {
	case address[0] != 10 || address[1] != 7 || address[2] != 0:
		return 0, false
	case last == 254:
		return Client, true
	}
	return last, last >= 1 && last < machines
}

// macAddress returns the hardware address of a machine, from the range for private use.
func macAddress(machine int) [hardwareAddress]byte {
	return [hardwareAddress]byte{0x02, 0, 10, 7, 0, byte(machine)}
}

// attach connects a machine in ns. The client's device has another name, because it is in the same
// namespace as all far ends.
func (e *ethernet) attach(machine int, ns *namespace) (err error) {
	near, far := nearDevice, fmt.Sprintf("wire%d", machine)
	if machine == Client {
		near = homeDevice
	}
	if err := newVeth(far, near, macAddress(machine), ns); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, deleteVeth(far))
		}
	}()
	// The far end is activated first. If the other end of the pair is active when a device is
	// activated, it can send at once. Otherwise the kernel notices that later, and packets are lost
	// until then. The far end has no such problem, because its socket bypasses that queue.
	if err := up(far, unix.IFF_NOARP); err != nil {
		return err
	}
	if err := ns.configure(near, machineAddress(machine)); err != nil {
		return err
	}
	p, err := openPort(far)
	if err != nil {
		return err
	}
	e.ports[machine].Store(p)
	e.readers.Go(func() { e.read(machine, p) })
	return nil
}

// openPort opens a packet socket on a device. It only reads IPv4, so that IPv6 discovery gets no
// response and is not counted.
func openPort(far string) (*port, error) {
	device, err := net.InterfaceByName(far)
	if err != nil {
		return nil, err
	}
	s, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	// Only root may exceed the system's limit. What does not fit is lost, as in a real switch, and
	// TCP sends it again.
	if unix.SetsockoptInt(s, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer) != nil {
		err = unix.SetsockoptInt(s, unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer)
	}
	protocol := binary.NativeEndian.Uint16([]byte{unix.ETH_P_IP >> 8, unix.ETH_P_IP & 0xff})
	err = errors.Join(err,
		unix.SetsockoptInt(s, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1),
		unix.SetsockoptInt(s, unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, 1),
		unix.Bind(s, &unix.SockaddrLinklayer{Protocol: protocol, Ifindex: device.Index}))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("set up the packet socket on %s: %w", far, err), unix.Close(s))
	}
	return &port{socket: os.NewFile(uintptr(s), far), far: far}, nil
}

// receiveBuffer is the number of bytes that a port holds until the switch has read them.
const receiveBuffer = 8 << 20

// read carries the packets of a machine until its port is closed.
func (e *ethernet) read(from int, p *port) {
	frame := make([]byte, maxFrame)
	for {
		n, err := p.socket.Read(frame)
		switch {
		case errors.Is(err, os.ErrClosed):
			return
		case err != nil || n < frameHeader:
			continue // the device was down for a moment, or the packet was not IPv4
		}
		to, ok := machineAt(frame[frameDest:])
		if !ok || to == from {
			continue
		}
		e.spy(frame[:n])
		if in := e.interception.Load(); in == nil || !in.takes(from, to, frame[:n]) {
			e.links[from][to].carry(frame[:n])
		}
	}
}

// spy detects unencrypted stream names in a frame.
func (e *ethernet) spy(frame []byte) {
	if !e.spied.Load() && bytes.Contains(frame, spyText) {
		e.spied.Store(true)
	}
}

// deliver sends a frame to the device of a machine and returns whether that worked.
func (e *ethernet) deliver(to int, frame []byte) bool {
	p := e.ports[to].Load()
	if p == nil {
		return false
	}
	mac := macAddress(to)
	copy(frame[frameTo:], mac[:])
	_, err := p.socket.Write(frame)
	return err == nil
}

// close ends the goroutines and removes the devices. Nothing may be attached after that.
func (e *ethernet) close() error {
	var errs []error
	for i := range e.ports {
		if p := e.ports[i].Load(); p != nil {
			errs = append(errs, p.socket.Close(), deleteVeth(p.far))
		}
	}
	e.readers.Wait()
	return errors.Join(errs...)
}
