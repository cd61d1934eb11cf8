package work_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/task"
	"cairn/feature/work"
	"cairn/feature/work/dispatch"
	"cairn/fsm/fsmtest"
)

// modelCluster is a cluster whose leader, n1, has the state of a GroupModel.
type modelCluster struct {
	work.Cluster
	model      *fsmtest.GroupModel
	dispatcher *work.Dispatcher
}

func (modelCluster) Leader() (id, httpURL string) { return "n1", "" }
func (modelCluster) Ready() error                 { return nil }
func (c modelCluster) LogTime() int64             { return int64(c.model.Now) }

func (c modelCluster) AskServer(ctx context.Context, _, _ string, body []byte) ([]byte, error) {
	return c.dispatcher.Serve(ctx, body)
}

// The leader's report that it has no work can reach a follower before the latest lease does. The follower must still count
// the leased event. Once it has the lease, it need not search what the leader has searched.
func TestDispatcher_FollowerLacksLease(t *testing.T) {
	w := fsmtest.NewGroupModel(t, fsmtest.SeededRand())
	defer w.M.Close()
	cluster := modelCluster{model: w, dispatcher: work.NewDispatcher(w.M.Machine, "n1")}
	cluster.dispatcher.Connect(cluster)
	w.Apply(fsmtest.Appended(fsmtest.One("k-1", "T")))
	follower := fsmtest.OpenMachine(t, vfs.NewMem(), nil)
	defer follower.Close()
	fsmtest.Outcomes(t, follower, w.L.Logs)
	appliedEntries := len(w.L.Logs)
	g := follower.Groups().Find("mailer")
	q := work.StartLeaseQueue(task.NewRunner(slog.New(slog.DiscardHandler)), follower.Machine, cluster, nil, "n2")
	defer q.Close()
	askInVain := func() {
		t.Helper()
		if l, err := q.Lease(t.Context(), g.Name, dispatch.Request{Max: 1, Run: 1}, 0); l != nil || err != nil {
			t.Fatalf("got %+v, %v, want no lease", l, err)
		}
	}

	fsmtest.LeaseNext(w)
	askInVain()
	if state, err := dispatch.StateOf(t.Context(), follower.Machine, g, cluster.LogTime()); err != nil || state.Waiting != 1 {
		t.Errorf("before the follower has the lease: got %+v, %v, want one waiting event", state, err)
	}

	fsmtest.Outcomes(t, follower, w.L.Logs[appliedEntries:])
	last := w.Apply(fsmtest.Appended(fsmtest.One("other", "T"))).Last
	askInVain()
	if got := follower.Idle(g).Through; got != last {
		t.Errorf("the follower skips the events up to position %d, want %d", got, last)
	}

	dispatch.AdoptSearched(follower.Machine, g, last+1, len(g.Match.Types)+1)
	if got := follower.Idle(g).Through; got != last {
		t.Errorf("after a search for other type names, the follower skips the events up to position %d, want %d", got, last)
	}
}
