package subscription

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm"
	"cairn/httpapi/memnode"
)

const testLog = "0192f0c1-0000-7000-8000-000000000001"

var discard = slog.New(slog.DiscardHandler)

// testNode is a node in memory that counts its reads.
type testNode struct {
	*memnode.Node
	readings atomic.Int64 // views that were opened for reads
}

// newNode returns a node whose log contains only the LogCreated event. The test fails if it leaves a view open.
func newNode(t *testing.T) *testNode {
	n, err := memnode.Open(vfs.NewMem())
	if err == nil {
		err = n.GiveBirth(testLog)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		select {
		case err := <-closed:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			t.Error("a view was left open")
		}
	})
	return &testNode{Node: n}
}

// filled returns a node with n events of several streams and types.
func filled(t *testing.T, n int) *testNode {
	store := newNode(t)
	for i := range n {
		e := event.Event{Stream: fmt.Sprint("a-", i%5), Type: fmt.Sprint("T", i%3)}
		if i%10 == 9 {
			e.Stream = "b"
		}
		store.add(e)
	}
	return store
}

// add appends each event in an entry of its own, and returns the last position.
func (f *testNode) add(events ...event.Event) uint64 {
	for _, e := range events {
		f.Add(e)
	}
	return f.last()
}

func (f *testNode) last() uint64 {
	_, position := f.Machine.Applied()
	return position
}

func (f *testNode) reads() testReads { return testReads{f.Machine, f} }

// testReads is the log of a testNode.
type testReads struct {
	*fsm.Machine
	node *testNode
}

func (r testReads) View(at uint64) *fsm.View {
	r.node.readings.Add(1)
	return r.Machine.View(at)
}

func upTo(from, to uint64) []uint64 {
	var list []uint64
	for p := from; p <= to; p++ {
		list = append(list, p)
	}
	return list
}
