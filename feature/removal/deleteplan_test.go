package removal_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/access"
	. "cairn/fsm/fsmtest"
	eventlog "cairn/log"
)

// streamOf returns the versions of a stream that can be read.
func streamOf(t Failer, m *Node, stream string, backward bool) (versions []uint64) {
	t.Helper()
	v := m.View(0)
	defer v.Close()
	events, err := v.Stream(stream, 0, backward)
	if err != nil {
		t.Fatalf("%v", err)
	}
	defer events.Close()
	for events.Next() {
		versions = append(versions, events.Event().Version)
	}
	if events.Err() != nil {
		t.Fatalf("%v", events.Err())
	}
	return versions
}

// No read returns a deleted event, even after a restart. The stream continues with the next version, and its event IDs remain in
// use.
func TestDelete_HidesEventsFromAllReads(t *testing.T) {
	fs := vfs.NewMem()
	m, l := OpenMachine(t, fs, nil), NewLedger(t)
	Outcomes(t, m, l.Logs)
	tagged := func(e *event.Event) { e.Tags, e.CorrelationID = []string{"x"}, "talk" }
	first := Decided(t, m, l.Add(Appended(One("s-1", "Said", WithID("1"), tagged)))).First
	for _, id := range []string{"2", "3"} {
		Decided(t, m, l.Add(Appended(One("s-1", "Said", WithID(id), tagged))))
	}
	kept := Decided(t, m, l.Add(Appended(One("s-2", "Said", WithID("1"), tagged)))).First
	Deleted(t, l, m, removal.DeleteTarget{Stream: "s-1"})
	for _, after := range []string{"the deletion", "a restart"} {
		expectGone(t, m, first, kept)
		if t.Failed() {
			t.Fatalf("after %s", after)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		m = OpenMachine(t, fs, nil)
	}
	if o := Decided(t, m, l.Add(Appended(One("s-1", "Said", WithID("2"), tagged)))); o.Code != event.Duplicate || !o.Deleted || o.Erased || o.First != first+1 {
		t.Errorf("a late retry: %+v", o)
	}
	other := One("s-1", "Said", WithID("2"), tagged)
	other.Events[0].Data = []byte(`{"n":2}`)
	if o := Decided(t, m, l.Add(Appended(other))); o.Code != event.IDReused {
		t.Errorf("another event with a used id: %+v", o)
	}
	conditional := func(c event.Condition) event.Outcome {
		a := One("s-1", "Said")
		a.Conditions = []event.Condition{c}
		return Decided(t, m, l.Add(Appended(a)))
	}
	tags := event.Query{Items: []event.QueryItem{{Tags: []string{"x"}}}, Streams: []string{"s-1"}}
	for _, c := range []event.Condition{{Kind: event.StreamAtVersion, Stream: "s-1", Version: 3}, {Kind: event.StreamExists, Stream: "s-1"}} {
		if o := conditional(c); o.Code != event.ConditionFailed || o.Conflict.Actual != 0 {
			t.Errorf("%+v of a deleted stream: %+v", c, o)
		}
	}
	if o := conditional(event.Condition{Kind: event.NoMatch, Query: tags}); o.Code != event.Accepted || o.Versions[0].Version != 4 {
		t.Errorf("a query that matches deleted events: %+v", o)
	}
	for _, c := range []event.Condition{{Kind: event.StreamMissing, Stream: "s-1"}, {Kind: event.StreamAtVersion, Stream: "s-1"}} {
		if o := conditional(c); o.Code != event.ConditionFailed || o.Conflict.Actual != 4 {
			t.Errorf("%+v of a stream that began anew: %+v", c, o)
		}
	}
	Deleted(t, l, m, removal.DeleteTarget{Stream: "s-1"})
	if o := conditional(event.Condition{Kind: event.StreamAtVersion, Stream: "s-1"}); o.Code != event.Accepted || o.Versions[0].Version != 5 {
		t.Errorf("version 0 of a deleted stream: %+v", o)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}

// expectGone checks that every kind of read omits the three events of s-1 that start at first, and returns the event at kept.
func expectGone(t *testing.T, m *Node, first, kept uint64) {
	t.Helper()
	v := m.View(0)
	defer v.Close()
	for position := first; position < first+3; position++ {
		_, err := v.Event(position)
		if !errors.Is(err, fsm.ErrDeleted) || !errors.Is(err, eventlog.ErrNotFound) {
			t.Errorf("event %d: %v", position, err)
		}
		if r, err := v.Record(position); err != nil || len(r.Header) == 0 || r.Payload != nil || r.Salt != [16]byte{} {
			t.Errorf("record %d has more than its header: %+v, %v", position, r, err)
		}
		if _, _, err := v.Inclusion(position, v.Position()); err != nil {
			t.Errorf("proof of event %d: %v", position, err)
		}
	}
	if _, err := v.EventAt("s-1", 2); !errors.Is(err, fsm.ErrDeleted) {
		t.Errorf("EventAt: %v", err)
	}
	if _, err := v.EventByID("s-1", "2"); !errors.Is(err, fsm.ErrDeleted) {
		t.Errorf("EventByID: %v", err)
	}
	if version, err := v.Version("s-1"); version != 0 || err != nil {
		t.Errorf("Version: %d, %v", version, err)
	}
	if all, err := v.Streams("s-", "", 1); err != nil || len(all) != 1 || all[0].Stream != "s-2" {
		t.Errorf("Streams: %v, %v", all, err)
	}
	if _, err := m.StreamState(t.Context(), "s-1", rows.Moment{}, 0, nil); !errors.Is(err, rows.ErrNoRow) {
		t.Errorf("StreamState: %v", err)
	}
	for _, f := range []event.Filter{
		{Query: event.Query{Items: []event.QueryItem{{Types: []string{"Said"}}}}}, {Category: "s"}, {StreamPrefix: "s"}, {CorrelationID: "talk"},
		{Query: event.Query{Items: []event.QueryItem{{Tags: []string{"x"}}}}}, {Query: event.Query{Items: []event.QueryItem{{}}}}, {},
	} {
		for _, backward := range []bool{false, true} {
			var found []uint64
			err := v.Each(t.Context(), fsm.Selection{Filter: f, Backward: backward}, func(e *event.Event) (bool, error) {
				if !event.IsSystem(e.Stream) {
					found = append(found, e.Position)
				}
				return true, nil
			})
			if err != nil || !slices.Equal(found, []uint64{kept}) {
				t.Errorf("%+v, backward %v: %v, %v", f, backward, found, err)
			}
		}
		counts, _, err := v.Counts(t.Context(), f, 1)
		want := uint64(1)
		if f.IsZero() {
			want = v.Position() - 3
		}
		if err != nil || counts[0].Events != want {
			t.Errorf("count of %+v: %+v, %v; want %d", f, counts, err, want)
		}
	}
	for kind, text := range map[string]string{"type": "Said", "tag": "x", "category": "s"} {
		page, err := fsm.Names[kind].List(t.Context(), v, &fsm.NamesQuery{Among: []access.Names{{}}, May: func(string) bool { return true }, Prefix: text, Limit: 9})
		if err != nil || len(page.Names) != 1 || page.Names[0].Events != 1 || page.Names[0].Last != kept {
			t.Errorf("%s: %+v, %v", kind, page, err)
		}
	}
}

// If a row includes deleted events, its history omits them but still shows the correct change for each remaining event.
func TestDelete_HistoryOfOtherRows(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "sum", `{"match":{"category":"s"},"key":"'all'","init":{"n":100},"when":{"Said":"{'n': state.n + event.data.n}"},"ends":{"Done":true}}`)
	add := func(stream, typ, data string) {
		Decided(t, m, l.Add(Appended(One(stream, typ, func(e *event.Event) { e.Data = []byte(data) }))))
	}
	for i, n := range []int{1, 2, 4, 8, 16} {
		add(fmt.Sprint("s-", i), "Said", fmt.Sprintf(`{"n":%d}`, n))
	}
	add("s-5", "Done", `{}`)
	add("s-6", "Said", `{"n":1}`)
	Deleted(t, l, m, removal.DeleteTarget{Stream: "s-0"})
	Deleted(t, l, m, removal.DeleteTarget{Stream: "s-2"})
	_, position := m.Applied()
	page, err := m.History(t.Context(), "sum", "all", 0, 10, 1<<20, position)
	var got []string
	for _, e := range page.Entries {
		got = append(got, fmt.Sprintf("%s %s %s", e.Stream, e.Before, e.State))
	}
	want := []string{`s-1 {"n":101} {"n":103}`, `s-3 {"n":107} {"n":115}`, `s-4  {"n":131}`, `s-5  `, `s-6 {"n":100} {"n":101}`}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got  %q, %v\nwant %q", got, err, want)
	}
}

// Continue reports whether a client's cached state of a stream is still valid after a deletion, and otherwise where the stream
// now starts.
func TestDelete_Continue(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	say := func(n int) {
		for range n {
			Decided(t, m, l.Add(Appended(One("s-1", "Said"))))
		}
	}
	expect := func(want string) { // per version from 1: "." if valid, else the first version, or "-" if there is none
		t.Helper()
		var got strings.Builder
		v := m.View(0)
		defer v.Close()
		for from := range uint64(len(want)) {
			var gone *fsm.DeletedError
			switch err := v.CheckResumable("s-1", from+1); {
			case err == nil:
				got.WriteString(".")
			case !errors.As(err, &gone):
				t.Fatal(err)
			case gone.First == 0:
				got.WriteString("-")
			default:
				fmt.Fprint(&got, gone.First)
			}
		}
		if got.String() != want {
			t.Errorf("Continue: %s, want %s", got.String(), want)
		}
	}
	say(4)
	expect("......")
	Deleted(t, l, m, removal.DeleteTarget{Stream: "s-1", BeforeVersion: 3})
	expect(".3....") // a client that has read versions 1 and 2 can continue at 3
	if got := streamOf(t, m, "s-1", false); !slices.Equal(got, []uint64{3, 4}) {
		t.Errorf("what is left: %v", got)
	}
	Deleted(t, l, m, removal.DeleteTarget{Stream: "s-1"})
	expect(".----.") // invalid even for a client that has read every event
	say(2)
	expect(".5555..")
	Deleted(t, l, m, removal.DeleteTarget{Stream: "s-1", BeforeVersion: 6})
	expect(".6666..")
	if got := streamOf(t, m, "s-1", true); !slices.Equal(got, []uint64{6}) {
		t.Errorf("what is left, backward: %v", got)
	}
}

// A deletion is rejected as a whole if its streams changed after planning, and repeating it has no effect. With an older cluster
// version, the error names the upgrade command.
func TestDelete_RejectsStalePlan(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, event.ClusterVersionDeletions-1)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	for _, stream := range []string{"s-1", "s-1", "s-1", "s-2"} {
		Decided(t, m, l.Add(Appended(One(stream, "Said"))))
	}
	both := Deleting(t, m, removal.DeleteTarget{Stream: "s-1"}, removal.DeleteTarget{Stream: "s-2"})[0]
	if o := Decided(t, m, l.Add(both)); o.Code != event.Refused || !strings.Contains(o.Reason, "cairn cluster upgrade") {
		t.Errorf("before its version: %+v", o)
	}
	Decided(t, m, l.Add(SystemCommand(t, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest})))
	part := Deleting(t, m, removal.DeleteTarget{Stream: "s-1", BeforeVersion: 3})[0]
	Decided(t, m, l.Add(Appended(One("s-2", "Said"))))
	again := func(c event.Command) {
		t.Helper()
		if o := Decided(t, m, l.Add(c)); o.Code != event.NotNow {
			t.Errorf("an old plan: %+v", o)
		}
	}
	again(both)
	if m.Deletions().Count() != 0 {
		t.Error("a part of it was deleted")
	}
	both = Deleting(t, m, removal.DeleteTarget{Stream: "s-1"}, removal.DeleteTarget{Stream: "s-2"})[0]
	for _, want := range []event.OutcomeCode{event.Accepted, event.Duplicate} {
		if o := Decided(t, m, l.Add(part)); o.Code != want {
			t.Errorf("%+v, want %d", o, want)
		}
	}
	again(both) // this plan lists events that are already deleted
	both = Deleting(t, m, removal.DeleteTarget{Stream: "s-1"}, removal.DeleteTarget{Stream: "s-2"})[0]
	for _, want := range []event.OutcomeCode{event.Accepted, event.Duplicate} {
		if o := Decided(t, m, l.Add(both)); o.Code != want {
			t.Errorf("%+v, want %d", o, want)
		}
	}
	if n := m.Deletions().Count(); n != 5 {
		t.Errorf("%d events are deleted", n)
	}
	for _, target := range []removal.DeleteTarget{{Stream: event.StreamLog}, {Stream: "s-3", BeforeVersion: 2}} {
		Decided(t, m, l.Add(Appended(One("s-3", "Said"))))
		var invalid *event.InvalidError
		if _, err := removal.PlanDeletion(t.Context(), m.Machine, target); !errors.As(err, &invalid) && target.BeforeVersion != 2 {
			t.Errorf("%+v: %v", target, err)
		}
	}
}

// Streams are deleted while their events are leased, awaiting retry or parked. The consumer group delivers later events with the
// same keys, and keeps no records of the deleted ones.
func TestDelete_Groups(t *testing.T) {
	for seed := range uint64(60) {
		w := NewGroupModel(t, rand.New(rand.NewPCG(seed, 1)))
		if w.M.ClusterVersion() < event.ClusterVersionDeletions {
			w.Apply(SystemCommand(t, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest}))
		}
		for range 60 {
			w.Step(false)
		}
		for k := range 5 {
			for _, c := range Deleting(t, w.M, removal.DeleteTarget{Stream: fmt.Sprintf("k-%d", k)}) {
				w.Apply(c)
			}
		}
		w.Work, w.Flying = nil, nil // the workers never settle these events
		after := w.Apply(Appended(One("k-1", "T"))).First
		w.KeyOf[after] = "k-1"
		got := false
		for range 100 {
			w.Now += 20 * time.Second
			c, leases, err := FindWork(w.M, w.Group(), []int{10}, 10, int64(w.Now))
			if err != nil {
				t.Fatal(err)
			}
			if c == nil {
				continue // wait for leases to expire
			}
			o := w.Apply(*c)
			for i, l := range leases {
				for _, k := range l.Keys {
					for _, p := range k.Positions {
						if w.M.Deletions().Deleted(p) {
							t.Fatalf("seed %d: deleted event %d is handed out", seed, p)
						}
						got = got || p == after
						w.Apply(SystemCommand(t, WorkStream, event.TypeSettled, event.Settled{Begin: w.Group().Begin, Results: []event.Result{
							{Key: w.KeyOf[p], Position: p, Fence: o.First + uint64(i), Result: event.ResultDone},
						}}))
					}
				}
			}
		}
		if !got {
			t.Errorf("seed %d: the event after the deletion was not handed out: %q", seed, Records(t, w.M, w.Group()))
		}
		if left := Records(t, w.M, w.Group()); len(left) != 1 { // only the group's cursor remains
			t.Errorf("seed %d: left behind: %q", seed, left)
		}
		if err := w.M.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Rows that aggregate across streams keep the contributions of deleted events, even after a rebuild. A later definition excludes
// those events and reports their count. A per-stream row is deleted with its stream, including its past states.
func TestDelete_Totals(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	Define(t, l, m, "account", AccountDefinition)
	var last uint64
	for range 3 {
		last = Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "2")))).First
	}
	Decided(t, m, l.Add(Appended(Amount("a-2", "Deposited", "2"))))
	plan, err := removal.PlanDeletion(t.Context(), m.Machine, removal.DeleteTarget{Stream: "a-1"})
	if err == nil {
		err = removal.DescribeDeletion(t.Context(), m.Machine, &plan)
	}
	positions, positionsErr := plan.Positions()
	if err != nil || positionsErr != nil || plan.EventCount != 3 || plan.StreamCount != 1 || plan.PayloadBytes != 3*int64(len(`{"amount":2}`)) || positions[2] != last ||
		!slices.Equal(plan.ProjectionsKeepingRows, []string{"total"}) || !slices.Equal(plan.ProjectionsLosingRows, []string{"account"}) {
		t.Errorf("plan: %+v, %v, %v", plan, err, positionsErr)
	}
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	const total = `{"last":2,"n":4,"sum":8}`
	ExpectState(t, m, "total", "Deposited", rows.Moment{}, total)
	if _, err := StateOf(t, m, "account", "a-1", rows.Moment{}); !errors.Is(err, rows.ErrNoRow) {
		t.Errorf("the row of a deleted stream: %v", err)
	}
	if got, err := StateOf(t, m, "account", "a-1", rows.Moment{Position: last}); !errors.Is(err, rows.ErrDeletedPast) {
		t.Errorf("what the row of a deleted stream was: %s, %v", got, err)
	}
	withdrawn := Amount("a-1", "Withdrawn", "1")
	if o := Decided(t, m, l.Add(Appended(withdrawn))); o.Code != event.GuardFailed {
		t.Errorf("the guard has the old row: %+v", o)
	}
	c, err := rows.RedefineCommand(m.Machine, m.Catalog().Newest("total"))
	if err != nil {
		t.Fatal(err)
	}
	g := m.Catalog().Newest("total")
	Decided(t, m, l.Add(Erasing(t, m, last+1)))
	if o := Decided(t, m, l.Add(c)); o.Code != event.Accepted {
		t.Fatalf("define again: %+v", o)
	}
	Decided(t, m, l.Add(Enforced(t, m, "total")))
	if m.Catalog().Newest("total").ID == g.ID {
		t.Fatal("it was not built again")
	}
	ExpectState(t, m, "total", "Deposited", rows.Moment{}, `{"last":2,"n":3,"sum":6}`) // without the erased event, with the deleted ones
	changed := strings.Replace(TotalDefinition, `"sum":0`, `"sum":1`, 1)
	Define(t, l, m, "total", changed)
	if _, err := StateOf(t, m, "total", "Deposited", rows.Moment{}); !errors.Is(err, rows.ErrNoRow) {
		t.Errorf("a new definition has deleted events: %v", err)
	}
	v := m.View(0)
	defer v.Close()
	if n, err := v.CountUnseen(m.Catalog().Newest("total")); n != 3 || err != nil {
		t.Errorf("it does not have %d events, %v", n, err)
	}
}

// An open cursor keeps reading from its view after a deletion. A new view has no events of the stream.
func TestDelete_WhileReading(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	for range 40 {
		Decided(t, m, l.Add(Appended(One("s-1", "Said"))))
	}
	v := m.View(0)
	events, err := v.Stream("s-1", 0, false)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for ; events.Next(); n++ {
		if n == 20 {
			Deleted(t, l, m, removal.DeleteTarget{Stream: "s-1"})
		}
	}
	if n != 40 || events.Err() != nil {
		t.Errorf("%d events, %v", n, events.Err())
	}
	events.Close()
	v.Close()
	if left := streamOf(t, m, "s-1", false); left != nil {
		t.Errorf("left: %v", left)
	}
}

// FindPermitCandidates looks for deletions whose payloads can be overwritten. If it runs out of time, it finishes the current deletion
// and returns where to resume, so a slow one does not starve the others.
func TestDelete_ReleaseInParts(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	Outcomes(t, m, l.Logs)
	var want, got []uint64
	for _, stream := range []string{"a-1", "a-2", "a-3"} {
		Decided(t, m, l.Add(Appended(One(stream, "Deposited"))))
		Deleted(t, l, m, removal.DeleteTarget{Stream: stream})
		_, through := m.Applied()
		want = append(want, through)
	}
	for after := uint64(0); after > 0 || len(got) == 0; {
		found, err := removal.FindPermitCandidates(t.Context(), m.Machine, after, want[2], 0)
		if err != nil || len(found.Positions) != 1 {
			t.Fatalf("after %d: %+v, %v", after, found, err)
		}
		got, after = append(got, found.Positions...), found.ResumePosition
	}
	if !slices.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}
}

// Deleted payloads can be released for overwriting once no projection needs them. They then read as erased, also after a restart
// or rebuild. The stream's row no longer exists, and reading its past states fails.
func TestDelete_Release(t *testing.T) {
	fs := vfs.NewMem()
	m, l := OpenMachine(t, fs, nil), NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", `{"match":{"category":"a"},"key":"'all'"}`) // it reads whole events
	Define(t, l, m, "merged", `{"match":{"category":"a"}}`)
	first := Decided(t, m, l.Add(Appended(One("a-1", "Deposited", WithID("1"), func(e *event.Event) { e.Data = []byte(`{"amount":2}`) })))).First
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "2"))))
	ExpectState(t, m, "merged", "a-1", rows.Moment{}, `{"amount":2}`)
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	_, through := m.Applied()
	found, err := removal.FindPermitCandidates(t.Context(), m.Machine, 0, through, time.Hour)
	if err != nil || len(found.Positions) != 0 || found.BlockedByProjection["total"] != 1 || len(found.BlockedByProjection) != 1 {
		t.Fatalf("while a total has the events: %+v, %v", found, err)
	}
	Define(t, l, m, "total", strings.Replace(TotalDefinition, `"sum":0`, `"sum":1`, 1))
	if found, err = removal.FindPermitCandidates(t.Context(), m.Machine, 0, through, time.Hour); err != nil || !slices.Equal(found.Positions, []uint64{through}) {
		t.Fatalf("when no total has them: %+v, %v", found, err)
	}
	release := SystemCommand(t, event.StreamDeletions, event.TypeDeletionsReleased, event.DeletionsReleased{Deletions: found.Positions})
	for _, want := range []event.OutcomeCode{event.Accepted, event.Duplicate} {
		if o := Decided(t, m, l.Add(release)); o.Code != want {
			t.Fatalf("release: %+v", o)
		}
	}
	for _, after := range []string{"the release", "a restart", "a rebuild"} {
		v := m.View(0).WithDeleted()
		if e, err := v.Event(first); err != nil || !e.Erased || e.ID != "1" {
			t.Errorf("after %s: %+v, %v", after, e, err)
		}
		v.Close()
		if o := Decided(t, m, l.Add(Appended(One("a-1", "Deposited", WithID("1"))))); o.Code != event.Duplicate || !o.Deleted {
			t.Errorf("a late retry after %s: %+v", after, o)
		}
		if _, err := StateOf(t, m, "merged", "a-1", rows.Moment{}); !errors.Is(err, rows.ErrNoRow) {
			t.Errorf("row after %s: %v", after, err)
		}
		if _, err := StateOf(t, m, "merged", "a-1", rows.Moment{Position: first}); !errors.Is(err, rows.ErrDeletedPast) {
			t.Errorf("past row after %s: %v", after, err)
		}
		page, err := m.Rows(t.Context(), "merged", rows.Query{Limit: 9, Bytes: 99, At: rows.Moment{Position: first}}, 0)
		if err != nil || len(page.Rows) != 0 || page.Deleted != (rows.DeletedRows{Streams: 1, Stream: "a-1"}) {
			t.Errorf("past rows after %s: %+v, %v", after, page, err)
		}
		if c, err := m.RowChanges(t.Context(), "merged", rows.ChangesQuery{After: first, Limit: 9, Bytes: 99}, 0); err != nil || !slices.Equal(c.Ended, []string{"a-1"}) {
			t.Errorf("rows that changed, after %s: %+v, %v", after, c, err)
		}
		index, position := m.Applied()
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if after == "a restart" {
			images := m.Images
			if err := fs.RemoveAll(images.StateDir()); err != nil {
				t.Fatal(err)
			}
			if _, err := FoldInto(fs, images.StateDir(), index, position); err != nil {
				t.Fatal(err)
			}
		}
		m = OpenMachine(t, fs, nil)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}
