package fold

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"cairn/fsm/projection"
	"cairn/fsm/projection/sortkey"
)

// The index functions nocase and time normalize a text, which takes longer for long texts. One deletion can make Apply compute the
// index entries of up to 1,000 rows, while appends wait. Both functions must therefore limit how much text they process.
func TestEntries_BoundNormalization(t *testing.T) {
	entry := func(field, text string) []byte {
		row := projection.Row{Events: 1, Last: 1, State: fmt.Appendf(nil, `{"a":%q}`, text)}
		entries, err := entriesOf(generation(t, `{"indexes":{"x":["`+field+`"]}}`), "k", row.Encode(nil))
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
