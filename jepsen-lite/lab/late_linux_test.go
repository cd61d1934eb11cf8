package lab

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
)

// These tests fail if TEST_NODE is the cairn-node of release 0.10.

// A snapshot that arrives after the leader has repeated it must not replace the entries that the follower has acknowledged since.
func TestCluster_LateSnapshotKeepsAcknowledgedEvent(t *testing.T) {
	c := newTrio(t)
	a, b := c.leader.Number(), c.follower.Number()
	c.must(c.follower.Kill())
	c.append("missed", 0)
	c.erase()
	c.snapshot(c.leader)

	// The follower's downloads fail, so the leader streams the snapshot.
	var streams stalls
	var downloadsFail, eventFollows atomic.Bool
	eventSent := false // owned by the interception
	downloadsFail.Store(true)
	end := c.lab.Intercept(func(s *Stall) bool {
		isRequest := s.Caller == a && s.Callee == b && !s.Response
		switch {
		case !downloadsFail.Load():
			// The follower receives the marked event, and nothing after it. So it does not learn of the commit.
			stall := isRequest && eventSent
			if isRequest && s.RequestBytes >= markedBytes {
				eventSent = eventFollows.Load()
			}
			return stall
		case s.Caller == b && s.First():
			time.AfterFunc(0, s.Reset)
			return true
		}
		return isRequest && s.MayInstall() && streams.add(s)
	})
	c.must(c.follower.Start())
	late := streams.await(c, "the streamed snapshot", func(f Fate) bool { return f.Bytes >= LeastInstall })
	downloadsFail.Store(false)
	streams.reset()
	c.awaitCaughtUp(c.follower)

	c.must(c.third.Kill())
	eventFollows.Store(true)
	acknowledged := c.append("acknowledged", markedBytes)
	c.must(c.leader.Kill())
	late.Deliver()
	streams.await(c, "the response to the late snapshot", func(f Fate) bool { return f.Answered })
	c.must(c.follower.Kill())
	end()

	c.must(c.follower.Start())
	c.must(c.third.Start())
	c.leader = c.follower
	c.append("later", 0)
	var got event.Event
	c.await(func() (err error) {
		got, err = c.connect(c.follower).Event(t.Context(), acknowledged)
		return err
	})
	if got.Stream != "acknowledged" {
		t.Errorf("position %d has an event of the stream %q, want the event that was acknowledged there", acknowledged, got.Stream)
	}
}

// A leader that has lost a follower's responses must be able to count that follower again, although both have compacted their logs.
func TestCluster_LostResponsesAndFollowerSnapshot(t *testing.T) {
	c := newTrio(t)
	lost := c.loseResponses()
	c.snapshot(c.follower)
	lost.reset()

	c.must(c.third.Kill())
	c.append("later", 0)
}

// The leader then sends a snapshot that the follower does not need, and whose successors in the follower's log change the servers.
func TestCluster_LostResponsesAndNewServer(t *testing.T) {
	c := newTrio(t)
	lost := c.loseResponses()
	c.snapshot(c.leader)
	fourth, err := c.lab.Add()
	c.must(err)
	c.must(fourth.Start())
	c.await(func() error {
		status, err := c.connect(c.leader).Cluster(t.Context())
		if err == nil && len(status.Members) < 4 {
			err = errors.New("the leader has not added the fourth node")
		}
		return err
	})
	lost.reset()

	c.awaitApplied(c.follower, c.append("later", 0))
}

// markedBytes is the size of an event whose packet differs from all others between the nodes.
const markedBytes = 3000

// trio is a cluster of three nodes that keep no Raft entries after a snapshot.
type trio struct {
	t                       *testing.T
	lab                     *Lab
	leader, follower, third *Node
}

func newTrio(t *testing.T) *trio {
	t.Helper()
	sample.Long(t)
	l := newCluster(t, "-trailing-bytes", "0", "-heartbeat-timeout", testnode.HeartbeatTimeout.String())
	c := &trio{t: t, lab: l}
	for _, n := range l.Nodes() {
		c.await(func() error { return appendOne(n) })
	}
	var number int
	c.await(func() (err error) {
		number, err = leader(l.Node(1))
		return err
	})
	c.leader = l.Node(number)
	c.follower = l.Node(number%3 + 1)
	c.third = l.Node((number+1)%3 + 1)
	return c
}

func (c *trio) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// await waits until try succeeds. It fails early if a node exits, or rejects a snapshot that the leader will then offer forever.
func (c *trio) await(try func() error) {
	c.t.Helper()
	eventually.Succeeds(c.t, func() error {
		c.t.Helper()
		for _, exit := range c.lab.Exits() {
			if !exit.Asked {
				c.t.Fatalf("n%d has exited, want it to keep running: %s", exit.Node, exit.LastLine)
			}
		}
		for _, n := range c.lab.Nodes() {
			log, _ := os.ReadFile(n.LogFile()) // the file is missing before the first start
			if bytes.Contains(log, []byte("offered to a node that has applied index")) {
				c.t.Fatalf("the log of %s shows that a follower has rejected an old snapshot, want it to acknowledge the entries that it has", n.Name())
			}
		}
		return try()
	})
}

func (c *trio) connect(n *Node) *client.Client {
	c.t.Helper()
	connected, err := Connect(client.Config{AttemptTimeout: hang, RetryFor: patience}, n)
	c.must(err)
	c.t.Cleanup(connected.Close)
	return connected
}

// append appends an event with this much data through the leader, and returns its position.
func (c *trio) append(stream string, size int) (position uint64) {
	c.t.Helper()
	data := json.RawMessage(fmt.Sprintf("%q", strings.Repeat("x", size)))
	leader := c.connect(c.leader)
	c.await(func() error {
		result, err := leader.Append(c.t.Context(), stream, []event.Event{{ID: "only", Type: "T", Data: data}})
		position = result.Last
		return err
	})
	return position
}

// erase completes an erasure on the running nodes. They then have deleted the files with the earlier Raft entries, from which release
// 0.10 would still read compacted entries.
func (c *trio) erase() {
	c.t.Helper()
	c.append("erased", 1)
	leader := c.connect(c.leader)
	var erasure client.Erasure
	c.await(func() (err error) {
		erasure, err = leader.Erase(c.t.Context(), client.ErasureRequest{Stream: "erased", Reason: "test", Key: "only"})
		return err
	})
	c.await(func() error {
		now, err := leader.Erasure(c.t.Context(), erasure.ID)
		if err != nil {
			return err
		}
		pending := 0
		for _, n := range c.lab.Nodes() {
			if n.Alive() {
				pending++
			}
		}
		for _, n := range now.Nodes {
			if n.Gone {
				pending--
			}
		}
		if pending > 0 {
			return fmt.Errorf("%d nodes have not completed the erasure", pending)
		}
		return nil
	})
}

func (c *trio) snapshot(n *Node) {
	c.t.Helper()
	c.await(func() error { return n.Snapshot(c.t.Context()) })
}

// awaitApplied waits until a node has applied the event at a position.
func (c *trio) awaitApplied(n *Node, position uint64) {
	c.t.Helper()
	c.await(func() error {
		return getWithin(patience, fmt.Sprintf("%s/v1/events?limit=1&consistency=local&min_position=%d", n.URL(), position))
	})
}

// awaitCaughtUp waits until a node has applied all events of the leader.
func (c *trio) awaitCaughtUp(n *Node) {
	c.t.Helper()
	var position uint64
	c.await(func() (err error) {
		position, _, err = c.connect(c.leader).Position(c.t.Context())
		return err
	})
	c.awaitApplied(n, position)
}

// loseResponses lets the follower apply an event, but stalls its responses to the leader from that event on.
func (c *trio) loseResponses() *stalls {
	c.t.Helper()
	c.erase()
	c.awaitCaughtUp(c.follower)
	lost := new(stalls)
	c.lab.Intercept(func(s *Stall) bool {
		isResponse := s.Caller == c.leader.Number() && s.Callee == c.follower.Number() && s.Response
		return isResponse && s.RequestBytes >= markedBytes && lost.isEmpty() && lost.add(s)
	})
	c.awaitApplied(c.follower, c.append("unanswered", markedBytes))
	lost.await(c, "the follower's response", func(f Fate) bool { return f.Bytes > 0 })
	return lost
}

// stalls collects the stalls of an interception.
type stalls struct {
	mu  sync.Mutex
	all []*Stall
}

// add returns true, which begins the stall.
func (s *stalls) add(stall *Stall) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, stall)
	return true
}

func (s *stalls) list() []*Stall {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all)
}

func (s *stalls) isEmpty() bool { return len(s.list()) == 0 }

func (s *stalls) reset() {
	for _, stall := range s.list() {
		stall.Reset()
	}
}

// await returns the first stall that meets a fate.
func (s *stalls) await(c *trio, what string, wanted func(Fate) bool) (found *Stall) {
	c.t.Helper()
	c.await(func() error {
		for _, found = range s.list() {
			if wanted(found.Fate()) {
				return nil
			}
		}
		return fmt.Errorf("no stalled connection has %s", what)
	})
	return found
}
