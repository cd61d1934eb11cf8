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

const (
	visitTotalText = `{"match":{"category":"visit"},"key":"'all'","init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`
	visitRowsText  = `{"match":{"category":"visit"},"init":{"n":0},"when":{"*":"{'n': state.n + 1}"},"guards":{"*":[{"rule":"state.n < 2"}]}}`
)

// left returns a history in which a stream is deleted and recreated.
//
//	position  1  2-3    4-5   6   7   8   9        10
//	          -  total  rows  a1  a2  b1  deleted  a3
//	op                        1   2   3   6        10
func left() *history.History {
	s := &story{versions: map[string]uint64{}}
	s.put(history.Event{Stream: "$log", Type: "log-created", ID: "born"})
	for _, p := range []struct{ name, text string }{{totalProjection, visitTotalText}, {"visit-rows", visitRowsText}} {
		s.system(event.StreamProjections, event.TypeProjectionDefined, event.ProjectionDefined{Name: p.name, Definition: canonicalOf(p.name, p.text), Engine: projection.Engine})
		s.system(event.StreamProjections, event.TypeProjectionLive, event.ProjectionLive{Name: p.name, Generation: uint64(len(s.log)), Built: uint64(len(s.log))})
	}
	read := func(position, version, after uint64, events ...history.Event) {
		s.op(history.Op{Read: &history.Read{Stream: "visit-a", Position: position, Version: version, After: after, Events: events}})
	}
	total := func(asOf uint64, r history.Row) {
		s.op(history.Op{State: &history.StateRead{Projection: totalProjection, Key: "all", AsOf: asOf, Generation: 2, Rows: []history.Row{r}}})
	}
	a1 := sentEvent("visit-a", "T", "a1", 0, `{"k":1}`)
	s.append(0, a1)
	s.append(0, sentEvent("visit-a", "T", "a2", 0, `{"k":2}`))
	s.append(0, sentEvent("visit-b", "T", "b1", 0, `{"k":3}`))
	read(8, 2, 0, s.log[5:7:7]...)                                              // op 4
	total(8, history.Row{Key: "all", State: `{"n":3}`, Events: 3, Position: 8}) // op 5
	s.op(history.Op{Delete: &history.Delete{Stream: "visit-a", Events: 2}})     // op 6
	s.system(event.StreamDeletions, event.TypeStreamsDeleted, event.StreamsDeleted{Deletion: "d", Streams: []event.DeletedStream{
		{Stream: "visit-a", Through: 2, Whole: true, Positions: event.DeletedPositions([]uint64{6, 7})},
	}})
	read(9, 0, 0)                                                                                                   // op 7
	s.op(history.Op{Read: &history.Read{Stream: "visit-a", After: 2}, Outcome: history.Refused, Code: codeDeleted}) // op 8
	s.op(history.Op{Append: &history.Append{Events: []history.Event{a1}, First: 6, Last: 6, Versions: map[string]uint64{"visit-a": 1}, Duplicate: true, Deleted: true}})
	s.append(0, sentEvent("visit-a", "T", "a3", 0, `{"k":4}`)) // op 10
	s.h.Ops[9].Append.Conditions = []history.Condition{{Stream: "visit-a"}}
	read(10, 3, 0, s.log[9]) // op 11
	whole := history.Row{Key: "all", State: `{"n":4}`, Events: 4, Position: 10}
	total(10, whole) // op 12

	s.h.Length, s.h.Healed = 2*time.Second, 2*time.Second
	s.h.Followers = []history.Follower{{ID: 1, Form: "sse", Prefix: "visit-a", Done: true, Through: 10}}
	for _, e := range []history.Event{s.log[5], s.log[9]} {
		s.h.Deliveries = append(s.h.Deliveries, history.Delivery{Follower: 1, Connection: 1, Node: "n1", At: 1500 * ms, Event: e})
	}
	for i := range s.log[5:7] {
		e := &s.log[5+i]
		e.Deleted, e.Data, e.Sum = true, nil, ""
	}
	for _, name := range []string{"n1", "n2"} {
		s.h.Nodes = append(s.h.Nodes, history.Node{Name: name, LogID: "L", Events: slices.Clone(s.log), Tables: []history.Table{
			{Projection: totalProjection, Generation: 2, AtPosition: 10, Rows: []history.Row{whole}},
			{Projection: "visit-rows", Generation: 4, AtPosition: 10, Rows: []history.Row{
				{Key: "visit-a", State: `{"n":1}`, Events: 1, Position: 10}, {Key: "visit-b", State: `{"n":1}`, Events: 1, Position: 8},
			}},
		}})
	}
	return &s.h
}

func TestDeletions(t *testing.T) {
	for _, v := range All(left(), Options{Rate: -1, Worked: []string{}}) {
		if !v.Valid {
			t.Errorf("%s: %q", v.Checker, v.Problems)
		}
		if want := "1 deletion acknowledged, of 2 events; 1 late retries; 1 readers could not resume; the data of 0 streams removed from all files"; v.Checker == "deletions" && v.Detail != want {
			t.Errorf("it says %q, want %q", v.Detail, want)
		}
	}
	body := func(change func(d *event.DeletedStream)) func(*history.History) {
		return holds(9, func(e *history.Event) {
			var b event.StreamsDeleted
			if err := json.Unmarshal(e.Data, &b); err != nil {
				panic(err)
			}
			change(&b.Streams[0])
			e.Data, _ = json.Marshal(b) // cannot fail
		})
	}
	old := func(h *history.History) history.Event { return h.Ops[3].Read.Events[1] }
	for _, tt := range []struct {
		check func(*history.History) Verdict
		bad
	}{
		{deletion.alone, bad{"served later", func(h *history.History) { h.Ops[10].Read.Events = append(h.Ops[10].Read.Events, old(h)) },
			`op 11 (bank-guarded, client 1, n1, 1.100s to 1.150s) got event "a2" of stream "visit-a" as of position 10, though it was deleted at position 9`}},
		{deletion.alone, bad{"served from the past", func(h *history.History) {
			h.Ops[6].Read.Position, h.Ops[6].Read.Events = 8, []history.Event{old(h)}
		}, `got event "a2" of stream "visit-a", which op 6`}},
		{deletion.alone, bad{"followed afterwards", func(h *history.History) { h.Deliveries[0].AsOf = 9 }, `follower 1, connected to n1 at 1.500s, got event "a1"`}},
		{deletion.alone, bad{"not all", body(func(d *event.DeletedStream) { d.Positions = event.DeletedPositions([]uint64{7}) }), `was acknowledged, but event "a1" of stream "visit-a" at position 6 is not deleted`}},
		{deletion.alone, bad{"another stream's", body(func(d *event.DeletedStream) { d.Positions = event.DeletedPositions([]uint64{6, 8}) }), `has position 8 for version 2 of stream "visit-a", which is at 7`}},
		{deletion.alone, bad{"asked for by nobody", func(h *history.History) { h.Ops[5].Delete.Before = 2 }, `no client requested the deletion of stream "visit-a" through version 2`}},
		{deletion.alone, bad{"a retry that isn't told", func(h *history.History) { h.Ops[8].Append.Deleted = false }, "op 9 (bank-guarded, client 1, n1, 0.900s to 0.950s) was not told that its events were deleted at position 9"}},
		{deletion.alone, bad{"a new append that is told", func(h *history.History) { h.Ops[9].Append.Deleted = true }, "which they never were"}},
		{deletion.alone, bad{"a reader that is sent away", func(h *history.History) { h.Ops[7].Read.Stream = "visit-b" }, `cannot resume stream "visit-b" from version 3, but nothing`}},
		{deletion.alone, bad{"a reader that goes on", func(h *history.History) {
			h.Ops[7].Outcome, h.Ops[7].Code, h.Ops[7].Read.Position = history.OK, "", 9
		}, `op 8 (bank-guarded, client 1, n1, 0.800s to 0.850s) resumed stream "visit-a" from version 3`}},
		{deletion.alone, bad{"there at the end", func(h *history.History) { h.Nodes[1].Events[5].Deleted = false }, `n2 still returned event "a1"`}},
		{deletion.alone, bad{"there in a file", func(h *history.History) { h.Nodes[1].Traces.Deleted = []string{"stream a, in x.seg"} }, "n2 still has the data of stream a, in x.seg"}},
		{deletion.alone, bad{"missing at the end", func(h *history.History) { h.Nodes[1].Events[7].Deleted = true }, `n2 did not return event "b1"`}},
		{deletion.alone, bad{"a total that shrinks", func(h *history.History) { h.Ops[11].State.Rows[0].Events = 2 }, "got a total of 2 events as of position 10, fewer than the 3 as of position 8"}},
		{rows.alone, bad{"a total without them", func(h *history.History) { h.Ops[11].State.Rows[0].State = `{"n":2}` }, `but folding the log gives all {"n":4}`}},
		{rows.alone, bad{"a row that goes on", func(h *history.History) { h.Nodes[0].Tables[1].Rows[0].State = `{"n":3}` }, `but folding the log gives visit-a {"n":1}`}},
		{reads.alone, bad{"a living one missing", func(h *history.History) { h.Ops[10].Read.Events = nil }, "0 events instead of 1"}},
		{reads.alone, bad{"missing before", func(h *history.History) { h.Ops[3].Read.Events = nil }, "0 events instead of 2"}},
		{reads.alone, bad{"a version that goes back", func(h *history.History) { h.Ops[10].Read.Version = 1 }, `stream "visit-a" is at version 3, not 1`}},
		{conditions.alone, bad{"a writer who knows the old stream", func(h *history.History) { h.Ops[9].Append.Conditions[0].Version = 2 }, `stream "visit-a" is at version 0, not at the expected version 2`}},
		{linearizable.alone, bad{"a stream that is still there", func(h *history.History) { h.Ops[6].Read.Version = 2 }, "at version 2, deleted, none of these pending operations can be linearized next"}},
		{followers.alone, bad{"a living one not followed", func(h *history.History) { h.Deliveries = h.Deliveries[:1] }, `never received event "a3"`}},
	} {
		h := left()
		tt.spoil(h)
		v := tt.check(h)
		if v.Valid || !slices.ContainsFunc(v.Problems, func(p string) bool { return strings.Contains(p, tt.want) }) {
			t.Errorf("%s: valid %t, no problem says %q:\n%s", tt.name, v.Valid, tt.want, strings.Join(v.Problems, "\n"))
		}
	}
}

// An append must not be refused because of an event that was deleted before it began.
func TestConditions_RejectedForDeletedEvent(t *testing.T) {
	const deletion = 5 // index of the deletion, which runs from 600 to 650 ms; the next read ends at 750 ms
	for _, tt := range []struct {
		name   string
		start  time.Duration
		change func(*history.Op)
		valid  bool
	}{
		{"after the deletion was acknowledged", 660 * ms, func(*history.Op) {}, false},
		{"during the deletion", 640 * ms, func(*history.Op) {}, true},
		{"nobody knows of the deletion yet", 660 * ms, func(op *history.Op) { op.Outcome = history.Unknown }, true},
		{"a read has shown it", 760 * ms, func(op *history.Op) { op.Outcome = history.Unknown }, false},
		{"earlier versions were acknowledged", 660 * ms, func(op *history.Op) { op.Delete.Before = 2 }, true},
		{"the deletion may have come before the event", 660 * ms, func(op *history.Op) { op.Start = 150 * ms }, true},
	} {
		h := left()
		for i := range h.Nodes {
			h.Nodes[i].Events[6].Tags = []string{"name:ann"}
		}
		tt.change(&h.Ops[deletion])
		h.Ops = append(h.Ops, history.Op{
			ID: len(h.Ops) + 1, Start: tt.start, End: tt.start + 10*ms, Outcome: history.Refused, Code: conditionFailed,
			Append: &history.Append{Events: []history.Event{{Stream: "b", ID: "again"}}, Conditions: []history.Condition{{Tag: "name:ann"}}},
		})
		if v := conditions.alone(h); v.Valid != tt.valid {
			t.Errorf("%s: valid %t, want %t: %q", tt.name, v.Valid, tt.valid, v.Problems)
		}
	}
}
