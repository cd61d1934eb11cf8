package latecalls

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"cairn/client"
	"cairn/internal/launch"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testbin"
	"cairn/internal/testutil/testnode"
	"cairn/jepsen-lite/mistakes"
)

// cluster is three node processes. It belongs to the test's goroutine.
type cluster struct {
	t       *testing.T
	program string
	urls    []string
	nodes   [3]launch.Node
	running [3]*launch.Process
	logs    [3]bytes.Buffer // each may be read only while its process is not running
}

func startCluster(t *testing.T) *cluster {
	dir := t.TempDir()
	c := &cluster{t: t, program: filepath.Join(dir, "cairn-node")}
	if err := testbin.Node(c.program); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		launch.Stop(os.Kill, eventually.Limit, c.running[:]...)
		if t.Failed() {
			for i := range c.logs {
				t.Logf("%s:\n%s", c.nodes[i].ID, &c.logs[i])
			}
		}
	})
	for i := range c.nodes {
		id := fmt.Sprint("n", i+1)
		c.nodes[i] = launch.Node{
			ID: id, Data: filepath.Join(dir, id), HTTP: testnode.FreeAddress(t), Raft: testnode.FreeAddress(t), Gossip: testnode.FreeAddress(t),
		}
		c.urls = append(c.urls, "http://"+c.nodes[i].HTTP)
	}
	for i := range c.nodes {
		c.start(i)
	}
	return c
}

func (c *cluster) start(i int) {
	join := []string{c.nodes[0].Gossip, c.nodes[1].Gossip, c.nodes[2].Gossip}
	cmd := exec.Command(c.program, c.nodes[i].Args(len(c.nodes), join)...)
	// The nodes keep their default timeouts, so that a pause causes an election. An election on a busy machine is just another fault.
	cmd.Env = append(launch.Environment(), mistakes.Variable+"="+os.Getenv(mistakes.Variable))
	cmd.Stderr = &c.logs[i]
	var err error
	if c.running[i], err = launch.Start(cmd); err != nil {
		c.t.Fatal(err)
	}
}

// status returns the leader that a node reports, or -1, and the number of voters.
func (c *cluster) status(node int) (leader, voters int) {
	through, err := client.New(client.Config{Nodes: c.urls[node : node+1], Fixed: true, RetryFor: -1})
	if err != nil {
		c.t.Fatal(err)
	}
	defer through.Close()
	status, err := through.Cluster(c.t.Context())
	if err != nil {
		return -1, 0
	}
	leader = slices.IndexFunc(c.nodes[:], func(n launch.Node) bool { return n.ID == status.Leader })
	return leader, len(slices.DeleteFunc(status.Members, func(m client.Member) bool { return m.Role == "non-voter" }))
}

// awaitLeader waits until all nodes are ready voters, and returns the index of the leader.
func (c *cluster) awaitLeader() (leader int) {
	for i, n := range c.nodes {
		if err := c.running[i].AwaitReady(c.t.Context(), eventually.Limit, n.HTTP); err != nil {
			c.t.Fatalf("node %s: %v", n.ID, err)
		}
	}
	eventually.True(c.t, "a leader and three voters", func() bool {
		var voters int
		leader, voters = c.status(0)
		return leader >= 0 && voters == len(c.nodes)
	})
	return leader
}

func (c *cluster) awaitSuccessor(old int) {
	eventually.True(c.t, "another leader", func() bool {
		leader, _ := c.status((old + 1) % len(c.nodes))
		return leader >= 0 && leader != old
	})
}

// pause suspends the leader until it has been replaced. It then continues with the requests that were waiting for it.
func (c *cluster) pause(leader int) {
	c.running[leader].Signal(syscall.SIGSTOP)
	c.awaitSuccessor(leader)
	c.running[leader].Signal(syscall.SIGCONT)
}

// kill kills the leader, and restarts it once it has been replaced.
func (c *cluster) kill(leader int) {
	launch.Stop(os.Kill, eventually.Limit, c.running[leader])
	c.awaitSuccessor(leader)
	c.start(leader)
}
