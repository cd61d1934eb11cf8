package sim

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/cluster/raftdisk"
	"cairn/cluster/storage"
	"cairn/internal/nodeid"
	"cairn/internal/sleep"
	"cairn/snapshot"
)

// durability checks that acknowledged entries stay on the disks of a quorum. A history shows a violation only if further
// crashes happen to follow. Its methods may be called concurrently.
type durability struct {
	world *world

	mu      sync.Mutex      // guards the other fields
	applied storage.EntryID // the last command that a node was seen to have applied, which it does before it acknowledges
	// changes are the lists of servers by which a leader may have committed that command: the last one that is known to precede
	// it, and all later ones that any node has stored.
	changes map[storage.EntryID]raft.Configuration
	lost    map[string]bool // the servers whose disks a fault has replaced or damaged
}

func newDurability(w *world) *durability {
	return &durability{world: w, changes: map[storage.EntryID]raft.Configuration{}, lost: map[string]bool{}}
}

// watch checks four times a second until ctx is done.
func (d *durability) watch(ctx context.Context) {
	for sleep.For(ctx, 250*time.Millisecond) == nil && d.check() {
	}
}

// noteStored records the changes of servers among entries that a node is about to store.
func (d *durability) noteStored(entries []*raft.Log) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range entries {
		if e.Type == raft.LogConfiguration && e.Index > d.applied.Index {
			d.changes[storage.EntryID{Term: e.Term, Index: e.Index}] = raft.DecodeConfiguration(e.Data)
		}
	}
}

// noteLost excuses a server from keeping its entries.
func (d *durability) noteLost(server string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lost[server] = true
}

// check fails the run and returns false unless the last applied command, and thus every earlier one, is on a quorum's disks.
func (d *durability) check() bool {
	running := d.world.up()
	for _, r := range running {
		d.noteApplied(r)
	}
	d.mu.Lock()
	entry, changes, lost := d.applied, slices.Collect(maps.Values(d.changes)), maps.Clone(d.lost)
	d.mu.Unlock()

	onQuorum := func(servers raft.Configuration) bool {
		voters := slices.DeleteFunc(servers.Clone().Servers, func(s raft.Server) bool { return s.Suffrage != raft.Voter })
		missing := len(voters)/2 + 1
		for _, s := range voters {
			if missing > 0 && (lost[string(s.ID)] || d.hasOnDisk(string(s.ID), entry)) {
				missing--
			}
		}
		return missing == 0
	}
	if entry.Index == 0 || slices.ContainsFunc(changes, onQuorum) {
		return true
	}
	d.world.fail("entry %d of term %d was applied, but is not on the disks of a quorum", entry.Index, entry.Term)
	return false
}

// noteApplied advances d.applied to what a node has applied.
func (d *durability) noteApplied(r *run) {
	d.mu.Lock()
	defer d.mu.Unlock()
	index, _ := r.node.Machine().Applied()
	wal := r.disk.wal.Load()
	var e raft.Log
	// A killed process may continue to apply entries that only its abandoned disk has.
	if index <= d.applied.Index || wal.GetLog(index, &e) != nil || r.end.killed() {
		return
	}
	d.applied = storage.EntryID{Term: e.Term, Index: index}
	for change := range d.changes {
		if change.Index < index && wal.GetLog(change.Index, &e) == nil && e.Term == change.Term {
			maps.DeleteFunc(d.changes, func(other storage.EntryID, _ raft.Configuration) bool { return other.Before(change) })
		}
	}
}

// checkDeletion is called before a node deletes entries from its log. It fails the run if the node thereby loses a committed entry,
// even if a quorum keeps it, because the leader may still count on this node.
func (d *durability) checkDeletion(r *run, first, last uint64) {
	wal := r.disk.wal.Load()
	covered := snapshotEnd(r.fs)
	for _, other := range d.world.up() {
		d.noteApplied(other)
		applied, _ := other.node.Machine().Applied()
		index := min(applied, last)
		var own, committed raft.Log
		if index < first || index <= covered || wal.GetLog(index, &own) != nil || other.disk.wal.Load().GetLog(index, &committed) != nil {
			continue
		}
		if own.Term == committed.Term && !r.end.killed() && !other.end.killed() {
			d.world.fail("%s deletes the committed entry %d, although its snapshot ends at %d", r.host.name, index, covered)
			return
		}
	}
}

// hasOnDisk reports whether a server's log or snapshot has an entry.
func (d *durability) hasOnDisk(server string, entry storage.EntryID) bool {
	hosts := d.world.hosts
	h := hosts[slices.IndexFunc(hosts, func(h *host) bool { return h.name == nodeid.Of(server) })]
	if r := h.current(); r != nil && hasEntry(r.fs, r.disk.wal.Load(), entry) {
		return true
	}
	// The node may be down, or have closed its log. Open a copy, because opening repairs the files.
	h.mu.Lock()
	fs := h.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keepUnsynced, RNG: rand.New(rand.NewPCG(1, 1))})
	h.mu.Unlock()
	wal, _, err := raftdisk.Open(fs, fs.PathJoin(dataDir, "raft"), walSegment)
	if err != nil {
		return false
	}
	defer wal.Close()
	return hasEntry(fs, wal, entry)
}

// hasEntry reads the log first, because an entry only ever moves from there into a snapshot.
func hasEntry(fs vfs.FS, wal *storage.WAL, entry storage.EntryID) bool {
	var e raft.Log
	return wal.GetLog(entry.Index, &e) == nil && e.Term == entry.Term || entry.Index <= snapshotEnd(fs)
}

// snapshotEnd returns the index of the newest complete snapshot on a disk, or 0.
func snapshotEnd(fs vfs.FS) (end uint64) {
	names, _ := fs.List(fs.PathJoin(dataDir, "raft", "snapshots")) // a new node has no such directory
	for _, name := range names {
		if index, _, ok := snapshot.LastEntry(name); ok {
			end = max(end, index)
		}
	}
	return end
}
