package membership

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"cairn/internal/space"
	"cairn/internal/testutil/eventually"
)

func TestLowDisks(t *testing.T) {
	ok, low := space.Room{Free: 9, Reserve: 5}, space.Room{Free: 4, Reserve: 5, Low: true}
	for _, c := range []struct {
		name   string
		voters string
		rooms  map[string]space.Room // disk space of the nodes that answer
		short  string
	}{
		{"all have room", "a b c", map[string]space.Room{"a": ok, "b": ok, "c": ok}, ""},
		{"two do without the third", "a b c", map[string]space.Room{"a": ok, "b": ok, "c": low}, ""},
		{"one has room", "a b c", map[string]space.Room{"a": low, "b": ok, "c": low}, "a c"},
		{"who is dead has none", "a b c", map[string]space.Room{"a": ok, "c": low}, "c"},
		{"dead, but not for lack of room", "a b c", map[string]space.Room{"a": ok}, ""},
		{"two need each other", "a b", map[string]space.Room{"a": ok, "b": low}, "b"},
		{"alone", "a", map[string]space.Room{"a": low}, "a"},
		{"who has no vote does not count", "a", map[string]space.Room{"a": ok, "b": low, "c": low}, ""},
		{"older programs don't say", "a b c", map[string]space.Room{"a": {}, "b": {}, "c": low}, ""},
	} {
		if got := strings.Join(lowDisks(strings.Fields(c.voters), c.rooms), " "); got != c.short {
			t.Errorf("%s: %q, want %q", c.name, got, c.short)
		}
	}
}

// A node with a full disk accepts no entries while the others have space. When they don't, appends
// are refused, and the node accepts the few entries that still come.
func TestMembership_DiskSpace(t *testing.T) {
	t.Parallel()
	board := newSwitchboard()
	nodes := formThree(t, board)
	leader := awaitLeader(t, nodes)
	others := without(nodes, leader)
	full := &space.Room{Free: 40, Reserve: 100, Low: true, Full: true}
	others[0].room.Store(full)
	eventually.True(t, "the leader knows that one takes nothing", func() bool {
		return !leader.HasSpace(raft.ServerID(others[0].id))
	})
	if others[0].AcceptsEntries() || leader.DiskFull() != nil {
		t.Errorf("a full disk takes entries, or stops the others: %v", leader.DiskFull())
	}
	if st := leader.Status(t.Context()); st.Survives != 0 {
		t.Errorf("with one of three full: %+v", st)
	}
	others[1].room.Store(&space.Room{Free: 90, Reserve: 100, Low: true})
	eventually.True(t, "appends are refused", func() bool { return leader.DiskFull() != nil })
	eventually.True(t, "the full one takes what comes", others[0].AcceptsEntries)
	if st := leader.Status(t.Context()); !st.DiskFull {
		t.Errorf("status %+v", st)
	}
	others[0].room.Store(&space.Room{Free: 10, Reserve: 100, Low: true, Full: true})
	if others[0].AcceptsEntries() {
		t.Error("it takes the last of its room, which is for the next start")
	}
	for _, n := range others {
		n.room.Store(&space.Room{Free: 900, Reserve: 100})
	}
	eventually.True(t, "appends go on", func() bool { return leader.DiskFull() == nil })

	// A leader with a full disk transfers leadership to a node with free space.
	leader.room.Store(full)
	others[0].room.Store(&space.Room{Free: 900, Reserve: 100})
	eventually.True(t, "another one leads", func() bool { return awaitLeader(t, nodes) != leader })
}
