package cluster

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
)

// afterEntry returns a queue whose first batch was applied, with this many proposals waiting.
func afterEntry(t *testing.T, waiting int) *queue {
	t.Helper()
	q := newTestQueue(1000, 1<<20, 1, 1<<20)
	if !q.put(groupOf("first")) || len(q.nextBatch()) != 1 {
		t.Fatal("the first batch is not sent")
	}
	for range waiting {
		if q.put(groupOf("x")) {
			t.Fatal("a second batch is sent")
		}
	}
	return q
}

func TestQueue_DelaysNext(t *testing.T) {
	for _, tt := range []struct {
		name             string
		applied, waiting int
		more             int // further proposals that the next batch waits for; zero sends it immediately
	}{
		{"a lone caller", 1, 0, 0},
		{"two in turn", 1, 1, 1},
		{"nobody is back", 16, 0, 14},
		{"a half is there", 16, 16, 12},
		{"a few were late", 2, 20, 0},
	} {
		q := afterEntry(t, tt.waiting)
		if got := q.delayNext(tt.applied); got != (tt.more > 0) {
			t.Errorf("%s: delayNext says %v", tt.name, got)
			continue
		}
		for k := 1; k <= tt.more; k++ {
			if send := q.put(groupOf("back")); send != (k == tt.more) {
				t.Errorf("%s: %d of %d are back: send %v", tt.name, k, tt.more, send)
			}
		}
		if q.endDelay() {
			t.Errorf("%s: a batch still waits", tt.name)
		}
	}
}

// The queue delays a batch to collect more proposals. If a delay collects none, the queue backs off exponentially from delaying,
// until a delay is useful again.
func TestQueue_UselessDelays(t *testing.T) {
	q := afterEntry(t, 0)
	var between []int
	for n := 0; len(between) < 11; n++ {
		if q.delayNext(16) {
			between, n = append(between, n), -1
			if !q.endDelay() {
				t.Fatal("no batch waited")
			}
		}
	}
	for i, want := range []int{0, 1, 3, 7, 15, 31, 63, 127, 255, 256, 256} {
		if between[i] != want {
			t.Errorf("wait %d came after %d entries without, want %d", i, between[i], want)
		}
	}
	for !q.delayNext(16) {
	}
	for range 14 {
		q.put(groupOf("back"))
	}
	q.nextBatch()
	if !q.delayNext(16) {
		t.Error("clients came back, and the next batch did not wait for them")
	}
}

// Clients that append in a loop are eventually batched into the same Raft entries, although the first append was proposed alone.
func TestProposer_DelaysNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeRaft()
		p := newTestProposer(r, 1)
		const callers, rounds = 8, 10
		var running sync.WaitGroup
		for range callers {
			running.Go(func() {
				for range rounds {
					if r := p.queue.proposeAll(context.Background(), commands("x")...)[0]; r.err != nil || r.outcome.Code != event.Accepted {
						t.Error(r)
					}
				}
			})
		}
		entries := 0
		for left := callers * rounds; left > 0; entries++ {
			f := r.next(entries)
			<-time.After(time.Millisecond) // lets every unblocked caller reach the queue
			left -= f.accept(t)
		}
		running.Wait()
		// If the callers stayed split into two alternating batches, there would be 20 entries.
		if entries > rounds*3/2 {
			t.Errorf("%d appends of each of %d callers took %d entries", rounds, callers, entries)
		}
		if err := p.close(context.Background()); err != nil {
			t.Error(err)
		}
	})
}
