package fold

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// memory is an event source and a row store.
type memory struct {
	events []event.Event
	at     int
	rows   map[string][]byte
	writes int
}

func (m *memory) Next() bool          { m.at++; return m.at <= len(m.events) }
func (m *memory) Event() *event.Event { return &m.events[m.at-1] }
func (m *memory) Err() error          { return nil }

func (m *memory) Row(key []byte) ([]byte, uint64, error) { return m.rows[string(key)], 0, nil }

func (m *memory) WriteRows(pairs []index.Pair) error {
	m.writes++
	for _, p := range pairs {
		m.rows[string(p.Key)] = p.Value
	}
	return nil
}

// many returns n events of stream b, each with a different type.
func many(n int, data string) *memory {
	m := &memory{rows: make(map[string][]byte)}
	for i := range n {
		m.events = append(m.events, event.Event{Position: uint64(i) + 1, Stream: "b", Type: fmt.Sprint("T", i), Data: []byte(data), AppendSize: 1})
	}
	return m
}

func generation(t *testing.T, definition string) *projection.Generation {
	t.Helper()
	g, err := projection.NewGeneration(&event.ProjectionDefined{Name: "p", Engine: projection.Engine, Definition: []byte(definition)})
	if err != nil {
		t.Fatal(err)
	}
	g.ID = 7
	return g
}

// A batch ends at its write size limit, and the next batch continues without skipping an event.
func TestBatch_Bytes(t *testing.T) {
	const n = 120 // would fit in one batch without the size limit
	m := many(n, `{"text":"`+strings.Repeat("x", 60<<10)+`"}`)
	g := generation(t, `{"match":{"stream_prefix":"b"},"key":"event.type","when":{"*":"{'text': event.data.text}"}}`)
	batches := 0
	for reached := uint64(0); reached < n; batches++ {
		var err error
		if reached, err = (&Batch{Catalog: projection.NewCatalog(), Generation: g, Store: m}).Fold(m, reached, n); err != nil {
			t.Fatal(err)
		}
	}
	if batches != 2 {
		t.Errorf("%d batches, want 2", batches)
	}
	if rows := len(m.rows); rows != 2*n+1 {
		t.Errorf("%d records, want a row and an event of each, and the cursor", rows)
	}
}

// One event that changes many rows can reach the size limit of a batch by itself.
func TestBatch_BytesOfParts(t *testing.T) {
	parts := make([]string, 1000)
	for i := range parts {
		parts[i] = fmt.Sprintf(`"%d"`, i)
	}
	m := many(3, "["+strings.Join(parts, ",")+"]")
	g := generation(t, `{"match":{"stream_prefix":"b"},"parts":{"*":"event.data"},"key":"event.type + part","init":{"text":"`+strings.Repeat("x", 5<<10)+`"},"when":{"*":"{}"}}`)
	for want := range uint64(3) {
		reached, err := (&Batch{Catalog: projection.NewCatalog(), Generation: g, Store: m}).Fold(m, want, 3)
		if err != nil || reached != want+1 {
			t.Errorf("reached %d, %v, want %d", reached, err, want+1)
		}
	}
}

// Between batches, rows reflect only whole appends, and each event exactly once.
func TestBatch_EndsAtAppendBoundary(t *testing.T) {
	const n = 3 * BatchEvents
	m := many(n, `{}`)
	for i := range m.events {
		m.events[i].AppendSize, m.events[i].AppendPlace = 3, uint32(i%3)
	}
	g := generation(t, `{"match":{"stream_prefix":"b"},"key":"event.stream","init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`)
	g.Live = 1
	batches := 0
	for reached := uint64(0); reached < n; batches++ {
		var err error
		if reached, err = (&Batch{Catalog: projection.NewCatalog(), Generation: g, Store: m}).Fold(m, reached, n); err != nil {
			t.Fatal(err)
		}
		if reached%3 != 0 {
			t.Errorf("a batch ends at position %d, in the midst of an append", reached)
		}
		row := string(m.rows[string(KeysOf(g).Row("b"))])
		if want := fmt.Sprintf(`{"n":%d}`, reached); !strings.Contains(row, want) {
			t.Errorf("through position %d the row is %q, want %s", reached, row, want)
		}
	}
	if batches < 3 {
		t.Errorf("%d slices", batches)
	}
}

func TestBatch_BoundsFailuresWithoutRow(t *testing.T) {
	const n = maxUnkeyed + 2*BatchEvents
	m := many(n, `{"x":1}`)
	g := generation(t, `{"match":{"stream_prefix":"b"},"key":"event.data.x","when":{"*":"{}"}}`)
	for reached := uint64(0); reached < n; {
		var err error
		if reached, err = (&Batch{Catalog: projection.NewCatalog(), Generation: g, Store: m}).Fold(m, reached, n); err != nil {
			t.Fatal(err)
		}
	}
	if records := len(m.rows); records != maxUnkeyed+2 {
		t.Errorf("%d records, want %d failures, their number and the cursor", records, maxUnkeyed)
	}
}

// While a projection is not yet readable, a batch may end in the middle of an append. It ends early if a reader waits for another
// projection.
func TestBatch_YieldsToReaders(t *testing.T) {
	const n = 2 * BatchEvents
	m := many(n, `{}`)
	for i := range m.events {
		m.events[i].AppendSize, m.events[i].AppendPlace = n, uint32(i)
	}
	g := generation(t, `{"match":{"stream_prefix":"b"},"when":{"*":"{}"}}`)
	b := Batch{Catalog: projection.NewCatalog(), Generation: g, Store: m, OthersWait: func() bool { return m.at > BatchEvents }}
	for _, want := range []uint64{BatchEvents, BatchEvents + batchCheck} {
		if reached, err := b.Fold(m, uint64(m.at), n); reached != want || err != nil {
			t.Errorf("a batch ends at position %d, %v; want %d", reached, err, want)
		}
	}
}

// Events that change no row cause no writes, except for periodic cursor updates.
func TestBatch_WritesOnlyChanges(t *testing.T) {
	const n = 2 * CursorEvery
	m := many(n, `{}`)
	g := generation(t, `{"match":{"types":["T9"]},"when":{"*":"{}"}}`)
	g.Live = 1
	b := Batch{Catalog: projection.NewCatalog(), Generation: g, Store: m}
	for reached := uint64(0); reached < n; {
		var err error
		if reached, err = b.Fold(m, reached, reached+1); err != nil {
			t.Fatal(err)
		}
	}
	cursor, err := StoredCursor(m, g)
	if m.writes != 3 || cursor != n || err != nil {
		t.Errorf("%d writes, for one row and two cursors; it is folded to %d, %v", m.writes, cursor, err)
	}
}
