package cluster

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/snapshot"
)

// Raft normally sends a snapshot as one stream from the leader. The follower's Raft is blocked meanwhile, and every
// failure restarts the stream. To avoid this, the leader first offers the snapshot's manifest. The follower downloads
// the missing files from any node while Raft keeps running, and reports its progress. Once it has all files, the
// InstallSnapshot RPC carries only the manifest and completes quickly.
//
// Streaming remains as a fallback. A follower requests it after several failed downloads, or if the leader's URL stays
// unknown, as it does with nodes running older releases.
const (
	callOffer    = "offer"
	offerPause   = 200 * time.Millisecond // interval at which the leader polls a follower's download progress
	offerTimeout = 5 * time.Second        // timeout of one offer RPC, plus the time to send the manifest at offerRate
	offerRate    = 64 << 10               // assumed minimum bandwidth, in bytes per second
	offerTries   = 3                      // consecutive failed offer RPCs after which the leader gives up
	maxOffer     = wire.MaxCallBody / 2   // maximum manifest size in bytes; leaves room for base64 encoding
)

// Offer is a snapshot that the leader wants to install on this node.
type Offer struct {
	Leader   string `json:"leader"`   // the leader's ID
	Server   string `json:"server"`   // ID of the intended receiver; older releases leave it empty
	Snapshot string `json:"snapshot"` // the snapshot's ID on the leader
	Manifest []byte `json:"manifest"` // empty if the receiver already has the manifest and the leader is only polling
}

// Preparation is a follower's progress in downloading an offered snapshot.
type Preparation struct {
	Stream  bool   `json:"stream,omitempty"`  // the follower cannot download the files, so Raft must stream them
	Ready   bool   `json:"ready,omitempty"`   // the follower has all files
	Fetched int64  `json:"fetched,omitempty"` // bytes downloaded so far
	Total   int64  `json:"total,omitempty"`   // total bytes to download
	Error   string `json:"error,omitempty"`   // why the download failed; the next offer restarts it
	Known   bool   `json:"known,omitempty"`   // the follower has the manifest, so the leader need not resend it
}

// Preparer downloads the files of snapshots to this node.
type Preparer interface {
	// Offered starts the download on the first call for a snapshot, and returns its progress on later calls. It does
	// not block. An offer without a manifest never starts a download.
	Offered(o Offer) Preparation
}

// serveOffer handles the leader's snapshot offer and returns the download progress.
func (n *Node) serveOffer(_ context.Context, o Offer) (Preparation, error) {
	switch {
	case o.Server != "" && o.Server != n.cfg.NodeID:
		// The offer is for a replaced server that had this address and is still a member. Accepting it would restart
		// this node's own download at every poll.
		return Preparation{Error: "another server is at its address: " + n.cfg.NodeID}, nil
	case n.holdsSnapshot(o.Snapshot):
		return Preparation{Ready: true}, nil // the install needs no files, because this node only acknowledges it
	case !n.members.AcceptsEntries():
		return Preparation{Error: "its disk is full"}, nil
	case n.cfg.Preparer == nil:
		return Preparation{Stream: true}, nil
	}
	return n.cfg.Preparer.Offered(o), nil
}

// holdsSnapshot reports whether this node is known to have all entries that a snapshot covers.
func (n *Node) holdsSnapshot(id string) bool {
	index, term, ok := snapshot.LastEntry(id)
	if !ok {
		return false
	}
	held, err := n.held.Holds(index, term)
	return err == nil && held // the install reads the entry again, and reports an error
}

// offer asks a server to download a snapshot, and polls its progress. It returns true when the server has all files,
// and false if the snapshot must be streamed. It fails if this node loses leadership.
func (n *Node) offer(id raft.ServerID, addr, name string, manifest []byte) (ready bool, err error) {
	if len(manifest) > maxOffer {
		return false, nil
	}
	request := Offer{Leader: n.cfg.NodeID, Server: string(id), Snapshot: name, Manifest: manifest}
	begun := time.Now()
	for failures := 0; ; {
		progress, err := n.askPrepared(addr, request)
		failures++
		if err == nil {
			failures = 0
		}
		switch {
		case err != nil && n.ending.Err() != nil:
			return false, wire.ErrClosed
		case failures == offerTries || errors.As(err, new(*wire.PeerError)):
			return false, fmt.Errorf("offer snapshot %s to %s: %w", name, id, err)
		case progress.Error != "":
			return false, fmt.Errorf("%s could not fetch snapshot %s: %s", id, name, progress.Error)
		case progress.Stream:
			return false, nil
		case progress.Ready:
			n.logger.Info("snapshot prepared", "server", id, "snapshot", name, "bytes", progress.Total, "took", time.Since(begun))
			return true, nil
		}
		request.Manifest = manifest
		if progress.Known {
			request.Manifest = nil
		}
		if !membership.Pause(n.ending, offerPause, nil) {
			return false, wire.ErrClosed
		}
		if n.leadership.load().leader != raft.ServerID(n.cfg.NodeID) {
			return false, wire.ErrNoLeader
		}
	}
}

func (n *Node) askPrepared(addr string, o Offer) (p Preparation, err error) {
	bytes := base64.StdEncoding.EncodedLen(len(o.Manifest))
	ctx, cancel := context.WithTimeout(n.ending, offerTimeout+time.Duration(bytes)*time.Second/offerRate)
	defer cancel()
	err = n.peers.Ask(ctx, addr, callOffer, o, &p)
	if refused := (*wire.PeerError)(nil); errors.As(err, &refused) && refused.Code == wire.CodeNoHandler {
		return Preparation{Stream: true}, nil
	}
	return p, err
}
