package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// busy is a client in a synctest bubble. One of its Decide calls has had a conflict, and keeps conflicting calls queued until
// free is called.
type busy struct {
	t    *testing.T
	node *memserver.Server
	c    *client.Client
	free func()
	work sync.WaitGroup
}

// deposit returns a decider that deposits into stream a, and depends on that stream or on a query. It calls called in each attempt.
func deposit(byQuery bool, amount int, called func()) client.Decider[funds] {
	d := client.Decider[funds]{Streams: []string{"a"}, Fold: (*funds).add, Decide: func(*funds) ([]event.Event, error) {
		if called != nil {
			called()
		}
		return []event.Event{moved("a", "Deposited", amount)}, nil
	}}
	if byQuery {
		d.Streams, d.Query.Items = []string{fmt.Sprint("own-", amount)}, []event.QueryItem{{Types: []string{"Deposited"}}}
	}
	return d
}

func inBusyBubble(t *testing.T, byQuery bool, test func(*testing.T, *busy)) {
	synctest.Test(t, func(t *testing.T) {
		f, freed := memserver.Open(t, nil), make(chan struct{})
		c := newClient(t, func(c *client.Config) { c.Transport, c.MaxBackoff = clienttest.Direct(f.ServeHTTP), time.Second }, "localhost")
		b := &busy{t: t, node: f, c: c, free: sync.OnceFunc(func() { close(freed) })}
		lose := sync.OnceFunc(func() { f.Add(moved("a", "Deposited", 0)) })
		tries := 0
		b.start(t.Context(), deposit(byQuery, 1, func() {
			if tries++; tries > 1 {
				<-freed
			}
			lose()
		}), nil)
		test(t, b)
		b.free()
		b.work.Wait()
		if len(testhook.Of(c).TurnQueues()) > 0 {
			t.Errorf("queues are left: %v", testhook.Of(c).TurnQueues())
		}
	})
}

// start starts a decision that must end with want, and returns once it has finished or is queued.
func (b *busy) start(ctx context.Context, d client.Decider[funds], want error) *client.Decision[funds] {
	made := new(client.Decision[funds])
	b.work.Go(func() {
		var err error
		if *made, err = client.Decide(ctx, b.c, d); !errors.Is(err, want) {
			b.t.Errorf("got %v, want %v", err, want)
		}
	})
	synctest.Wait()
	return made
}

func (b *busy) hasAmounts(want ...string) {
	b.t.Helper()
	var got []string
	for _, e := range streamOf(b.node, "a") {
		got = append(got, string(e.Data))
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("the stream has %v, want %v", got, want)
	}
}

// Decide calls that the client has queued append in arrival order, without conflicts. A cancelled call leaves the queue.
func TestContention_InOrder(t *testing.T) {
	for _, byQuery := range []bool{false, true} {
		inBusyBubble(t, byQuery, func(t *testing.T, b *busy) {
			ctx, cancel := context.WithCancel(t.Context())
			b.start(t.Context(), deposit(byQuery, 2, nil), nil)
			b.start(ctx, deposit(byQuery, 3, nil), context.Canceled)
			b.start(t.Context(), deposit(byQuery, 4, nil), nil)
			calls := 0
			last := b.start(t.Context(), deposit(byQuery, 5, func() { calls++ }), nil)
			cancel()
			synctest.Wait()
			b.hasAmounts("0")
			b.free()
			b.work.Wait()
			b.hasAmounts("0", "1", "2", "4", "5")
			if appends := len(b.node.Requests("POST /v1/append")); appends != 5 || calls != 2 || last.Tries != 2 || last.State.balance != 7 {
				t.Errorf("%d appends; the last decision was made %d times: %+v", appends, calls, last)
			}
		})
	}
}

// The client queues a Decide call only if it would conflict with the queued calls and its settings allow retries.
func TestContention_QueuesOnlyConflictingDecisions(t *testing.T) {
	inBusyBubble(t, false, func(t *testing.T, b *busy) {
		nothing, elsewhere, once := deposit(false, 0, nil), deposit(false, 0, nil), deposit(false, 2, nil)
		nothing.Decide = func(*funds) ([]event.Event, error) { return nil, nil }
		elsewhere.Decide = func(*funds) ([]event.Event, error) { return []event.Event{moved("b", "T", 0)}, nil }
		once.Tries = 1
		for i, d := range []client.Decider[funds]{nothing, elsewhere, once} {
			if made := b.start(t.Context(), d, nil); made.Tries != 1 {
				t.Errorf("decision %d waits", i)
			}
		}
	})
}

// A blocked Decide function delays the whole queue by at most MaxBackoff. A decision is not recomputed if its state is
// unchanged after the wait.
func TestContention_SlowFunction(t *testing.T) {
	inBusyBubble(t, false, func(t *testing.T, b *busy) {
		made := b.start(t.Context(), deposit(false, 2, nil), nil)
		time.Sleep(time.Second) // the client's MaxBackoff
		synctest.Wait()
		if b.hasAmounts("0", "2"); made.Tries != 1 {
			t.Errorf("%d tries", made.Tries)
		}
	})
}

// A Decide function at the head of the queue may start another decision on the same stream.
func TestContention_Nested(t *testing.T) {
	inBusyBubble(t, false, func(t *testing.T, b *busy) {
		calls := 0
		b.start(t.Context(), deposit(false, 3, func() {
			if calls++; calls == 2 {
				if _, err := client.Decide(t.Context(), b.c, deposit(false, 2, nil)); err != nil {
					t.Error(err)
				}
			}
		}), nil)
		b.free()
		b.work.Wait()
		b.hasAmounts("0", "1", "2", "3")
	})
}

// Transfers in both directions between two streams are not starved, although both streams are always busy.
func TestContention_TwoBusyStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		c := newClient(t, func(c *client.Config) {
			c.Transport, c.MaxBackoff, c.RetryFor = clienttest.Direct(f.ServeHTTP), time.Hour, time.Second
		}, "localhost")
		decide := func(takes time.Duration, streams ...string) (client.Decision[funds], error) {
			return client.Decide(t.Context(), c, client.Decider[funds]{Streams: streams, Fold: (*funds).add, Decide: func(*funds) (events []event.Event, _ error) {
				time.Sleep(takes)
				for _, s := range streams {
					events = append(events, moved(s, "Deposited", 1))
				}
				return events, nil
			}})
		}
		var others, transfers sync.WaitGroup
		var done atomic.Bool
		for _, stream := range []string{"a", "a", "b", "b"} {
			others.Go(func() {
				for !done.Load() {
					if _, err := decide(10*time.Millisecond, stream); err != nil {
						t.Error(err)
					}
				}
			})
		}
		for _, streams := range [][]string{{"a", "b"}, {"b", "a"}} {
			transfers.Go(func() {
				time.Sleep(55 * time.Millisecond)
				if made, err := decide(25*time.Millisecond, streams...); err != nil || made.Tries > 10 {
					t.Errorf("%v: %d tries, %v", streams, made.Tries, err)
				}
			})
		}
		transfers.Wait()
		done.Store(true)
		others.Wait()
		if len(testhook.Of(c).TurnQueues()) > 0 {
			t.Errorf("queues are left: %v", testhook.Of(c).TurnQueues())
		}
	})
}

// Conflicts with other clients do not increase the backoff without bound. By default, Decide retries until RetryFor expires.
func TestDecide_ConflictsWithOtherClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const try, retryFor = 10 * time.Millisecond, 2 * time.Second
		f := memserver.Open(t, nil)
		c := newClient(t, func(c *client.Config) {
			c.Transport, c.MaxBackoff, c.RetryFor = clienttest.Direct(f.ServeHTTP), time.Hour, retryFor
		}, "localhost")
		var calls []time.Time
		made, err := client.Decide(t.Context(), c, deposit(false, 1, func() {
			calls = append(calls, time.Now())
			time.Sleep(try)
			f.Add(moved("a", "Deposited", 0))
		}))
		if !client.IsConflict(err) || made.Tries <= 2*testhook.DefaultTries || time.Since(calls[0]) < retryFor {
			t.Fatalf("%v after %s", err, time.Since(calls[0]))
		}
		for i := testhook.Crowd; i < len(calls); i++ {
			if pause := calls[i].Sub(calls[i-1]) - try; pause > try {
				t.Errorf("it paused for %s after conflict %d", pause, i)
			}
		}
	})
}
