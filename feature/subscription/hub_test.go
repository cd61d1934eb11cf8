package subscription

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/internal/testutil/eventually"
)

var wakeUps = prometheus.NewCounter(prometheus.CounterOpts{Name: "wake_ups"})

// testHub starts a Hub, which fans out new events to subscribers. It is idle until the first subscription.
func testHub(t *testing.T, store *testNode) *Hub {
	return testHubErased(t, store, func() uint64 { return 0 })
}

func testHubErased(t *testing.T, store *testNode, erased func() uint64) *Hub {
	h := StartHub(store.reads(), discard, wakeUps)
	h.erased = erased // no data race: the hub is idle until the first subscription
	t.Cleanup(h.Close)
	return h
}

// drain returns the positions of a subscription's pending events, and checks their data against the log.
func (h *Hub) drain(t *testing.T, s *Subscription, store *testNode) (got []uint64) {
	t.Helper()
	v := store.Machine.View(0)
	defer v.Close()
	take := func(e *event.Event) {
		got = append(got, e.Position)
		if want, err := v.Event(e.Position); err != nil || string(want.Data) != string(e.Data) {
			t.Errorf("event %d has %d bytes of data, not %d", e.Position, len(e.Data), len(want.Data))
		}
	}
	for {
		g := h.Gather(s, nil)
		for _, r := range g.Events {
			take(&r.Event)
		}
		switch g.State {
		case UpToDate:
			return got
		case Behind:
			missed := fsm.Selection{Filter: s.filter, After: g.From - 1, Before: g.Through + 1}
			if err := v.Each(t.Context(), missed, func(e *event.Event) (bool, error) { take(e); return true, nil }); err != nil {
				t.Fatal(err)
			}
			h.ReadThrough(s, g.Through)
		}
	}
}

// showsAll waits until the hub has processed all events.
func (h *Hub) showsAll(t *testing.T, store *testNode) {
	t.Helper()
	eventually.True(t, "the hub has shown everything", func() bool { seen, _ := h.state(); return seen == store.last() })
}

// The only subscriber registers again, as it does after a schema change. It receives its pending event without a further append.
func TestHub_OnlySubscriberReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := filled(t, 5)
		h := testHub(t, store)
		after := store.last() - 1
		first := h.Subscribe(event.Filter{}, 0, after)
		time.Sleep(time.Second) // the hub now waits for the log to change

		h.Unsubscribe(first)
		second := h.Subscribe(event.Filter{}, 0, after)
		time.Sleep(time.Second)
		if got := h.drain(t, second, store); !slices.Equal(got, []uint64{after + 1}) {
			t.Errorf("got positions %v, want %d", got, after+1)
		}
	})
}

func TestHub_LateSubscriber(t *testing.T) {
	store := filled(t, 5)
	h := testHub(t, store)
	first := h.Subscribe(event.Filter{}, 0, 6)
	store.add(event.Event{Stream: "a", Type: "T"}, event.Event{Stream: "b", Type: "T"})
	h.showsAll(t, store)
	// A subscriber that starts behind the hub receives the events in between.
	late := h.Subscribe(event.Filter{}, 0, 3)
	if len(late.Wake) != 1 {
		t.Error("the late subscriber was not woken")
	}
	if got := h.drain(t, late, store); !slices.Equal(got, upTo(4, 8)) {
		t.Errorf("the late one got %v", got)
	}
	if got := h.drain(t, first, store); !slices.Equal(got, upTo(7, 8)) {
		t.Errorf("the first one got %v", got)
	}
}

// The ring buffer stays contiguous and bounded for any mix of event sizes.
func TestHub_RingHasNoGap(t *testing.T) {
	store := filled(t, 1)
	h := testHub(t, store)
	s := h.Subscribe(event.Filter{}, 0, 2)
	text := func(n int) []byte { return []byte(`"` + strings.Repeat("x", n) + `"`) }
	want := uint64(3)
	for _, sizes := range [][]int{{1}, {ringBytes / 2, ringBytes/2 - 2000}, {1}, {ringBytes, 1, 1}, {1, ringBytes / 4, ringBytes / 4, ringBytes / 4, 1}} {
		var events []event.Event
		for _, n := range sizes {
			events = append(events, event.Event{Stream: "a", Type: "T", Data: text(n)})
		}
		last := store.add(events...)
		h.showsAll(t, store)
		h.mu.RLock()
		for i := 1; i < len(h.ring); i++ {
			if h.ring[i].Event.Position != h.ring[i-1].Event.Position+1 {
				t.Errorf("%d stands behind %d", h.ring[i].Event.Position, h.ring[i-1].Event.Position)
			}
		}
		if n := len(h.ring); n == 0 || h.ring[n-1].Event.Position != last {
			t.Errorf("the ring does not end at %d", last)
		}
		if h.ringSize > ringBytes && len(h.ring) > 1 {
			t.Errorf("the ring holds %d bytes", h.ringSize)
		}
		h.mu.RUnlock()
		if got := h.drain(t, s, store); !slices.Equal(got, upTo(want, last)) {
			t.Errorf("got %v, want %v", got, upTo(want, last))
		}
		want = last + 1
	}
}

// A hub that is far behind skips ahead, and subscribers still receive their events.
func TestHub_SkipsAheadWhenFarBehind(t *testing.T) {
	store := filled(t, 1)
	h := testHub(t, store)
	rare := h.Subscribe(event.Filter{Category: "rare"}, 0, 2)
	var events []event.Event
	for range maxBehind + 1 {
		events = append(events, event.Event{Stream: "often", Type: "T"})
	}
	events = append(events, event.Event{Stream: "rare-1", Type: "T"})
	last := store.add(events...)
	h.showsAll(t, store)
	if got := h.drain(t, rare, store); !slices.Equal(got, []uint64{last}) {
		t.Errorf("got %v", got)
	}
}

func TestHub_KeysFindWhatFiltersMatch(t *testing.T) {
	items := func(items ...event.QueryItem) event.Filter { return event.Filter{Query: event.Query{Items: items}} }
	for _, c := range []struct {
		filter event.Filter
		want   []wakeKey
	}{
		{event.Filter{}, nil},
		{event.Filter{StreamPrefix: "a"}, nil},
		{event.Filter{StreamPrefix: "a.b-"}, []wakeKey{{byTenant, "a."}}},
		{event.Filter{Query: event.Query{StreamPrefix: "a.", Items: []event.QueryItem{{Types: []string{"T"}}}}}, []wakeKey{{byTenant, "a."}}},
		{event.Filter{Stream: "a", Category: "b"}, []wakeKey{{byStream, "a"}}},
		{event.Filter{Category: "b"}, []wakeKey{{byCategory, "b"}}},
		{items(event.QueryItem{Types: []string{"T", "U"}}), []wakeKey{{byType, "T"}, {byType, "U"}}},
		{items(event.QueryItem{Types: []string{"T"}, Tags: []string{"x", "y"}}, event.QueryItem{Tags: []string{"z"}}), []wakeKey{{byTag, "x"}, {byTag, "z"}}},
		{items(event.QueryItem{Tags: []string{"z"}}, event.QueryItem{}), nil},
	} {
		if got := keysOf(&c.filter); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v, want %v", c.filter, got, c.want)
		}
	}
}

// Subscribers are indexed by one part of their filter, but an event wakes them only if it matches the whole filter.
func TestHub_WakesOnlyForAMatch(t *testing.T) {
	store := filled(t, 1)
	h := testHub(t, store)
	s := h.Subscribe(event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"T"}, Tags: []string{"x"}}}}}, 0, 2)
	store.add(event.Event{Stream: "a", Type: "U", Tags: []string{"x"}}, event.Event{Stream: "a", Type: "T"})
	h.showsAll(t, store)
	if len(s.Wake) != 0 || h.Position(s) != 4 {
		t.Errorf("woken %d times, at %d", len(s.Wake), h.Position(s))
	}
	store.add(event.Event{Stream: "a", Type: "T", Tags: []string{"y", "x"}})
	h.showsAll(t, store)
	if len(s.Wake) != 1 || h.Position(s) != 4 {
		t.Errorf("woken %d times, at %d", len(s.Wake), h.Position(s))
	}
}

func TestHub_IdleWithoutSubscribers(t *testing.T) {
	store := filled(t, 1)
	h := testHub(t, store)
	h.Unsubscribe(h.Subscribe(event.Filter{Stream: "x"}, 0, 2))
	eventually.True(t, "the hub rests", func() bool { _, idle := h.state(); return idle })
	store.readings.Store(0)
	for range 50 {
		store.add(event.Event{Stream: "a", Type: "T"})
	}
	s := h.Subscribe(event.Filter{}, 0, 52)
	store.add(event.Event{Stream: "a", Type: "T"})
	h.showsAll(t, store)
	if got := h.drain(t, s, store); !slices.Equal(got, []uint64{53}) || store.readings.Load() != 1 {
		t.Errorf("got %v by %d reads", got, store.readings.Load())
	}
	if len(h.byKey) != 0 {
		t.Errorf("%d keys are left behind", len(h.byKey))
	}
}

// The hub does not deliver events that it buffered before an erasure, because their payloads may be erased.
func TestHub_Erasure(t *testing.T) {
	store := filled(t, 1)
	var erased atomic.Uint64
	h := testHubErased(t, store, erased.Load)
	s := h.Subscribe(event.Filter{}, 0, store.last())
	store.add(event.Event{Stream: "a", Type: "T"})
	h.showsAll(t, store)
	erased.Store(store.last() + 1)
	if g := h.Gather(s, nil); g.State != Behind || len(g.Events) > 0 {
		t.Errorf("gathered %+v from before the erasure", g)
	}
	h.ReadThrough(s, store.last())
	store.add(event.Event{Stream: "a", Type: "T"})
	h.showsAll(t, store)
	if g := h.Gather(s, nil); g.State != UpToDate || len(g.Events) != 1 {
		t.Errorf("gathered %+v after it", g)
	}
}

// A schema change wakes every subscriber without skipping the other events of its entry.
func TestHub_SchemaAmongEvents(t *testing.T) {
	store := filled(t, 1)
	h := testHub(t, store)
	all, some := h.Subscribe(event.Filter{}, 0, 2), h.Subscribe(event.Filter{Stream: "a"}, 0, 2)
	schema, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, event.SchemaRegistered{
		Type: "Other", Number: 1, Engine: projection.Engine, Version: event.ClusterVersionNewest, Body: []byte(`{"schema":{}}`),
	})
	if err != nil {
		t.Fatal(err)
	}
	of := func(stream string) event.Command {
		return event.Command{Kind: event.KindAppend, Seed: event.NewSeed(), Append: event.Append{Events: []event.Event{{Stream: stream, Type: "T", Data: []byte("1")}}}}
	}
	if _, err := store.Apply(int64(1_800_000_000_000_000_000), of("a"), of("b"), schema, of("a")); err != nil { // all in one Raft entry
		t.Fatal(err)
	}
	h.showsAll(t, store)
	if got := h.drain(t, all, store); !slices.Equal(got, upTo(3, 6)) {
		t.Errorf("a subscriber of everything got %v", got)
	}
	if got := h.drain(t, some, store); !slices.Equal(got, []uint64{3, 6}) {
		t.Errorf("a subscriber of one stream got %v", got)
	}
}

// brokenReads panics on every read of the log.
type brokenReads struct{ testReads }

func (brokenReads) View(uint64) *fsm.View { panic("a fault") }

// If the hub's shared read panics, subscribers are told to read the log themselves.
func TestPanic_OfTheHub(t *testing.T) {
	store := filled(t, 5)
	h := StartHub(brokenReads{store.reads()}, discard, wakeUps)
	defer h.Close()
	s := h.Subscribe(event.Filter{}, 0, store.last())
	store.add(event.Event{Stream: "a", Type: "T"})
	h.showsAll(t, store)
	if g := h.Gather(s, nil); g.State != Behind {
		t.Errorf("the subscriber is told %v, not to read the log itself", g.State)
	}
}
