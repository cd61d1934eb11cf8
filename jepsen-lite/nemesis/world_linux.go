package nemesis

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/disk"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
)

// World is the cluster and everything that can fail.
type World struct {
	Lab      *lab.Lab
	Disks    map[int]*disk.Disk // by number of the node; empty = nodes write to a real disk
	Recorder *history.Recorder
	Logger   *slog.Logger
	Present  string                                                     // the binary of the nodes
	Old      string                                                     // an earlier binary, for upgrade; "" = none
	Archive  string                                                     // directory of the archive; "" = there is none
	Count    func(context.Context, *lab.Node) (map[string]int64, error) // returns the counters of a node's present process
	Survivor *Survivor                                                  // where the recover fault leaves its copy
	// Patience is like context.WithTimeout, but does not count time lost to unrelated processes.
	Patience func(context.Context, time.Duration) (context.Context, context.CancelFunc)
	rng      *rand.Rand      // owned by the schedule's goroutine, like all fields below
	busy     map[int]bool    // nodes with an active fault
	active   map[string]bool // families with an active fault
	renamed  map[int]int     // how often a node came back with a new id
	repaired map[int]int     // how many startup repairs of a node a fault explains
}

// Find is a violated guarantee that the nemesis observed directly. All other errors are harness failures.
type Find struct{ What string }

func (f *Find) Error() string { return f.What }

func found(format string, args ...any) error { return &Find{fmt.Sprintf(format, args...)} }

// free returns the nodes without an active fault, in random order.
func (w *World) free() []*lab.Node {
	var found []*lab.Node
	for _, n := range w.Lab.Nodes() {
		if !w.busy[n.Number()] {
			found = append(found, n)
		}
	}
	w.rng.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	return found
}

// others returns the numbers of all nodes but one.
func (w *World) others(one int) []int {
	return slices.DeleteFunc(numbers(w.Lab.Nodes()), func(n int) bool { return n == one })
}

// The values for the parameter widest of World.some. Each also allows the narrower choices.
const (
	upToLeader   = 2
	upToMajority = 4
	upToAll      = 5
)

// some chooses the targets among the free nodes: one node, the leader, a minority, a majority or
// all. widest limits the choice.
func (w *World) some(ctx context.Context, widest int) ([]*lab.Node, string) {
	free := w.free()
	if len(free) == 0 {
		return nil, ""
	}
	all := len(w.Lab.Nodes())
	switch w.rng.IntN(widest) {
	case 0:
		return free[:1], "one node"
	case 1:
		if l := w.leader(ctx); l != nil && !w.busy[l.Number()] {
			return []*lab.Node{l}, "the leader"
		}
		return free[:1], "one node"
	case 2:
		return free[:min(len(free), max(1, (all-1)/2))], "a minority"
	case 3:
		return free[:min(len(free), all/2+1)], "a majority"
	default:
		return free, "all"
	}
}

// alive returns the number of nodes with a process.
func alive(nodes []*lab.Node) int64 {
	n := int64(0)
	for _, node := range nodes {
		if node.Alive() {
			n++
		}
	}
	return n
}

func (w *World) includesLeader(ctx context.Context, nodes []*lab.Node) bool {
	return slices.Contains(nodes, w.leader(ctx))
}

// leader returns the leader, nil if it is unknown.
func (w *World) leader(ctx context.Context) *lab.Node {
	status, err := w.cluster(ctx)
	if err != nil {
		return nil
	}
	for _, n := range w.Lab.Nodes() {
		if n.Command().ID == status.Leader {
			return n
		}
	}
	return nil
}

// cluster returns the cluster according to any node.
func (w *World) cluster(ctx context.Context) (client.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	c, err := w.client()
	if err != nil {
		return client.Cluster{}, err
	}
	defer c.Close()
	return c.Cluster(ctx)
}

func (w *World) client() (*client.Client, error) {
	running := slices.DeleteFunc(w.Lab.Nodes(), func(n *lab.Node) bool { return !n.Alive() })
	return lab.Connect(client.Config{AttemptTimeout: time.Second, RetryFor: 3 * time.Second}, running...)
}

// start starts the nodes that do not run.
func (w *World) start(nodes []*lab.Node) error {
	for _, n := range nodes {
		if n.Alive() {
			continue
		}
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

// ready waits until all nodes are ready, or one of them has ended.
func (w *World) ready(ctx context.Context, patience time.Duration, nodes ...*lab.Node) error {
	ctx, cancel := w.Patience(ctx, patience)
	defer cancel()
	for _, n := range nodes {
		if err := n.AwaitReady(ctx); err != nil {
			return found("%v", err)
		}
	}
	return nil
}

// machine has the methods of a node that empty needs.
type machine interface {
	Kill() error
	Command() lab.Command
}

// empty deletes all data of a node. Another fault may have restarted the node after it was killed
// for this, so empty ends it first; otherwise it could write into the directory while that is
// deleted.
func empty(n machine) error {
	if err := n.Kill(); err != nil {
		return err
	}
	return os.RemoveAll(n.Command().Data)
}

// replace removes a stopped node from the cluster, starts it with an empty disk and a new id, and
// waits until it is ready.
func (w *World) replace(ctx context.Context, n *lab.Node) error {
	if err := w.remove(ctx, n.Command().ID); err != nil {
		return err
	}
	if err := empty(n); err != nil {
		return err
	}
	w.renamed[n.Number()]++
	id := fmt.Sprintf("n%d-%d", n.Number(), w.renamed[n.Number()]+1)
	n.Change(func(c *lab.Command) { c.ID = id })
	if err := w.start([]*lab.Node{n}); err != nil {
		return err
	}
	return w.ready(ctx, time.Minute, n)
}

// remove removes a member, and succeeds if it has already been removed.
func (w *World) remove(ctx context.Context, id string) error {
	return w.await(ctx, 30*time.Second, func() error {
		c, err := w.client()
		if err == nil {
			err = c.Remove(ctx, id)
			c.Close()
		}
		if err == nil || client.IsNotFound(err) {
			return nil
		}
		return fmt.Errorf("remove %s: %w", id, err)
	})
}
