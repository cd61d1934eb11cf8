package sortkey

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"
	"unicode"

	"pgregory.net/rapid"
)

// expectOrder checks the order of two keys, and that following fields cannot change it.
func expectOrder(t *rapid.T, a, b []byte, want int) {
	if got := bytes.Compare(a, b); got != want || want != 0 && (bytes.HasPrefix(a, b) || bytes.HasPrefix(b, a)) {
		t.Fatalf("%x and %x: got order %d, want %d and neither a prefix of the other", a, b, got, want)
	}
}

func TestAppendNumber_SortsByValue(t *testing.T) {
	numbers := rapid.StringMatching(`-?(0|[19][019]{0,2}|900719925474099[23])(\.[019]{1,3})?([eE][+-]?[012]{1,3})?`)
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(numbers, 10, 10).Draw(t, "numbers")
		for _, a := range all {
			for _, b := range all {
				x, _ := new(big.Rat).SetString(a)
				y, _ := new(big.Rat).SetString(b)
				expectOrder(t, AppendNumber(nil, a), AppendNumber(nil, b), x.Cmp(y))
			}
		}
	})
}

func TestAppendText_SortsByBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		stem := strings.Repeat("a", rapid.SampledFrom([]int{0, MaxText - 2}).Draw(t, "stem"))
		all := rapid.SliceOfN(rapid.StringMatching(`[\x00\x01aø]{0,4}`), 10, 10).Draw(t, "texts")
		for _, a := range all {
			for _, b := range all {
				a, b := stem+a, stem+b
				x, y := AppendText(nil, a), AppendText(nil, b)
				if bytes.Equal(x, y) != (a == b) {
					t.Fatalf("%q and %q: wrong equality", a, b)
				}
				if len(b) > MaxText {
					continue
				}
				expectOrder(t, x, y, strings.Compare(a, b))
				from := AppendPrefix(nil, b)
				if got := bytes.Compare(x, from) >= 0 && bytes.Compare(x, End(from)) < 0; got != strings.HasPrefix(a, b) {
					t.Fatalf("%q has the prefix %q: got %v", a, b, got)
				}
			}
		}
	})
}

func TestParseTime(t *testing.T) {
	want := time.Date(2026, 3, 5, 0, 0, 0, 0, time.UTC)
	for _, text := range []string{"2026-03-05", "2026-03-05 00:00", "2026-03-05t00:00:00.000z", "2026-03-05T05:30:00+0530", "2026-03-04 23:00-01"} {
		if got, ok := ParseTime(text); !ok || !got.Equal(want) {
			t.Errorf("%s: got %v, %v", text, got, ok)
		}
	}
	for _, text := range []string{"", "2026-3-5", "2026-02-30", "2026-03-05T25:00", "2026-03-05T08:00+24:00", "2026-03-05\n"} {
		if got, ok := ParseTime(text); ok {
			t.Errorf("%q: got %v, want a rejection", text, got)
		}
	}
}

func TestFoldCase(t *testing.T) {
	for text, want := range map[string]string{
		"ANN": "ann", "Ørnes": "ørnes", "Straße": "strasse", "οδος": "οδοσ", "E\u0301": "é", "İzmir": "izmir", "A\U00010D50B": "a\U00010D50b",
	} {
		if got := FoldCase(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// Stored indexes depend on these results, including those that come from the Unicode tables of Go and x/text.
func TestGolden(t *testing.T) {
	key := AppendText(AppendTime(AppendNumber(AppendNumber(AppendBool(nil, true), "12.50"), "-1"), time.Unix(-1, 2)), "a\x00")
	const want = "0201" + "030280000000000000023132350001" + "03007ffffffffffffffecefffe" + "047fffffffffffffff00000002" + "056100ff0001"
	if got := fmt.Sprintf("%x", key); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	var all strings.Builder
	for r := range unicode.MaxRune + 1 {
		if unicode.Is(assigned, r) {
			all.WriteRune(r)
		}
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(AppendText(nil, FoldCase(all.String())))); got != "5b4321f32b2f6105018536d60bc7423b8fa9d73a0cbbd53c1695217b05ac6b63" {
		t.Errorf("the key of all case-folded characters has changed to %s", got)
	}
}
