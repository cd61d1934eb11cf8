package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client"
	"cairn/cluster"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/feature/offline"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/sleep"
	"cairn/internal/space"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// A node cannot run if startup or Apply needs corrupt data. It then names the damaged part in damagedFile, and the next
// process repairs that part before it opens anything. A new process is needed, because a failed index cannot be closed.
const (
	damagedFile = "DAMAGED" // a line with partState, partOther or the name of an event log file, and then the error
	partState   = "state"
	partOther   = "metadata"

	addressFile  = "addresses.json"
	peerPatience = 30 * time.Second // how long a repair waits for other nodes, which may be starting too
)

// RestartError is a fatal error or a failed start that the next start will try to repair.
type RestartError struct{ error }

func (e *RestartError) Unwrap() error { return e.error }

// ErrNoQuorum is the cause of a *RestartError if the node must rejoin, but cannot yet.
var ErrNoQuorum = errors.New("the other nodes have not confirmed a quorum")

// RejoinError is returned by Start if the data cannot be repaired, but the other nodes have a quorum without this one.
// The caller should move the data aside and start the node again.
type RejoinError struct{ Node string }

func (e *RejoinError) Error() string {
	return "the data directory is corrupt, so " + e.Node + " must download everything from the other nodes"
}

// addressBook lets a node that cannot start find its cluster.
type addressBook struct {
	Node  string            `json:"node"`
	Log   string            `json:"log"`
	Peers map[string]string `json:"peers"` // Raft addresses by server ID
}

func (n *Node) note(name string) cluster.PromiseFile {
	return cluster.PromiseFile{FS: n.options.FS, Path: n.options.FS.PathJoin(n.options.Dir, "raft", name)}
}

// noteAddresses records the nodes that were alive at any time since the start.
func (n *Node) noteAddresses() error {
	peers := map[string]string{}
	maps.Copy(peers, n.addresses)
	for server := range n.cluster.Peers() {
		peers[server] = n.cluster.PeerAddress(server)
	}
	if n.addresses != nil && maps.Equal(peers, n.addresses) {
		return nil
	}
	b, _ := json.Marshal(addressBook{n.ID(), n.machine.LogID(), peers}) // strings cannot fail to encode
	err := n.note(addressFile).Save(b)
	if err == nil {
		n.addresses = peers
	}
	return err
}

// damagedPart returns the part that err reports as corrupt, or "".
func damagedPart(err error) string {
	var log *eventlog.CorruptError
	var file *snapshot.CorruptError
	var raft *storage.StartError
	switch {
	case errors.As(err, &log):
		return filepath.Base(log.File)
	case errors.Is(err, fsm.ErrStateCorrupt), pebble.IsCorruptionError(err):
		return partState
	case errors.As(err, &file) && strings.HasSuffix(file.File, ".seg"):
		return filepath.Base(file.File)
	case file != nil, errors.As(err, new(*datadir.DamageError)), errors.As(err, new(*datadir.MissingPartError)), errors.As(err, &raft) && raft.Rejoin():
		return partOther
	}
	return ""
}

// noteDamage schedules a repair if err reports corruption. To prevent a restart loop, it skips the part that this start
// has already tried to repair, and all parts if that attempt failed.
func (n *Node) noteDamage(err error) error {
	part := damagedPart(err)
	if part == "" || part == n.damaged || n.unrepaired != nil {
		return errors.Join(err, n.unrepaired)
	}
	n.noting.Lock()
	defer n.noting.Unlock()
	if failed := n.note(damagedFile).Save(fmt.Appendf(nil, "%s\n%v", part, err)); failed != nil {
		return errors.Join(err, failed)
	}
	return &RestartError{err}
}

// repairNoted performs a scheduled repair. The start continues if that fails, because the node may not need the data.
func (n *Node) repairNoted(ctx context.Context) error {
	b, err := n.note(damagedFile).Load()
	if err != nil || b == nil {
		return nil //nolint:nilerror // openData explains why the directory is unreadable
	}
	part, cause, _ := strings.Cut(string(b), "\n")
	if n.damaged = part; part == partOther { // the node rejoins only if this start finds the damage too
		return n.note(damagedFile).Save(nil)
	}
	switch err := n.repair(ctx, part); {
	case ctx.Err() != nil, errors.Is(err, datadir.ErrInUse), errors.As(err, new(*RestartError)):
		return errors.Join(ctx.Err(), err)
	case errors.As(err, new(*RejoinError)):
		return errors.Join(err, errors.New(cause), n.note(damagedFile).Save(nil))
	case space.IsFull(err):
		n.unrepaired = fmt.Errorf("the automatic repair of %s failed: %w", part, syscall.ENOSPC)
	case err != nil:
		n.unrepaired = fmt.Errorf("the automatic repair of %s failed: %v", part, err)
	default:
		n.repaired(part, cause)
	}
	return n.note(damagedFile).Save(nil)
}

// repaired logs and counts a repair at startup.
func (n *Node) repaired(part, cause string) {
	n.repairs++
	n.options.Logger.Warn("repaired corrupt data at startup", "part", part, "cause", cause)
}

func (n *Node) repair(ctx context.Context, part string) error {
	o := n.options
	if part == partState {
		o.Logger.Info("rebuilding the corrupt state from the event log")
		rebuild := offline.RebuildOptions{FS: o.FS, Dir: o.Dir, Agreed: true}
		_, err := offline.Rebuild(ctx, rebuild)
		if segment := damagedPart(err); strings.HasSuffix(segment, ".seg") && n.repair(ctx, segment) == nil {
			_, err = offline.Rebuild(ctx, rebuild)
		}
		if damagedPart(err) == "" && !errors.Is(err, fsm.ErrOverwritten) {
			return err
		}
		return errors.Join(err, n.rejoin(ctx, peerPatience))
	}
	if done, err := n.correct(part); done || errors.Is(err, datadir.ErrInUse) {
		return err
	}
	return n.askPeers(ctx, peerPatience, func(_ *addressBook, peer *client.Files) (bool, error) {
		_, err := offline.Repair(ctx, offline.RepairOptions{FS: o.FS, Dir: o.Dir, From: []offline.Peer{peer}})
		return err == nil, err
	})
}

// rejoin returns a *RejoinError if the other nodes have a quorum, and a *RestartError if they may have one later.
func (n *Node) rejoin(ctx context.Context, patience time.Duration) error {
	return n.askPeers(ctx, patience, func(book *addressBook, peer *client.Files) (bool, error) {
		if _, err := peer.Log(ctx); err != nil { // a linearizable read proves the quorum
			return false, &RestartError{fmt.Errorf("%w: %v", ErrNoQuorum, err)}
		}
		return true, &RejoinError{book.Node}
	})
}

// failedStart adds to err what the caller should do about any corruption that it reports.
func (n *Node) failedStart(ctx context.Context, err error) error {
	switch {
	case errors.As(err, new(*RejoinError)), errors.As(err, new(*RestartError)):
		return err
	case damagedPart(err) == partOther:
		return errors.Join(err, n.rejoin(ctx, peerPatience))
	case n.unrepaired != nil && damagedPart(err) != "" && !space.IsFull(n.unrepaired): // the repair has already waited for peers
		return errors.Join(err, n.unrepaired, n.rejoin(ctx, 0))
	}
	return n.noteDamage(err)
}

// correct repairs a file of the event log without other nodes, if that is possible.
func (n *Node) correct(name string) (done bool, err error) {
	o := n.options
	d, err := datadir.Open(o.FS, o.Dir, datadir.Options{Version: fsm.SupportedVersion})
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	found, err := snapshot.Inspect(o.FS, d.Log(), d.Snapshots())
	if err != nil {
		return false, err
	}
	path := o.FS.PathJoin(found.LogDir, name)
	if name == eventlog.ErasedName { // without the file, the node checks and overwrites all erased payloads again
		return true, o.FS.RemoveAll(path)
	}
	return eventlog.Correct(o.FS, path)
}

// dialerOf returns a dialer whose handshake rejects servers of other logs than the given one.
func (n *Node) dialerOf(log string) (wire.Dialer, error) {
	c := n.options.Cluster
	if c.Network != nil {
		return nil, errors.New("a simulated network can be used only by the running cluster")
	}
	keys, err := wire.OpenKeys("", c.Secret)
	if err != nil {
		return nil, err
	}
	return wire.NewDialer(wire.Options{Keys: keys, Certificates: c.Certificates, LogID: func() string { return log }, Logger: n.options.Logger})
}

// askPeers calls ask for the nodes in the address book in turn, until it reports that it is done or time runs out.
func (n *Node) askPeers(ctx context.Context, patience time.Duration, ask func(*addressBook, *client.Files) (done bool, err error)) error {
	var book addressBook
	b, err := n.note(addressFile).Load()
	if err != nil || json.Unmarshal(b, &book) != nil || len(book.Peers) == 0 {
		return errors.Join(errors.New("no other node is known"), err)
	}
	dialer, err := n.dialerOf(book.Log)
	if err != nil {
		return err
	}
	for begun := time.Now(); ; {
		for server, address := range book.Peers {
			dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return dialer.Dial(ctx, address, server) }
			var peer *client.Files
			done := false
			if peer, err = client.NewFiles("http://"+address, &http.Transport{DialContext: dial, DisableKeepAlives: true}); err == nil {
				done, err = ask(&book, peer)
			}
			if done {
				return err
			}
		}
		if time.Since(begun) >= patience || sleep.For(ctx, time.Second) != nil {
			return err
		}
	}
}

// scrubState verifies the newest snapshot's state files and the current tables. A corrupt file that the index uses stops the
// node for a rebuild. Any other is removed by taking a new snapshot.
func (n *Node) scrubState(ctx context.Context, slow vfs.FS) error {
	live, err := n.store.VerifyState(slow)
	if err == nil {
		err = n.machine.Storage().VerifyTables(ctx, slow)
		live = errors.Is(err, fsm.ErrStateCorrupt)
	} else if live && damagedPart(err) != "" {
		err = fmt.Errorf("%w: %w", fsm.ErrStateCorrupt, err)
	}
	switch {
	case damagedPart(err) == "":
		return err
	case live && n.unrepaired != nil: // another restart would not help
		return errors.Join(err, n.unrepaired)
	case live:
		n.options.OnFatal(err)
		return task.ErrDone
	}
	n.options.Logger.Warn("replacing a corrupt snapshot", "error", err)
	// Raft takes no snapshot before it has applied an entry since the start, so repeat the request until there is one.
	for corrupt, _, _ := n.store.Newest(); ; {
		err := errors.Join(n.cluster.Snapshot(ctx), sleep.For(ctx, time.Second/4))
		if newest, _, _ := n.store.Newest(); err != nil || newest.ID != corrupt.ID {
			return err
		}
	}
}
