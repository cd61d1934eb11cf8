package fsm_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	. "cairn/fsm/fsmtest"
)

// proposed validates and applies an append as the leader does.
func proposed(t *testing.T, m *Node, l *Ledger, a event.Append) event.Outcome {
	t.Helper()
	refusal, err := m.Check(&a)
	c := Appended(a)
	if refusal == nil && err == nil {
		c.VerifiedTo, refusal, err = m.Precheck(t.Context(), &a)
	}
	if err != nil {
		t.Fatal(err)
	}
	if refusal != nil {
		return *refusal
	}
	return Decided(t, m, l.Add(c))
}

// The outcome of an append whose event ID is already stored is decided in this order:
//  1. A retry is a duplicate, although its condition no longer holds. It has the same content, and the same idempotency key or none.
//  2. Any other append fails if its condition does not hold.
//  3. If the condition holds, the same content is a duplicate, and different content is rejected as a reused ID.
func TestRetry_ConditionsFirst(t *testing.T) {
	issued := func(seen uint64, data, key string, query bool) event.Append {
		a := One("i", "Issued", WithID("1"), func(e *event.Event) { e.Data, e.Tags = []byte(data), []string{"i"} })
		a.Key, a.Conditions = key, []event.Condition{{Kind: event.StreamAtVersion, Stream: "i", Version: seen}}
		if query {
			a.Conditions[0] = event.Condition{Kind: event.NoMatch, Query: event.Query{Items: []event.QueryItem{{Tags: a.Events[0].Tags}}}, After: 2 * seen}
		}
		return a
	}
	for _, c := range []struct {
		name      string
		seen      uint64
		data, key string
		old, want event.OutcomeCode // before and since the cluster version that introduced this rule
	}{
		{"a retry", 0, "1", "k", event.Duplicate, event.Duplicate},
		{"a retry without a key", 0, "1", "", event.Duplicate, event.Duplicate},
		{"another program with the same event", 0, "1", "l", event.Duplicate, event.ConditionFailed},
		{"another program with another event", 0, "2", "l", event.IDReused, event.ConditionFailed},
		{"another event without a key", 0, "2", "", event.IDReused, event.ConditionFailed},
		{"the same event after a read", 1, "1", "l", event.Duplicate, event.Duplicate},
		{"another event after a read", 1, "2", "l", event.IDReused, event.IDReused},
	} {
		for version, want := range map[uint32]event.OutcomeCode{event.ClusterVersionKeys - 1: c.old, event.ClusterVersionKeys: c.want} {
			for _, query := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, version %d, query %t", c.name, version, query), func(t *testing.T) {
					fs := vfs.NewMem()
					m, l := OpenMachine(t, fs, nil), NewLedgerAt(t, version)
					Outcomes(t, m, l.Logs)
					if o := proposed(t, m, l, issued(0, "1", "k", query)); o.Code != event.Accepted {
						t.Fatalf("first: %+v", o)
					}
					for range 2 {
						if o := proposed(t, m, l, issued(c.seen, c.data, c.key, query)); o.Code != want {
							t.Errorf("got %+v, want code %d", o, want)
						}
						if err := m.Close(); err != nil {
							t.Fatal(err)
						}
						m = OpenMachine(t, fs, nil)
						Outcomes(t, m, l.Logs)
					}
					if err := m.Close(); err != nil {
						t.Fatal(err)
					}
				})
			}
		}
	}
}

// A new event is never mistaken for an erased one. A retry must match all remaining fields of the erased events, and its
// outcome reports the erasure.
func TestRetry_ErasedEvents(t *testing.T) {
	first := event.Append{Events: []event.Event{
		{Stream: "cust-1", Type: "Registered", ID: "reg-1", IDChosen: true, Tags: []string{"a", "b"}, Data: []byte(`{"name":"Ann"}`)},
		{Stream: "cust-1", Type: "Greeted", Data: []byte(`{"name":"Ann"}`)},
	}}
	changed := func(change func(events []event.Event) []event.Event) event.Append {
		events := append([]event.Event(nil), first.Events...)
		return event.Append{Events: change(events)}
	}
	for name, c := range map[string]struct {
		again event.Append
		want  event.OutcomeCode
	}{
		"a retry":                               {first, event.Duplicate},
		"other data":                            {changed(func(e []event.Event) []event.Event { e[0].Data = []byte("2"); return e }), event.Duplicate},
		"another type":                          {changed(func(e []event.Event) []event.Event { e[0].Type = "OrderPlaced"; return e }), event.IDReused},
		"other tags":                            {changed(func(e []event.Event) []event.Event { e[0].Tags = []string{"a"}; return e }), event.IDReused},
		"a correlation id":                      {changed(func(e []event.Event) []event.Event { e[0].CorrelationID = "x"; return e }), event.IDReused},
		"another type beside it, without an id": {changed(func(e []event.Event) []event.Event { e[1].Type = "Paid"; return e }), event.IDReused},
		"alone":                                 {changed(func(e []event.Event) []event.Event { return e[:1] }), event.IDReused},
		"in another place":                      {changed(func(e []event.Event) []event.Event { return []event.Event{e[1], e[0]} }), event.IDReused},
	} {
		t.Run(name, func(t *testing.T) {
			for _, version := range []uint32{event.ClusterVersionKeys - 1, event.ClusterVersionKeys} {
				m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, version)
				defer m.Close()
				Outcomes(t, m, l.Logs)
				proposed(t, m, l, first)
				Decided(t, m, l.Add(Erasing(t, m, 2, 3)))
				want := c.want
				if version < event.ClusterVersionKeys && len(c.again.Events) == 2 && c.again.Events[0].IDChosen {
					want = event.Duplicate
				}
				o := proposed(t, m, l, c.again)
				if o.Code != want || o.Erased != (want == event.Duplicate && version >= event.ClusterVersionKeys) {
					t.Errorf("version %d: %+v, want code %d", version, o, want)
				}
			}
		})
	}
}

// Up to cluster version 3, an idempotency key kept the quotes from its header. From version 4, a retry is recognized with or without them.
func TestRetry_QuotedKeys(t *testing.T) {
	for _, ids := range [][2]string{{`"k"/0`, `k/0`}, {`k/0`, `"k"/0`}} {
		for version, want := range map[uint32]event.OutcomeCode{event.ClusterVersionQuotedKeys - 1: event.Accepted, event.ClusterVersionQuotedKeys: event.Duplicate} {
			m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, version)
			defer m.Close()
			Outcomes(t, m, l.Logs)
			for i, want := range []event.OutcomeCode{event.Accepted, want} {
				if o := proposed(t, m, l, One("a", "T", WithID(ids[i]))); o.Code != want {
					t.Errorf("version %d, %s: got %+v, want code %d", version, ids[i], o, want)
				}
			}
			if o := proposed(t, m, l, One("a", "Other", WithID(ids[1]))); o.Code != event.IDReused || o.Reused[0].Position == 0 {
				t.Errorf("version %d, another event with the key: %+v", version, o)
			}
		}
	}
}
