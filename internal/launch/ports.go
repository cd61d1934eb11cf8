package launch

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The ports lie above most services, and below those that systems give to outgoing connections. Such
// a connection could take a port before its node opens it, or while the node restarts.
const (
	firstOfMany   = 10_000
	firstOfSingle = 21_000
	endOfPorts    = 32_700
)

// Ports hands out addresses on loopback. It gives none twice, and none that another Ports gives at the
// same time, even in another program. For that it claims blocks of ports, by listening at the first
// port of each.
type Ports struct {
	first, blocks, blockSize int

	mu        sync.Mutex // guards all below
	claims    []net.Listener
	next, end int // what is left of the newest block
}

// ManyPorts returns the ports of a program that starts many nodes.
func ManyPorts() *Ports { return newPorts(firstOfMany, firstOfSingle, 100) }

// SinglePorts returns the ports of a program that starts one node. Thousands of these can run at once.
func SinglePorts() *Ports { return newPorts(firstOfSingle, endOfPorts, 4) }

func newPorts(first, end, blockSize int) *Ports {
	return &Ports{first: first, blocks: (end - first) / blockSize, blockSize: blockSize}
}

// Address returns an address at which nobody listens, over TCP and UDP.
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
		if err = Probe(address, true); err == nil {
			return address, nil
		}
	}
	return "", fmt.Errorf("no free port on loopback: %w", err)
}

// Node returns a node with three such addresses.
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

// Close lets others hand out the ports again. So does the end of the program.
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

// Probe opens and closes an address, to see whether it is free: over TCP, and with udp over UDP too.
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
