package rows_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
)

// hurried is a context whose deadline has passed but that is never cancelled.
type hurried struct{ context.Context }

func (hurried) Deadline() (time.Time, bool) { return time.Unix(0, 0), true }

// A read that runs out of time returns a shorter page, so paging always makes progress.
func TestPages_ShortenedNearDeadline(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "parts", `{"match":{"category":"a"},"parts":{"*":"event.data.rows"},"key":"part"}`)
	_, start := m.Applied()
	const events, keys = 3, 4
	for i := range events {
		var parts []string
		for j := range keys {
			parts = append(parts, fmt.Sprintf(`"row-%d-%d"`, i, j))
		}
		Decided(t, m, l.Add(Appended(One("a-1", "T", func(e *event.Event) { e.Data = []byte(`{"rows":[` + strings.Join(parts, ",") + `]}`) }))))
	}
	_, end := m.Applied()
	none, err := projection.CompileCondition("key == 'none'")
	if err != nil {
		t.Fatal(err)
	}
	list := func(where *projection.Condition) func(context.Context, string) (string, int, error) {
		return func(ctx context.Context, after string) (string, int, error) {
			page, err := m.Rows(ctx, "parts", rows.Query{After: after, Limit: 100, Bytes: 1 << 20, At: rows.Moment{Position: end}, Where: where}, end)
			if !page.More {
				page.Next = ""
			}
			if where != nil && page.More && !strings.HasPrefix(page.Next, rows.CursorPrefix) {
				t.Errorf("next = %q, want a cursor that hides the excluded key", page.Next)
			}
			return page.Next, len(page.Rows), err
		}
	}
	counted, err := m.Rows(hurried{t.Context()}, "parts", rows.Query{Limit: 100, Bytes: 1 << 20, Count: true}, end)
	if want := (rows.Count{Rows: 1, Capped: true}); err != nil || counted.Count != want {
		t.Errorf("count = %+v, %v, want %+v", counted.Count, err, want)
	}
	for name, c := range map[string]struct {
		read         func(ctx context.Context, after string) (next string, found int, err error)
		pages, found int
	}{
		"rows":        {list(nil), events * keys, events * keys},
		"chosen rows": {list(none), events * keys, 0},
		"changed rows": {func(ctx context.Context, after string) (next string, found int, err error) {
			at := start
			_, _ = fmt.Sscan(after, &at)
			c, err := m.RowChanges(ctx, "parts", rows.ChangesQuery{After: at, Limit: 100, Bytes: 1 << 20}, end)
			if c.Through < c.AsOf {
				next = fmt.Sprint(c.Through)
			}
			return next, len(c.Rows), err
		}, events, events * keys},
		"effects": {func(ctx context.Context, after string) (next string, found int, err error) {
			from := 0
			_, _ = fmt.Sscan(after, &from)
			e, err := m.Effects(ctx, end, rows.EffectsQuery{May: func(string) bool { return true }, From: from, Bytes: 1 << 20})
			if e.Next > 0 {
				next = fmt.Sprint(e.Next)
			}
			return next, len(e.List), err
		}, keys, keys},
	} {
		pages, found := 0, 0
		for next := ""; pages == 0 || next != "" && pages < 100; pages++ {
			var n int
			if next, n, err = c.read(hurried{t.Context()}, next); err != nil {
				t.Fatal(err)
			}
			found += n
		}
		if pages != c.pages || found != c.found {
			t.Errorf("%s: %d on %d pages, want %d on %d", name, found, pages, c.found, c.pages)
		}
	}
}
