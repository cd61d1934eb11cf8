package sheet

import (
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

// checkHeader compares the header with the first row, because a file may have none. Its first row would be lost then. A date
// above a date or an amount above a number is an error. Other numbers get a warning, because years are names of columns, too.
func (t *Table) checkHeader(first []string) error {
	if t.o.Header > 0 || t.o.names() || len(first) != len(t.Columns) {
		return nil
	}
	const advice = "add a first line with the names of the columns. If this line has them, add --header %d"
	isDate := func(cell string) bool { return !IsNumber(cell) && readDate(cell, "") != readings{} }
	doubtful := ""
	for i, name := range t.Columns {
		areNumbers := IsNumber(name) && IsNumber(first[i])
		_, n := readNumber(name)
		isAmount := areNumbers && cents.MatchString(n.digits)
		if isAmount || isDate(name) && isDate(first[i]) {
			return fmt.Errorf("it looks like a row and not like a header, because it has %s: "+advice, name, t.Line)
		}
		if areNumbers && doubtful == "" && !isCounted(t.Columns) {
			doubtful = name
		}
	}
	if doubtful != "" {
		t.o.Note(fmt.Sprintf("warning: line %d is taken for the header, but it has the number %s. If it is a row, "+advice, t.Line, doubtful, t.Line))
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
	names := 0
	for _, name := range t.RawColumns {
		if slices.Contains(cells, name) && strings.ContainsFunc(name, unicode.IsLetter) { // pandas calls columns 0, 1, 2
			names++
		}
	}
	if t.o.Last == 0 && names > 1 && 2*names > countFilled(t.RawColumns) {
		return false, fmt.Errorf("it is a header, but with other columns or another order than line %d: import each table as a file of its own. If it is a row, add --to-line with the last line of the table", t.Line)
	}
	return false, nil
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
