// Package memnode provides an in-memory node for tests of the HTTP API and its clients. It runs the real state machine
// on an in-memory file system. Proposals are applied immediately without Raft, as if on the leader of a single-node
// cluster. Package httpapi serves it, and tests embed a Node to inject delays and failures.
//
// TestContract in server/node runs the same checks on this node and a real one. Unlike a real node, it fires timers only
// in FireTimers, and neither rebuilds projections nor wipes files after an erasure.
package memnode

import (
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"golang.org/x/mod/sumdb/note"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/access"
	eventlog "cairn/log"
	"cairn/proof"
	"cairn/snapshot"
)

// ID is the node ID, and Server is its Raft server ID.
const (
	ID     = "node-1"
	Server = "node-1~5f3a01bc"
)

// Node is an in-memory node. It is safe for concurrent use.
type Node struct {
	Machine   *fsm.Machine
	Snapshots *snapshot.Store

	Now     func() int64 // clock for event timestamps, in Unix nanoseconds; set it before the first append
	Applied func()       // called after each entry is applied; set it before the first append

	Paused atomic.Bool // while set, new projections and schemas are not activated

	operator *access.Operator
	key      ed25519.PrivateKey

	mu    sync.Mutex // held while an entry is applied
	index uint64     // Raft index of the last applied entry; guarded by mu

	dispatching sync.Mutex // held while consumer group events are being leased

	ending   chan struct{}
	end      sync.Once
	enforces sync.WaitGroup
}

// Open creates a node with an uninitialized log. Call GiveBirth to initialize it.
func Open(fs vfs.FS) (*Node, error) {
	if err := errors.Join(snapshot.MakeDir(fs, "logs", 0o755), snapshot.CreateImages(fs, "logs/main")); err != nil {
		return nil, err
	}
	return reopen(fs)
}

// reopen opens a node from the existing data in fs.
func reopen(fs vfs.FS) (*Node, error) {
	images, err := snapshot.OpenImages(fs, "logs/main", "raft/snapshots")
	if err != nil {
		return nil, err
	}
	n := &Node{
		Now: func() int64 { return time.Now().UnixNano() }, Applied: func() {},
		key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), ending: make(chan struct{}),
	}
	if n.operator, err = access.NewOperator([]byte("the secret of the cluster")); err != nil {
		return nil, err
	}
	logger := slog.New(slog.DiscardHandler)
	n.Snapshots, err = snapshot.NewStore(snapshot.StoreOptions{
		FS: fs, Dir: "raft/snapshots", Images: images, Logger: logger,
		VerifySegment: func(path string) (string, error) {
			info, err := eventlog.VerifySegment(fs, path)
			return hex.EncodeToString(info.Hash[:]), err
		},
	})
	if err != nil {
		return nil, err
	}
	n.Machine, err = fsm.Open(fsm.Options{FS: fs, Images: images, Logger: logger, StreamCacheBytes: 8 << 20})
	if err == nil {
		n.index, _ = n.Machine.Applied()
		err = n.Machine.Cut()
	}
	return n, err
}

// Restored simulates restoring a backup: it returns a node whose new log continues n's log after position. Up to that
// position, n must have only appended events.
func (n *Node) Restored(logID string, position uint64) (*Node, error) {
	fs := vfs.NewMem()
	from := n.Machine.LogID()
	next, err := Open(fs)
	if err != nil {
		return nil, err
	}
	if err := next.GiveBirth(from); err != nil {
		return nil, err
	}

	next.Paused.Store(true) // the copied events already record which projections were activated
	last := next.Add(n.All()[1:position]...)
	err = next.Machine.Recover(&raft.Log{Index: next.index + 1, Term: 1}, n.Now(), event.LogRestored{LogID: logID, From: from, Position: last})
	if err = errors.Join(err, next.Close()); err != nil {
		return nil, err
	}
	return reopen(fs) // reopening loads the new log's ancestry
}

// Close shuts down the node. It waits for open views to be closed.
func (n *Node) Close() error {
	n.end.Do(func() { close(n.ending) })
	n.enforces.Wait()
	return n.Machine.Close()
}

// GiveBirth initializes the log by appending the log-created event.
func (n *Node) GiveBirth(logID string) error { return n.GiveBirthAt(logID, event.ClusterVersionNewest) }

// GiveBirthAt initializes the log with the given cluster version.
func (n *Node) GiveBirthAt(logID string, version uint32) error {
	c, err := event.SystemCommand(event.StreamLog, event.TypeLogCreated,
		event.LogCreated{LogID: logID, SegmentSize: 64 << 20, ClusterVersion: version})
	if err == nil {
		_, err = n.Apply(1, c)
	}
	return err
}

// Apply applies commands as one Raft entry and returns their outcomes.
func (n *Node) Apply(at int64, commands ...event.Command) ([]event.Outcome, error) {
	encoded := make([][]byte, len(commands))
	for i := range commands {
		encoded[i] = event.EncodeCommand(nil, &commands[i])
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.index++
	defer n.Applied()
	switch answer := n.Machine.Apply(&raft.Log{Index: n.index, Term: 1, Data: event.EncodeEntry(nil, at, encoded)}).(type) {
	case []event.Outcome:
		return answer, nil
	case error:
		return nil, answer
	}
	return nil, cluster.ErrClosed
}

// Add appends each event in its own entry and returns the last position. Timestamps default to n.Now. Add bypasses the
// leader's validation.
func (n *Node) Add(events ...event.Event) uint64 {
	for _, e := range events {
		if e.Time == 0 {
			e.Time = n.Now()
		}
		if e.Data == nil {
			e.Data = []byte("null")
		}
		a := event.Append{Events: []event.Event{e}, Settles: e.Settles}
		kind := event.KindAppend
		if event.IsSystem(e.Stream) {
			kind = event.KindSystem
		}
		if n.Machine.Access().Required() {
			a.ByNumber = event.ByOperator
		}
		out, err := n.Apply(e.Time, event.Command{Kind: kind, Seed: event.NewSeed(), Append: a})
		if err != nil {
			panic(err)
		}
		if !out[0].OK() {
			panic(errors.New(out[0].Reason))
		}
	}
	_, position := n.Machine.Applied()
	return position
}

// All returns the events of the log.
func (n *Node) All() (events []event.Event) {
	n.mu.Lock() // a consumer group's state can show an entry before its events are visible
	v := n.Machine.View(0)
	n.mu.Unlock()
	defer v.Close()
	c, err := v.Select(fsm.Selection{})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	for c.Next() {
		e := *c.Event()
		e.Data = append([]byte(nil), e.Data...)
		e.Meta = append([]byte(nil), e.Meta...)
		e.Tags = append([]string(nil), e.Tags...)
		events = append(events, e)
	}
	if c.Err() != nil {
		panic(c.Err())
	}
	return events
}

// Propose validates and applies one append.
func (n *Node) Propose(ctx context.Context, a *event.Append) (event.Outcome, error) {
	outcomes, err := n.ProposeAll(ctx, []*event.Append{a}, event.KindAppend)
	if err != nil {
		return event.Outcome{}, err
	}
	return outcomes[0], nil
}

// ProposeAll validates several appends and applies them in one entry. Like a real node, it retries those whose schemas
// changed after their validation.
func (n *Node) ProposeAll(ctx context.Context, appends []*event.Append, link event.CommandKind) ([]event.Outcome, error) {
	outcomes := make([]event.Outcome, len(appends))
	var commands []event.Command
	var places []int // index in appends of each command
	for i, a := range appends {
		if link == event.KindDependent && i > len(commands) { // an earlier append in the batch was rejected
			outcomes[i].Code = event.NotAttempted
			continue
		}
		refused, err := n.Machine.Check(a)
		if refused == nil && err == nil {
			_, refused, err = n.Machine.Precheck(ctx, a)
		}
		if err != nil {
			return nil, err
		}
		if refused != nil {
			outcomes[i] = *refused
			continue
		}
		c := event.Command{Kind: event.KindAppend, Seed: event.NewSeed(), Append: *a}
		if len(commands) > 0 {
			c.Kind = link
		}
		commands = append(commands, c)
		places = append(places, i)
	}
	if len(commands) == 0 {
		return outcomes, nil
	}
	decided, err := n.Apply(n.Now(), commands...)
	var stale []*event.Append
	for k, o := range decided {
		outcomes[places[k]] = o
		if o.Code == event.SchemaChanged {
			stale = append(stale, appends[places[k]])
		}
	}
	if len(stale) == 0 {
		return outcomes, err
	}
	retried, err := n.ProposeAll(ctx, stale, link)
	for k, o := range retried {
		outcomes[slices.Index(appends, stale[k])] = o
	}
	return outcomes, err
}

// ProposeSystem applies a system command, and activates any projection or schema that it defines in the background.
func (n *Node) ProposeSystem(_ context.Context, c event.Command) (event.Outcome, error) {
	outcomes, err := n.Apply(n.Now(), c)
	if err != nil {
		return event.Outcome{}, err
	}
	n.enforces.Go(n.Enforce)
	return outcomes[0], nil
}

// The following methods behave like the leader of a healthy single-node cluster.

func (n *Node) Chains() bool                 { return true }
func (n *Node) LogTime() int64               { return n.Now() }
func (n *Node) Ready() error                 { return nil }
func (n *Node) Superseded() error            { return nil }
func (n *Node) Established() error           { return nil }
func (n *Node) Alone() bool                  { return false }
func (n *Node) Leaderless() time.Duration    { return 0 }
func (n *Node) BehindFor() time.Duration     { return 0 }
func (n *Node) Leader() (server, url string) { return Server, "" }

// ReadIndex waits for the entry that is being applied, as a real node does.
func (n *Node) ReadIndex(context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return nil
}

// Status describes the cluster.
func (n *Node) Status(context.Context) cluster.Status {
	return cluster.Status{Log: n.Machine.LogID(), Leader: Server, Term: 1, Size: 1, ClusterVersion: n.Machine.ClusterVersion()}
}

// Transfer, Remove, Resize and Upgrade change nothing.
func (n *Node) Transfer(context.Context, string) error         { return nil }
func (n *Node) Remove(context.Context, string) (string, error) { return "", cluster.ErrUnknownMember }
func (n *Node) Resize(context.Context, int) error              { return nil }
func (n *Node) Upgrade(context.Context, bool) error            { return nil }

// Snapshot takes a snapshot of all that is applied.
func (n *Node) Snapshot(context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	taken, err := n.Machine.Snapshot()
	if err != nil {
		return err
	}
	defer taken.Release()
	members := raft.Configuration{Servers: []raft.Server{{ID: Server, Address: Server}}}
	sink, err := n.Snapshots.Create(1, n.index, 1, members, 1, nil)
	if err != nil {
		return err
	}
	if err := taken.Persist(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Operator returns the signer and verifier of operator tokens for the test cluster secret.
func (n *Node) Operator() (*access.Operator, error) { return n.operator, nil }

// Head returns the signed head of the Merkle tree over the first size events, or over all events if size is 0.
func (n *Node) Head(_ context.Context, size uint64) ([]byte, error) {
	v := n.Machine.View(0)
	defer v.Close()
	if size == 0 {
		size = v.Position()
	}
	root, err := v.Root(size)
	if err != nil {
		return nil, err
	}
	signed, err := n.Attest(proof.Head{Log: v.LogID(), Size: size, Root: [32]byte(root)}.Text())
	return []byte(signed), err
}

// Keys returns the node's public signing key.
func (n *Node) Keys(context.Context) (api.Keys, error) {
	log := n.Machine.LogID()
	key, err := proof.VerifierKey(log, n.key.Public().(ed25519.PublicKey))
	return api.Keys{Log: log, Origin: proof.Origin(log), Keys: []api.NodeKey{{Node: ID, Server: Server, Key: key}}}, err
}

// Attest signs text with the node's key.
func (n *Node) Attest(text string) (string, error) {
	signer, err := proof.NewSigner(n.Machine.LogID(), n.key)
	if err != nil {
		return "", fmt.Errorf("make a signer: %w", err)
	}
	signed, err := note.Sign(&note.Note{Text: text}, signer)
	return string(signed), err
}

// LocalProgress reports erased payloads as hidden from readers but not yet removed from the files.
func (n *Node) LocalProgress(position uint64) api.ErasureNode {
	_, applied := n.Machine.Applied()
	return api.ErasureNode{Node: ID, Hidden: applied >= position}
}

// PeerProgress returns nil, because there are no other nodes.
func (n *Node) PeerProgress(context.Context, string) []api.ErasureNode { return nil }
