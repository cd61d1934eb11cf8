package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/event"
)

// fakeRaft accepts entries, and lets the test complete their futures.
type fakeRaft struct {
	mu      sync.Mutex
	entries []*fakeFuture
	arrived chan struct{}
}

type fakeFuture struct {
	data     []byte
	done     chan struct{}
	err      error
	response any
}

func (f *fakeFuture) Error() error  { <-f.done; return f.err }
func (f *fakeFuture) Response() any { return f.response }
func (f *fakeFuture) Index() uint64 { return 0 }

func newFakeRaft() *fakeRaft { return &fakeRaft{arrived: make(chan struct{}, 1000)} }

func (r *fakeRaft) ApplyLog(l raft.Log, _ time.Duration) raft.ApplyFuture {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := &fakeFuture{data: l.Data, done: make(chan struct{})}
	r.entries = append(r.entries, f)
	r.arrived <- struct{}{}
	return f
}

// next waits for the k-th entry.
func (r *fakeRaft) next(k int) *fakeFuture {
	<-r.arrived
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.entries[k]
}

func (f *fakeFuture) accept(t *testing.T) int {
	t.Helper()
	entry, err := event.DecodeEntry(f.data)
	if err != nil {
		t.Fatal(err)
	}
	out := make([]event.Outcome, len(entry.Commands))
	for i, c := range entry.Commands {
		out[i] = event.Outcome{Code: event.Accepted, Reason: string(c)}
	}
	f.response = out
	close(f.done)
	return len(out)
}

func newTestProposer(r applier, inFlight int) *proposer {
	return newProposer(newTestQueue(10_000, 1<<20, inFlight, entryBytes), r, func() int64 { return 42 }, newMetrics())
}

// While one entry is in flight, all appends that come are collected in the next one. Each append
// gets its own outcome.
func TestProposer_Coalesces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeRaft()
		p := newTestProposer(r, 1)
		var wg sync.WaitGroup
		submit := func(id string) {
			wg.Go(func() {
				if r := p.queue.proposeAll(context.Background(), commands(id)...)[0]; r.err != nil || r.outcome.Reason != id {
					t.Errorf("%s got the outcome of %s, %v", id, r.outcome.Reason, r.err)
				}
			})
		}
		submit("first")
		first := r.next(0)
		for i := range 100 {
			submit(fmt.Sprintf("e%d", i))
		}
		synctest.Wait()
		if n := first.accept(t); n != 1 {
			t.Errorf("%d commands in the first entry", n)
		}
		if n := r.next(1).accept(t); n != 100 {
			t.Errorf("%d commands in the second entry, want 100", n)
		}
		wg.Wait()
		if entry, err := event.DecodeEntry(first.data); err != nil || entry.Time != 42 {
			t.Errorf("the entry is stamped %d, %v", entry.Time, err)
		}
		if err := p.close(context.Background()); err != nil {
			t.Error(err)
		}
	})
}

func TestProposer_Errors(t *testing.T) {
	fsmErr := errors.New("disk full")
	tests := []struct {
		name     string
		err      error
		response any
		written  bool // the append may have been written
	}{
		{"not leader", raft.ErrNotLeader, nil, false},
		{"transfer", raft.ErrLeadershipTransferInProgress, nil, false},
		{"enqueue", raft.ErrEnqueueTimeout, nil, false},
		{"leadership lost", raft.ErrLeadershipLost, nil, true},
		{"shutdown", raft.ErrRaftShutdown, nil, true},
		{"aborted", raft.ErrAbortedByRestore, nil, true},
		{"any other", errors.New("i/o error"), nil, true},
		{"state machine", nil, fsmErr, true},
		{"wrong response", nil, 7, true},
		{"too few outcomes", nil, []event.Outcome{}, true},
	}
	for _, tt := range tests {
		r := newFakeRaft()
		p := newTestProposer(r, 2)
		done := make(chan error)
		go func() { done <- p.queue.proposeAll(context.Background(), commands("x")...)[0].err }()
		f := r.next(0)
		f.err, f.response = tt.err, tt.response
		close(f.done)
		err := <-done
		unknown, retry := (*wire.UnknownError)(nil), (*retryError)(nil)
		if errors.As(err, &unknown) != tt.written || errors.As(err, &retry) == tt.written {
			t.Errorf("%s: %v", tt.name, err)
		}
		if tt.err != nil && !errors.Is(err, tt.err) {
			t.Errorf("%s: the cause is lost: %v", tt.name, err)
		}
		if err := p.close(context.Background()); err != nil {
			t.Error(err)
		}
	}
}

// Raft's futures may never return after a shutdown. So every caller waits with a context, and
// closing releases callers whose context never ends.
func TestProposer_FutureThatNeverReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeRaft()
		p := newTestProposer(r, 2)
		stopped := make(chan struct{})
		p.queue.stopped = stopped
		unknown := (*wire.UnknownError)(nil)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := p.queue.proposeAll(ctx, commands("one second")...)[0].err; !errors.As(err, &unknown) {
			t.Errorf("a caller whose time is up: %v", err)
		}
		released := make(chan error)
		propose := func(command string) {
			released <- p.queue.proposeAll(context.Background(), commands(command)...)[0].err
		}
		go propose("sent")
		synctest.Wait()
		go propose("in the queue")
		synctest.Wait()
		ctx, cancel = context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		closed := make(chan error)
		go func() { closed <- p.close(ctx) }()
		if retry := (*retryError)(nil); !errors.As(<-released, &retry) {
			t.Error("what was in the queue is not returned as not written")
		}
		if err := <-closed; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("close: %v", err)
		}
		close(stopped)
		if err := <-released; !errors.As(err, &unknown) {
			t.Errorf("what was sent: %v", err)
		}
		for _, f := range r.entries { // so that the synctest bubble can end
			close(f.done)
		}
		close(p.entries)
	})
}

// Entries have the appends in their order, whichever goroutine creates the entries.
func TestProposer_KeepsOrder(t *testing.T) {
	r := newFakeRaft()
	p := newTestProposer(r, 4)
	var got []string
	seen := make(chan struct{})
	go func() {
		defer close(seen)
		for k := 0; len(got) < 300; k++ {
			f := r.next(k)
			entry, err := event.DecodeEntry(f.data)
			if err != nil {
				t.Error(err)
				return
			}
			for _, c := range entry.Commands {
				got = append(got, string(c))
			}
			f.accept(t)
		}
	}()
	var wg sync.WaitGroup
	for i := range 100 {
		g := groupOf(fmt.Sprintf("%03da", i), fmt.Sprintf("%03db", i), fmt.Sprintf("%03dc", i))
		// Add the next group of proposals only after this one is queued, to fix their order. Sending and waiting are concurrent.
		send := p.queue.put(g)
		wg.Go(func() {
			if send {
				p.send()
			}
			<-g.done
		})
	}
	wg.Wait()
	<-seen
	for i := 1; i < len(got); i++ {
		if got[i] <= got[i-1] {
			t.Fatalf("%s was proposed after %s", got[i], got[i-1])
		}
	}
	if err := p.close(context.Background()); err != nil {
		t.Error(err)
	}
}

// When the disks become full, queued appends are rejected, but commands that free space are kept.
func TestQueue_RefuseWaiting(t *testing.T) {
	q := newTestQueue(10, 1<<20, 1, entryBytes)
	appends, refused := groupOfAll([][]byte{{1}, {2}})
	appends.needsSpace = true
	frees, _ := groupOfAll([][]byte{{3}})
	q.put(appends)
	q.put(frees)
	full := &wire.DiskFullError{}
	q.refuseWaiting(full)
	if batch := q.nextBatch(); len(batch) != 1 || batch[0].group != frees || refused[0].err != full || refused[1].err != full {
		t.Errorf("%d commands are sent, and the appends have %v", len(batch), refused)
	}
	if count, bytes := q.depth(); count != 0 || bytes != 0 {
		t.Errorf("%d commands with %d bytes wait", count, bytes)
	}
}
