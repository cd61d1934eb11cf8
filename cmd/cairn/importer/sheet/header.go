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

// maxTitleLines is how many lines may stand above the header.
const maxTitleLines = 50

// readTop reads rows until one is surely the header, and returns which one it is.
func readTop(read source, o *Options) (rows []sourceRow, header int, err error) {
	for len(rows) < maxTitleLines {
		r := read()
		if errors.Is(r.err, io.EOF) {
			break
		}
		if r.final() {
			return nil, 0, r.err
		}
		if rows = append(rows, r); isHeader(&r, o) {
			break
		}
	}
	header, err = findHeader(rows, o)
	return rows, header, err
}

// isHeader reports whether no line after this one needs to be seen to find the header.
func isHeader(r *sourceRow, o *Options) bool {
	switch {
	case o.Header > 0:
		return r.line >= o.Header
	case o.names():
		return o.missing(r.cells) == ""
	}
	return countFilled(r.cells) > 1
}

// names reports whether the options name columns.
func (o *Options) names() bool { return len(o.Wanted)+len(o.Numbers)+len(o.Dates) > 0 }

// missing returns a column that a row of names lacks, or "".
func (o *Options) missing(names []string) string {
	for _, name := range slices.Concat(o.Wanted, o.Numbers, o.Dates) {
		if Find(names, name) < 0 {
			return name
		}
	}
	return ""
}

// findHeader returns which of the first rows is the header: the one with all columns that the options
// name. If they name none, it is the first row, unless that is surely a title.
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
	if name := o.missing(rows[last].cells); name != "" {
		like := rows[max(0, slices.IndexFunc(rows, func(r sourceRow) bool { return countFilled(r.cells) > 1 }))]
		return 0, fmt.Errorf("there is no column %q: line %d has %s", name, like.line, strings.Join(like.cells, ", "))
	}
	if last == 0 || o.names() {
		return last, nil
	}
	first := slices.IndexFunc(rows, func(r sourceRow) bool { return countFilled(r.cells) > 0 })
	if countFilled(rows[last].cells) < 2 || countFilled(rows[last-1].cells) > 0 && len(rows[first].cells) >= len(rows[last].cells) {
		return max(0, first), nil
	}
	return last, nil
}

// cents matches the digits of an amount. It leaves out shares such as 0.25, because they are also names of columns.
var cents = regexp.MustCompile(`^[1-9].*[.,]\d\d$`)

// kindOf returns what a cell looks like.
func kindOf(cell string) kind {
	switch {
	case IsNumber(cell):
		return number
	case readDate(cell, "") != readings{}:
		return date
	}
	return text
}

// checkHeader compares the header with the first row, because a file may have none. Its first row would be lost then.
//
// Dates and prices are also the titles of pivot tables, so a date above a date or a number above a number only gets a warning.
// But such titles are of one kind. The line is refused if it has a date, an amount and a text, and no cell of another
// kind than the one below it.
func (t *Table) checkHeader(first []string) error {
	isConfirmed := t.o.Header > 0 || t.o.names() // the user gave the line of the header, or names in it
	if isConfirmed || len(first) != len(t.Columns) || isCounted(t.Columns) {
		return nil
	}
	const advice = "add a first line with the names of the columns. If this line has them, add --header %d"
	var day, amount, word, doubtful string // cells above one of their kind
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
			day, doubtful = cmp.Or(day, name), cmp.Or(doubtful, name)
		default:
			doubtful = cmp.Or(doubtful, name)
			if _, n := readNumber(name); cents.MatchString(n.digits) {
				amount = cmp.Or(amount, name)
			}
		}
	}
	hasAllKinds := day != "" && amount != "" && word != ""
	if hasAllKinds && !differs {
		return fmt.Errorf("it looks like a row and not like a header, because it has %s and %s: "+advice, day, amount, t.Line)
	}
	if doubtful != "" {
		t.o.Note(fmt.Sprintf("warning: line %d is taken for the header, but it has %s. If it is a row, "+advice, t.Line, doubtful, t.Line))
	}
	return nil
}

// isCounted reports whether columns are called 0, 1, 2, as pandas does it. A column of its index has no name.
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

// repeatsHeader reports whether a row is the header once more, as printed pages and joined files have it. A header with other
// columns is an error, because the cells below it would get the wrong names.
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
	if t.o.Last == 0 && len(found) > 1 && 2*len(found) > countFilled(t.RawColumns) {
		return false, fmt.Errorf("it is a header, but with other columns or another order than line %d: import each table as a file of its own. If it is a row, add --to-line with the last line of the table", t.Line)
	}
	return false, nil
}

// wordsOf returns the names of a header that are words. Numbers and dates may be values, too.
func wordsOf(names []string) map[string]bool {
	words := make(map[string]bool)
	for _, name := range names {
		if strings.ContainsFunc(name, unicode.IsLetter) && kindOf(name) == text {
			words[name] = true
		}
	}
	return words
}

// countFilled returns how many cells are not empty.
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
