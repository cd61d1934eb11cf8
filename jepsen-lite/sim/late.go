package sim

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// maxLateness is the longest time for which the network keeps a request. It outlasts every timeout of a sender.
const maxLateness = 20 * time.Second

// repeatDelay lets the leader apply the entries that a repeated snapshot would delete, so that the durability check notices.
const repeatDelay = 10 * time.Millisecond

// fate is what the network does with a request between nodes.
type fate int

const (
	inTime       fate = iota
	responseLost      // the request arrives in time, but its sender sees a broken connection
	late              // the sender sees a broken connection, and the request arrives later
	twice             // the request arrives in time, and again later
)

// stragglers holds the settings and counters of the requests that do not simply arrive in time.
type stragglers struct {
	usual   atomic.Int64           // the percentage of all requests that meets another fate
	percent atomic.Int64           // the same during the fault late
	muted   atomic.Pointer[string] // the address of a node whose responses to entries are all lost; may be nil

	underWay        atomic.Int64 // how many have yet to arrive and be handled
	arrived, ofDead atomic.Int64 // how many have arrived late, and how many of those were from a process that had died
	snapshots       atomic.Int64 // how many of them were snapshots
}

// drawFate chooses the fate of a request. A rare kind of request meets a fault in a third of the cases, if any request does.
func (n *network) drawFate(isRare bool) fate {
	percent := max(n.stragglers.usual.Load(), n.stragglers.percent.Load())
	if percent > 0 && isRare {
		percent = 33
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if percent == 0 || n.rng.Int64N(100) >= percent {
		return inTime
	}
	return []fate{responseLost, late, late, twice, twice}[n.rng.IntN(5)]
}

// fateOfRaft chooses the fate of a request of Raft to a host.
func (n *network) fateOfRaft(request any, to string) fate {
	entries, isFrequent := request.(*raft.AppendEntriesRequest)
	if muted := n.stragglers.muted.Load(); muted != nil && *muted == to && isFrequent && len(entries.Entries) > 0 {
		return responseLost
	}
	return n.drawFate(!isFrequent)
}

// repeatsSnapshot chooses half of the snapshots during the fault late. These arrive again at the worst moment, when the receiver has
// acknowledged later entries. They are streamed, as for a follower whose downloads fail, because the first install of an offered
// snapshot consumes its files.
func (n *network) repeatsSnapshot() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stragglers.percent.Load() > 0 && n.rng.IntN(2) == 0
}

// frequentCalls are the calls that nodes make all the time.
var frequentCalls = []string{"forward", "health", "meet", "progress", "status", "watch", wire.CallReadIndex, wire.CallTerm}

// fateOfCall chooses the fate of a call. Only forwarded commands never arrive twice: a connection does not repeat them, and
// neither does their sender, unless it knows that they were not written.
func (n *network) fateOfCall(name string) fate {
	name, _, _ = strings.Cut(name, "/") // the rest names the receiver's run
	f := n.drawFate(!slices.Contains(frequentCalls, name))
	if f == twice && name == "forward" {
		return late
	}
	return f
}

// drawLateness chooses for how long the network keeps a request.
func (n *network) drawLateness() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Duration(n.rng.Int64N(int64(maxLateness >> n.rng.IntN(8))))
}

// deliverAfter calls deliver after a delay, even if the sender has died. The receiver is whichever process then runs at
// the address, as it is behind a proxy, provided that it accepts the sender's connection.
func (e *endpoint) deliverAfter(delay time.Duration, address, server string, deliver func(ctx context.Context, receiver *endpoint)) {
	n := e.net
	n.stragglers.underWay.Add(1)
	time.AfterFunc(delay, func() {
		defer n.stragglers.underWay.Add(-1)
		receiver := n.at(address)
		if receiver == nil || e.greet(receiver, server) != nil {
			return
		}
		n.stragglers.arrived.Add(1)
		if e.killed() {
			n.stragglers.ofDead.Add(1)
		}
		ctx, cancel := context.WithTimeout(context.Background(), raftTimeout)
		defer cancel()
		deliver(ctx, receiver)
	})
}

// awaitStragglers waits until all late requests have arrived. One may be an append, which would change the final state.
func (n *network) awaitStragglers() {
	for n.stragglers.underWay.Load() > 0 {
		time.Sleep(100 * time.Millisecond)
	}
}

// callLater makes a call arrive later.
func (e *endpoint) callLater(address, name string, body []byte) {
	body = bytes.Clone(body)
	e.deliverAfter(e.net.drawLateness(), address, "", func(ctx context.Context, receiver *endpoint) {
		if receiver.service.Load() != nil {
			_, _ = receiver.handle(ctx, name, body) // the response has no receiver
		}
	})
}

// keepCopy makes a request of Raft arrive later, if that is its fate or it is a snapshot to repeat. It reads the stream of a snapshot
// now, and leaves it readable for the sender.
func (t *transport) keepCopy(f fate, address string, id raft.ServerID, request any, data *stream) error {
	isLate := f == late || f == twice
	if !isLate && (data == nil || !data.isRepeated) {
		return nil
	}
	rpc := raft.RPC{Command: copyRequest(request), RespChan: make(chan raft.RPCResponse, 1)}
	if data != nil {
		whole, err := io.ReadAll(data.from)
		if err != nil {
			return err
		}
		data.from, rpc.Reader = bytes.NewReader(whole), bytes.NewReader(whole)
	}
	deliver := func(ctx context.Context, receiver *endpoint) {
		if data != nil {
			t.end.net.stragglers.snapshots.Add(1)
		}
		select {
		case receiver.raft.calls <- rpc:
		case <-ctx.Done():
		}
	}
	if isLate {
		t.end.deliverAfter(t.end.net.drawLateness(), address, string(id), deliver)
	} else {
		t.repeats.Store(id, func() { t.end.deliverAfter(repeatDelay, address, string(id), deliver) })
	}
	return nil
}

// repeatSnapshot delivers the kept snapshot of a server again if response acknowledges entries.
func (t *transport) repeatSnapshot(id raft.ServerID, request, response any) {
	entries, ok := request.(*raft.AppendEntriesRequest)
	if !ok || len(entries.Entries) == 0 || !response.(*raft.AppendEntriesResponse).Success {
		return
	}
	if repeat, ok := t.repeats.LoadAndDelete(id); ok {
		repeat.(func())()
	}
}

// copyRequest returns a copy of a request of Raft, whose sender may reuse the original.
func copyRequest(request any) any {
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		return copyEntries(r)
	case *raft.InstallSnapshotRequest:
		return new(*r)
	case *raft.RequestVoteRequest:
		return new(*r)
	case *raft.RequestPreVoteRequest:
		return new(*r)
	case *raft.TimeoutNowRequest:
		return new(*r)
	}
	panic(fmt.Sprintf("Raft has sent an unknown request: %T", request))
}

// straggle makes requests arrive late or twice, and loses responses. Meanwhile one node is cut off or muted while the nodes
// take snapshots, so that the leader sends it a snapshot, which it may not need.
func (n *nemesis) straggle(ctx context.Context) (string, []*host, map[string]int64) {
	s := &n.w.net.stragglers
	before := s.arrived.Load()
	percent := 1 + n.rng.Int64N(20)
	s.percent.Store(percent)
	defer s.percent.Store(0)

	behind := n.pick(1)
	if n.rng.IntN(2) == 0 {
		s.muted.Store(&behind[0].address)
	} else {
		n.w.net.set(n.cutOff(behind))
	}
	for range 2 {
		n.wait(ctx, 300*time.Millisecond, 2*time.Second)
		for _, h := range n.some() {
			h.current().takeSnapshot(ctx)
		}
	}
	s.muted.Store(nil)
	n.w.net.set(nil)
	n.wait(ctx, time.Second, 8*time.Second)
	what := fmt.Sprintf("%d%% of the requests are late, repeated or unanswered, and %s falls behind", percent, hostNames(behind))
	return what, n.w.hosts, map[string]int64{"arrived late": s.arrived.Load() - before}
}

// takeSnapshot makes a node take a snapshot and compact its log, if it is up and can do so within a second.
func (r *run) takeSnapshot(ctx context.Context) {
	if r == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = r.node.Cluster().Snapshot(ctx) // another fault may prevent it
}
