package sheet

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// maxTitleLines is the number of lines searched for the header.
const maxTitleLines = 50

// readTop reads rows until it can identify the header. It returns the rows read and the header's index.
func readTop(read source, o *Options) (rows []sourceRow, header int, err error) {
	for len(rows) < maxTitleLines {
		r := read()
		if errors.Is(r.err, io.EOF) {
			break
		}
		if r.final() {
			return nil, 0, r.err
		}
		rows = append(rows, r)
		if isHeader(&r, o) {
			break
		}
	}
	header, err = findHeader(rows, o)
	return rows, header, err
}

// isHeader reports whether the search for the header can stop at r.
func isHeader(r *sourceRow, o *Options) bool {
	switch {
	case o.Header > 0:
		return r.line >= o.Header
	case o.names():
		return o.missing(r.cells) == ""
	}
	return countFilled(r.cells) > 1
}

// names reports whether the options refer to any column by name.
func (o *Options) names() bool { return len(o.Wanted)+len(o.Numbers)+len(o.Dates) > 0 }

// missing returns the first required column that is not in names, or "".
func (o *Options) missing(names []string) string {
	for _, name := range slices.Concat(o.Wanted, o.Numbers, o.Dates) {
		if Find(names, name) < 0 {
			return name
		}
	}
	return ""
}

// likelyHeader returns the row with the most required columns. Of equal rows, it prefers the first with several values.
func (o *Options) likelyHeader(rows []sourceRow) sourceRow {
	countFound := func(r sourceRow) int {
		required := slices.Concat(o.Wanted, o.Numbers, o.Dates)
		return len(slices.DeleteFunc(required, func(name string) bool { return Find(r.cells, name) < 0 }))
	}
	firstWide := slices.IndexFunc(rows, func(r sourceRow) bool { return countFilled(r.cells) > 1 })
	best := rows[max(0, firstWide)]
	for _, r := range rows {
		if countFound(r) > countFound(best) {
			best = r
		}
	}
	return best
}

// findHeader returns the index of the row that contains all columns named in the options. If they name none, it chooses
// the first row, unless that is clearly a title.
func findHeader(rows []sourceRow, o *Options) (int, error) {
	if len(rows) == 0 {
		return 0, io.EOF
	}
	last := len(rows) - 1
	switch {
	case o.Header > 0 && rows[last].line != o.Header:
		return 0, fmt.Errorf("--header: line %d is not the beginning of a row within the first %d lines", o.Header, maxTitleLines)
	case o.Header > 0:
		return last, nil
	}

	if o.missing(rows[last].cells) != "" {
		likelyHeader := o.likelyHeader(rows)
		name := o.missing(likelyHeader.cells)
		return 0, fmt.Errorf("there is no column %q: line %d has %s", name, likelyHeader.line, strings.Join(likelyHeader.cells, ", "))
	}
	if last == 0 || o.names() {
		return last, nil
	}

	// readTop stops at the first row with several values. The rows above it are a title if they are narrower, or if an
	// empty row follows them.
	first := slices.IndexFunc(rows, func(r sourceRow) bool { return countFilled(r.cells) > 0 })
	hasSeveralValues := countFilled(rows[last].cells) >= 2
	continuesTable := countFilled(rows[last-1].cells) > 0 && len(rows[first].cells) >= len(rows[last].cells)
	if !hasSeveralValues || continuesTable {
		return max(0, first), nil
	}
	return last, nil
}

// cents matches a monetary amount with two decimals. It excludes fractions such as 0.25, which also occur as column
// names.
var cents = regexp.MustCompile(`^[1-9].*[.,]\d\d$`)

// kindOf classifies a cell as a number, a date or text.
func kindOf(cell string) kind {
	switch {
	case IsNumber(cell):
		return number
	case readDate(cell, "") != readings{}:
		return date
	}
	return text
}

// checkHeader compares the header with the first row to detect a file without a header, whose first record would
// otherwise be lost.
//
// Pivot tables use dates and prices as column names, so a date above a date or a number above a number causes only a
// warning. Such names are all of one kind, though. The header is rejected if it has a date, an amount and a text cell,
// and every cell is of the same kind as the one below it.
func (t *Table) checkHeader(first []string) error {
	isConfirmed := t.o.Header > 0 || t.o.names() // the user specified the header's line or some column names
	if isConfirmed || len(first) != len(t.Columns) || isCounted(t.Columns) {
		return nil
	}

	const advice = "add a first line with the names of the columns. If this line has them, add --header %d"
	var day, amount, word, doubtful string // header cells that are of the same kind as the cell below
	differs := false
	for i, name := range t.Columns {
		if name == "" || first[i] == "" {
			continue
		}
		switch k := kindOf(name); {
		case k != kindOf(first[i]):
			differs = true
		case k == text:
			word = name
		case k == date:
			day = cmp.Or(day, name)
			doubtful = cmp.Or(doubtful, name)
		default:
			doubtful = cmp.Or(doubtful, name)
			_, parts := readNumber(name)
			if cents.MatchString(parts.digits) {
				amount = cmp.Or(amount, name)
			}
		}
	}

	hasAllKinds := day != "" && amount != "" && word != ""
	if hasAllKinds && !differs {
		return fmt.Errorf("it looks like a row and not like a header, because it has %s and %s: "+advice, day, amount, t.Line)
	}
	if doubtful != "" {
		t.o.Note(fmt.Sprintf("warning: line %d is treated as the header, but it has %s. If it is a row, "+advice, t.Line, doubtful, t.Line))
	}
	return nil
}

// isCounted reports whether the columns are named 0, 1, 2, … as in pandas output, where the index column has no name.
func isCounted(names []string) bool {
	if names[0] == "" {
		names = names[1:]
	}
	for i, name := range names {
		if name != strconv.Itoa(i) {
			return false
		}
	}
	return true
}

// repeatsHeader reports whether a row repeats the header, as in paginated or concatenated files. A header with
// different columns is an error, because the cells below it would get the wrong names.
func (t *Table) repeatsHeader(cells []string) (bool, error) {
	isName := func(cell, name string) bool { return strings.EqualFold(cell, name) }
	if slices.Equal(cells, t.RawColumns) || len(cells) > 1 && slices.EqualFunc(cells, t.RawColumns, isName) {
		return true, nil
	}

	found := make(map[string]bool)
	for _, cell := range cells {
		if t.words[cell] {
			found[cell] = true
		}
	}
	hasMostNames := len(found) > 1 && 2*len(found) > countFilled(t.RawColumns)
	if t.o.Last == 0 && hasMostNames {
		return false, fmt.Errorf("it is a header whose columns or their order differ from line %d: import each table from a separate file. If it is a row, add --to-line with the last line of the table", t.Line)
	}
	return false, nil
}

// wordsOf returns the column names that are words. It omits numbers and dates, which could also occur as values.
func wordsOf(names []string) map[string]bool {
	words := make(map[string]bool)
	for _, name := range names {
		if strings.ContainsFunc(name, unicode.IsLetter) && kindOf(name) == text {
			words[name] = true
		}
	}
	return words
}

func countFilled(cells []string) (n int) {
	for _, cell := range cells {
		if cell != "" {
			n++
		}
	}
	return n
}

func trimmed(cells []string) []string {
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	return cells
}
