package rows_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

// After any interleaving of appends, definitions, schemas, savepoints, restarts, crashes, rebuilds and snapshot installs,
// each machine's rows match a reference fold at every position. So do the rows on disk.
func TestProjections_MatchReferenceFold(t *testing.T) {
	sample.Checks(t, 20)
	rapid.Check(t, func(t *rapid.T) {
		l := NewLedger(t)
		steady := OpenMachine(t, vfs.NewMem(), nil)
		defer func() { _ = steady.Close() }()
		Outcomes(t, steady, l.Logs)
		for range rapid.IntRange(5, 40).Draw(t, "steps") {
			anyStep(t, l, steady)
		}
		a, b := &Replica{Logs: l.Logs, Fs: crashfs.New()}, &Replica{Logs: l.Logs, Fs: crashfs.New()}
		a.Open(t)
		b.Open(t)
		defer func() { _ = errors.Join(a.M.Close(), b.M.Close()) }()
		for a.Behind() || b.Behind() {
			if !b.Behind() || a.Behind() && rapid.Bool().Draw(t, "the first goes on") {
				a.AnyStep(t, b)
			} else {
				b.AnyStep(t, a)
			}
		}
		compareWithFold(t, steady, a.M, b.M)
		for _, r := range []*Replica{a, b} {
			if err := r.M.Close(); err != nil {
				t.Fatalf("close: %v", err)
			}
			r.Check(t)
		}
	})
}

// anyStep applies one random entry to the machine.
func anyStep(t *rapid.T, l *Ledger, m *Node) {
	names := map[string]string{"account": AccountDefinition, "total": TotalDefinition, "merged": MergedDefinition, "open": OpenDefinition, "purse": PurseDefinition}
	name := rapid.SampledFrom(slices.Sorted(maps.Keys(names))).Draw(t, "projection")
	switch rapid.IntRange(0, 13).Draw(t, "kind") {
	case 12, 13:
		AnyDeletion(t, l, m, "a-1", "a-2", "b-1", "c")
	case 10, 11:
		anySchemaStep(t, l, m)
	case 0:
		definition := names[name]
		if rapid.Bool().Draw(t, "another") {
			definition = strings.Replace(definition, `"match":{`, `"init":{"balance":1,"n":1,"sum":0},"match":{`, 1)
			definition = strings.Replace(definition, `},"init":{"balance":0},`, `},`, 1)
			definition = strings.Replace(definition, `,"init":{"n":0,"sum":0},`, `,`, 1)
		}
		c, err := rows.DefineCommand(m.Machine, name, []byte(definition))
		if err != nil {
			t.Fatalf("%v", err)
		}
		Outcomes(t, m, []*raft.Log{l.Add(c)})
	case 1:
		c, _ := event.SystemCommand(event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: name})
		Outcomes(t, m, []*raft.Log{l.Add(c)})
	case 2, 3:
		if _, g := m.Catalog().Find(name); g != nil {
			// Activate the projection between two appends of the same entry.
			deposit := Stamped(t, m, Amount("a-1", "Deposited", "5"))
			Outcomes(t, m, []*raft.Log{l.Add(deposit, Enforced(t, m, name), deposit)})
		}
	default:
		var commands []event.Command
		for range rapid.IntRange(1, 3).Draw(t, "commands") {
			a := event.Append{}
			for range rapid.IntRange(1, 2).Draw(t, "events") {
				a.Events = append(a.Events, Amount(
					rapid.SampledFrom([]string{"a-1", "a-2", "b-1", "c"}).Draw(t, "stream"),
					rapid.SampledFrom([]string{"Deposited", "Withdrawn", "Other"}).Draw(t, "type"),
					rapid.SampledFrom([]string{"1", "2.5", "3", "3", "1e0", `"x"`}).Draw(t, "amount")).Events...)
			}
			if refused, err := m.Check(&a); err != nil || refused != nil { // Check also sets the schema versions
				t.Fatalf("check: %+v, %v", refused, err)
			}
			commands = append(commands, Appended(a))
		}
		Outcomes(t, m, []*raft.Log{l.Add(commands...)})
	}
}

// anySchemaStep registers a schema, or advances a pending one.
func anySchemaStep(t *rapid.T, l *Ledger, m *Node) {
	pending, lacking, _ := m.Catalog().Pending()
	switch {
	case pending != nil && len(lacking) > 0 && rapid.Bool().Draw(t, "as they are"):
		looked := uint64(math.MaxUint64)
		for _, name := range lacking {
			found, through, err := rows.UpcastAffects(t.Context(), m.Machine, name, 0)
			if found || err != nil {
				return // the projection must be rebuilt
			}
			looked = min(looked, through)
		}
		between := Stamped(t, m, Amount(rapid.SampledFrom([]string{"a-1", "b-1", "c"}).Draw(t, "stream"), pending.Schemas[0].Type, "7"))
		c, err := rows.SchemaLiveCommand(pending, looked, lacking, nil)
		if err != nil {
			t.Fatalf("%v", err)
		}
		Outcomes(t, m, []*raft.Log{l.Add(between, c, Stamped(t, m, Amount("a-1", "Deposited", "7")))})
	case pending != nil && len(lacking) > 0:
		live, next := m.Catalog().Find(lacking[0])
		if next == nil {
			next = live
		}
		c, err := rows.DefineCommand(m.Machine, lacking[0], next.Definition().Canonical())
		if err != nil {
			t.Fatalf("%v", err)
		}
		Outcomes(t, m, []*raft.Log{l.Add(c)})
	case pending != nil:
		_, position := m.Applied()
		c, err := rows.SchemaLiveCommand(pending, position, nil, nil)
		if err != nil {
			t.Fatalf("%v", err)
		}
		Outcomes(t, m, []*raft.Log{l.Add(c, Stamped(t, m, Amount("a-1", "Deposited", "7")))})
	default:
		typ := rapid.SampledFrom([]string{"Deposited", "Withdrawn"}).Draw(t, "type with a schema")
		body := `{"schema":{},"upcast":"{'amount': data.amount + 1}","examples":[{"old":{"amount":1},"new":{"amount":2}}]}`
		Register(t, l, m, typ, m.Catalog().Types().Newest(typ)+1, body)
	}
}

// compareWithFold compares the machines' rows with a reference model computed from the first machine's log.
func compareWithFold(t *rapid.T, machines ...*Node) {
	a := machines[0]
	v := a.View(0).WithDeleted()
	defer v.Close()
	var all []event.Event
	err := v.Each(context.Background(), fsm.Selection{}, func(e *event.Event) (bool, error) {
		all = append(all, event.Event{Position: e.Position, Stream: e.Stream, Type: e.Type, Data: slices.Clone(e.Data)})
		return true, nil
	})
	if err != nil {
		t.Fatalf("%v", err)
	}
	for _, m := range machines {
		if _, p := m.Applied(); p != v.Position() {
			t.Fatalf("positions %d and %d", v.Position(), p)
		}
	}
	for _, name := range a.Catalog().Names() {
		g, _ := a.Catalog().Find(name)
		if g == nil {
			continue
		}
		plain, lives := make(map[string]PlainRow), LivesOf(t, all, g)
		for position := uint64(1); position <= v.Position(); position++ {
			e, err := v.Event(position)
			if err != nil {
				t.Fatalf("%v", err)
			}
			if g.Matches(&e) && !e.Erased && !g.Unseen.Has(position) {
				plainFold(t, g, plain, &e, a.Deletions().Deleted(position))
			}
			if g.ByStream() && event.IsDeletion(&e) {
				EndPlainRows(t, plain, &e)
			}
			next, err := v.Event(position + 1)
			then := lives.Then(position, plain)
			for _, m := range machines {
				compareRows(t, m, name, rows.Moment{Position: position}, then)
				if err != nil || next.Time > e.Time { // e is the last event with this time, so time and position select the same state
					comparePage(t, m, name, rows.Moment{Time: e.Time}, position, then)
				}
				if g.ByStream() && g.Matches(&e) {
					compareVersion(t, m, name, &e, then)
				}
			}
		}
		for _, m := range machines {
			compareRows(t, m, name, rows.Moment{}, ThenRows{Rows: plain})
			compareHistories(t, m, name, plain)
		}
	}
}

// upcasted converts an event to the schema version that the projection build g expects, and reports whether that is possible.
// Each schema from anySchemaStep adds one to the amount.
func upcasted(t *rapid.T, g *projection.Generation, e event.Event) (event.Event, bool) {
	more := int(g.Schemas[e.Type]) - int(e.Schema)
	readsNoData := g.Name == "open" && e.Type == "Other" // the projection then skips the upcast, which therefore cannot fail
	if more <= 0 || readsNoData {
		return e, true
	}
	var data map[string]any
	if err := json.Unmarshal(e.Data, &data); err != nil {
		t.Fatalf("%v", err)
	}
	n, ok := data["amount"].(float64)
	if !ok {
		return e, false
	}
	data["amount"] = n + float64(more)
	text, err := json.Marshal(data)
	if err != nil {
		t.Fatalf("%v", err)
	}
	e.Data = text
	return e, true
}

func plainFold(t *rapid.T, g *projection.Generation, rows map[string]PlainRow, stored *event.Event, deleted bool) {
	e, there := upcasted(t, g, *stored)
	in := projection.NewInput(&e)
	before, changes := maps.Clone(rows), map[string]bool{}
	for more := true; more; more = in.NextPart() {
		key, ok, err := g.Key(in)
		if err != nil && g.Parted() {
			continue // this part of the event belongs to no row
		}
		if err != nil { // no other key depends on the data
			t.Fatalf("key: %v", err)
		}
		row := rows[key]
		if !ok || row.Failed {
			continue
		}
		next, changed, _, err := g.Step(row.State, in, false)
		switch {
		case err != nil || !there: // a failed row keeps its state from before the event
			rows[key] = PlainRow{State: before[key].State, Failed: true, History: before[key].History}
			delete(changes, key)
		case changed:
			rows[key] = PlainRow{State: next, History: row.History}
			changes[key] = true
		}
	}
	for key := range changes {
		row := rows[key]
		if deleted { // a deleted event keeps its effect but is hidden from readers
			continue
		}
		row.History = append(slices.Clip(row.History), string(row.State))
		rows[key] = row
	}
}

// compareVersion checks a stream's row when it is read at the stream version of e.
func compareVersion(t *rapid.T, m *Node, name string, e *event.Event, then ThenRows) {
	got, err := StateOf(t, m, name, e.Stream, rows.Moment{Version: e.Version})
	want := then.Rows[e.Stream]
	if then.Deleted[e.Stream] && errors.Is(err, rows.ErrDeletedPast) || !then.Deleted[e.Stream] && errors.Is(err, rows.ErrNoRow) && want.State == nil && !want.Failed {
		return
	}
	if err != nil || got != string(want.State) {
		t.Fatalf("%s of %s at version %d is %s, %v; want %s", name, e.Stream, e.Version, got, err, want.State)
	}
}

func compareHistories(t *rapid.T, m *Node, name string, rows map[string]PlainRow) {
	_, position := m.Applied()
	for key, want := range rows {
		page, err := m.History(context.Background(), name, key, 0, 1000, 1<<20, position)
		var got []string
		for _, e := range page.Entries {
			got = append(got, string(e.State))
		}
		if err != nil || page.More || !slices.Equal(got, want.History) {
			t.Fatalf("history of %s of %s is %q, %v; want %q", name, key, got, err, want.History)
		}
	}
}

// compareRows reads all rows at a Moment in three ways: on one page, on small pages, and with the strategy for large projections.
func compareRows(t *rapid.T, m *Node, name string, at rows.Moment, then ThenRows) {
	_, position := m.Applied()
	asOf := position
	if at.Position > 0 {
		asOf = at.Position
	}
	want := comparePage(t, m, name, at, asOf, then)
	if g, _ := m.Catalog().Find(name); !g.Ends() && !g.ByStream() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	got := []string{}
	q := rows.Query{Limit: 1, Bytes: 1 << 20, At: at}
	for more := true; more; {
		page, err := rows.ReadRows(ctx, m.Reader, name, "", at, position, func(r *rows.RowReader) (rows.Page, error) { return r.Page(ctx, &q, r.AllRows(ctx, &q)) })
		if err != nil {
			t.Fatalf("pages of %s at %+v: %v", name, at, err)
		}
		for _, r := range page.Rows {
			got = append(got, LineOf(r))
			q.After = r.Key
		}
		more = page.More
	}
	if !slices.Equal(got, want) {
		t.Fatalf("pages of %s at %+v\nare  %q\nwant %q", name, at, got, want)
	}
}

// comparePage reads all rows on one page, which must be as of a position, and returns them.
func comparePage(t *rapid.T, m *Node, name string, at rows.Moment, asOf uint64, then ThenRows) []string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, position := m.Applied()
	page, err := m.Rows(ctx, name, rows.Query{Limit: 100, Bytes: 1 << 20, At: at}, position)
	if err != nil || page.AsOf != asOf {
		t.Fatalf("rows of %s at %+v: as of %d, %v; want %d", name, at, page.AsOf, err, asOf)
	}
	if d := page.Deleted; d.Streams != len(then.Deleted) || d.Streams > 0 && !then.Deleted[d.Stream] {
		t.Fatalf("rows of %s at %+v lack %+v; want %v", name, at, d, then.Deleted)
	}
	got, want := []string{}, []string{}
	for _, r := range page.Rows {
		got = append(got, LineOf(r))
	}
	for key, r := range then.Rows {
		if r.State != nil || r.Failed {
			want = append(want, fmt.Sprintf("%s %s %v", key, r.State, r.Failed))
		}
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		g, _ := json.Marshal(got)
		w, _ := json.Marshal(want)
		t.Fatalf("rows of %s at %+v\nare  %s\nwant %s", name, at, g, w)
	}
	return got
}
