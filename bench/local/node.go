//go:build unix

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"cairn/internal/launch"
)

// Node is a server process on this machine. Its addresses and its data directory stay the same
// when it is started again.
type Node struct {
	Name                 string
	Dir                  string // data directory
	Log                  string // file that receives the process's output
	Client, Peer, Gossip string // its addresses on loopback

	User *syscall.Credential // if set, the process runs as this user, in Dir
	Env  []string            // nil inherits the environment

	SyncDelay time.Duration // added to each fsync of the process and its children

	command []string
	process atomic.Pointer[launch.Process] // the latest process, or nil before the first start
}

// ports stay claimed as long as the benchmark runs.
var ports = launch.ManyPorts()

// NewNode chooses free ports, and makes the data directory and an empty log.
func NewNode(name, data, logs string) (*Node, error) {
	at, err := ports.Node(name, filepath.Join(data, name))
	if err != nil {
		return nil, err
	}
	n := &Node{Name: name, Dir: at.Data, Log: filepath.Join(logs, name+".log"), Client: at.HTTP, Peer: at.Raft, Gossip: at.Gossip}
	if err := errors.Join(os.MkdirAll(n.Dir, 0o755), os.MkdirAll(logs, 0o755)); err != nil {
		return nil, err
	}
	return n, os.WriteFile(n.Log, nil, 0o644)
}

// Arguments returns the cairn-node arguments for a new cluster of these nodes.
func (n *Node) Arguments(all []*Node) []string { return n.Joining(len(all), all...) }

// Joining returns the cairn-node arguments for joining nodes; expect is as for [launch.Node.Args]. The node shuts down without a delay,
// because there is no load balancer to drain.
func (n *Node) Joining(expect int, nodes ...*Node) []string {
	var join []string
	for _, other := range nodes {
		join = append(join, other.Gossip)
	}
	at := launch.Node{ID: n.Name, Data: n.Dir, HTTP: n.Client, Raft: n.Peer, Gossip: n.Gossip}
	return append(at.Args(expect, join), "-drain", "0")
}

// Start starts a process, which the caller must stop with End.
func (n *Node) Start(binary string, arguments ...string) error {
	out, err := os.OpenFile(n.Log, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer out.Close() // the child has its own descriptor
	cmd := exec.Command(binary, arguments...)
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.Env = n.Env
	// Use a separate process group, so that Ctrl-C reaches only the benchmark, which then stops the nodes.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: n.User}
	if n.User != nil {
		cmd.Dir = n.Dir
	}
	p, err := launch.StartAfter(cmd, func() error {
		if n.SyncDelay == 0 {
			return nil
		}
		return slowSyncs(n.SyncDelay)
	})
	if err != nil {
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	n.process.Store(p)
	n.command = cmd.Args
	return nil
}

// StartAgain starts a stopped node with its previous command.
func (n *Node) StartAgain() error { return n.Start(n.command[0], n.command[1:]...) }

// PID returns 0 while the node does not run. Any goroutine may call it.
func (n *Node) PID() int {
	if p := n.process.Load(); p.Running() {
		return p.PID()
	}
	return 0
}

func processes(nodes []*Node) (all []*launch.Process) {
	for _, n := range nodes {
		all = append(all, n.process.Load())
	}
	return all
}

// End signals the running nodes and waits until they exit.
func End(signal syscall.Signal, nodes ...*Node) {
	launch.Stop(signal, 20*time.Second, processes(nodes)...)
}

// Check returns an error if one of the nodes has ended.
func Check(nodes ...*Node) error {
	for _, n := range nodes {
		if n.PID() == 0 {
			return fmt.Errorf("%s has ended; see %s", n.Name, n.Log)
		}
	}
	return nil
}

// Await calls try until it succeeds, a node exits or limit passes. It polls frequently, because benchmarks time this wait.
func Await(ctx context.Context, limit time.Duration, nodes []*Node, try func(context.Context) error) error {
	err := launch.Await(ctx, limit, 10*time.Millisecond, try, processes(nodes)...)
	if errors.Is(err, launch.ErrEnded) {
		return cmp.Or(Check(nodes...), err)
	}
	return err
}

// Ready returns an error unless all nodes, which run cairn-node, are ready.
func Ready(ctx context.Context, nodes []*Node) error {
	for _, n := range nodes {
		if err := launch.Ready(ctx, "tcp", n.Client, false); err != nil {
			return err
		}
	}
	return nil
}

// CPUTime returns the CPU time that a process has used so far. It requires Linux.
func CPUTime(pid int) (time.Duration, error) {
	// This is the clock ID of clock_getcpuclockid(3). /proc has a resolution of only 10 ms.
	const schedulerClock = 2
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &used); err != nil {
		return 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	return time.Duration(used.Nano()), nil
}

// OwnCPUTime returns the CPU time that this program has used so far, including that of the commands that it has run to their end.
func OwnCPUTime() (total time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var used syscall.Rusage
		if syscall.Getrusage(who, &used) == nil {
			total += time.Duration(used.Utime.Nano() + used.Stime.Nano())
		}
	}
	return total
}
