package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"cairn/internal/launch"
	"cairn/jepsen-lite/partial"
)

// httpPort is the port for clients.
const httpPort = 7070

// Command is what the next start of a node executes.
type Command struct {
	Binary string
	ID     string   // name in the cluster; n1, n2, … at first
	Data   string   // directory
	Expect int      // number of nodes of a new cluster
	Join   []string // gossip addresses; by default those of the nodes before it, or of all nodes of the new cluster
	Args   []string // further arguments
	Env    []string // in addition to the harness's environment without its CAIRN_ variables
}

// Node is a machine: a network namespace, with or without a process.
type Node struct {
	lab    *Lab
	number int
	ns     *namespace

	mu      sync.Mutex
	command Command
	process *process // the last one started, or nil
}

// newNode returns a machine whose node joins the nodes up to number known.
func newNode(l *Lab, number, known int, ns *namespace) *Node {
	c := Command{
		Binary: l.opts.Binary,
		ID:     fmt.Sprintf("n%d", number),
		Expect: l.opts.Nodes,
	}
	c.Data = filepath.Join(l.opts.Dir, c.ID)
	for other := 1; other <= known; other++ {
		if other != number {
			c.Join = append(c.Join, address(other, partial.GossipPort))
		}
	}
	if l.opts.Args != nil {
		c.Args = l.opts.Args(number)
	}
	return &Node{lab: l, number: number, ns: ns, command: c}
}

// address is a machine's address with a port.
func address(machine, port int) string {
	a := machineAddress(machine)
	return net.JoinHostPort(net.IP(a[:]).String(), strconv.Itoa(port))
}

// Number returns the node's number, from 1 on, which links use.
func (n *Node) Number() int { return n.number }

// Name returns the name of the node in the history.
func (n *Node) Name() string { return "n" + strconv.Itoa(n.number) }

// URL returns the address for clients.
func (n *Node) URL() string {
	if n.lab.opts.Guarded {
		return "https://" + address(n.number, httpPort)
	}
	return "http://" + address(n.number, httpPort)
}

// Gossip returns the address at which other nodes join.
func (n *Node) Gossip() string { return address(n.number, partial.GossipPort) }

// LogFile returns the file with the output of all processes of the node.
func (n *Node) LogFile() string {
	return filepath.Join(n.lab.opts.Dir, fmt.Sprintf("n%d.log", n.number))
}

// Command returns what the next start executes.
func (n *Node) Command() Command {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.command
}

// Change lets f change what the next start executes, for example the binary. f must not call the
// node.
func (n *Node) Change(f func(*Command)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f(&n.command)
}

// Start starts a process and does not wait until it is ready.
func (n *Node) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process != nil && n.process.alive() {
		return fmt.Errorf("node %d is already running as process %d", n.number, n.process.run.PID())
	}
	if err := n.lab.starting(); err != nil {
		return err
	}
	p, err := n.startLocked()
	if err != nil {
		n.lab.waiter.Done()
		return fmt.Errorf("start node %d: %w", n.number, err)
	}
	n.process = p
	go func() {
		defer n.lab.waiter.Done()
		n.await(p)
	}()
	return nil
}

func (n *Node) startLocked() (*process, error) {
	c := n.command
	log, err := os.OpenFile(n.LogFile(), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	at := launch.Node{
		ID:     c.ID,
		Data:   c.Data,
		HTTP:   address(n.number, httpPort),
		Raft:   address(n.number, partial.RaftPort),
		Gossip: n.Gossip(),
	}
	secret := []string{"-secret-file", n.lab.secretFile()}
	cmd := exec.Command(c.Binary, slices.Concat(at.Args(c.Expect, c.Join), secret, n.guards(), c.Args)...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(nodeEnv(), c.Env...)
	note(log, "start %s", cmd)
	run, err := launch.StartAfter(cmd, n.ns.enter)
	if err != nil {
		note(log, "%v", err)
		return nil, errors.Join(err, log.Close())
	}
	return &process{run: run, log: log, ended: make(chan struct{})}, nil
}

// nodeEnv returns a node's environment, without the variable that marks the harness.
func nodeEnv() []string {
	return slices.DeleteFunc(launch.Environment(), func(v string) bool { return strings.HasPrefix(v, insideVariable+"=") })
}

// await waits for the end of a process and records it.
func (n *Node) await(p *process) {
	exit := p.wait(n.number)
	n.mu.Lock()
	exit.Asked = p.asked
	exit.Stopped = p.stopped
	exit.At = time.Now()
	n.mu.Unlock()
	// Record the exit first, so that it is in Exits when waiters wake up.
	n.lab.record(exit)
	p.exit = exit
	close(p.ended)
}

// current returns the running process, or nil. If ask is set, it marks the coming exit as requested.
func (n *Node) current(ask bool) *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process == nil || !n.process.alive() {
		return nil
	}
	n.process.asked = n.process.asked || ask
	return n.process
}

func (n *Node) kill() *process {
	p := n.current(true)
	if p != nil {
		p.run.Signal(syscall.SIGKILL)
	}
	return p
}

// Kill sends SIGKILL and waits until the process exits.
func (n *Node) Kill() error { return kill([]*Node{n}) }

// Stop resumes the process, sends SIGTERM and waits. After timeout, it kills the process and returns an error.
func (n *Node) Stop(timeout time.Duration) error { return n.stop(syscall.SIGTERM, timeout) }

// Dump sends SIGQUIT, so that the process logs all goroutine stacks and exits.
func (n *Node) Dump(timeout time.Duration) error { return n.stop(syscall.SIGQUIT, timeout) }

func (n *Node) stop(how syscall.Signal, timeout time.Duration) error {
	p := n.current(true)
	if p == nil {
		return nil
	}
	n.mu.Lock()
	p.stopped = true
	n.mu.Unlock()
	p.run.Signal(how)
	n.Resume()
	select {
	case <-p.ended:
		return nil
	case <-time.After(timeout):
		return errors.Join(fmt.Errorf("node %d had not stopped after %v", n.number, timeout), n.Kill())
	}
}

// Pause stops the process and waits until no thread runs. Its connections stay open, and the kernel
// acknowledges packets until the buffers are full. If a thread waits for a disk for more than a
// second, Pause returns an error, but the process is paused.
func (n *Node) Pause() error {
	p := n.current(false)
	if p == nil {
		return fmt.Errorf("pause node %d: it does not run", n.number)
	}
	p.run.Signal(syscall.SIGSTOP)
	if err := p.awaitStop(time.Second); err != nil {
		return fmt.Errorf("pause node %d: %w", n.number, err)
	}
	return nil
}

// Resume undoes Pause. It does nothing if the process is not paused.
func (n *Node) Resume() {
	if p := n.current(false); p != nil {
		p.run.Signal(syscall.SIGCONT)
	}
}

// Wait waits for the latest process to exit. It returns an error if ctx is done or no process was started.
func (n *Node) Wait(ctx context.Context) (Exit, error) {
	n.mu.Lock()
	p := n.process
	n.mu.Unlock()
	if p == nil {
		return Exit{}, fmt.Errorf("node %d was never started", n.number)
	}
	select {
	case <-p.ended:
		return p.exit, nil
	case <-ctx.Done():
		return Exit{}, ctx.Err()
	}
}

// Alive reports whether the node has a process, paused or not.
func (n *Node) Alive() bool { return n.current(false) != nil }

// PID returns the node's process ID, or 0 if it is not running.
func (n *Node) PID() int {
	if p := n.current(false); p != nil {
		return p.run.PID()
	}
	return 0
}
