package sheet

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"testing"
)

// The rows match those of encoding/csv for any input that it accepts. For all inputs, each line is read in order, with a
// supported separator.
func FuzzCSVRows(f *testing.F) {
	for _, text := range []string{
		"a,b\n1,2\n", "\"a\",\"b\n\"\"c\"\"\"\r\n\r\n1, 2 \n", "a,27\" b\n1,\"27\" b\"\n2,\"3\n4,5\n", "\"\"\n,\n\"", "a;b, c\n1;2,5", "a\r\"b", "\"a\"\r",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if comma := separatorOf(bufio.NewReader(bytes.NewReader(text)), &Options{}); !slices.Contains(separators, comma) {
			t.Fatalf("the separator is %q", comma)
		}
		rows, last, isRight := csvRows{r: bufio.NewReader(bytes.NewReader(text)), line: 1, separator: ','}, 0, true
		var got [][]string
		for {
			r := rows.next()
			if errors.Is(r.err, io.EOF) {
				break
			}
			if r.line <= last || r.final() {
				t.Fatalf("line %d after line %d: %v", r.line, last, r.err)
			}
			last = r.line
			isRight = isRight && r.err == nil
			got = append(got, r.cells)
		}
		if lines := bytes.Count(text, []byte{'\n'}) + 1; rows.line > lines+1 {
			t.Errorf("%d lines are read of %d", rows.line-1, lines)
		}
		rd := csv.NewReader(bytes.NewReader(text))
		rd.FieldsPerRecord = -1
		want, err := rd.ReadAll()
		if err != nil || bytes.Contains(text, byteOrderMark) { // encoding/csv keeps the mark
			return
		}
		for i := range want {
			want[i] = trimmed(want[i])
		}
		isEmpty := func(cells []string) bool { return countFilled(cells) == 0 } // Table skips empty rows
		got, want = slices.DeleteFunc(got, isEmpty), slices.DeleteFunc(want, isEmpty)
		if !isRight || !slices.EqualFunc(got, want, slices.Equal) {
			t.Errorf("%q\ngot  %q\nwant %q", text, got, want)
		}
	})
}
