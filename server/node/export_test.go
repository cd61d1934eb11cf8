package node

import (
	"context"
	"net"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cluster"
	"cairn/fsm/access"
	"cairn/internal/space"
)

// This file exports internals to the tests that run nodes. Those tests are in an external package to avoid an import cycle.

const MaxFailed = maxFailed

func (n *Node) Listener() net.Listener              { return n.options.Listener }
func (n *Node) Operator() (*access.Operator, error) { return n.operator() }
func (n *Node) Present() error                      { return n.present() }
func (n *Node) MayPack() bool                       { return n.packer.may() }
func (n *Node) Pack(ctx context.Context) bool       { more, _ := n.packer.pack(ctx); return more }
func (n *Node) PackerRoom() *func() space.Room      { return &n.packer.room }
func (n *Node) Fetched() int64                      { return n.catchUp.received.Load() }

// RefusePeers has the node refuse the requests of other nodes, such as those for files.
func (n *Node) RefusePeers() { n.answers.Store(nil) }

// ServePeers undoes RefusePeers.
func (n *Node) ServePeers() { n.answers.Store(n.server) }

// RefuseSnapshots has the node reject the leader's snapshots, or accept them again.
func (n *Node) RefuseSnapshots(refuse bool) {
	n.catchUp.mu.Lock()
	defer n.catchUp.mu.Unlock()
	n.catchUp.closed = refuse
}

// GiveUpFetchesAtOnce has the node ask Raft for the snapshot as soon as MaxFailed fetches have failed.
func (n *Node) GiveUpFetchesAtOnce() {
	n.catchUp.mu.Lock()
	defer n.catchUp.mu.Unlock()
	n.catchUp.patience = 0
}

// StoredBy asks the leader for the size of its log on disk, as a node does before catching up.
func (n *Node) StoredBy(ctx context.Context, leader string) (int64, error) {
	return (&source{n.catchUp, cluster.Offer{Leader: leader}}).Stored(ctx)
}

// DamagedSince returns the cluster.Config.DamagedSince of a node that has just started and reads through fs.
func (n *Node) DamagedSince(fs vfs.FS) func(uint64) error {
	return newRecentDamage(n.machine.Storage(), fs).since
}

// DeleteIfRedundant continues the task "moved-aside" after it has found the node established, and the data in dir replaced.
func (n *Node) DeleteIfRedundant(ctx context.Context, dir string) error {
	return newOldData(n).deleteIfRedundant(ctx, dir)
}

// NoteFatal handles a fatal error, and returns what Options.OnFatal would receive.
func (n *Node) NoteFatal(err error) error { return n.repair.noteDamage(err) }

// Fatal reports a fatal error as a part of the node would.
func (n *Node) Fatal(err error) { n.options.OnFatal(err) }
