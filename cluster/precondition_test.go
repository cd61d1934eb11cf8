package cluster

import (
	"encoding/binary"
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/cluster/wire"
	"cairn/event"
)

// Callers usually check a node's role first, and retry after any error. These tests call each step directly, in the state
// that a node reaches if its role changes after that check.

// The winner of an election does not know the commit index, or the state for its checks, until it has applied its barrier.
func TestLeaderCalls_BeforeBarrier(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		old := c.leader()
		winner := (old + 1) % 3
		c.hangApply(winner)
		c.propose(old, "a long build")
		if err := c.nodes[old].Transfer(t.Context(), nodeID(winner)); err != nil {
			t.Fatal(err)
		}
		n := c.nodes[winner]
		command := event.Command{Kind: event.KindAppend, Append: *one("too early")}
		_, readErr := n.serveReadIndex(t.Context(), c.nodes[old].ownTerm())
		_, forwardErr := n.serveForward(t.Context(), encodeForward([]*proposal{{command: event.EncodeCommand(nil, &command)}}))
		_, proposeErr := n.proposeAsLeader(t.Context(), command)
		for call, err := range map[string]error{"a read index": readErr, "a forwarded append": forwardErr, "a command": proposeErr} {
			if !errors.Is(err, wire.ErrNoLeader) {
				t.Errorf("%s: got %v, want %v", call, err, wire.ErrNoLeader)
			}
		}
	})
}

func TestLeaderCalls_OnFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		n := c.nodes[(c.leader()+1)%3]
		term := n.raft.CurrentTerm()
		if err := n.confirmTerm(t.Context(), term); !errors.Is(err, errDeposed) { // all voters would report this term
			t.Errorf("confirming the term: got %v, want %v", err, errDeposed)
		}
		if err := n.transfer(t.Context(), transferPlan{}); !errors.Is(err, wire.ErrNoLeader) {
			t.Errorf("transferring leadership: got %v, want %v", err, wire.ErrNoLeader)
		}
		n.leadership.accept(term)
		if n.leadership.load().accepts() {
			t.Error("the follower accepts appends after a late end of its takeover, want it to refuse them")
		}
	})
}

// After an exchange of addresses, one server could otherwise answer for two voters of a quorum.
func TestVoterCalls_ForAnotherServer(t *testing.T) {
	n := new(Node)
	n.cfg.NodeID = "a"
	if _, err := n.serveTerm(t.Context(), []byte("b")); !errors.Is(err, errOtherNode) {
		t.Errorf("the term: got %v, want %v", err, errOtherNode)
	}
	if _, err := n.serveProgress(t.Context(), []byte("b")); !errors.Is(err, errOtherNode) {
		t.Errorf("the progress: got %v, want %v", err, errOtherNode)
	}
}

// A follower may already have returned the committed entry to a reader.
func TestBeginRead_NotBeforeCommittedEntryIsApplied(t *testing.T) {
	forEachFaultyCluster(t, 3, nil, func(t *testing.T, c *faultyCluster) {
		leader := c.leader()
		n := c.nodes[leader]
		if err := n.ReadIndex(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.hangApply(leader)
		command := event.EncodeCommand(nil, &event.Command{Kind: event.KindAppend, Append: *one("committed")})
		n.raft.Apply(event.EncodeEntry(nil, 1, [][]byte{command}), 0)
		synctest.Wait()
		if confirmed := n.BeginRead(); confirmed != nil {
			t.Errorf("a round began and confirmed = %t, want none", confirmed())
		}
	})
}

func TestLastCommand_CompactedMeanwhile(t *testing.T) {
	next := uint64(3)
	applied := func() (index, position uint64) {
		index = next
		next = 7
		return index, 0
	}
	if got, err := lastCommand(raft.NewInmemStore(), 7, applied); got != 7 || err != nil {
		t.Errorf("got index %d and error %v, want the index 7 that was applied meanwhile", got, err)
	}
}

// The stores are closed, and nothing waits for a goroutine that starts now.
func TestCalls_AfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		defer c.closeAll()
		n := c.nodes[c.leader()]
		c.stop(0)
		_, _, forgetErr := n.Forget(t.Context(), 1)
		_, _, _, votersErr := n.AskVoters(t.Context(), callTerm, nil)
		_, serverErr := n.AskServer(t.Context(), nodeID(0), callTerm, nil)
		_, serveErr := n.serve(t.Context(), callTerm, []byte(nodeID(0)))
		for call, err := range map[string]error{
			"Forget": forgetErr, "AskVoters": votersErr, "AskServer": serverErr, "a peer's call": serveErr,
			"any other call": n.gate.run(func() error { return nil }),
		} {
			if !errors.Is(err, wire.ErrClosed) {
				t.Errorf("%s: got %v, want %v", call, err, wire.ErrClosed)
			}
		}

		// The second check would pass, but the state is not known to be current.
		checks := 0
		passesLater := func() bool {
			checks++
			return checks > 1
		}
		var r result
		if n.checkLinearizable(t.Context(), &r, passesLater) {
			t.Errorf("the append passed although the read index returned %v", r.err)
		}
	})
}

// An erasure must wait while the Raft log may have the last copy of events, or while a follower needs the entries.
func TestForget_KeepsNeededEntries(t *testing.T) {
	for _, neededBy := range []string{"nobody", "a damaged segment", "a follower"} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemCluster(t, 1, func(_ int, cfg *Config) {
				if neededBy == "a damaged segment" {
					cfg.DamagedSince = func(uint64) error { return errors.New("injected damage") }
				}
			})
			defer c.closeAll()
			n := c.nodes[c.leader()]
			c.propose(0, "erased")
			erased, _ := n.sm.Applied()
			c.propose(0, "later")
			if neededBy == "a follower" {
				n.members.(*fixedMembers).list.lacked.Store(erased)
			}

			var done, needed bool
			for range 2 { // the first call only learns how far the follower must get
				var err error
				if done, needed, err = n.Forget(t.Context(), erased); err != nil {
					t.Fatal(err)
				}
			}
			if wantNeeded := neededBy != "nobody"; needed != wantNeeded || done == wantNeeded {
				t.Errorf("needed by %s: got done = %t and needed = %t, want needed = %t and done otherwise", neededBy, done, needed, wantNeeded)
			}
		})
	}
}

// atClusterVersion is a state machine that knows only its cluster version.
type atClusterVersion struct {
	StateMachine
	version uint32
}

func (m atClusterVersion) ClusterVersion() uint32 { return m.version }

// A node of an earlier release cannot decode a command with this field, and would exit.
func TestAuthorNumber_WaitsForClusterVersion(t *testing.T) {
	for version, want := range map[uint32]uint64{event.ClusterVersionAccess - 1: 0, event.ClusterVersionAccess: 7} {
		n := &Node{sm: atClusterVersion{version: version}}
		if got := n.authorNumber(&event.Append{ByNumber: 7}); got != want {
			t.Errorf("at cluster version %d: got token number %d, want %d", version, got, want)
		}
	}
}

// A promise that stays on the disk binds the node again after a restart.
func TestPromiseFile_FailedRemoval(t *testing.T) {
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRemove {
			return syscall.EIO
		}
		return nil
	}))
	file := PromiseFile{FS: fs, Path: "/promise"}
	if err := file.Save([]byte(`{"attempt":"1"}`)); err != nil {
		t.Fatal(err)
	}
	if err := file.Save(nil); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the removal", err)
	}
}

// A part of a batch must not be proposed, and a caller must not get the outcome of another append.
func TestForward_MalformedMessages(t *testing.T) {
	accepted := result{outcome: event.Outcome{Code: event.Accepted, First: 5, Last: 7}}
	request := encodeForward([]*proposal{{command: []byte("first")}, {command: []byte("second")}})
	response := encodeForwarded([]result{accepted, accepted})
	variants := func(valid []byte) map[string][]byte {
		return map[string][]byte{
			"a trailing byte":     append(slices.Clone(valid), 0),
			"a missing byte":      valid[:len(valid)-1],
			"only the header":     valid[:2],
			"another version":     slices.Concat([]byte{forwardVersion + 1}, valid[1:]),
			"a lower count":       slices.Concat([]byte{forwardVersion, 1}, valid[2:]),
			"an impossible count": slices.Concat(binary.AppendUvarint([]byte{forwardVersion}, 1<<62), valid[2:]),
		}
	}
	for name, b := range variants(request) {
		if _, err := decodeForward(b); !errors.Is(err, errForwardForm) {
			t.Errorf("a request with %s: got %v, want %v", name, err, errForwardForm)
		}
	}
	responses := variants(response)
	responses["outcomes that do not decode"] = []byte{forwardVersion, 2, byte(forwardDecided), 0, byte(forwardDecided), 0}
	for name, b := range responses {
		if _, err := decodeForwarded(b, 2); !errors.Is(err, errForwardForm) {
			t.Errorf("a response with %s: got %v, want %v", name, err, errForwardForm)
		}
	}
}

// A barrier can be applied after its node has lost the leadership. It then proves nothing about the entries of later leaders.
func TestBarrier_DeposedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		hold := make(chan struct{})
		c.machines[l].mu.Lock()
		c.machines[l].hold = hold
		c.machines[l].mu.Unlock()
		go c.nodes[l].Propose(t.Context(), one("slow")) // its outcome does not matter
		synctest.Wait()

		result := make(chan error, 1)
		go func() {
			_, err := c.nodes[l].barrier(t.Context())
			result <- err
		}()
		time.Sleep(20 * time.Millisecond) // the barrier is committed, and waits for the state machine
		c.hub.setCut(nodeID(l), true)
		time.Sleep(5 * time.Second)
		close(hold)
		if err := <-result; !errors.Is(err, errDeposed) {
			t.Errorf("the barrier of a deposed leader returned %v, want %v", err, errDeposed)
		}
	})
}

// A standby that formed a cluster of its own would take appends that the real cluster never sees.
func TestStart_EmptyStandbyNeedsJoin(t *testing.T) {
	cfg := Config{Members: Members{NodeID: "node", Expect: 1, Standby: true}, Stores: new(newMemDisk()), OnFatal: func(err error) { t.Error(err) }}
	cfg.Raft.Bind, cfg.Gossip.Bind = "127.0.0.1:0", "127.0.0.1:0"
	if _, err := Start(t.Context(), cfg, newMachine(), newSnapshots()); !errors.As(err, new(*storage.StartError)) {
		t.Errorf("starting an empty standby without -join returned %v, want a *StartError", err)
	}
}
