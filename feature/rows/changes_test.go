package rows_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// copied is a client's copy of a projection's rows at a position.
type copied struct {
	rows  map[string]string
	after uint64
}

// follow updates the copy with random page sizes until it has caught up. It calls meanwhile before each page.
func (c *copied) follow(t *rapid.T, m *Node, name string, meanwhile func()) (compared rows.CompareReason) {
	goal := uint64(0)
	for more := true; more; {
		meanwhile()
		_, least := m.Applied()
		q := rows.ChangesQuery{After: c.after, At: goal, Limit: rapid.IntRange(1, 9).Draw(t, "limit"), Bytes: rapid.IntRange(1, 200).Draw(t, "bytes")}
		changes, err := m.RowChanges(context.Background(), name, q, least)
		if err != nil {
			t.Fatalf("changes after %d: %v", c.after, err)
		}
		if changes.Compare != "" {
			compared = changes.Compare
			c.rows = rowsAt(t, m, name, changes.AsOf)
		}
		for _, r := range changes.Rows {
			c.rows[r.Key] = rowText(&r)
		}
		for _, key := range changes.Ended {
			delete(c.rows, key)
		}
		if changes.Through <= c.after && changes.Through < changes.AsOf {
			t.Fatalf("no progress after %d: %+v", c.after, changes)
		}
		if goal > 0 && changes.AsOf != goal {
			t.Fatalf("changes up to %d are as of %d", goal, changes.AsOf)
		}
		c.after, more = changes.Through, changes.Through < changes.AsOf
		if goal = 0; more && rapid.Bool().Draw(t, "up to there") {
			goal = changes.AsOf
		}
	}
	return compared
}

func rowText(r *rows.State) string {
	return fmt.Sprintf("%s %d %d %v", r.Row.State, r.Row.Events, r.Row.Last, r.Row.Failed)
}

// rowsAt returns all rows as of a position.
func rowsAt(t Failer, m *Node, name string, at uint64) map[string]string {
	t.Helper()
	page, err := m.Rows(context.Background(), name, rows.Query{Limit: 10_000, Bytes: 1 << 30, At: rows.Moment{Position: at}}, at)
	if err != nil || page.More {
		t.Fatalf("rows: %v", err)
	}
	rows := map[string]string{}
	for _, r := range page.Rows {
		rows[r.Key] = rowText(&r)
	}
	return rows
}

// After each final page, a subscriber's copy equals the rows at that position, across appends, definitions, erasures and schema changes.
func TestRowChanges_ReproduceRows(t *testing.T) {
	seen := map[rows.CompareReason]int{}
	rapid.Check(t, func(t *rapid.T) {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		definition := rapid.SampledFrom([]string{
			`{"match":{"category":"a"},"init":{"n":0},"when":{"*":"{'n': state.n + event.data.amount}"}}`,
			`{"match":{"category":"a"},"key":"event.type","init":{"n":0},"when":{"T0":"{'n': state.n + event.data.amount}","T1":"{'n': 1}"}}`,
			`{"match":{"category":"a"},"init":{"n":0},"when":{"*":"{'n': state.n + event.data.amount}"},"ends":{"T0":"true","T1":"state.n > 4"}}`,
			`{"key":"event.type","init":{"n":0},"when":{"*":"{'n': state.n + event.data.amount}"},"guards":{"*":[{"rule":"state.n < 50"}]}}`,
			`{"match":{"category":"a"},"parts":{"*":"event.data.parts"},"key":"part.of","init":{"n":0},"when":{"*":"{'n': state.n + part.amount}"}}`,
			`{"parts":{"T0":"event.data.parts","T1":"event.data.parts"},"key":"event.type == 'T0' || event.type == 'T1' ? part.of : event.type","init":{"n":0},
				"when":{"T0":"{'n': state.n + part.amount}","T1":"{'n': state.n - part.amount}","*":"{'n': event.data.amount}"},"ends":{"T1":"state.n < 1"}}`,
		}).Draw(t, "definition")
		Define(t, l, m, "p", definition)
		var events []uint64
		appends := func() {
			for range rapid.IntRange(0, 4).Draw(t, "appends") {
				var a event.Append
				for range rapid.IntRange(1, 3).Draw(t, "events") {
					a.Events = append(a.Events, changing(t))
				}
				refused, err := m.Check(&a)
				if err != nil {
					t.Fatal(err)
				}
				if refused != nil { // the type was renamed, and its upcast fails
					continue
				}
				if o := Decided(t, m, l.Add(Appended(a))); o.OK() {
					events = append(events, o.First)
				}
			}
		}
		c := copied{rows: map[string]string{}}
		for range rapid.IntRange(1, 8).Draw(t, "rounds") {
			appends()
			switch rapid.IntRange(0, 6).Draw(t, "between") {
			case 0:
				definition = strings.Replace(definition, `"init":{"n":0`, `"init":{"n":0,"n`+fmt.Sprint(l.Index)+`":1`, 1)
				Define(t, l, m, "p", definition)
			case 1:
				if len(events) > 0 {
					Decided(t, m, l.Add(Erasing(t, m, rapid.SampledFrom(events).Draw(t, "erased"))))
				}
			case 3:
				var targets []removal.DeleteTarget
				for _, stream := range rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a-0", "a-1", "a-2", "b-0"}), 1, 3, rapid.ID).Draw(t, "deleted") {
					targets = append(targets, removal.DeleteTarget{Stream: stream})
				}
				for _, c := range Deleting(t, m, targets...) {
					Decided(t, m, l.Add(c))
				}
			case 2:
				types, renamed := m.Catalog().Types(), ""
				typ := types.Current(fmt.Sprint("T", rapid.IntRange(0, 3).Draw(t, "type with a schema")))
				if typ == "T3" && types.Newest(typ) == 0 {
					renamed = `"renamed":"T4",`
				}
				PutSchema(t, l, m, typ, types.Newest(typ)+1, `{"schema":{},`+renamed+`"upcast":"{'amount': data.amount + 1, 'parts': data.parts}",
					"examples":[{"old":{"amount":1,"parts":[]},"new":{"amount":2,"parts":[]}}]}`)
			}
			seen[c.follow(t, m, "p", appends)]++
			if want := rowsAt(t, m, "p", c.after); !maps.Equal(c.rows, want) {
				t.Fatalf("as of %d there are\n%v, want\n%v", c.after, c.rows, want)
			}
		}
	})
	for _, reason := range []rows.CompareReason{"", rows.CompareBeginning, rows.CompareDefinition, rows.CompareErasure} {
		if seen[reason] == 0 {
			t.Errorf("no copy was continued for the reason %q", reason)
		}
	}
}

// changing returns an event that may change several rows.
func changing(t *rapid.T) event.Event {
	amounts := rapid.SampledFrom([]string{"1", "2", "3", `"fails"`})
	var parts []string
	for range rapid.IntRange(0, 4).Draw(t, "parts") {
		parts = append(parts, Line(rapid.SampledFrom([]string{"x", "y", "z"}).Draw(t, "of"), amounts.Draw(t, "amount of a part")))
	}
	e := One(fmt.Sprint("a-", rapid.IntRange(0, 5).Draw(t, "stream")), fmt.Sprint("T", rapid.IntRange(0, 3).Draw(t, "type"))).Events[0]
	e.Data = fmt.Appendf(nil, `{"amount":%s,"parts":[%s]}`, amounts.Draw(t, "amount"), strings.Join(parts, ","))
	return e
}

// A subscriber to row changes that has missed most of a long log is told to reload all rows. After a shorter absence, the node
// finds the changes since its position.
func TestRowChanges_LongAbsence(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "p", `{"match":{"category":"a"}}`)
	_, before := m.Applied()
	for range rows.LongAbsence/event.MaxAppendEvents + 2 {
		var a event.Append
		for range event.MaxAppendEvents {
			a.Events = append(a.Events, event.Event{Stream: "b-1", Type: "T", ID: event.NewID()})
		}
		l.Logs = nil
		Decided(t, m, l.Add(Appended(a)))
	}
	_, now := m.Applied()
	for after, want := range map[uint64]rows.CompareReason{before: rows.CompareAbsence, now - rows.LongAbsence: "", now / 2: ""} {
		if c, err := m.RowChanges(t.Context(), "p", rows.ChangesQuery{After: after, Limit: 1, Bytes: 1}, now); err != nil || c.Compare != want {
			t.Errorf("after %d of %d: %+v, %v; want %q", after, now, c, err, want)
		}
	}
}
