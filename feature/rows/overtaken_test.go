package rows_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/testutil/eventually"
)

// overtaking is a machine to which a test applies commands in the middle of a read.
type overtaking struct {
	*testing.T
	l *Ledger
	m *Node
}

func newOvertaking(t *testing.T) overtaking {
	o := overtaking{t, NewLedger(t), OpenMachine(t, vfs.NewMem(), nil)}
	t.Cleanup(func() { _ = o.m.Close() })
	Outcomes(t, o.m, o.l.Logs)
	return o
}

func (o overtaking) apply(c event.Command) (position uint64) {
	o.Helper()
	outcome := Decided(o, o.m, o.l.Add(c))
	if !outcome.OK() {
		o.Fatalf("the outcome is %+v, want the command to be accepted", outcome)
	}
	return outcome.First
}

func (o overtaking) deleteTotal() {
	o.apply(SystemCommand(o, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "total"}))
}

// deleteStream leaves only those fields of the stream's events that projections read.
func (o overtaking) deleteStream() {
	Deleted(o, o.l, o.m, removal.DeleteTarget{Stream: "a-1"})
	if !PermitDeletionWipes(o, o.l, o.m, func() {}) {
		o.Fatal("the deletion has no wipe permit, want one")
	}
}

func (o overtaking) reduceExtracts() {
	var reducer removal.ExtractReducer
	if err := reducer.Observe(o.m.Machine, o.m.Time(), 0); err != nil {
		o.Fatalf("observe the projections: %v", err)
	}
	err := reducer.Step(o.Context(), o.m.Machine, time.Hour, func(commands []event.Command) error {
		for _, c := range commands {
			o.apply(c)
		}
		return nil
	})
	if err != nil {
		o.Fatalf("reduce the extracts: %v", err)
	}
}

// A past row is computed from its events. If the projection is deleted during the read, and then the fields that it has read, the
// read must start again instead of returning a row that never existed.
func TestRead_OvertakenByRemovedFields(t *testing.T) {
	for name, test := range map[string]struct{ before, during func(overtaking) }{
		"reduced extracts":             {overtaking.deleteStream, overtaking.reduceExtracts},
		"extracts of other projection": {func(overtaking) {}, overtaking.deleteStream},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOvertaking(t)
			Define(t, o.l, o.m, "total", TotalDefinition)
			Define(t, o.l, o.m, "texts", `{"match":{"types":["Deposited"]},"key":"'all'","when":{"*":"{'text': event.data.text}"}}`)
			past := rows.Moment{Position: o.apply(Appended(Amount("a-1", "Deposited", `1,"text":"a"`)))}
			o.apply(Appended(Amount("a-1", "Deposited", `2,"text":"b"`)))
			test.before(o)
			ExpectState(t, o.m, "total", "Deposited", past, `{"last":1,"n":1,"sum":1}`)

			got, err := rows.ReadRows(t.Context(), o.m.Reader, "total", "Deposited", past, o.m.Position(), func(r *rows.RowReader) (rows.State, error) {
				o.deleteTotal()
				test.during(o)
				return r.Row(t.Context(), "Deposited")
			})
			if !errors.Is(err, rows.ErrNoProjection) {
				t.Errorf("the read returns the row %+v and the error %v, want %v", got.Row, err, rows.ErrNoProjection)
			}
		})
	}
}

// The same holds for a long listing, whose past rows come from a scan of the log with newer views.
func TestRows_ScanOvertakenByRemovedFields(t *testing.T) {
	const keys, rounds = 100, 30
	o := newOvertaking(t)
	Define(t, o.l, o.m, "total", `{"match":{"category":"a"},"key":"string(event.data.amount)","init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`)
	first := rows.Query{Limit: keys / 2, Bytes: 1 << 20}
	for round := range rounds {
		first.At.Position = o.m.Position()
		var a event.Append
		for key := range keys {
			a.Events = append(a.Events, Amount(fmt.Sprint("a-", round%2), "Deposited", fmt.Sprint(key)).Events...)
		}
		o.apply(Appended(a))
	}
	var page rows.Page
	for range 20 { // replays so many events that the next page starts a scan
		var err error
		if page, err = o.m.Rows(t.Context(), "total", first, o.m.Position()); err != nil || !page.More {
			t.Fatalf("the first page has more rows: %t, and the error %v; want more rows", page.More, err)
		}
	}

	second := first
	second.After = page.Rows[len(page.Rows)-1].Key
	page, err := rows.ReadRows(t.Context(), o.m.Reader, "total", "", second.At, o.m.Position(), func(r *rows.RowReader) (rows.Page, error) {
		o.deleteTotal()
		o.deleteStream()
		return o.m.List(t.Context(), r, second)
	})
	if !errors.Is(err, rows.ErrNoProjection) {
		t.Errorf("the second page has %d rows and the error %v, want %v", len(page.Rows), err, rows.ErrNoProjection)
	}
}

// The first read after an erasure finds the affected rows from the erased payloads, or from their retained fields. The node may
// remove both once the projection is deleted. Opening the reader must then start again, or it would return a row that reflects them.
func TestRead_OvertakenByWipe(t *testing.T) {
	for name, before := range map[string]func(overtaking){
		"payload":         func(overtaking) {},
		"retained fields": overtaking.deleteStream,
	} {
		t.Run(name, func(t *testing.T) {
			o := newOvertaking(t)
			Define(t, o.l, o.m, "total", `{"match":{"category":"a"},"key":"event.data.text","init":{"sum":0},"when":{"*":"{'sum': state.sum + event.data.amount}"}}`)
			erased := o.apply(Appended(Amount("a-1", "Deposited", `1,"text":"x"`)))
			o.apply(Appended(Amount("a-2", "Deposited", `2,"text":"x"`)))
			before(o)
			ExpectState(t, o.m, "total", "x", rows.Moment{}, `{"sum":3}`)
			erasure := o.apply(Erasing(t, o.m, erased))
			ExpectState(t, o.m, "total", "x", rows.Moment{}, `{"sum":2}`)

			r, err := o.m.OpenReader(t.Context(), "total", "x", rows.Moment{}, erasure)
			if err != nil {
				t.Fatalf("open a reader: %v", err)
			}
			defer r.Close()
			o.deleteTotal()
			for range 2 { // the leader erases the event that holds the retained fields before it permits the wipe
				Outcomes(t, o.m, PermitErasureWipes(t, o.l, o.m, o.m.Erasures().NewestPosition()))
			}
			if err := WipeSegments(o.m.Storage(), o.m.Position()); err != nil {
				t.Fatalf("overwrite the erased payload: %v", err)
			}
			if err := r.FindStaleRowsAgain(t.Context()); !errors.Is(err, fsm.ErrSuperseded) {
				got, _ := r.Row(t.Context(), "x")
				t.Errorf("opening ends with the error %v, and the reader has the state %s; want %v", err, got.Row.State, fsm.ErrSuperseded)
			}
		})
	}
}

// The deletion of a whole stream does not wait for projections that are keyed by stream, and retains no fields for them. A search
// that it overtakes must still find the stream's row.
func TestRead_OvertakenByStreamWipe(t *testing.T) {
	o := newOvertaking(t)
	Define(t, o.l, o.m, "sums", `{"match":{"category":"a"},"init":{"sum":0},"when":{"*":"{'sum': state.sum + event.data.amount}"}}`)
	erased := o.apply(Appended(Amount("a-1", "Deposited", "1")))
	o.apply(Appended(Amount("a-1", "Deposited", "2")))
	r, err := o.m.OpenReader(t.Context(), "sums", "a-1", rows.Moment{}, o.apply(Erasing(t, o.m, erased)))
	if err != nil {
		t.Fatalf("open a reader: %v", err)
	}
	defer r.Close()

	o.deleteStream()
	if err := WipeSegments(o.m.Storage(), o.m.Position()); err != nil {
		t.Fatalf("overwrite the deleted payloads: %v", err)
	}
	if isStale, err := r.IsStaleAfterSlowSearch("a-1"); !isStale || err != nil {
		t.Errorf("the search finds the row: %t, with the error %v; want it to find the row", isStale, err)
	}
}

// A read whose rows are refolded meanwhile starts again. The rows of its discarded attempt must not count towards the page.
func TestEffects_OvertakenByRefold(t *testing.T) {
	o := newOvertaking(t)
	Define(t, o.l, o.m, "total", TotalDefinition)
	erased := o.apply(Appended(Amount("a-1", "Withdrawn", "1")))
	position := o.apply(Appended(Amount("a-2", "Deposited", "2")))
	before := o.m.View(0)
	defer before.Close()
	refold := sync.OnceFunc(func() {
		o.apply(Erasing(t, o.m, erased))
		g := o.m.Catalog().Newest("total")
		c, err := rows.EraseCommand(t.Context(), o.m.Machine, o.m.Catalog(), g)
		if err != nil {
			t.Fatalf("refold: %v", err)
		}
		o.apply(c)
		eventually.True(t, "the refold has begun", func() bool { return o.m.Folds().RefoldedSince(before, g) })
	})

	got, err := o.m.Effects(t.Context(), position, rows.EffectsQuery{
		May: func(string) bool { return true }, Bytes: 1,
		Hides: func(_, _ string) bool {
			refold()
			return false
		},
	})
	if err != nil || len(got.List) != 1 || got.Next != 0 {
		t.Errorf("the effects are %+v, with the error %v; want one, on the last page", got, err)
	}
}
