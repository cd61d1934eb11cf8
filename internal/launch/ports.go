package launch

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The port ranges are above most services and below the ephemeral range, in which an outgoing connection could take a
// port before its node binds it or while the node restarts.
const (
	firstOfMany   = 10_000
	firstOfSingle = 21_000
	endOfPorts    = 32_700
)

// Ports allocates loopback addresses. It never returns an address twice, or one that another open Ports has reserved,
// even in another process. It reserves a block of ports by listening on the block's first port.
type Ports struct {
	first, blocks, blockSize int

	mu        sync.Mutex // guards the fields below
	claims    []net.Listener
	next, end int // unallocated range of the current block
}

// ManyPorts returns an allocator for a process that starts many nodes.
func ManyPorts() *Ports { return newPorts(firstOfMany, firstOfSingle, 100) }

// SinglePorts returns an allocator for a process that starts one node. Its blocks are small, so thousands of such
// processes can run concurrently.
func SinglePorts() *Ports { return newPorts(firstOfSingle, endOfPorts, 4) }

func newPorts(first, end, blockSize int) *Ports {
	return &Ports{first: first, blocks: (end - first) / blockSize, blockSize: blockSize}
}

// Address returns an address that is free for both TCP and UDP.
func (p *Ports) Address() (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	for range 1000 {
		if p.next == p.end {
			if err = p.claimLocked(); err != nil {
				break
			}
		}
		address := loopback(p.next)
		p.next++
		if err = Probe(address, true /* udp */); err == nil {
			return address, nil
		}
	}
	return "", fmt.Errorf("no free port on loopback: %w", err)
}

// Node returns a Node with free HTTP, Raft and gossip addresses.
func (p *Ports) Node(id, data string) (Node, error) {
	n := Node{ID: id, Data: data}
	for _, address := range []*string{&n.HTTP, &n.Raft, &n.Gossip} {
		var err error
		if *address, err = p.Address(); err != nil {
			return Node{}, err
		}
	}
	return n, nil
}

// claimLocked reserves a random free block and makes it the current one. If none is free, it returns the last error.
func (p *Ports) claimLocked() (err error) {
	for _, i := range rand.Perm(p.blocks) {
		first := p.first + i*p.blockSize
		var claim net.Listener
		if claim, err = net.Listen("tcp", loopback(first)); err == nil {
			p.claims = append(p.claims, claim)
			p.next, p.end = first+1, first+p.blockSize
			return nil
		}
	}
	return err
}

// Close releases the reserved ports. They are also released when the process exits.
func (p *Ports) Close() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, claim := range p.claims {
		err = errors.Join(err, claim.Close())
	}
	p.claims, p.next = nil, p.end
	return err
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// Probe checks that an address is free by binding and releasing it over TCP and, if udp is true, over UDP.
func Probe(address string, udp bool) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	if err := l.Close(); err != nil || !udp {
		return err
	}
	p, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	return p.Close()
}
