package cluster

import (
	"errors"
	"io"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/snapshot"
)

// contractTerm is the term of every snapshot in the contract tests.
const contractTerm = 3

func contractServers() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{ID: "node-1", Address: "address-1"}}}
}

func (n *contractNode) create(index uint64) raft.SnapshotSink {
	n.t.Helper()
	sink, err := n.snaps.Create(1, index, contractTerm, contractServers(), 1, nil)
	n.must("create a snapshot", err)
	n.t.Cleanup(func() { n.must("cancel the snapshot", sink.Cancel()) })
	return sink
}

func (n *contractNode) freeze() raft.FSMSnapshot {
	n.t.Helper()
	frozen, err := n.sm.Snapshot()
	n.must("freeze the state", err)
	n.t.Cleanup(frozen.Release)
	return frozen
}

// persist writes a frozen state as the snapshot up to a Raft index, and returns the open sink.
func (n *contractNode) persist(frozen raft.FSMSnapshot, index uint64) raft.SnapshotSink {
	n.t.Helper()
	sink := n.create(index)
	n.must("write the snapshot", frozen.Persist(sink))
	return sink
}

// take takes a snapshot up to a Raft index, and returns its ID.
func (n *contractNode) take(index uint64) string {
	n.t.Helper()
	sink := n.persist(n.freeze(), index)
	n.must("close the snapshot", sink.Close())
	return sink.ID()
}

// newest returns the listed snapshot, or an empty one.
func (n *contractNode) newest() *raft.SnapshotMeta {
	n.t.Helper()
	list, err := n.snaps.List()
	if err != nil || len(list) > 1 {
		n.t.Fatalf("got %d snapshots and error %v, want at most the newest", len(list), err)
	}
	if len(list) == 0 {
		return &raft.SnapshotMeta{}
	}
	return list[0]
}

// read returns the newest snapshot.
func (n *contractNode) read() (*raft.SnapshotMeta, []byte) {
	n.t.Helper()
	meta, source, err := n.snaps.Open(n.newest().ID)
	n.must("open the snapshot", err)
	stream, err := io.ReadAll(source)
	n.must("read the snapshot", errors.Join(err, source.Close()))
	return meta, stream
}

// receive writes the leader's newest snapshot, and returns the open sink.
func (n *contractNode) receive(leader *contractNode) raft.SnapshotSink {
	n.t.Helper()
	meta, stream := leader.read()
	sink := n.create(meta.Index)
	_, _ = sink.Write(stream) // Close returns the error too
	return sink
}

// install receives and restores the leader's newest snapshot, and returns its ID on this node.
func (n *contractNode) install(leader *contractNode) string {
	n.t.Helper()
	sink := n.receive(leader)
	n.must("close the snapshot", sink.Close())
	n.must("restore the snapshot", n.restore(sink.ID()))
	return sink.ID()
}

// expectNewest checks which snapshot is listed, and that another one is not available. An empty ID means none.
func (n *contractNode) expectNewest(want, unavailable string) {
	n.t.Helper()
	if got := n.newest().ID; got != want {
		n.t.Fatalf("snapshot %q is listed, want %q", got, want)
	}
	if _, source, err := n.snaps.Open(unavailable); err == nil {
		n.must("close the snapshot", source.Close())
		n.t.Errorf("snapshot %s was opened, want an error", unavailable)
	}
	if _, err := n.snaps.CommandIndex(unavailable); err == nil {
		n.t.Errorf("snapshot %s has a command index, want an error", unavailable)
	}
}

func (n *contractNode) expectSuperseded(sink raft.SnapshotSink, by string) {
	n.t.Helper()
	if err := sink.Close(); !errors.Is(err, snapshot.ErrSuperseded) {
		n.t.Errorf("closing the snapshot returned %v, want snapshot.ErrSuperseded", err)
	}
	n.expectNewest(by, sink.ID())
}

func TestContract_SnapshotStore(t *testing.T) {
	checkNodeRules(t, []nodeRule{
		{"a snapshot exists only after Close", func(t *testing.T, open func() *contractNode) {
			leader, follower := open().fill(contractLog, "a"), open()
			check := func(n *contractNode, sink raft.SnapshotSink) {
				n.expectNewest("", sink.ID())
				n.must("close the snapshot", sink.Close())
				n.must("close it again", sink.Close())
				n.must("cancel it after Close", sink.Cancel())
				if _, err := sink.Write([]byte("x")); err == nil {
					t.Error("a closed snapshot accepted more data, want an error")
				}
				n.expectNewest(sink.ID(), "")
			}
			check(leader, leader.persist(leader.freeze(), 2))
			check(follower, follower.receive(leader))
		}},
		{"a cancelled snapshot leaves the previous one", func(t *testing.T, open func() *contractNode) {
			leader, n := open().fill(contractLog, "a", "b"), open().fill(contractLog)
			leader.take(3)
			previous := n.take(1)
			n.add("a")
			for _, sink := range []raft.SnapshotSink{n.persist(n.freeze(), 2), n.receive(leader)} {
				n.must("cancel the snapshot", sink.Cancel())
				if sink.Close() == nil {
					t.Error("a cancelled snapshot was closed, want an error")
				}
				n.expectNewest(previous, sink.ID())
			}
		}},
		{"a stream must be complete", func(t *testing.T, open func() *contractNode) {
			leader, n := open().fill(contractLog, "a"), open()
			leader.take(2)
			_, stream := leader.read()
			for _, damaged := range [][]byte{nil, stream[:len(stream)-1], append(stream, 'x')} {
				sink := n.create(2)
				_, _ = sink.Write(damaged) // Close returns the error too
				if sink.Close() == nil {
					t.Errorf("%d bytes of a stream of %d were stored, want an error", len(damaged), len(stream))
				}
				n.expectNewest("", sink.ID())
			}
		}},
		{"only version 1 is stored", func(t *testing.T, open func() *contractNode) {
			if _, err := open().snaps.Create(0, 2, contractTerm, contractServers(), 1, nil); err == nil {
				t.Error("a snapshot of version 0 was created, want an error")
			}
		}},
		{"the metadata describes the snapshot", func(t *testing.T, open func() *contractNode) {
			leader, follower := open().fill(contractLog, "a"), open()
			ids := map[*contractNode]string{leader: leader.take(5)} // entries 3 to 5 are Raft's own
			ids[follower] = follower.install(leader)
			for n, id := range ids {
				n.newest().Configuration.Servers[0].ID = "changed by the caller of List"
				opened, stream := n.read()
				want := &raft.SnapshotMeta{
					Version: 1, ID: id, Index: 5, Term: contractTerm, Configuration: contractServers(), ConfigurationIndex: 1, Size: int64(len(stream)),
				}
				if !reflect.DeepEqual(opened, want) {
					t.Errorf("Open returned %+v, want %+v", opened, want)
				}
				opened.Configuration.Servers[0].ID = "changed by the caller of Open"
				if listed := n.newest(); !reflect.DeepEqual(listed, want) {
					t.Errorf("List returned %+v, want %+v", listed, want)
				}
				if index, term, ok := snapshot.LastEntry(id); !ok || index != 5 || term != contractTerm {
					t.Errorf("the ID %s names index %d and term %d, want 5 and %d", id, index, term, contractTerm)
				}
				if got, err := n.snaps.CommandIndex(id); got != 2 || err != nil {
					t.Errorf("got command index %d and error %v, want 2", got, err)
				}
			}
		}},
		{"only the newest snapshot opens, but an open one stays readable", func(t *testing.T, open func() *contractNode) {
			n := open().fill(contractLog, "a")
			old := n.take(2)
			meta, source, err := n.snaps.Open(old)
			n.must("open the snapshot", err)
			n.expectNewest(n.take(2), old)
			size, err := io.Copy(io.Discard, source)
			if err := errors.Join(err, source.Close()); size != meta.Size || err != nil {
				t.Errorf("read %d bytes of the old snapshot with error %v, want %d", size, err, meta.Size)
			}
		}},
		{"a later snapshot supersedes an unfinished one", func(t *testing.T, open func() *contractNode) {
			n := open().fill(contractLog, "a")
			sink := n.persist(n.freeze(), 2)
			n.expectSuperseded(sink, n.add("b").take(3))
		}},
		{"a received snapshot supersedes those of the old state, whatever their index", func(t *testing.T, open func() *contractNode) {
			leader := open().fill(contractLog, "a", "b")
			leader.take(3)
			for _, restored := range []bool{false, true} {
				n := open().fill(contractLog)
				n.take(8)
				unfinished := n.persist(n.add("a").freeze(), 9)
				received := n.receive(leader)
				n.must("close the received snapshot", received.Close())
				if restored {
					n.must("restore the snapshot", n.restore(received.ID()))
				}
				n.expectSuperseded(unfinished, received.ID())
				if restored {
					n.expectNewest(n.take(3), received.ID())
				}
			}
		}},
		{"an unfit snapshot is rejected, and the node continues", func(t *testing.T, open func() *contractNode) {
			for _, unfit := range unfitSnapshots {
				leader, n := open().fill(unfit.logID, unfit.ids...), open().fill(contractLog, "a", "b")
				leader.take(9)
				previous := n.take(3)
				sink := n.receive(leader)
				if sink.Close() == nil {
					t.Fatalf("a snapshot %s was stored, want an error", unfit.name)
				}
				n.expectNewest(previous, sink.ID())
				n.add("c").take(4)
			}
		}},
		{"a snapshot is rejected if the node overtakes it before Close", func(t *testing.T, open func() *contractNode) {
			leader, n := open().fill(contractLog, "a"), open().fill(contractLog, "a")
			leader.take(2)
			sink := n.receive(leader)
			n.decide(n.birth(3, contractLog), event.Outcome{Code: event.Duplicate, First: 1, Last: 1})
			if sink.Close() == nil {
				t.Error("a snapshot as of index 2 was stored after index 3 was applied, want an error")
			}
			n.expectNewest("", sink.ID())
		}},
	})
}
