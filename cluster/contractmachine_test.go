package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/event"
	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// The contract tests run each rule against a fake and against the component that it replaces. If a test of this package
// needs more behaviour from a fake, add the rule here first.

// Two log IDs.
const (
	contractLog      = "0190a5b6-7c00-7000-8000-000000000001"
	otherContractLog = "0190a5b6-7c00-7000-8000-000000000002"
)

// contractNode is a state machine with its snapshot store. Its methods do what Raft would do.
type contractNode struct {
	t     *testing.T
	sm    StateMachine
	snaps storage.Snapshots
	// uncheck makes the store accept every received snapshot, so that a test reaches the machine's own checks.
	uncheck func()
}

// nodeRule is a rule for state machines or snapshot stores. Each call of open returns a new, empty node.
type nodeRule struct {
	rule  string
	check func(t *testing.T, open func() *contractNode)
}

func checkNodeRules(t *testing.T, rules []nodeRule) {
	for kind, open := range map[string]func(*testing.T) *contractNode{"fake": openFakeNode, "real": openRealNode} {
		for _, c := range rules {
			t.Run(kind+"/"+c.rule, func(t *testing.T) {
				c.check(t, func() *contractNode {
					n := open(t)
					n.must("cut the log", n.sm.Cut())
					return n
				})
			})
		}
	}
}

func openFakeNode(t *testing.T) *contractNode {
	snaps := newSnapshots()
	return &contractNode{t: t, sm: snaps.machine, snaps: snaps, uncheck: func() { snaps.unchecked = true }}
}

// openRealNode connects the machine and the store like package node. That package also rejects a snapshot as soon as it
// has the manifest, but the rules allow a rejection at any time up to Close.
func openRealNode(t *testing.T) *contractNode {
	checked := true
	n := &contractNode{t: t, uncheck: func() { checked = false }}
	fs := vfs.NewMem()
	n.must("create the log's directory", errors.Join(fs.MkdirAll("logs", 0o755), snapshot.CreateImages(fs, "logs/main")))
	images, err := snapshot.OpenImages(fs, "logs/main", "snapshots")
	n.must("open the log's directory", err)
	machine, err := fsm.Open(fsm.Options{FS: fs, Images: images, CacheBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	n.must("open the machine", err)
	t.Cleanup(func() { n.must("close the machine", machine.Close()) })

	store, err := snapshot.NewStore(snapshot.StoreOptions{
		FS: fs, Dir: "snapshots", Images: images,
		VerifySegment: func(path string) (string, error) {
			info, err := eventlog.VerifySegment(fs, path)
			return hex.EncodeToString(info.Hash[:]), err
		},
		CheckStaged: func(m *snapshot.Manifest) error {
			if !checked {
				return nil
			}
			return machine.CheckStaged(m)
		},
	})
	n.must("open the snapshot store", err)
	n.sm, n.snaps = machine, realSnapshots{store}
	return n
}

// realSnapshots adapts snapshot.Store to storage.Snapshots.
type realSnapshots struct{ *snapshot.Store }

func (s realSnapshots) CommandIndex(id string) (uint64, error) {
	meta, manifest, err := s.Newest()
	if err != nil || meta == nil || meta.ID != id {
		return 0, errors.Join(err, errors.New("it is not the newest snapshot"))
	}
	return manifest.Index, nil
}

func (n *contractNode) must(action string, err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatalf("%s: got the error %v, want none", action, err)
	}
}

// contractEntry returns a Raft entry with one command.
func contractEntry(index uint64, c event.Command) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Data: event.EncodeEntry(nil, int64(index), [][]byte{event.EncodeCommand(nil, &c)})}
}

// contractAppend returns a Raft entry that appends one event.
func contractAppend(index uint64, id string) *raft.Log {
	return contractEntry(index, event.Command{Kind: event.KindAppend, Append: *one(id)})
}

// birth returns a Raft entry that creates a log. Its event has the same ID in every log.
func (n *contractNode) birth(index uint64, logID string) *raft.Log {
	n.t.Helper()
	c, err := event.SystemCommand(event.StreamLog, event.TypeLogCreated,
		event.LogCreated{LogID: logID, SegmentSize: 1 << 16, ClusterVersion: event.ClusterVersionNewest})
	n.must("encode the first event", err)
	c.Append.Events[0].ID = "birth"
	return contractEntry(index, c)
}

// decide applies an entry with one command, and checks the outcome's code and positions.
func (n *contractNode) decide(entry *raft.Log, want event.Outcome) {
	n.t.Helper()
	response := n.sm.Apply(entry)
	outcomes, _ := response.([]event.Outcome)
	if len(outcomes) != 1 {
		n.t.Fatalf("entry %d: got the response %v, want one outcome", entry.Index, response)
	}
	got := event.Outcome{Code: outcomes[0].Code, First: outcomes[0].First, Last: outcomes[0].Last}
	if !reflect.DeepEqual(got, want) {
		n.t.Fatalf("entry %d: got the outcome %+v, want %+v", entry.Index, outcomes[0], want)
	}
}

// fill creates a log with entry 1, and then appends one event per entry.
func (n *contractNode) fill(logID string, ids ...string) *contractNode {
	n.t.Helper()
	n.decide(n.birth(1, logID), event.Outcome{Code: event.Accepted, First: 1, Last: 1})
	return n.add(ids...)
}

// add appends one event per entry.
func (n *contractNode) add(ids ...string) *contractNode {
	n.t.Helper()
	for _, id := range ids {
		index, position := n.sm.Applied()
		n.decide(contractAppend(index+1, id), event.Outcome{Code: event.Accepted, First: position + 1, Last: position + 1})
	}
	return n
}

func (n *contractNode) expectApplied(index, position uint64) {
	n.t.Helper()
	if gotIndex, gotPosition := n.sm.Applied(); gotIndex != index || gotPosition != position {
		n.t.Fatalf("applied index %d and position %d, want %d and %d", gotIndex, gotPosition, index, position)
	}
}

func (n *contractNode) expectDurable(index, position uint64) {
	n.t.Helper()
	if gotIndex, gotPosition := n.sm.Durable(); gotIndex != index || gotPosition != position {
		n.t.Fatalf("durable index %d and position %d, want %d and %d", gotIndex, gotPosition, index, position)
	}
}

// expectFailed checks that the machine applies nothing more, and takes no snapshot.
func (n *contractNode) expectFailed() {
	n.t.Helper()
	response := n.sm.Apply(contractAppend(100, "after the failure"))
	if _, failed := response.(error); !failed {
		n.t.Errorf("a failed machine responded to an entry with %v, want an error", response)
	}
	if _, err := n.sm.Snapshot(); err == nil {
		n.t.Error("a failed machine took a snapshot, want an error")
	}
}

// closeCounter counts the calls of Close.
type closeCounter struct {
	io.ReadCloser
	calls int
}

func (c *closeCounter) Close() error {
	c.calls++
	return c.ReadCloser.Close()
}

// restore passes a snapshot of the node's store to its machine.
func (n *contractNode) restore(id string) error {
	n.t.Helper()
	_, stream, err := n.snaps.Open(id)
	n.must("open the snapshot", err)
	source := &closeCounter{ReadCloser: stream}
	err = n.sm.Restore(source)
	if source.calls != 1 {
		n.t.Errorf("Restore closed the snapshot %d times, want once", source.calls)
	}
	return err
}

// unfitSnapshots are snapshots that must not replace a node with the events a and b of contractLog.
var unfitSnapshots = []struct {
	name  string
	logID string
	ids   []string
}{
	{"older than the applied state", contractLog, []string{"a"}},
	{"without an applied event", contractLog, []string{"a", "not b", "c"}},
	{"of another log", otherContractLog, []string{"x", "y", "z"}},
}

func TestContract_StateMachine(t *testing.T) {
	checkNodeRules(t, []nodeRule{
		{"a log is created once, and before any append", func(t *testing.T, open func() *contractNode) {
			n := open()
			n.decide(contractAppend(1, "early"), event.Outcome{Code: event.NotNow})
			n.expectApplied(1, 0)
			if id, version := n.sm.LogID(), n.sm.ClusterVersion(); id != "" || version != 0 {
				t.Errorf("got log %q and version %d before the log is created, want neither", id, version)
			}
			n.decide(n.birth(2, contractLog), event.Outcome{Code: event.Accepted, First: 1, Last: 1})
			n.decide(n.birth(3, otherContractLog), event.Outcome{Code: event.Duplicate, First: 1, Last: 1})
			n.expectApplied(3, 1)
			if id, version := n.sm.LogID(), n.sm.ClusterVersion(); id != contractLog || version != event.ClusterVersionNewest {
				t.Errorf("got log %q and version %d, want the first log and the newest version", id, version)
			}
		}},
		{"repeated entries and Raft's own get no response", func(t *testing.T, open func() *contractNode) {
			n := open().fill(contractLog, "a", "b")
			got := n.sm.ApplyBatch([]*raft.Log{
				contractAppend(2, "a"), contractAppend(3, "b"), contractAppend(6, "c"), {Index: 7, Term: 1, Type: raft.LogConfiguration},
			})
			if len(got) != 4 {
				t.Fatalf("got %d responses to 4 entries", len(got))
			}
			for i, want := range []bool{false, false, true, false} {
				if responded := got[i] != nil; responded != want {
					t.Errorf("response %d is %v, want one only to the new command", i, got[i])
				}
			}
			n.expectApplied(6, 4)
		}},
		{"an append without events is rejected", func(t *testing.T, open func() *contractNode) {
			n := open().fill(contractLog)
			n.decide(contractEntry(2, event.Command{Kind: event.KindAppend}), event.Outcome{Code: event.Refused})
			n.expectApplied(2, 1)
		}},
		{"a malformed entry stops the machine", func(t *testing.T, open func() *contractNode) {
			n := open().fill(contractLog, "a")
			for i, response := range n.sm.ApplyBatch([]*raft.Log{{Index: 3, Term: 1, Data: []byte("?")}, contractAppend(4, "b")}) {
				if _, failed := response.(error); !failed {
					t.Errorf("response %d is %v, want an error", i, response)
				}
			}
			n.expectFailed()
			n.expectApplied(2, 2)
		}},
		{"a snapshot makes the state durable as of its start", func(t *testing.T, open func() *contractNode) {
			n := open().fill(contractLog, "a")
			n.expectDurable(0, 0)
			frozen := n.freeze()
			n.add("b")
			sink := n.persist(frozen, 2)
			n.must("close the snapshot", sink.Close())
			n.expectDurable(2, 2)
			follower := open()
			follower.install(n)
			follower.expectApplied(2, 2)
		}},
		{"a restore replaces the state durably", func(t *testing.T, open func() *contractNode) {
			leader := open().fill(contractLog, "a")
			leader.decide(contractAppend(5, "b"), event.Outcome{Code: event.Accepted, First: 3, Last: 3})
			leader.take(7)
			for _, n := range []*contractNode{open(), open().fill(contractLog, "a")} {
				n.install(leader)
				n.install(leader) // an equal state is not an older one
				n.expectApplied(5, 3)
				n.expectDurable(5, 3)
				if got := n.sm.LogID(); got != contractLog {
					t.Errorf("got log %q, want the snapshot's", got)
				}
				if response := n.sm.Apply(contractAppend(5, "b")); response != nil {
					t.Errorf("got the response %v to an entry that the snapshot covers, want none", response)
				}
				n.add("c")
			}
		}},
		{"an unfit snapshot stops the machine", func(t *testing.T, open func() *contractNode) {
			for _, unfit := range unfitSnapshots {
				leader, n := open().fill(unfit.logID, unfit.ids...), open().fill(contractLog, "a", "b")
				leader.take(9)
				n.uncheck()
				sink := n.receive(leader)
				n.must("close the snapshot", sink.Close())
				if n.restore(sink.ID()) == nil {
					t.Fatalf("a snapshot %s was restored, want an error", unfit.name)
				}
				n.expectFailed()
				n.expectApplied(3, 3)
			}
		}},
		{"a snapshot with the same events must not be older, or of another log", func(t *testing.T, open func() *contractNode) {
			for logID, index := range map[string]uint64{contractLog: 2, otherContractLog: 4} {
				leader, n := open().fill(logID), open().fill(contractLog)
				leader.decide(contractAppend(index, "a"), event.Outcome{Code: event.Accepted, First: 2, Last: 2})
				n.decide(contractAppend(3, "a"), event.Outcome{Code: event.Accepted, First: 2, Last: 2})
				leader.take(9)
				n.uncheck()
				sink := n.receive(leader)
				n.must("close the snapshot", sink.Close())
				if n.restore(sink.ID()) == nil {
					t.Errorf("a snapshot of log %s as of index %d was restored, want an error", logID, index)
				}
			}
		}},
		{"a running machine restores only a newly received snapshot", func(t *testing.T, open func() *contractNode) {
			leader, follower := open().fill(contractLog, "a"), open()
			own := leader.take(2)
			installed := follower.install(leader)
			if follower.restore(installed) == nil {
				t.Error("a snapshot was restored twice, want an error")
			}
			if leader.restore(own) == nil {
				t.Error("a machine restored its own snapshot, want an error")
			}
		}},
		{"WaitIndex waits for a command or a restore", func(t *testing.T, open func() *contractNode) {
			leader, n := open().fill(contractLog, "a", "b", "c"), open().fill(contractLog)
			leader.take(4)
			cancelled, cancel := context.WithCancel(t.Context())
			cancel()
			n.must("wait for an applied index", n.sm.WaitIndex(cancelled, 1))
			n.sm.Apply(&raft.Log{Index: 2, Term: 1, Type: raft.LogConfiguration})
			if err := n.sm.WaitIndex(cancelled, 2); !errors.Is(err, context.Canceled) {
				t.Errorf("waiting for one of Raft's own entries returned %v, want the context's error", err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			for i, advance := range []func(){func() { n.add("a") }, func() { n.install(leader) }} {
				waited := make(chan error, 1)
				go func() { waited <- n.sm.WaitIndex(ctx, uint64(2+i)) }()
				advance()
				n.must("wait for the next index", <-waited)
			}
		}},
		{"only some system events are forwarded, or may use reserved space", func(t *testing.T, open func() *contractNode) {
			n := open()
			for _, c := range []struct {
				stream, typ        string
				forwarded, reserve bool
			}{
				{event.StreamLog, event.TypeLogCreated, false, true},
				{event.StreamLog, event.TypeClusterVersion, false, true},
				{event.StreamLog, event.TypeBackupMade, true, true},
				{event.StreamMembers, event.TypeMemberRemoved, false, true},
				{event.StreamMembers, event.TypeClusterSize, false, true},
				{event.StreamProjections, event.TypeProjectionDefined, true, false},
				{event.StreamProjections, event.TypeProjectionDeleted, true, true},
				{event.StreamProjections, "Unknown", false, false},
			} {
				if forwarded, reserve := n.sm.Own(&event.Event{Stream: c.stream, Type: c.typ}); forwarded != c.forwarded || reserve != c.reserve {
					t.Errorf("%s: got forwarded %t and reserve %t, want %t and %t", c.typ, forwarded, reserve, c.forwarded, c.reserve)
				}
			}
		}},
	})
}
