package node_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"cairn/cluster/membership"
	"cairn/feature/task"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// A node that joins after log compaction fetches the segments and state itself, so Raft sends only a manifest. A returning node
// fetches only new segments and computes its state locally.
func TestCatchUp_JoinAndReturn(t *testing.T) {
	// This test is not parallel, because it counts transfers, which a starved process may have to repeat.
	first := nodetest.Start(t, "n1", nil)
	first.Append(400)
	first.Compact()

	second := nodetest.Start(t, "n2", nil, first.Gossip)
	second.Await(first)
	second.Expect("snapshot fetched", 1)
	second.Expect("state folded for a snapshot", 0)
	if peers := second.Cluster().Peers(); len(peers) != 1 || peers[first.Server()] == first.Options.Cluster.HTTP {
		t.Errorf("the second asks the first at %v, where clients do", peers)
	}
	first.Expect("snapshot prepared", 1)
	first.Expect("snapshot not fetched", 0)
	second.Same(first)

	// The third node first fetches from the second, which has a corrupt segment.
	files, err := second.Machine().Storage().LogFiles()
	if err != nil {
		t.Fatal(err)
	}
	name := files.Sealed[1].Name
	sound := first.Read(name)
	damaged := bytes.Clone(sound)
	damaged[len(damaged)/2] ^= 1
	second.Overwrite(name, damaged)
	third := nodetest.Start(t, "n3", nil, first.Gossip)
	third.Await(first)
	if !bytes.Equal(third.Read(name), sound) {
		t.Error("the third has what the second lost")
	}
	second.Overwrite(name, sound)
	expectSome(third, "snapshot fetched")
	third.Same(first)
	third.Append(10)
	second.Await(third)

	eventually.True(t, "three voters", func() bool {
		voters := 0
		for _, m := range first.Cluster().Status(t.Context()).Members {
			if m.Role != membership.RoleNonVoter && m.Alive {
				voters++
			}
		}
		return voters == 3
	})
	third.Stop()
	third.Log.Clear()
	first.Append(100)
	second.Await(first)
	first.Compact()
	second.Compact()
	third.Start()
	third.Await(first)
	expectSome(third, "snapshot fetched")
	expectSome(third, "state folded for a snapshot")
	third.Expect("state not folded, it is fetched", 0)
	third.Same(first)
	third.Append(10)
	first.Await(third)
	if _, err := os.Stat(filepath.Join(third.Options.Dir, "logs", "main", "incoming")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the folder of what was fetched: %v", err)
	}
}

// If the leader serves no files, the node requests a full Raft snapshot after three failed fetches.
func TestCatchUp_StreamInstead(t *testing.T) {
	// This test is not parallel, because it counts transfers, which a starved process may have to repeat.
	first := nodetest.Start(t, "n1", nil)
	first.RefusePeers()
	first.Append(100)
	first.Compact()
	second := nodetest.Start(t, "n2", nil, first.Gossip)
	second.GiveUpFetchesAtOnce()
	second.Await(first)
	second.Expect("snapshot not fetched", node.MaxFailed)
	second.Expect("snapshot fetched", 0)
	first.Expect("snapshot prepared", 0)
	second.Same(first)
	eventually.True(t, "what was begun to be removed", func() bool {
		_, err := os.Stat(filepath.Join(second.Options.Dir, "logs", "main", "incoming"))
		return errors.Is(err, os.ErrNotExist)
	})
}

// A leader that restarts between a wipe and its next snapshot can take another only once a follower has caught up. The follower
// must therefore be able to install the snapshot from before the wipe.
func TestCatchUp_SnapshotFromBeforeWipe(t *testing.T) {
	t.Parallel()
	for _, transfer := range []string{"fetched", "streamed"} {
		t.Run(transfer, func(t *testing.T) {
			t.Parallel()
			withoutEraser := func(o *node.Options) { // it would take the next snapshot
				o.InterceptTask = func(k *task.Task) {
					if k.Name == "erasure" {
						k.Step = func(context.Context) error { return task.ErrDone }
					}
				}
			}
			first := nodetest.Start(t, "n1", withoutEraser)
			first.Name("secret", "person:1", 1)
			erasure := first.Erase("person:1")
			first.Compact()
			if err := first.Machine().Storage().WipeSegments(t.Context(), erasure.Position); err != nil {
				t.Fatal(err)
			}
			nodetest.ExpectNowhere(t, filepath.Dir(first.Path("*.seg")), "secret")

			if transfer == "streamed" {
				first.RefusePeers()
			}
			second := nodetest.Start(t, "n2", withoutEraser, first.Gossip)
			second.GiveUpFetchesAtOnce()
			second.Await(first)
			expectSome(second, "install staged")
			first.Expect("snapshot taken", 1)
		})
	}
}

// expectSome fails the test unless message was logged at least once. Use it for messages that a leader change can
// repeat.
func expectSome(w *nodetest.Node, message string) {
	w.T.Helper()
	if w.Log.Count(message) == 0 {
		w.T.Errorf("%s: %q did not come", w.Options.ID, message)
	}
}
