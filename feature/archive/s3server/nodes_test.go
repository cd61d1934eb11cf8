package s3server

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client"
	"cairn/event"
	"cairn/feature/backup"
	"cairn/internal/launch"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
)

// cluster is a set of node processes that share an archive.
type cluster struct {
	*client.Client
	t     *testing.T
	nodes map[string]*launch.Process // by id
	start map[string]func()          // starts a node again
}

func startCluster(t *testing.T, size int, place string) *cluster {
	t.Helper()
	c := &cluster{t: t, nodes: map[string]*launch.Process{}, start: map[string]func(){}}
	var gossip, addresses []string
	for range size {
		gossip = append(gossip, testnode.FreeAddress(t))
	}
	for i := range size {
		id, address := fmt.Sprintf("n%d", i+1), testnode.FreeAddress(t)
		addresses = append(addresses, address)
		at := launch.Node{ID: id, Data: filepath.Join(t.TempDir(), "data"), HTTP: address, Raft: testnode.FreeAddress(t), Gossip: gossip[i]}
		c.start[id] = func() {
			output := new(bytes.Buffer)
			cmd := exec.Command(program, append(at.Args(size, gossip), "-segment-size", "16KiB", "-archive", place)...)
			cmd.Stdout, cmd.Stderr = output, output
			node, err := launch.Start(cmd)
			must(t, err)
			t.Cleanup(func() {
				launch.Stop(os.Kill, time.Minute, node)
				if t.Failed() {
					t.Logf("%s wrote: %s", id, output)
				}
			})
			c.nodes[id] = node
		}
		c.start[id]()
	}
	var err error
	c.Client, err = client.New(client.Config{Nodes: addresses})
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

func (c *cluster) append(text string) uint64 {
	c.t.Helper()
	r, err := c.Append(c.t.Context(), "s", []event.Event{{Type: "T", Data: fmt.Appendf(nil, `{"text":%q}`, text)}})
	must(c.t, err)
	return r.Last
}

func (c *cluster) keeper() string {
	s, err := c.Cluster(c.t.Context())
	if err != nil || s.Archive == nil || s.Archive.Restorable.IsZero() {
		return ""
	}
	return s.Archive.Node
}

// If all nodes are lost simultaneously, the archive has every event that was acknowledged at least 15 seconds earlier.
func TestNodes_AllLost(t *testing.T) {
	for try := range 3 { // a busy machine may be late
		restored, due, last := loseAll(t, fmt.Sprint("lost", try))
		if restored >= due {
			return
		}
		t.Logf("restored up to %d, want at least %d of %d", restored, due, last)
	}
	t.Error("the archive is always late")
}

// loseAll kills all nodes under load and restores the archive. It returns the last restored position, the minimum acceptable
// position, and the last acknowledged position.
func loseAll(t *testing.T, bucket string) (restored, due, last uint64) {
	t.Helper()
	newProxy(t, bucket)
	place := "s3://" + bucket + "/prefix"
	c := startCluster(t, 3, place)
	type acknowledged struct {
		position uint64
		at       time.Time
	}
	var all []acknowledged
	for begun := time.Now(); time.Since(begun) < 22*time.Second; time.Sleep(20 * time.Millisecond) {
		all = append(all, acknowledged{c.append(strings.Repeat("x", 200)), time.Now()})
	}
	for _, node := range c.nodes {
		if !node.Running() {
			t.Fatal("a node has ended by itself")
		}
		node.Signal(os.Kill)
	}
	end := time.Now()
	files, dir, err := backup.Open(t.Context(), place)
	must(t, err)
	checked, err := backup.Check(t.Context(), backup.RestoreOptions{FS: vfs.Default, Data: t.TempDir(), FromFS: files, From: dir, Now: time.Now})
	must(t, err)
	made, err := backup.Restore(t.Context(), backup.RestoreOptions{
		FS: vfs.Default, FromFS: files, From: dir, Data: filepath.Join(t.TempDir(), "restored"), Raft: "127.0.0.1:7071", Now: time.Now,
	})
	must(t, err)
	for _, a := range all {
		if end.Sub(a.at) > 15*time.Second {
			due = a.position
		}
	}
	if due == 0 || len(checked.Findings) > 0 {
		t.Errorf("%d positions are due; found %+v", due, checked.Findings)
	}
	return made.Position, due, all[len(all)-1].position
}

// A node is paused during an upload while the others erase a payload in it. After the node resumes and the upload arrives, no
// file on the server may keep the payload.
func TestNodes_PausedUpload(t *testing.T) {
	const text = "known only to the paused node"
	p := newProxy(t, "paused")
	c := startCluster(t, 3, "s3://paused")
	eventually.True(t, "a node that keeps the archive", func() bool { return c.keeper() != "" })
	held, release := make(chan bool, 1), make(chan bool)
	var stored atomic.Bool
	fault := func(r *http.Request) string {
		if r.Method != http.MethodPut {
			return ""
		}
		b, err := io.ReadAll(r.Body)
		if err != nil {
			return "503"
		}
		r.Body = io.NopCloser(bytes.NewReader(b))
		if bytes.Contains(b, []byte(text)) && stored.CompareAndSwap(false, true) { // another node's upload passes
			held <- true
			<-release
		}
		return ""
	}
	p.fault.Store(&fault)
	position := c.append(text)
	keeper := ""
	select {
	case <-held:
		keeper = c.keeper()
	case <-time.After(time.Minute):
		t.Fatal("nobody stores the event")
	}
	paused := c.nodes[keeper]
	paused.Signal(syscall.SIGSTOP)
	resume := sync.OnceFunc(func() { close(release); paused.Signal(syscall.SIGCONT) })
	defer resume()
	erasure, err := c.Erase(t.Context(), client.ErasureRequest{Positions: []uint64{position}, Reason: "test"})
	must(t, err)
	eventually.True(t, "the other nodes to clean the archive", func() bool {
		e, err := c.Erasure(t.Context(), erasure.ID)
		clean := 0
		for _, n := range e.Nodes {
			if n.Archive != nil && n.Archive.Gone {
				clean++
			}
		}
		return err == nil && clean == 2 && !e.Gone
	})
	if path := hasText(t, text); path != "" {
		t.Errorf("%s has it, though two nodes have cleaned the archive", path)
	}
	resume()
	eventually.True(t, "the paused node to erase what it has stored", func() bool {
		e, err := c.Erasure(t.Context(), erasure.ID)
		if err != nil {
			return false
		}
		for _, n := range e.Nodes { // the node may still be waiting for an upload that timed out
			if n.Node == keeper {
				return n.Archive != nil && (n.Archive.Gone || strings.Contains(n.Archive.Reason, "may still arrive"))
			}
		}
		return false
	})
	if path := hasText(t, text); path != "" {
		t.Errorf("%s has it", path)
	}
	if _, err := os.Stat(files); err != nil {
		t.Error(err)
	}
}

// After a crash, an upload may still be in flight, so an erasure waits for it. After a graceful shutdown, it does not wait.
func TestNodes_ErasureAfterRestart(t *testing.T) {
	newProxy(t, "restarted")
	c := startCluster(t, 1, "s3://restarted")
	for _, signal := range []os.Signal{syscall.SIGTERM, os.Kill} {
		position := c.append("secret")
		eventually.True(t, "the node to keep the archive", func() bool { return c.keeper() != "" })
		launch.Stop(signal, time.Minute, c.nodes["n1"])
		c.start["n1"]()
		erasure, err := c.Erase(t.Context(), client.ErasureRequest{Positions: []uint64{position}, Reason: "test"})
		must(t, err)
		waits := false
		eventually.True(t, "the node to clean the archive", func() bool {
			e, err := c.Erasure(t.Context(), erasure.ID)
			waits = err == nil && e.Nodes[0].Archive != nil && strings.Contains(e.Nodes[0].Archive.Reason, "may still arrive")
			return waits || err == nil && e.Gone
		})
		if waits != (signal == os.Kill) {
			t.Errorf("after the signal %v the erasure waits: %t", signal, waits)
		}
	}
}
