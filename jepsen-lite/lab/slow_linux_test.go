package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// These flags set how much a node fetches, and the link's speed. To run the test with two gigabytes:
//
//	go test ./jepsen-lite/lab -run SlowLink -v -timeout 2h -slow-bytes 2000000000 -slow-rate 1000000
var (
	slowBytes = flag.Int64("slow-bytes", 100e6, "bytes of the log that a node fetches over a slow link")
	slowRate  = flag.Int64("slow-rate", 10e6, "bytes a second of that link")
)

// A node that lost its disk gets the whole log over a slow link.
func TestCluster_SlowLink(t *testing.T) {
	sample.Long(t)
	catchUp(t, *slowBytes, true, Quality{Rate: *slowRate}, time.Duration(*slowBytes / *slowRate)*time.Second)
}

// After an outage, a node catches up with large entries over a slow link.
func TestCluster_SlowEntries(t *testing.T) {
	sample.Long(t)
	catchUp(t, 15e6, false, Quality{Rate: 1e6}, 15*time.Second)
}

// A node catches up with entries over a link with high latency and packet loss.
func TestCluster_LossyLink(t *testing.T) {
	sample.Long(t)
	catchUp(t, 10e6, false, Quality{Delay: 50 * time.Millisecond, Loss: 0.01}, time.Minute)
}

// catchUp makes one of three nodes, optionally with a wiped disk, fetch size bytes over links of quality q, while appends continue.
func catchUp(t *testing.T, size int64, wiped bool, q Quality, needs time.Duration) {
	// Only a wiped node is meant to get a snapshot. For a node that is down, the leader keeps a quarter of -trailing-bytes.
	trailingBytes := "128MiB"
	if wiped {
		trailingBytes = "64KiB"
	}
	l := newCluster(t, "-segment-size", "4MiB", "-savepoint-bytes", "4MiB", "-snapshot-bytes", "4MiB", "-trailing-bytes", trailingBytes)
	eventually.Succeeds(t, func() error { return get(l.Node(3).URL() + "/readyz") })
	if err := l.Kill(3); err != nil {
		t.Fatal(err)
	}
	fill(t, l.Node(1), size)
	if wiped {
		l.Node(3).Change(func(c *Command) { c.Data += "-new" })
	}
	l.Degrade(q, Between([]int{1, 2}, []int{3})...)
	before, err := clusterOf(l.Node(1))
	if err != nil {
		t.Fatal(err)
	}
	var longest atomic.Int64
	stop := make(chan struct{})
	stopped := make(chan struct{})
	go func() { // background appends
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			case <-time.After(50 * time.Millisecond):
			}
			begun := time.Now()
			for appendOne(l.Node(1)) != nil {
			}
			longest.Store(max(longest.Load(), int64(time.Since(begun))))
		}
	}()
	begun := time.Now()
	if err := l.Node(3).Start(); err != nil {
		t.Fatal(err)
	}
	ready := func() error { return get(l.Node(3).URL() + "/readyz") }
	last := errors.New("not asked")
	for last != nil && time.Since(begun) < 4*needs+2*hang {
		time.Sleep(50 * time.Millisecond)
		last = ready()
	}
	close(stop)
	<-stopped
	took := time.Since(begun)
	after, err := clusterOf(l.Node(1))
	t.Logf("%d MB over %+v: ready after %v, the longest append took %v, term %d became %d",
		size/1e6, q, took, time.Duration(longest.Load()), before.Term, after.Term)
	if last != nil || err != nil {
		t.Fatalf("not ready: %v, %v", last, err)
	}
	if text, err := os.ReadFile(l.Node(3).LogFile()); err != nil || wiped != bytes.Contains(text, []byte("snapshot fetched")) {
		t.Errorf("it did not catch up in the way that this is about: %v", err)
	}
	// A busy machine may cause a brief election, but the slow link must not stall appends.
	if stood := time.Duration(longest.Load()); stood > max(10*time.Second, took/2) {
		t.Errorf("appends stood still for %s", stood)
	}
	for _, e := range l.Exits() {
		if !e.Asked {
			t.Errorf("a node ended by itself: %+v", e)
		}
	}
}

// fill appends events of random bytes, which nothing can compress.
func fill(t *testing.T, n *Node, size int64) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{1})
	piece := make([]byte, 700e3)
	client := newClient(hang)
	for sent := int64(0); sent < size; sent += int64(len(piece)) {
		_, _ = random.Read(piece)
		body, err := json.Marshal(map[string]any{"type": "T", "content_type": "application/octet-stream", "data_base64": piece})
		if err != nil {
			t.Fatal(err)
		}
		eventually.Succeeds(t, func() error { // a busy disk can cause an election
			answer, err := client.Post(n.URL()+"/v1/streams/filled/events", "application/json", bytes.NewReader(body))
			if err != nil {
				return err
			}
			_ = answer.Body.Close()
			if answer.StatusCode != http.StatusCreated {
				return fmt.Errorf("append: %s", answer.Status)
			}
			return nil
		})
	}
}

// cluster is a node's view of its cluster.
type cluster struct {
	Leader string
	Term   uint64
}

func clusterOf(n *Node) (c cluster, err error) {
	answer, err := newClient(hang).Get(n.URL() + "/v1/cluster")
	if err != nil {
		return c, err
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(answer.Body).Decode(&c); err != nil {
		return c, fmt.Errorf("of node %d: %w", n.Number(), err)
	}
	return c, nil
}
