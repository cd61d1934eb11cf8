package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"cairn/client"
	"cairn/cluster"
	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/feature/offline"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/nodeid"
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

	peerPatience = 30 * time.Second // how long a repair waits for other nodes, which may be starting too
)

// RestartError is a fatal error or a failed start that the next start will try to repair.
type RestartError struct{ error }

func (e *RestartError) Unwrap() error { return e.error }

// ErrNoQuorum is the cause of a *RestartError if the node must rejoin, but cannot yet.
var ErrNoQuorum = errors.New("the other nodes have not confirmed a quorum")

var errNoPeer = errors.New("-join leads to no node")

// RejoinError is returned by Start if the data cannot be repaired, but the other nodes have a quorum without this one.
// The caller should move the data aside and start the node again. Node is "" if a generated node ID was lost with the data.
type RejoinError struct{ Node string }

func (e *RejoinError) Error() string {
	return "the data directory is corrupt, so " + cmp.Or(e.Node, "this node") + " must download everything from the other nodes"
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
	b, _ := json.Marshal(offline.AddressBook{Node: n.ID(), Log: n.machine.LogID(), Peers: peers}) // strings cannot fail to encode
	err := n.note(offline.AddressFile).Save(b)
	if err == nil {
		n.addresses = peers
	}
	return err
}

// damagedPart returns the part that err reports as corrupt, or "".
func damagedPart(err error) string {
	var log *eventlog.CorruptError
	var file *snapshot.CorruptError
	var start *storage.StartError
	switch {
	case errors.As(err, &log):
		return filepath.Base(log.File)
	case errors.Is(err, fsm.ErrStateCorrupt), pebble.IsCorruptionError(err):
		return partState
	case errors.As(err, &file) && strings.HasSuffix(file.File, ".seg"):
		return filepath.Base(file.File)
	case file != nil, errors.As(err, new(*datadir.DamageError)), errors.As(err, new(*datadir.MissingPartError)), errors.As(err, &start) && start.Rejoin():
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

// repairMetadata restores the small files that can be derived or have a copy. That needs no other node.
func (n *Node) repairMetadata(context.Context) error {
	return offline.RepairMetadata(n.options.FS, n.options.Dir, n.repaired)
}

// repairNoted performs a scheduled repair. The start continues if that fails, because the node may not need the data.
func (n *Node) repairNoted(ctx context.Context) error {
	if _, err := n.options.FS.Stat(n.note(damagedFile).Path); err == nil {
		n.serveDuringRepair()
	}
	b, err := n.note(damagedFile).Load()
	if err != nil || b == nil {
		return nil //nolint:nilerror // openData explains why the directory is unreadable
	}
	part, cause, _ := strings.Cut(string(b), "\n")
	n.damaged = part
	if part == partOther { // the node rejoins only if this start finds the damage too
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
	return n.askPeers(ctx, peerPatience, n.note("keys.json").Path, func(_ *offline.AddressBook, peer *client.Files) (bool, error) {
		_, err := offline.Repair(ctx, offline.RepairOptions{FS: o.FS, Dir: o.Dir, From: []offline.Peer{peer}})
		return err == nil, err
	})
}

// rejoin returns a *RejoinError if the other nodes have a quorum, and a *RestartError if they may have one later. It ignores
// the stored keys, because the emptied node will have only the configured secret.
func (n *Node) rejoin(ctx context.Context, patience time.Duration) error {
	err := n.askPeers(ctx, patience, "", func(book *offline.AddressBook, peer *client.Files) (bool, error) {
		if _, err := peer.Log(ctx); err != nil { // a linearizable read proves the quorum
			return false, &RestartError{fmt.Errorf("%w: %v", ErrNoQuorum, err)}
		}
		return true, &RejoinError{book.Node}
	})
	if errors.Is(err, errNoPeer) {
		return &RestartError{fmt.Errorf("%w: %v", ErrNoQuorum, err)}
	}
	return err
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
	dialer, _, err := n.dialerWithKeys(log, "")
	return dialer, err
}

// dialerWithKeys is like dialerOf, but prefers the active key in keyFile, because during a rotation the peers may not have the
// configured secret yet.
func (n *Node) dialerWithKeys(log, keyFile string) (wire.Dialer, *wire.Keys, error) {
	c := n.options.Cluster
	if c.Network != nil {
		return nil, nil, errors.New("a simulated network can be used only by the running cluster")
	}
	keys, err := wire.OpenKeys(keyFile, c.Secret)
	if err != nil { // the file may be damaged too
		if keys, err = wire.OpenKeys("", c.Secret); err != nil {
			return nil, nil, err
		}
	}
	dialer, err := wire.NewDialer(wire.Options{
		Keys:         keys,
		Certificates: c.Certificates,
		LogID:        func() string { return log },
		Logger:       n.options.Logger,
	})
	return dialer, keys, err
}

// survivingBook returns the address book, with the IDs from the most reliable files that are intact. Peers is nil if the
// stored book is lost.
func (n *Node) survivingBook() (book offline.AddressBook) {
	o, d := n.options, n.dir
	if b, err := n.note(offline.AddressFile).Load(); err != nil || json.Unmarshal(b, &book) != nil {
		book = offline.AddressBook{Node: o.ID}
	}
	if d == nil {
		var err error
		if d, _, err = datadir.Inspect(o.FS, o.Dir, fsm.SupportedVersion); err != nil {
			return book
		}
		defer d.Close()
	}
	// After a restore or recovery, the book and the file beside the directory name the old log until the node is ready.
	beside, _ := d.Former()
	book.Log = cmp.Or(d.LogID(), lastSegmentLog(o.FS, d), book.Log, beside)
	book.Node = cmp.Or(nodeid.Of(d.Server()), book.Node)
	return book
}

// lastSegmentLog returns the log ID in the last segment's header, or "" if that is unreadable. Earlier segments may belong
// to an ancestor of the log.
func lastSegmentLog(fs vfs.FS, d *datadir.Dir) (id string) {
	names, _ := iofs.Glob(os.DirFS(d.Log()), "gen-*/log/*.seg") // the pattern is valid
	if len(names) > 0 {
		_ = eventlog.Dump(fs, fs.PathJoin(d.Log(), slices.Max(names)), func(p eventlog.Piece) error {
			if p.Header != nil {
				id = uuid.UUID(p.Header.LogID).String()
			}
			return iofs.SkipAll
		})
	}
	return id
}

// askPeers calls ask for the other nodes of this log in turn, until it reports that it is done or time runs out. It finds them
// through -join and in the address book, because either may be missing or outdated.
func (n *Node) askPeers(ctx context.Context, patience time.Duration, keyFile string, ask func(*offline.AddressBook, *client.Files) (done bool, err error)) error {
	book, c := n.survivingBook(), n.options.Cluster
	if book.Log == "" { // the handshake would accept any cluster
		return errors.New("no intact file identifies this node's cluster")
	}
	dialer, keys, err := n.dialerWithKeys(book.Log, keyFile)
	if err != nil {
		return err
	}
	expectsPeers := book.Peers == nil && len(c.Join) > 0 && c.Expect != 1 // a single node may name itself in -join
	n.serveDuringRepair()
	for begun := time.Now(); ; {
		servers, err := membership.Discover(ctx, &membership.Config{Join: c.Join, Keys: keys, Logger: n.options.Logger}, book.Log)
		servers = slices.DeleteFunc(servers, func(s raft.Server) bool { return nodeid.Of(string(s.ID)) == book.Node })
		for id, address := range book.Peers {
			if s := (raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(address)}); !slices.Contains(servers, s) {
				servers = append(servers, s)
			}
		}
		if expectsPeers = expectsPeers || len(servers) > 0; !expectsPeers {
			return errors.New("no other node is known")
		}
		err = errors.Join(fmt.Errorf("%w of log %s", errNoPeer, book.Log), err)
		for _, s := range servers {
			dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
				return dialer.Dial(ctx, string(s.Address), string(s.ID))
			}
			var peer *client.Files
			done := false
			if peer, err = client.NewFiles("http://"+string(s.Address), &http.Transport{DialContext: dial, DisableKeepAlives: true}); err == nil {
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
