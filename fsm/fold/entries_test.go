package fold

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/projection/sortkey"
)

// The index functions nocase and time normalize a text, which takes longer for long texts. One deletion can make Apply compute the
// index entries of up to 1,000 rows, while appends wait. Both functions must therefore limit how much text they process.
func TestEntries_BoundNormalization(t *testing.T) {
	entry := func(field, text string) []byte {
		row := projection.Row{Events: 1, Last: 1, State: fmt.Appendf(nil, `{"a":%q}`, text)}
		entries, err := entriesOf(generation(t, `{"indexes":{"x":["`+field+`"]}}`), "k", row.Encode(nil), knownState{})
		if err != nil {
			t.Fatal(err)
		}
		return entries[0]
	}
	upper, lower := strings.Repeat("Ж", 512), strings.Repeat("ж", 512)
	if !bytes.Equal(entry("nocase(a)", upper+"Ж"), entry("a", lower+"Ж")) {
		t.Error("want exactly the first 512 characters folded, and the rest unchanged")
	}
	for digits, want := range map[int]byte{12: sortkey.Time, 1000: sortkey.Text} {
		if got := entry("time(a)", "2026-03-05T08:00:00."+strings.Repeat("1", digits))[prefixSize+1]; got != want {
			t.Errorf("a fraction of %d digits: got tag %d, want %d", digits, got, want)
		}
	}
}

// oneRow is a Source whose only record is a row.
type oneRow []byte

func (r oneRow) Row([]byte) ([]byte, uint64, error) { return r, 0, nil }

// foldTwice folds two events into a stored row, and returns the resulting changes, including those of its entries.
func foldTwice(t *testing.T, g *projection.Generation, stored oneRow, isBatched bool) *index.Changes {
	rows := NewAppend(projection.NewCatalog(), stored)
	if isBatched {
		rows.batched = map[string]knownStates{}
	}
	for position := uint64(2); position <= 3; position++ {
		if err := rows.FoldAccepted(g, &event.Event{Stream: "k", Type: "T", Position: position, Time: int64(position), Data: []byte("{}")}); err != nil {
			t.Fatal(err)
		}
	}
	if isBatched {
		entries, err := entryChanges(g, stored, rows.Changes.Pairs, func(key string) knownStates { return rows.batched[key] })
		if err != nil {
			t.Fatal(err)
		}
		rows.note(entries)
	}
	return &rows.Changes
}

// The entry of a computed state must equal that of its stored form, because the next change deletes the latter.
func TestEntries_OfComputedValues(t *testing.T) {
	stored := (&projection.Row{Events: 1, Last: 1, State: []byte(`{"a":1}`)}).Encode(nil)
	for _, value := range []string{"event.time", "duration('90m')", "1.0 / 3.0", "0.1 + 0.2", "-0.0", "'1.50'", "'É'", "null", "[1]", "{'b': event.time}"} {
		g := generation(t, `{"when":{"*":"{'a': `+value+`}"},"indexes":{"1":["a"],"2":["time(a)"],"3":["number(a)"],"4":["nocase(a)"],"5":["a.b"]}}`)
		for _, isBatched := range []bool{false, true} {
			changes := foldTwice(t, g, stored, isBatched)
			row, _ := changes.Get(KeysOf(g).Row("k"))
			before, errBefore := entriesOf(g, "k", stored, knownState{})
			after, errAfter := entriesOf(g, "k", row, knownState{})
			if err := errors.Join(errBefore, errAfter); err != nil {
				t.Fatal(err)
			}
			for i := range after {
				old, isDeleted := changes.Get(before[i])
				current, _ := changes.Get(after[i])
				if !bytes.Equal(before[i], after[i]) && (!isDeleted || old != nil || current == nil) {
					t.Errorf("%s, index %d, batched %v: the entry has not moved to %q", value, i+1, isBatched, after[i])
				}
			}
		}
	}
}

// Parsing this row takes an allocation for each of its lists, and an index must not add any such parse.
func TestEntries_ParseNoRowAgain(t *testing.T) {
	const lists = 500
	stored := (&projection.Row{Events: 1, Last: 1, State: []byte(`{"lists":[` + strings.Repeat("[],", lists) + `[]]}`)}).Encode(nil)
	for _, isBatched := range []bool{false, true} {
		allocations := func(indexes string) float64 {
			g := generation(t, `{"when":{"*":"{'a': event.position}"},"indexes":`+indexes+`}`)
			return testing.AllocsPerRun(5, func() { foldTwice(t, g, stored, isBatched) })
		}
		if added := allocations(`{"a":["a"]}`) - allocations(`{}`); added > lists/2 {
			t.Errorf("batched %v: the index adds %.0f allocations, want far fewer than the %d of a parse", isBatched, added, lists)
		}
	}
}
