package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/event"
)

const testRoundTrip = 20 * time.Millisecond

func TestTiming_Gap(t *testing.T) {
	const us = time.Microsecond
	for name, tt := range map[string]struct{ latency, roundTrip, sync, want time.Duration }{
		"nothing measured":   {0, 0, 0, 0},
		"one machine":        {1000 * us, 100 * us, 300 * us, 0},
		"zones":              {3000 * us, 2000 * us, 300 * us, 500 * us},
		"zones under load":   {6000 * us, 2000 * us, 300 * us, 2000 * us},
		"regions, slow disk": {23_000 * us, 20_000 * us, 2000 * us, 2000 * us},
		"the disk dominates": {12_000 * us, 2000 * us, 9000 * us, 0},
		"continents":         {160_000 * us, 159_000 * us, 300 * us, 5000 * us},
	} {
		if got := (timing{tt.latency, tt.roundTrip, tt.sync}).gap(); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

// distantRaft applies each entry a round trip after it was proposed.
type distantRaft struct {
	t       *testing.T
	applied func(entry []byte) // may be nil
}

func (r *distantRaft) ApplyLog(l raft.Log, _ time.Duration) raft.ApplyFuture {
	f := &fakeFuture{data: l.Data, done: make(chan struct{})}
	time.AfterFunc(testRoundTrip, func() {
		if r.applied != nil {
			r.applied(l.Data)
		}
		f.accept(r.t)
	})
	return f
}

// newDistantProposer returns a proposer that has measured its first entry.
func newDistantProposer(t *testing.T, r applier) *proposer {
	p := newProposer(newQueue(1, nil), r, func() int64 { return 42 }, newMetrics())
	p.roundTrip = func() time.Duration { return testRoundTrip }
	p.latency.Record(testRoundTrip)
	p.queue.completed(nil, timing{latency: testRoundTrip, roundTrip: testRoundTrip})
	t.Cleanup(func() {
		if err := p.close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return p
}

// slowestOfArrivals starts 300 calls at random times, and returns the longest latency in virtual time.
func slowestOfArrivals(call func(i int)) time.Duration {
	rng := rand.New(rand.NewPCG(1, 2))
	latencies := make([]time.Duration, 300)
	var calls sync.WaitGroup
	for i := range latencies {
		<-time.After(time.Duration(rng.ExpFloat64() * float64(time.Millisecond)))
		calls.Go(func() {
			begun := time.Now()
			call(i)
			latencies[i] = time.Since(begun)
		})
	}
	calls.Wait()
	return slices.Max(latencies)
}

func TestProposer_OverlapsEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newDistantProposer(t, &distantRaft{t: t})
		got := slowestOfArrivals(func(i int) {
			want := "command " + string(rune(i))
			if r := p.queue.proposeAll(t.Context(), []byte(want))[0]; r.err != nil || r.outcome.Reason != want {
				t.Errorf("got the outcome of %q, %v; want that of %q", r.outcome.Reason, r.err, want)
			}
		})
		if want := testRoundTrip * 21 / 20; got > want {
			t.Errorf("the slowest append took %s, want at most %s", got, want)
		}
	})
}

// While Raft makes no progress, the entries in flight stay bounded, and a leadership transfer waits for all of them.
func TestProposer_BoundsOverlap(t *testing.T) {
	for _, tt := range []struct {
		size  int
		every time.Duration
		want  int
	}{
		{10, time.Millisecond, maxOverlap},
		{entryBytes, time.Millisecond, overlapBytes / entryBytes},
		{10, testRoundTrip, stalledAfter + 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newFakeRaft()
			p := newDistantProposer(t, r)
			command := make([]byte, tt.size)
			for range 2 * maxOverlap {
				go p.queue.proposeAll(t.Context(), command)
				<-time.After(tt.every)
			}
			p.queue.shut()
			got := len(r.arrived)
			if got != tt.want {
				t.Errorf("got %d entries of %d bytes in flight, want %d", got, tt.size, tt.want)
			}
			for k := range got {
				synctest.Wait()
				if p.queue.idle() {
					t.Errorf("the queue is idle with %d entries in flight, want 0", got-k)
				}
				r.next(k).accept(t)
			}
		})
	}
}

// Each entry is stripped of erased payloads only after all removals that precede it in the log were applied.
func TestProposer_RemovalIsAFence(t *testing.T) {
	for _, kind := range []string{event.TypePayloadsErased, event.TypeDeletionsReleased} {
		synctest.Test(t, func(t *testing.T) {
			removal := event.EncodeCommand(nil, &event.Command{Kind: event.KindSystem, Append: event.Append{Events: []event.Event{{Type: kind}}}})
			isRemoval := func(command []byte) bool { return slices.Equal(command, removal) }
			var unapplied atomic.Int32
			p := newDistantProposer(t, &distantRaft{t: t, applied: func(data []byte) {
				if entry, err := event.DecodeEntry(data); err == nil && slices.ContainsFunc(entry.Commands, isRemoval) {
					unapplied.Add(-1)
				}
			}})
			p.stripErased = func(commands [][]byte, _ uint64) (uint64, error) {
				if got := unapplied.Load(); got != 0 {
					t.Errorf("an entry was built with %d of %s in flight, want 0", got, kind)
				}
				if slices.ContainsFunc(commands, isRemoval) {
					unapplied.Add(1)
				}
				return 0, nil
			}
			slowestOfArrivals(func(i int) {
				command := []byte("retry")
				if i%70 == 30 {
					command = removal
				}
				if err := p.queue.proposeAll(t.Context(), command)[0].err; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Overlapping rounds serve a reader within about one round trip, but never from a round that began before it arrived.
func TestReadRounds_Overlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var committed atomic.Uint64
		r := newReadRounds(t.Context(), func(f func()) { go f() }, func(context.Context) (uint64, error) {
			index := committed.Load()
			<-time.After(testRoundTrip)
			return index, nil
		})
		read := func(int) {
			want := committed.Add(1)
			if got, err := r.read(t.Context()); err != nil || got < want {
				t.Errorf("got read index %d, %v; want at least %d", got, err, want)
			}
		}
		read(0)
		if got, want := slowestOfArrivals(read), testRoundTrip*21/20; got > want {
			t.Errorf("the slowest read took %s, want at most %s", got, want)
		}
	})
}
