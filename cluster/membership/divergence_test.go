package membership

import (
	"testing"

	"cairn/internal/testutil/eventually"
)

// A peer that has applied a different entry at the same index has diverged. The handshake fails, so this node neither votes for
// it nor follows it. A node exits when a leader reports that it has diverged.
func TestHandshake_DetectsDivergence(t *testing.T) {
	t.Parallel()
	n := startMember(t, newSwitchboard(), memberOptions{id: "a", expect: 1})
	eventually.True(t, "a cluster", func() bool { return oneCluster([]*member{n}) })
	var same Entry
	eventually.True(t, "an applied entry", func() bool { // Raft may raise its index only after the state machine has applied it
		same = n.lastEntry(n.rf.AppliedIndex())
		return same.Index > 0
	})
	other, ahead, older := same, same, Entry{}
	other.Sum++
	ahead.Index, ahead.Sum = n.rf.AppliedIndex()+1, 7
	for name, test := range map[string]struct {
		last        Entry
		says, parts bool
	}{
		"same": {same, false, false}, "another": {other, false, true}, "further": {ahead, false, false}, "an older program": {older, false, false},
		"same, but has found another": {same, true, true},
	} {
		var reply handshake
		if err := n.deps.Peers.Ask(t.Context(), n.raftAddr, "meet", handshake{To: "a", Server: name, Run: "1-x", Told: true, Last: test.last, Diverged: test.says}, &reply); err != nil {
			t.Fatal(err)
		}
		if reply.Diverged != test.parts || n.HandshakeDone(name) == test.parts || n.AcceptsLeader(name) == test.parts {
			t.Errorf("%s: it is told %v, and met %v", name, reply.Diverged, n.HandshakeDone(name))
		}
	}
	if err := n.deps.Peers.Ask(t.Context(), n.raftAddr, "meet", handshake{To: "a", Server: "leader", Run: "1-x", Diverged: true, Leads: true}, new(handshake)); err != nil {
		t.Fatal(err)
	}
	expectFatal(t, n, errOutvoted)
}
