package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/memberlist"

	"cairn/cluster"
	"cairn/internal/testutil/crashfs"
	eventlog "cairn/log"
	"cairn/server/node"
)

// dataDir is the node's data directory on its disk.
const dataDir = "data"

// host is a simulated machine with an address and a disk, which outlive the crashes and restarts of its node.
type host struct {
	world   *world
	number  int    // starts at 1
	name    string // also the node's id
	address string
	skew    atomic.Int64 // offset of the host's clock in nanoseconds
	stall   atomic.Int64 // maximum extra delay of each disk sync, in nanoseconds
	latency atomic.Int64 // minimum duration of each sync, nanoseconds
	stalled atomic.Int64 // number of syncs that took longer because of stall
	free    atomic.Int64 // bytes available on the disk

	server  atomic.Pointer[string] // the server ID with which its node last started
	damaged atomic.Bool            // a fault has damaged its files, so its node may refuse to start

	mu   sync.Mutex
	fs   *crashfs.MemFS // the disk contents from which the node next starts; guarded by mu
	run  *run           // the node's current process; nil while the host is down; guarded by mu
	past sync.WaitGroup
}

// run simulates one operating system process of a node, from its start until it is killed or stopped.
type run struct {
	host *host
	fs   *crashfs.MemFS
	disk *disk
	end  *endpoint
	up   atomic.Bool   // true once startup has finished and the node field may be read
	node *node.Node    // nil until up is set
	over chan struct{} // closed when the node's goroutines have ended
	quit chan struct{} // closed to stop the node cleanly
	err  error         // result of a clean shutdown; valid once the channel over is closed
	web  *web

	corruption atomic.Pointer[corruption] // the latest one that a fault has caused in this run
}

// corruption is a file that a fault has corrupted. The node stops if it must read that file to apply an entry.
type corruption struct {
	file   string
	repair func() // stands in for the repair that cairn-node makes at startup
}

func newHost(w *world, i int) *host {
	h := &host{world: w, number: i + 1, name: fmt.Sprintf("n%d", i+1), address: fmt.Sprintf("10.0.0.%d", i+1), fs: crashfs.New()}
	h.free.Store(plentyOfSpace)
	return h
}

// current returns the host's node process if it has finished starting, and otherwise nil.
func (h *host) current() *run {
	if r := h.starting(); r != nil && r.up.Load() {
		return r
	}
	return nil
}

// starting returns the host's node process even if it is still starting, or nil if the host is down.
func (h *host) starting() *run {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.run
}

// noPowerLoss is the argument of host.start that schedules no power loss.
const noPowerLoss = 0

// start starts the node in the background from the data on its disk. If fuse is not 0, the host loses power after that many disk
// modifications.
func (h *host) start(fuse int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.run != nil {
		return
	}
	r := &run{
		host: h, fs: h.fs, end: h.world.net.listen(h.address),
		over: make(chan struct{}), quit: make(chan struct{}), web: newWeb(),
	}
	r.disk = newDisk(h.fs, h.awaitSync, func() {
		if !r.end.killed() { // a killed process must not cut the power of its successor on this host
			h.world.powerLoss(h)
		}
	})
	r.disk.apply = h.awaitApply
	r.disk.free = &h.free
	r.disk.beforeStore = h.world.durability.noteStored
	r.disk.beforeDelete = func(first, last uint64) { h.world.durability.checkDeletion(r, first, last) }
	r.disk.fuse.Store(fuse)
	h.run = r
	h.past.Go(r.live)
}

// live starts the node, waits until its process is killed or asked to stop, and then shuts the node down.
func (r *run) live() {
	defer close(r.over)
	o := r.options()
	if configure := r.host.world.configure; configure != nil {
		configure(r, &o)
	}
	n, err := node.Start(context.Background(), o)
	if err != nil {
		if !r.end.killed() && !r.host.excuses(err) {
			r.host.world.fail("%s does not start: %v", r.host.name, err)
		}
		return
	}
	r.node = n
	r.host.server.Store(new(n.Server()))
	r.up.Store(true)
	select {
	case <-r.end.dead:
	case <-r.quit:
	}
	r.host.world.count(n)
	if err := n.Stop(); err != nil && !r.end.killed() {
		r.err = err
	}
}

// Percentages of unsynced data that survive host.kill.
const (
	loseUnsynced = 0
	keepUnsynced = 100
)

// kill simulates a power loss, which the given percentage of unsynced blocks and directory entries survives; 100 means that only the
// process died. The node's goroutines continue for a while, but their writes and messages have no effect. kill returns false if the host
// was already down.
func (h *host) kill(percent int, rng *rand.Rand) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.run == nil {
		return false
	}
	// Disconnect the node before copying its disk. Otherwise it could acknowledge an append that is not in the copy.
	h.run.end.kill()
	h.run.web.kill()
	h.fs = h.run.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
	h.run = nil
	return true
}

// stop shuts the node down cleanly, and then discards any data that it has not synced.
func (h *host) stop() error {
	r := h.starting()
	if r == nil {
		return nil
	}
	close(r.quit)
	<-r.over
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.run != r {
		return nil // it was killed meanwhile
	}
	r.end.kill()
	r.web.kill()
	h.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
	h.run = nil
	return r.err
}

// fatal is called by a node that must not continue, and ends its process. A node whose disk was
// rolled back, or that has read a file which a fault has corrupted, starts again, as cairn-node does.
func (r *run) fatal(err error) {
	if r.end.killed() {
		return
	}
	_, isRolledBack := errors.AsType[*cluster.RolledBackError](err)
	found, isCorrupt := errors.AsType[*eventlog.CorruptError](err)
	injected := r.corruption.Load()
	isInjected := isCorrupt && injected != nil && found.File == injected.file
	if isRolledBack || isInjected {
		r.host.world.log.note("%s: %v", r.host.name, err)
		go func() {
			if !r.host.kill(keepUnsynced, rand.New(rand.NewPCG(1, 1))) {
				return
			}
			if isInjected {
				injected.repair()
			}
			r.host.start(noPowerLoss)
		}()
		return
	}
	r.host.world.fail("%s met a fatal error: %v", r.host.name, err)
	go r.host.kill(keepUnsynced, rand.New(rand.NewPCG(1, 1))) // in a goroutine, because the node is blocked until fatal returns
}

// awaitSync blocks for as long as a sync of the disk takes. A hung sync ends when the disk is healed.
func (h *host) awaitSync() {
	for began := time.Now(); time.Since(began) < time.Duration(h.latency.Load()); {
		time.Sleep(100 * time.Millisecond)
	}
	d := 50*time.Microsecond + time.Duration(h.world.random(int64(time.Millisecond)))
	if stall := h.stall.Load(); stall > 0 {
		h.stalled.Add(1)
		d += time.Duration(h.world.random(stall))
	}
	time.Sleep(d)
}

// options returns the options with which cairn-node builds a node, but with small sizes.
func (r *run) options() node.Options {
	h, w := r.host, r.host.world
	return node.Options{
		Dir: dataDir, FS: r.disk, ID: h.name, Version: "sim", Stores: raftStores{r.disk},
		SavepointBytes: w.sizes.savepoint, CacheBytes: 1 << 20, StreamCache: 256 << 10, DiskReserve: diskReserve,
		Cluster: cluster.Config{
			Members: cluster.Members{
				HTTP:        "http://" + h.address,
				Raft:        cluster.Endpoint{Bind: string(raftAddress(h.address))},
				Gossip:      cluster.Endpoint{Bind: gossipAddress(h.address)},
				Expect:      len(w.hosts),
				Join:        w.gossipAddresses(),
				GossipNet:   func() (memberlist.NodeAwareTransport, error) { return &gossip{end: r.end}, nil },
				ClockOffset: func() time.Duration { return time.Duration(h.skew.Load()) },
			},
			SegmentSize:      w.sizes.segment,
			SnapshotBytes:    w.sizes.snapshot,
			TrailingBytes:    w.sizes.trailing,
			CatchUpBytes:     w.sizes.trailing, // a small limit causes many installs
			CacheBytes:       64 << 10,
			CommitTimeout:    w.sizes.commitTimeout,
			StallTimeout:     w.sizes.stallTimeout,
			HeartbeatTimeout: h.heartbeatTimeout(),
			Network:          r.end.open,
		},
		Listener: r.web,
		Logger:   slog.New(w.log.handler(h.name)),
		OnFatal:  r.fatal,
	}
}

// heartbeatTimeout returns how long this node remains leader after losing contact with a quorum. Zero selects the default.
func (h *host) heartbeatTimeout() time.Duration {
	if h == h.world.slow {
		return 5 * time.Second
	}
	return 0
}
