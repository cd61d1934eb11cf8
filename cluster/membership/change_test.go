package membership

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/armon/go-metrics"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
)

// slowMain is a metrics sink that delays the leader's main goroutine after it dispatches an entry and before it adopts the new
// configuration. The library records a metric at that point.
type slowMain struct {
	metrics.BlackholeSink
	on atomic.Bool
}

func (s *slowMain) AddSampleWithLabels(key []string, _ float32, _ []metrics.Label) {
	if s.on.Load() && key[len(key)-1] == "dispatchLog" {
		time.Sleep(100 * time.Millisecond)
	}
}

// slowToB is a transport that delays entries to server b.
type slowToB struct {
	*raft.InmemTransport
	slow *slowMain
}

func (s *slowToB) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if s.slow.on.Load() && id == "b" {
		time.Sleep(200 * time.Millisecond)
	}
	return s.InmemTransport.AppendEntries(id, target, args, resp)
}

func (s *slowToB) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// A new voter may acknowledge its promotion before the leader counts it as a voter. The change must still commit if the quorum
// needs that voter and no other entry follows.
func TestAwaitChange_ConfirmedTooEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &slowMain{}
		measure := func(sink metrics.MetricSink) {
			if _, err := metrics.NewGlobal(&metrics.Config{FilterDefault: true, TimerGranularity: time.Millisecond}, sink); err != nil {
				t.Fatal(err)
			}
		}
		measure(slow)
		defer measure(&metrics.BlackholeSink{})

		var transports []*slowToB
		var nodes []*Raft
		for _, id := range []raft.ServerID{"a", "b", "c"} {
			_, tr := raft.NewInmemTransport(raft.ServerAddress(id))
			for _, other := range transports {
				tr.Connect(other.LocalAddr(), other.InmemTransport)
				other.Connect(tr.LocalAddr(), tr)
			}
			transports = append(transports, &slowToB{tr, slow})
			conf := raft.DefaultConfig()
			conf.LocalID, conf.Logger = id, hclog.NewNullLogger()
			r, err := raft.NewRaft(conf, &raft.MockFSM{}, clustertest.NewLog(), clustertest.NewStable(), raft.NewInmemSnapshotStore(), transports[len(nodes)])
			if err != nil {
				t.Fatal(err)
			}
			nodes = append(nodes, durable(r))
		}
		defer func() {
			for _, r := range nodes {
				if err := r.Shutdown().Error(); err != nil {
					t.Error(err)
				}
			}
			time.Sleep(time.Minute) // lets pending Raft messages time out
		}()
		first := []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "dead", Address: "dead"}}
		if err := nodes[0].BootstrapCluster(raft.Configuration{Servers: first}).Error(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		leader := nodes[0]
		if err := leader.AddNonvoter("c", "c", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		slow.on.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := awaitChange(ctx, leader, func(wait time.Duration) raft.IndexFuture { return leader.AddVoter("c", "c", 0, wait) }); err != nil {
			t.Errorf("c does not become a voter: %v", err)
		}
	})
}
