package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// transcripts returns an aggregate that applies events with transcribe, and a counter of the events applied.
func transcripts(entries int) (*client.Aggregate[[]string], *int) {
	folded := new(int)
	return client.NewAggregate(client.AggregateConfig[[]string]{Entries: entries, Clone: slices.Clone[[]string],
		Fold: func(s *[]string, e *event.Event) error {
			*folded++
			return transcribe(s, e)
		}}), folded
}

func load[S any](t *testing.T, c *client.Client, d client.Decider[S]) S {
	t.Helper()
	state, _, err := client.Load(t.Context(), c, d)
	if err != nil {
		t.Fatal(err)
	}
	return state
}

func TestAggregate_MatchesUncached(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { compareWithUncached(t, seed) })
		})
	}
}

func compareWithUncached(t *testing.T, seed uint64) {
	const restoreAt = 30 // the test node can restore only a log of plain appends
	random, f, ctx := rand.New(rand.NewPCG(seed, 0)), memserver.Open(t, nil), t.Context()
	c, other := newLinkedClient(t, nil, f.ServeHTTP), newLinkedClient(t, nil, f.ServeHTTP)
	if seed%2 == 0 {
		clienttest.ShareReads(t, c)
	}
	aggregate, folded := transcripts(3)
	tagged := event.Query{Items: []event.QueryItem{{Tags: []string{"t0"}}}}
	boundaries := []client.Decider[[]string]{{Streams: []string{"a"}}, {Streams: []string{"a", "b"}}, {Query: tagged}, {Streams: []string{"b"}, Query: tagged}}
	schema, total := uint32(1), 0
	for step := range 150 {
		stream := []string{"a", "b"}[random.IntN(2)]
		events := []event.Event{{Stream: stream, Type: "T", Data: fmt.Append(nil, step), Tags: []string{fmt.Sprint("t", random.IntN(2))}}}
		added := must(other.AppendMany(ctx, event.Append{Events: events}))
		switch n := random.IntN(30); {
		case step < restoreAt:
		case step == restoreAt:
			f.Restore(otherLog, added.Last-random.Uint64N(10))
			synctest.Wait() // until the old node has closed its shared connections
		case n == 0:
			must(other.Erase(ctx, client.ErasureRequest{Stream: stream, Reason: "test"}))
		case n == 1:
			must(other.Delete(ctx, stream, client.DeleteOptions{}))
		case n == 2 && added.Version > 4:
			must(other.Delete(ctx, stream, client.DeleteOptions{Before: added.Version - 3}))
		case n == 3:
			schema++
			registerUpcast(t, other, schema)
		}
		cached := boundaries[random.IntN(len(boundaries))]
		uncached := cached
		cached.Aggregate, uncached.Fold = aggregate, transcribe
		cached.Decide = func(*[]string) ([]event.Event, error) { return events[:step%2], nil }
		want := load(t, other, uncached)
		var got []string
		if random.IntN(3) == 0 {
			got = load(t, c, cached)
		} else {
			got = must(client.Decide(ctx, c, cached)).State
		}
		if !slices.Equal(got, want) {
			t.Fatalf("step %d: got %v, want %v", step, got, want)
		}
		clear(got) // must not affect the cache
		total += len(want)
	}
	if *folded > total*3/4 {
		t.Errorf("folded %d of %d events despite the cache", *folded, total)
	}
}

func TestAggregate_EvictsAndBypasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		f.Add(moved("a", "T", 1), moved("b", "T", 2), moved("c", "T", 3))
		c := newLinkedClient(t, nil, f.ServeHTTP)
		aggregate, folded := transcripts(2)
		expect := func(why string, want int, streams ...string) {
			*folded = 0
			for _, stream := range streams {
				load(t, c, client.Decider[[]string]{Streams: []string{stream}, Aggregate: aggregate})
			}
			if *folded != want {
				t.Errorf("%s: folded %d events, want %d", why, *folded, want)
			}
		}
		expect("first use", 3, "a", "b", "a", "c", "a")
		expect("least recently used", 1, "b")
		time.Sleep(11 * time.Minute)
		expect("expired", 1, "a", "a")
		f.Replace("GET /v1/streams/a/events", func(w http.ResponseWriter, r *http.Request) {
			answer := ask(f, r)
			answer.Header().Del("Cairn-Rewritten")
			answer.Header().Del("Cairn-System-Versions")
			answer.Body = bytes.NewBuffer(bytes.Replace(answer.Body.Bytes(), []byte(`"basis"`), []byte(`"other"`), 1))
			send(w, answer)
		})
		expect("release 0.5", 2, "a", "a")
	})
}

func TestAggregate_IgnoresModificationsByDecide(t *testing.T) {
	_, c := lagging(t)
	aggregate, _ := transcripts(1)
	d := client.Decider[[]string]{Streams: []string{"a"}, Aggregate: aggregate, Decide: func(s *[]string) ([]event.Event, error) {
		clear(*s)
		return nil, nil
	}}
	must(client.Decide(t.Context(), c, d))
	if got := load(t, c, d); !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("cached %q", got)
	}
}

type balance struct{ Balance int }

func defineAccounts(t testing.TB, c *client.Client, key string) {
	defined := must(c.DefineProjection(t.Context(), "account", fmt.Appendf(nil, `{"match":{"category":"account"},"key":%q,"init":{"balance":15},
		"when":{"Deposited":"{'balance': state.balance + event.data}","Withdrawn":"{'balance': state.balance - event.data}"}}`, key)))
	if err := c.WaitLive(t.Context(), "account", defined.Generation, nil); err != nil {
		t.Fatal(err)
	}
}

func withdrawFromRow(key string) client.Decider[balance] {
	return client.Decider[balance]{Row: client.RowKey{Projection: "account", Key: key}, Decide: func(b *balance) ([]event.Event, error) {
		return withdraw(key).Decide(&funds{balance: b.Balance})
	}}
}

func TestDecide_FromRow(t *testing.T) {
	f, ctx := newNode(t), clienttest.Context(t)
	c, d := newClient(t, nil, f.URL), withdrawFromRow("account-1")
	if _, err := client.Decide(ctx, c, d); !client.IsNotFound(err) {
		t.Errorf("without the projection: %v", err)
	}
	defineAccounts(t, c, "event.stream")
	var seen []int
	disturbed := d
	disturbed.Decide = func(b *balance) ([]event.Event, error) {
		switch seen = append(seen, b.Balance); len(seen) {
		case 1:
			f.Add(moved("account-1", "Deposited", 100))
		case 2:
			must(c.Delete(ctx, "account-1", client.DeleteOptions{}))
		}
		return d.Decide(b)
	}
	if must(client.Decide(ctx, c, disturbed)); !slices.Equal(seen, []int{15, 115, 15}) || load(t, c, d).Balance != 5 {
		t.Errorf("decided on %v, and the row is %v", seen, load(t, c, d))
	}
	bad := f.Add(event.Event{Stream: "account-1", Type: "Deposited", Data: []byte(`"x"`)})
	_, err := client.Decide(ctx, c, d)
	if stopped, ok := errors.AsType[*client.RowStoppedError](err); !ok || stopped.Position != bad {
		t.Errorf("a stopped row: %v", err)
	}
	if _, err := client.Decide(ctx, c, withdrawFromRow("acount-1")); err == nil {
		t.Error("decided on a stream that the projection does not match")
	}
	defineAccounts(t, c, "event.type")
	if _, err := client.Decide(ctx, c, withdrawFromRow("account-2")); err == nil {
		t.Error("decided on a projection that is not keyed by stream")
	}
}

// addDeposits appends n large deposits to a stream.
func addDeposits(t testing.TB, c *client.Client, stream string, n int) {
	for events := range slices.Chunk(slices.Repeat([]event.Event{moved("", "Deposited", 1e9)}, n), 500) {
		must(c.Append(t.Context(), stream, events))
	}
}

// BenchmarkDecide measures decisions after the first load, by the initial length of the stream.
func BenchmarkDecide(b *testing.B) {
	for _, length := range []int{20, 100_000} {
		b.Run(fmt.Sprint("cached/", length), func(b *testing.B) {
			d := withdraw("account-1")
			d.Fold, d.Aggregate = nil, client.NewAggregate(client.AggregateConfig[funds]{Fold: d.Fold, Clone: func(f funds) funds { return f }})
			benchmarkDecide(b, length, d)
		})
		b.Run(fmt.Sprint("row/", length), func(b *testing.B) { benchmarkDecide(b, length, withdrawFromRow("account-1")) })
	}
}

func benchmarkDecide[S any](b *testing.B, length int, d client.Decider[S]) {
	c := must(client.New(client.Config{Nodes: []string{newNode(b).URL}, Fixed: true}))
	defer c.Close()
	defineAccounts(b, c, "event.stream")
	addDeposits(b, c, "account-1", length)
	must(client.Decide(b.Context(), c, d))
	for b.Loop() {
		must(client.Decide(b.Context(), c, d))
	}
}
