package wire

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// distantFollower stores one request at a time, a round trip away.
type distantFollower struct {
	raft.AppendPipeline
	roundTrip, sync time.Duration
	responses       chan raft.AppendFuture
	lastResponse    time.Time
	lastLatency     time.Duration
}

func (f *distantFollower) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f.lastLatency = max(f.roundTrip, time.Until(f.lastResponse)) + f.sync
	f.lastResponse = time.Now().Add(f.lastLatency)
	time.AfterFunc(f.lastLatency, func() { f.responses <- nil })
	return nil, nil
}

func (f *distantFollower) Consumer() <-chan raft.AppendFuture { return f.responses }
func (f *distantFollower) Close() error                       { return nil }

// A leader with more entries than a follower can sync keeps that follower's disk busy, without a queue in front of it.
func TestWindow_FollowsTheDisk(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct{ roundTrip, sync time.Duration }{{0, 2 * ms}, {2 * ms, 2 * ms}, {20 * ms, 2 * ms}, {20 * ms, 50 * ms}} {
		synctest.Test(t, func(t *testing.T) {
			follower := &distantFollower{roundTrip: tt.roundTrip, sync: tt.sync, responses: make(chan raft.AppendFuture, 1000)}
			distance := new(RoundTrips)
			p := WrapPipeline(follower, "follower", new(News), distance)
			defer p.Close()
			const requests = 300
			begun := time.Now()
			for range requests {
				distance.Record("follower", tt.roundTrip)
				if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Entries: []*raft.Log{{}}}, nil); err != nil {
					t.Fatal(err)
				}
				<-time.After(ms / 2)
			}
			if got, want := follower.lastLatency, tt.roundTrip+queuedWrites*tt.sync; got > want {
				t.Errorf("%+v: the last request took %s, want at most %s", tt, got, want)
			}
			if got, want := time.Since(begun), requests*tt.sync+tt.roundTrip; got > want {
				t.Errorf("%+v: sending took %s, want at most %s", tt, got, want)
			}
		})
	}
}

func TestRoundTrips_FollowTheQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var distance RoundTrips
		voters := []raft.Server{{ID: "far"}, {ID: "near"}}
		const far = 40 * time.Millisecond
		for _, step := range []struct {
			name       string
			near, want time.Duration
		}{
			{"at first", time.Millisecond, time.Millisecond},
			{"after a change of route", 5 * time.Millisecond, 5 * time.Millisecond},
			{"without the near voter", 0, far},
		} {
			for second := range 3 * leastPeriod / time.Second {
				<-time.After(time.Second)
				queued := second % 2 * 100 * time.Millisecond
				distance.Record("far", far+queued)
				if step.near > 0 {
					distance.Record("near", step.near+queued)
				}
			}
			if got := distance.ToNearest(1, voters); got != step.want {
				t.Errorf("%s: got %s, want %s", step.name, got, step.want)
			}
		}
	})
}
