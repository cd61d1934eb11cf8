package node

import (
	"context"
	"io"
	"net/http"
	"sync"

	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// A rejoining node can reuse only the segments that the leader's snapshot lists. It receives all later events as Raft entries,
// and stores them twice: in Raft's log and in new segments. It therefore requests a current snapshot on the Raft port:
//
//	GET /snapshot
//
// The response is empty. The port reserves all other methods for the cluster's calls.
const snapshotPath = "/snapshot"

// smallLog is the size up to which an event log is simply replicated again. By default, the leader keeps that many bytes of
// entries after a snapshot, so it would not send one.
const smallLog = 16 << 20

// prepareRejoin helps the next start to reuse the segments. If it fails, the node only has to download more.
func (r *repair) prepareRejoin(ctx context.Context) {
	note := r.node.note(datadir.RejoinNote)
	_ = snapshot.ReplaceFile(note.FS, note.Path, []byte(r.identity.Log))
	if r.kind != outdatedState && r.node.hasSmallLog() { // an outdated state may have come from the peers' current snapshot
		return
	}
	ctx, cancel := context.WithTimeout(ctx, peerPatience)
	defer cancel()
	peers, _ := r.findPeers(ctx, "") // they have just confirmed a quorum
	var asking sync.WaitGroup
	for _, p := range peers {
		asking.Go(func() {
			if err := p.download(ctx, io.Discard, snapshotPath); err != nil {
				r.node.options.Logger.Info("cannot request a snapshot for the rejoin", "error", err)
			}
		})
	}
	asking.Wait()
}

// hasSmallLog reports whether the readable segments have at most smallLog bytes before compression.
func (n *Node) hasSmallLog() bool {
	fs := n.options.FS
	var size int64
	for _, dir := range datadir.LogDirs(fs, n.options.Dir) {
		names, _ := fs.List(dir)
		for _, name := range names {
			if info, err := fs.Stat(fs.PathJoin(dir, name)); err == nil {
				size += info.Size()
			}
			if size > smallLog {
				return false
			}
		}
	}
	return true
}

// serveSnapshot takes a snapshot on any node, because the leader may change before it sends one.
func (n *Node) serveSnapshot(w http.ResponseWriter, r *http.Request) {
	if err := n.cluster.Snapshot(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// mayReuse reports whether a sealed segment that was moved aside lacks no payload that a log may still need.
func (n *Node) mayReuse(path, log string) bool {
	if n.dir.SharesHistory(path, log) {
		return true
	}
	_, wiped, err := eventlog.VerifyWiped(n.options.FS, path, 0, true)
	return err == nil && len(wiped) == 0
}

// makeRoom frees space for a snapshot of the given size, and for the reserve that the node needs afterwards.
func (n *Node) makeRoom(size int64) {
	n.warnNoRoom(n.dir.MakeRoom(size + n.disk.Room().Reserve))
}

func (n *Node) warnNoRoom(err error) {
	if err != nil {
		n.options.Logger.Warn("cannot free space in the data that was moved aside", "error", err, "hint", "if the node does not catch up, free some space")
	}
}

// adoptLog records the ID of the log that the state machine has. That ends a rejoin.
func (n *Node) adoptLog(id string) error {
	if err := n.dir.SetLogID(id); err != nil {
		return err
	}
	return n.dir.EndRejoin()
}
