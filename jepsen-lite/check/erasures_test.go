package check

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/jepsen-lite/history"
)

const sumText = `{"match":{"category":"person"},"key":"'all'","init":{"n":0},"when":{"*":"{'n': state.n + event.data.k}"}}`

// forgotten returns a history in which two of three events are erased, and the projection
// that has folded them is rebuilt.
//
//	position  1  2        3     4   5   6   7       8        9
//	          -  defined  live  p1  p2  p3  erased  defined  live
//	op                          1   2   3   6
func forgotten() *history.History {
	s := &story{versions: map[string]uint64{}}
	define := func() {
		s.system(event.StreamProjections, event.TypeProjectionDefined, event.ProjectionDefined{Name: "bank", Definition: canonical(sumText), Engine: projection.Engine})
		s.system(event.StreamProjections, event.TypeProjectionLive, event.ProjectionLive{Name: "bank", Generation: uint64(len(s.log)), Built: uint64(len(s.log))})
	}
	read := func(position uint64, events []history.Event) {
		s.op(history.Op{Read: &history.Read{Stream: "person-a", Position: position, Version: 2, Events: events}})
	}
	row := func(asOf, generation uint64, r history.Row) {
		s.op(history.Op{State: &history.StateRead{Projection: "bank", Key: "all", AsOf: asOf, Generation: generation, Rows: []history.Row{r}}})
	}
	s.put(history.Event{Stream: "$log", Type: "log-created", ID: "born"})
	define()
	s.append(0, sentEvent("person-a", "T", "p1", 0, `{"k":1}`))
	s.append(0, sentEvent("person-a", "T", "p2", 0, `{"k":2}`))
	s.append(0, sentEvent("person-b", "T", "p3", 0, `{"k":4}`))
	whole := slices.Clone(s.log[3:5])
	read(6, whole)                                                               // op 4
	row(6, 2, history.Row{Key: "all", State: `{"n":7}`, Events: 3, Position: 6}) // op 5
	s.op(history.Op{Workload: erasureWorkload, Erase: &history.Erase{Stream: "person-a", Reason: "r", Position: 7}})
	s.system(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: "e", Reason: "r", Stream: "person-a", Positions: []uint64{4, 5}, Projections: []string{"bank"}, Through: 6,
	})
	for i := range s.log[3:5] {
		e := &s.log[3+i]
		e.Erased, e.Data, e.Sum, e.Amount = true, json.RawMessage("null"), nothing, 0
	}
	left := history.Row{Key: "all", State: `{"n":4}`, Events: 1, Position: 6}
	read(7, slices.Clone(s.log[3:5])) // op 7
	row(7, 2, left)                   // op 8
	define()
	s.log[7].ID = "anew"
	row(9, 8, left) // op 9

	s.h.Length, s.h.Healed = 2*time.Second, 2*time.Second
	s.h.Followers = []history.Follower{{ID: 1, Form: "sse", Prefix: "person-a", Done: true, Through: 9}}
	for i, e := range []history.Event{whole[0], s.log[4]} {
		s.h.Deliveries = append(s.h.Deliveries, history.Delivery{Follower: 1, Connection: 1 + i, Node: "n1", At: time.Second, AsOf: uint64(7 * i), Event: e})
	}
	for _, name := range []string{"n1", "n2"} {
		s.h.Nodes = append(s.h.Nodes, history.Node{Name: name, LogID: "L", Events: slices.Clone(s.log), Tables: []history.Table{
			{Projection: "bank", Generation: 8, AtPosition: 9, Rows: []history.Row{left}},
		}})
	}
	return &s.h
}

func TestErasures(t *testing.T) {
	for _, v := range All(forgotten(), Options{Rate: -1, Worked: []string{}}) {
		if !v.Valid {
			t.Errorf("%s: %q", v.Checker, v.Problems)
		}
		if want := "1 erasure acknowledged, of 2 events; 7 read without their data"; v.Checker == "erasures" && v.Detail != want {
			t.Errorf("it says %q, want %q", v.Detail, want)
		}
	}
	body := func(change func(b *event.PayloadsErased)) func(*history.History) {
		return holds(7, func(e *history.Event) {
			var b event.PayloadsErased
			if err := json.Unmarshal(e.Data, &b); err != nil {
				panic(err)
			}
			change(&b)
			e.Data, _ = json.Marshal(b) // cannot fail
		})
	}
	whole := func(h *history.History, place int) history.Event { return h.Ops[3].Read.Events[place] }
	for _, tt := range []struct {
		check func(*history.History) Verdict
		bad
	}{
		{erasures.alone, bad{"read afterwards", func(h *history.History) { h.Ops[6].Read.Events[1] = whole(h, 1) },
			`op 7 (bank-guarded, client 1, n1, 0.700s to 0.750s) got event "p2" of stream "person-a" with its data as of position 7, though it was erased at position 7`}},
		{erasures.alone, bad{"followed afterwards", func(h *history.History) { h.Deliveries[1].Event = whole(h, 1) }, `follower 1, connected to n1 at 1.000s, got event "p2"`}},
		{erasures.alone, bad{"erased before", func(h *history.History) { h.Ops[3].Read.Events[0] = h.Nodes[0].Events[3] }, `op 4 (bank-guarded, client 1, n1, 0.400s to 0.450s) got event "p1" of stream "person-a" as erased, though it was not`}},
		{erasures.alone, bad{"half gone", func(h *history.History) { h.Ops[6].Read.Events[0].Sum = "00" }, "as erased, though with data"}},
		{erasures.alone, bad{"there on a node", func(h *history.History) { h.Nodes[1].Events[3] = whole(h, 0) }, `the read of everything from n2 at the end got event "p1"`}},
		{erasures.alone, bad{"there in a file", func(h *history.History) { h.Nodes[1].Traces.Erased = []string{"x.seg"} }, "n2 still has erased data: x.seg"}},
		{erasures.alone, bad{"not all", body(func(b *event.PayloadsErased) { b.Positions = []uint64{4} }), `op 6 (erasure, client 1, n1, 0.600s to 0.650s) was acknowledged, but event "p2" of stream "person-a" at position 5 is not erased`}},
		{erasures.alone, bad{"more", body(func(b *event.PayloadsErased) { b.Positions = []uint64{4, 5, 6} }), "the erasure at position 7 erases position 6, which op 6"}},
		{erasures.alone, bad{"asked for by nobody", body(func(b *event.PayloadsErased) { b.Reason = "other" }), "no client requested the erasure at position 7 (other)"}},
		{erasures.alone, bad{"answered with another position", func(h *history.History) { h.Ops[5].Erase.Position = 6 }, "the final log has no erasure at position 6"}},
		{func(h *history.History) Verdict {
			return meaning.run(newEvidence(h), Options{Rate: -1, Worked: []string{}})
		}, bad{"a search that finds nothing", func(h *history.History) {
			h.Workloads, h.Nodes[1].Traces.Kept = []string{erasureWorkload}, map[string]int{"files": 1, "answers": 1}
		}, "the search of the tables of n2 found nothing"}},
		{rows.alone, bad{"a row with erased data", func(h *history.History) { h.Ops[7].State.Rows = h.Ops[4].State.Rows }, `row "all" is all {"n":7} after 3 events, the last at 6, but folding the log gives all {"n":4} after 1 event`}},
		{rows.alone, bad{"a row without it too early", func(h *history.History) { h.Ops[4].State.Rows = h.Ops[7].State.Rows }, "op 5"}},
	} {
		h := forgotten()
		tt.spoil(h)
		v := tt.check(h)
		if v.Valid || !slices.ContainsFunc(v.Problems, func(p string) bool { return strings.Contains(p, tt.want) }) {
			t.Errorf("%s: valid %t, no problem says %q:\n%s", tt.name, v.Valid, tt.want, strings.Join(v.Problems, "\n"))
		}
	}
}

// The leader may erase extracts without a request of their own, but nothing else, and only as part of a requested erasure.
func TestErasures_OfExtracts(t *testing.T) {
	const requested = `{"erasure":"e","reason":"r","positions":[1],"through":2}`
	for second, wantValid := range map[string]bool{
		`{"erasure":"e","reason":"extracts","positions":[2],"through":3}`:     true,
		`{"erasure":"e","reason":"extracts","positions":[1,2],"through":3}`:   false,
		`{"erasure":"other","reason":"extracts","positions":[2],"through":3}`: false,
	} {
		v := &evidence{seen: make([]time.Duration, 4), log: []history.Event{
			{Position: 1, Stream: "person-a"},
			{Position: 2, Stream: event.StreamExtracts},
			{Position: 3, Stream: event.StreamErasures, Type: event.TypePayloadsErased, Data: []byte(requested)},
			{Position: 4, Stream: event.StreamErasures, Type: event.TypePayloadsErased, Data: []byte(second)},
		}}
		verdict := Verdict{Counts: map[string]int64{}}
		v.checkAsked(map[string]*history.Op{"r": {Erase: &history.Erase{Stream: "person-a"}}}, &verdict)
		if isValid := len(verdict.Problems) == 0; isValid != wantValid {
			t.Errorf("%s: got the problems %q, want valid = %t", second, verdict.Problems, wantValid)
		}
	}
}

// An erasure may omit an event only if an earlier release has removed its payload, and left no extract.
func TestErasures_NothingLeft(t *testing.T) {
	v := &evidence{log: make([]history.Event, 8), byStream: map[string][]int{event.StreamExtracts: {6}, event.StreamDeletions: {7}}}
	v.deleted = []uint64{5, 5, 6, 0}
	v.log[6] = history.Event{Position: 7, Type: event.TypeEventsExtracted, Data: []byte(`{"extracts":[{"position":2}]}`)}
	v.log[7] = history.Event{Position: 8, Type: event.TypeDeletionsReleased, Data: []byte(`{"deletions":[5]}`)}
	for place, name := range []string{"released", "extracted", "not released", "not deleted"} {
		if got := v.nothingLeft(place, 9); got != (name == "released") {
			t.Errorf("%s: got %t", name, got)
		}
	}
	if v.nothingLeft(0, 8) {
		t.Error("a later release counts")
	}
}
