package lab

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Options configure New.
type Options struct {
	Nodes  int    // initial cluster size, from 1 to MaxNodes
	Binary string // cairn-node; Change can set another one for a node
	Dir    string // for data, logs and the secret; created if missing

	// Args, if set, returns extra arguments for a node. The lab supplies its addresses, data directory, secret, name and peers.
	Args func(node int) []string

	// Guarded makes the nodes require TLS and a token, see Admit.
	Guarded bool

	RoundTrip time.Duration // between any two nodes, in addition to the delays of Degrade

	Seed uint64 // seeds packet loss and delays
}

// Lab is a network with nodes.
type Lab struct {
	opts   Options
	net    *ethernet
	secret string         // of the cluster
	waiter sync.WaitGroup // counts running processes

	mu     sync.Mutex
	nodes  []*Node // node n is at index n-1
	spaces []*namespace
	exits  []Exit
	token  string // of all clients; "" = none
	closed bool
}

// New builds the network and prepares opts.Nodes stopped nodes. Their data directories are empty, so that a file system can be mounted
// there. It requires [Enter], and only one lab may exist at a time.
func New(opts Options) (*Lab, error) {
	if os.Getenv(insideVariable) == "" {
		return nil, errors.New("a lab needs namespaces of its own: call Enter first")
	}
	if opts.Nodes < 1 || opts.Nodes > MaxNodes {
		return nil, fmt.Errorf("%d nodes: a lab has 1 to %d", opts.Nodes, MaxNodes)
	}
	dir, err := filepath.Abs(opts.Dir)
	if err != nil {
		return nil, fmt.Errorf("folder of the lab: %w", err)
	}
	opts.Dir = dir
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("folder of the lab: %w", err)
	}
	l := &Lab{opts: opts, net: newSwitch(opts.Seed), secret: rand.Text()}
	if err := os.WriteFile(l.secretFile(), []byte(l.secret+"\n"), 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("write the secret: %w", err), l.Close())
	}
	if opts.Guarded {
		if err := l.certify(); err != nil {
			return nil, errors.Join(fmt.Errorf("make a certificate: %w", err), l.Close())
		}
	}
	for _, k := range allLinks() {
		if k.From != Client && k.To != Client {
			l.net.links[k.From][k.To].distance = opts.RoundTrip / 2
		}
	}
	home, err := currentNamespace()
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	l.spaces = append(l.spaces, home)
	if err := l.net.attach(Client, home); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	for range opts.Nodes {
		if _, err := l.Add(); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	return l, nil
}

// Readable reports whether names of streams went over the network unencrypted.
func (l *Lab) Readable() bool { return l.net.spied.Load() }

func (l *Lab) secretFile() string { return filepath.Join(l.opts.Dir, "secret") }

// Add prepares another node with the next number.
func (l *Lab) Add() (*Node, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	number := len(l.nodes) + 1
	if l.closed {
		return nil, errClosed
	}
	if number > MaxNodes {
		return nil, fmt.Errorf("no room for node %d: a lab has at most %d", number, MaxNodes)
	}
	ns, err := newNamespace()
	if err != nil {
		return nil, err
	}
	l.spaces = append(l.spaces, ns)
	if err := l.net.attach(number, ns); err != nil {
		return nil, err
	}
	n := newNode(l, number, max(l.opts.Nodes, number), ns)
	if err := os.MkdirAll(n.command.Data, 0o755); err != nil {
		return nil, fmt.Errorf("data of %s: %w", n.command.ID, err)
	}
	l.nodes = append(l.nodes, n)
	return n, nil
}

// Node returns the node with the given one-based number. It panics if there is none.
func (l *Lab) Node(number int) *Node {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nodes[number-1]
}

// Nodes returns all nodes in the order of their numbers.
func (l *Lab) Nodes() []*Node {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]*Node(nil), l.nodes...)
}

// Cut drops all packets on links, also those in flight. Connections stay open.
func (l *Lab) Cut(links ...Link) {
	l.change(links, func(cut *bool, _ *Quality) { *cut = true })
}

// Restore undoes Cut.
func (l *Lab) Restore(links ...Link) {
	l.change(links, func(cut *bool, _ *Quality) { *cut = false })
}

// Degrade makes links slow or lossy, from the next packet on. The zero Quality makes them good
// again. Packets in flight keep their delay.
func (l *Lab) Degrade(q Quality, links ...Link) {
	l.change(links, func(_ *bool, quality *Quality) { *quality = q })
}

// HealAll ends all cuts and degradations.
func (l *Lab) HealAll() {
	l.change(allLinks(), func(cut *bool, q *Quality) { *cut, *q = false, Quality{} })
}

// Traffic returns the sum of what links have carried and dropped since the lab was built. Without
// arguments it covers all links.
func (l *Lab) Traffic(links ...Link) Traffic {
	if len(links) == 0 {
		links = allLinks()
	}
	var sum Traffic
	for _, k := range links {
		sum.add(l.net.links[k.From][k.To].counted())
	}
	return sum
}

func (l *Lab) change(links []Link, f func(cut *bool, q *Quality)) {
	for _, k := range links {
		l.net.links[k.From][k.To].change(f)
	}
}

func allLinks() []Link {
	all := make([]int, machines)
	for i := range all {
		all[i] = i
	}
	return OneWay(all, all)
}

// Kill sends SIGKILL to the nodes simultaneously and waits until they exit. It ignores stopped nodes.
func (l *Lab) Kill(nodes ...int) error {
	killed := make([]*Node, len(nodes))
	for i, number := range nodes {
		killed[i] = l.Node(number)
	}
	return kill(killed)
}

func kill(nodes []*Node) error {
	ending := make([]*process, 0, len(nodes))
	for _, n := range nodes {
		if p := n.kill(); p != nil {
			ending = append(ending, p)
		}
	}
	patience := time.After(killPatience)
	for _, p := range ending {
		select {
		case <-p.ended:
		case <-patience:
			return fmt.Errorf("process %d has not exited %v after SIGKILL; its disk may be stalled", p.run.PID(), killPatience)
		}
	}
	return nil
}

// killPatience is how long a killed process may take to end. Only a process that waits for a disk
// needs more than a few milliseconds.
const killPatience = 10 * time.Second

// Exits returns all process exits so far, in order. Those without Asked are crashes.
func (l *Lab) Exits() []Exit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]Exit(nil), l.exits...)
}

func (l *Lab) record(e Exit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.exits = append(l.exits, e)
}

// starting counts a process that is about to start. It returns an error after Close.
func (l *Lab) starting() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return errClosed
	}
	l.waiter.Add(1)
	return nil
}

var errClosed = errors.New("the lab is closed")

// Close kills all nodes and removes the network. After that the caller must unmount its own mounts.
// If a process does not end, the rest stays until the harness ends. A second Close does nothing.
func (l *Lab) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true
	all := slices.Clone(l.nodes)
	l.mu.Unlock()

	if err := kill(all); err != nil {
		return err
	}
	l.waiter.Wait()
	errs := []error{l.net.close()}
	for _, ns := range l.spaces {
		errs = append(errs, ns.Close())
	}
	return errors.Join(errs...)
}
