package membership

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// A new cluster starts at the newest cluster version that all bootstrapping nodes support. Its log records the number of those
// nodes unless it is the default.
func TestSize_Founding(t *testing.T) {
	const newest = newestClusterVersion
	for _, test := range []struct {
		founders []uint32 // the newest version that each founder knows; 0 = the founder is no longer in gossip
		version  uint32
		size     int
	}{
		{[]uint32{newest}, newest, 0},
		{[]uint32{newest, newest}, newest, 2},
		{[]uint32{newest, newest, newest}, newest, 0},
		{[]uint32{newest, newest, newest, newest, newest}, newest, 5},
		{[]uint32{newest, 2, newest, newest, newest}, 2, 0},
		{[]uint32{newest, newest, 0}, 2, 0},
		{[]uint32{newest + 1, newest + 1, newest + 1}, newest, 0},
	} {
		t.Run(fmt.Sprint(test.founders), func(t *testing.T) {
			m := bareMembership(t, &memberSM{}, &Config{NodeID: "a"})
			var first raft.Configuration
			for i, knows := range test.founders {
				id := string(rune('a' + i))
				first.Servers = append(first.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress("r" + id)})
				if p := (profile{ID: id, Raft: "r" + id, Forms: [2]uint32{1, knows}}); knows != 0 {
					m.roster.seen(id+"#", "", p.encode())
				}
			}
			r := startedRaft(t, 0)
			if err := r.BootstrapCluster(first).Error(); err != nil {
				t.Fatal(err)
			}
			m.deps.Raft = func() *Raft { return r }
			m.bootstrap.promise = &promise{LogID: "promised"} // the node has promised this log ID but not yet stored it
			if log, version, size := m.Founding(); log != "promised" || version != test.version || size != test.size {
				t.Errorf("log %q, version %d, size %d, want %d, %d", log, version, size, test.version, test.size)
			}
		})
	}
}

// A cluster of five that was formed under an earlier version still has the size five after an
// upgrade.
func TestSize_RecordedByUpgrade(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	var nodes []*member
	var join []string
	for _, id := range []string{"a", "b", "c", "d", "e"} {
		n := startMember(t, board, memberOptions{id: id, expect: 5, join: join, born: newestClusterVersion - 1})
		nodes, join = append(nodes, n), append(join, n.seeds()...)
	}
	eventually.True(t, "its size in the log", func() bool {
		for _, n := range nodes {
			if n.state.Size() != 5 || n.state.ClusterVersion() != newestClusterVersion {
				return false
			}
		}
		return oneCluster(nodes)
	})
}

// A resize is not overwritten when the leader concurrently records the existing size.
func TestSize_ResizeWhileRecording(t *testing.T) {
	state := &memberSM{version: newestClusterVersion}
	m := bareMembership(t, state, &Config{NodeID: "a"})
	var five raft.Configuration
	for _, id := range []string{"a", "b", "c", "d", "e"} {
		five.Servers = append(five.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress("r" + id)})
	}
	r := startedRaft(t, 0)
	if err := r.BootstrapCluster(five).Error(); err != nil {
		t.Fatal(err)
	}
	m.deps.Raft = func() *Raft { return r }
	resized, written := make(chan error, 1), make(chan string, 2)
	m.deps.ProposeAsLeader = func(_ context.Context, c event.Command) (event.Outcome, error) {
		size := string(c.Append.Events[0].Data)
		if size == `{"size":5}` {
			go func() { resized <- m.resizeHere(t.Context(), resizeCall{Size: 4}) }()
			time.Sleep(100 * time.Millisecond) // gives the resize time to overtake this proposal
		}
		written <- size
		return event.Outcome{Code: event.Accepted}, nil
	}
	if err := m.noteSize(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-resized; err != nil {
		t.Fatal(err)
	}
	if first, last := <-written, <-written; last != `{"size":4}` {
		t.Errorf("the log has %s, and then %s", first, last)
	}
}
