package cli

import (
	"fmt"
	"strings"
	"testing"

	"cairn/cmd/cairn/words"
)

func TestTable(t *testing.T) {
	var b strings.Builder
	table := NewTable(&b, "NAME", "N", "LAST")
	table.Colour, table.Limit = true, 30
	for _, row := range [][]any{
		{Cell{"ä", Cyan}, 1, "x"},
		{Cell{"longer", Cyan}, Amount("1,000"), Cell{strings.Repeat("y", 40), Bold}},
		{"\x1b[2J", Amount(""), ""},
	} {
		table.Row(row...)
	}
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	want := "\x1b[2mNAME\x1b[0m           \x1b[2mN\x1b[0m  \x1b[2mLAST\x1b[0m\n" +
		"\x1b[36mä\x1b[0m              1  x\n" +
		"\x1b[36mlonger\x1b[0m     1,000  \x1b[1myyyyyyyyyyyyyyyyyyy…\x1b[0m\n" +
		"\\u001b[2J\n"
	if b.String() != want {
		t.Errorf("got\n%q\nwant\n%q", b.String(), want)
	}
}

// A long table is printed incrementally, and its columns widen as needed.
func TestTable_Streams(t *testing.T) {
	var b strings.Builder
	table := NewTable(&b, "NAME", "N")
	for i := range 2 * tableRows {
		table.Row(strings.Repeat("n", i/tableRows*10+1), fmt.Sprint(i))
	}
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(b.String(), "\n")
	if len(lines) != 2*tableRows+2 || lines[1] != "n     0" || lines[tableRows+1] != "nnnnnnnnnnn  50" {
		t.Errorf("%d lines, %q, %q", len(lines), lines[1], lines[tableRows+1])
	}
}

func TestThousands(t *testing.T) {
	for n, want := range map[int]string{0: "0", 999: "999", 1000: "1,000", 1234567: "1,234,567"} {
		if got := words.Thousands(n); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTextWidth(t *testing.T) {
	for s, want := range map[string]int{"abc": 3, "注文": 4, "e\u0301": 1, "🙂": 2, "": 0} {
		if got := words.Width(s); got != want {
			t.Errorf("%q: got %d, want %d", s, got, want)
		}
	}
	if got := words.Truncate("注文番号", 6); got != "注文…" {
		t.Errorf("got %q", got)
	}
}
