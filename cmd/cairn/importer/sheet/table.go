package sheet

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Cell is one cell of a row.
type Cell struct {
	Raw    string // the cell's original text, without surrounding spaces
	OldRaw string // Raw as earlier releases read it, if that differs
	Text   string // the displayed text, with numbers as JSON and dates as RFC 3339
	Former string // Text as release 0.4 read it, if that differs
	Number bool
	// EmptyText is true if the cell is an empty string rather than a missing value.
	EmptyText bool
}

// Row is a row of a table. If Err is set, this row can't be read, but later ones may.
type Row struct {
	Line  int
	Cells []Cell // as many as there are columns
	Err   error
}

// source returns the next row that is not empty. After the last one the error is io.EOF.
type source func() sourceRow

// sourceRow is an unprocessed row, or the error that ends the input.
type sourceRow struct {
	cells  []string
	oldRaw []string       // Cell.OldRaw by column; may be shorter than cells
	codes  map[int]string // by column, the formatted text that a spreadsheet displays for a number
	quoted []bool         // by column, whether the cell is written as ""; nil if none is
	line   int            // line on which the row begins
	err    error          // a *rowError, or any other error, which ends the input
}

func (r *sourceRow) setCode(column int, code string) {
	if code == "" {
		return
	}
	if r.codes == nil {
		r.codes = make(map[int]string)
	}
	r.codes[column] = code
}

// rowError is an error that affects only one row. Later rows can still be read.
type rowError struct{ error }

// final reports whether no row follows.
func (r *sourceRow) final() bool {
	_, isRowError := errors.AsType[*rowError](r.err)
	return r.err != nil && !isRowError
}

// widthError returns the error for a row with more or fewer cells than the header.
func widthError(cells, header, columns int) error {
	count := fmt.Sprintf("%d cells", cells)
	if cells == 1 {
		count = "1 cell"
	}
	return &rowError{fmt.Errorf("it has %s, but the header in line %d has %d", count, header, columns)}
}

// unreadable is the placeholder for a cell that cannot be read. Its row has an error.
const unreadable = "\u2370"

// Table reads the rows of a CSV file or worksheet.
//
// Files made for people contain more than data, so a Table skips titles, repeated headers and totals. They also do not
// declare their formats: 01/02/2024 may be in January or February. At such a value, the Table buffers up to maxAhead
// rows until a cell such as 31/01/2024 decides.
type Table struct {
	Columns    []string // names in the header
	RawColumns []string // Columns before formula-escaping apostrophes were removed
	Line       int      // line number of the header

	o         Options
	read      source
	ahead     []sourceRow     // rows read ahead to detect the number and date formats
	words     map[string]bool // column names that are words, to detect repeated headers
	kinds     []kind          // value type of each column
	typed     bool            // the source is a workbook, so numeric cells use numericPoint
	atEnd     func()          // if not nil, called after the last row
	begun     bool            // the first row was compared with the header
	lost      bool            // lost digits have been reported
	asked     bool            // a note about an ambiguous decimal mark was given
	unguarded bool            // a removed apostrophe has been reported
	mixed     bool            // mixed kinds of empty cells have been reported
	empties   []empties       // styles of empty cell seen in each column
	sums      sums
	above     []above // last value of each column, for fillDown
}

// empties records whether a column has had unquoted and quoted empty cells.
type empties struct{ bare, quoted bool }

// above is the last value in a column. If that value was unreadable, lost is its line number.
type above struct {
	cell, code string
	lost       int
}

type kind int

const (
	text kind = iota
	number
	date
)

func (k kind) String() string { return [...]string{"texts", "numbers", "dates"}[k] }

// maxAhead is the maximum number of rows read ahead to resolve an ambiguous value.
const maxAhead = 10_000

func newTable(columns []string, line int, read source, o Options) (*Table, error) {
	t := &Table{Columns: columns, RawColumns: columns, Line: line, o: o, read: read, kinds: make([]kind, len(columns))}
	t.words = wordsOf(columns)
	t.empties = make([]empties, len(columns))
	seen := make(map[string]bool)
	for _, name := range columns {
		if name != "" && seen[name] {
			return nil, fmt.Errorf("two columns of the header are called %q", name)
		}
		seen[name] = true
	}

	for _, name := range slices.Concat(o.Wanted, o.FillDown) {
		if Find(columns, name) < 0 {
			return nil, t.missing(name)
		}
	}

	for k, names := range map[kind][]string{number: o.Numbers, date: o.Dates} {
		for _, name := range names {
			i := Find(columns, name)
			if i < 0 {
				return nil, t.missing(name)
			}
			t.kinds[i] = k
		}
	}

	o.Values.Begin()
	t.sums.columns = make([]columnSum, len(columns))
	t.above = make([]above, len(columns))
	return t, nil
}

func (t *Table) missing(name string) error {
	return fmt.Errorf("there is no column %q in this line, only %s", name, strings.Join(t.Columns, ", "))
}

// Find returns the index of the named column, or -1. Without an exact match, it accepts a unique case-insensitive one.
func Find(columns []string, name string) int {
	name = oneLine(unguard(name))
	inexact := -1
	for i, column := range columns {
		column = oneLine(unguard(column))
		switch {
		case column == name:
			return i
		case !strings.EqualFold(column, name):
		case inexact >= 0:
			inexact = len(columns) // several columns match
		default:
			inexact = i
		}
	}
	if inexact == len(columns) {
		return -1
	}
	return inexact
}

// oneLine collapses each run of whitespace, including line breaks, to one space.
func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// Next returns the next row, or io.EOF after the last one. Any returned error ends the table, and Row.Line then gives
// its line.
func (t *Table) Next() (Row, error) {
	for {
		r := t.next()
		if t.o.Last > 0 && r.line > t.o.Last {
			return Row{Line: r.line}, io.EOF
		}
		if r.final() {
			if t.atEnd != nil && errors.Is(r.err, io.EOF) {
				t.atEnd()
			}
			return Row{Line: r.line}, r.err
		}
		if t.o.IsDump() { // a database writes no titles, totals or repeated headers
			if err := cmp.Or(r.err, t.fillDown(&r, true)); err != nil {
				return Row{Line: r.line, Err: err}, nil
			}
			return t.row(r), nil
		}
		if !t.begun {
			t.begun = true
			if err := t.checkHeader(r.cells); err != nil {
				return Row{Line: t.Line}, err
			}
		}

		repeated, err := t.repeatsHeader(r.cells)
		switch {
		case err != nil:
			return Row{Line: r.line}, err
		case repeated:
			t.o.LeftOut(r.line, "it repeats the header")
			continue
		case countFilled(r.cells) == 1 && r.cells[0] == "```":
			t.o.LeftOut(r.line, "it ends a code fence")
			continue
		}

		var notDataErr error // set if the line may be a total or a note instead of data
		if t.o.Last == 0 {
			skipReason, err := t.sums.classify(r.cells, t.o.Strict)
			if skipReason != "" {
				t.o.LeftOut(r.line, skipReason)
				continue
			}
			if err != nil {
				notDataErr = fmt.Errorf("%w: if the table ends before this line, add --to-line %d, else --to-line with the last line of the table", err, r.line-1)
			}
		}

		err = cmp.Or(notDataErr, r.err)
		if err == nil {
			t.sums.add(r.cells)
		}
		// Call fillDown for a faulty row too, because later rows may inherit its values.
		fillErr := t.fillDown(&r, notDataErr == nil)
		if err := cmp.Or(err, fillErr); err != nil {
			return Row{Line: r.line, Err: err}, nil
		}
		return t.row(r), nil
	}
}

// fillDown fills the empty cells of the FillDown columns with the value above, even if that row had an error in another
// cell. It returns an error if the value was unreadable. It must run after classify, so that a total row is classified
// without inherited values.
//
// isRow is false for a line that may be a total or a note. Later rows must not inherit its values.
func (t *Table) fillDown(r *sourceRow, isRow bool) (err error) {
	for _, name := range t.o.FillDown {
		i := Find(t.Columns, name)
		t.sums.columns[i].filled = false
		inherited := &t.above[i]
		isUnreadable := len(r.cells) != len(t.Columns) || r.cells[i] == unreadable
		switch {
		case isUnreadable || r.cells[i] != "" && !isRow:
			*inherited = above{lost: r.line}
		case r.cells[i] != "":
			*inherited = above{cell: r.cells[i], code: r.codes[i]}
		case inherited.lost > 0:
			err = cmp.Or(err, fmt.Errorf("%s is empty here, and the value above it can't be read: correct line %d first", name, inherited.lost))
		default:
			r.cells[i] = inherited.cell
			r.setCode(i, inherited.code)
		}
	}
	return err
}

// next returns the next row, reading ahead as far as needed to resolve its ambiguous values.
func (t *Table) next() sourceRow {
	if len(t.ahead) == 0 {
		t.readAhead()
	}
	for t.isAmbiguous(t.ahead[0].cells) && len(t.ahead) < maxAhead && !t.ahead[len(t.ahead)-1].final() {
		t.readAhead()
	}
	r := t.ahead[0]
	t.ahead = t.ahead[1:]
	if len(t.ahead) == 0 {
		t.ahead = nil
	}
	return r
}

// readAhead buffers one more row and uses it to infer the file's number and date formats.
func (t *Table) readAhead() {
	r := t.read()
	if !t.o.IsDump() {
		trimmed(r.cells)
	}
	for i, cell := range r.cells {
		meansEmpty := slices.Contains(t.o.Empty, cell) || !t.o.KeepApostrophes && slices.Contains(t.o.Empty, unguard(cell))
		if meansEmpty {
			r.oldRaw = append(r.oldRaw, make([]string, max(0, i+1-len(r.oldRaw)))...)
			r.cells[i] = ""
			r.oldRaw[i] = cmp.Or(r.oldRaw[i], cell)
		}
	}

	t.ahead = append(t.ahead, r)
	t.each(r.cells, func(cell string, k kind) bool {
		candidates, convention := t.o.Values.readings(cell, k)
		convention.learn(candidates, cell, r.line)
		if t.o.Tell && convention.by == cell && convention.line == r.line {
			t.o.Note(fmt.Sprintf("%s are written as in line %d, where %s is %s", k, r.line, cell, candidates[convention.way]))
		}
		return true
	})
}

// isAmbiguous reports whether a row has a value with two possible readings that the rows so far do not resolve.
func (t *Table) isAmbiguous(cells []string) (ambiguous bool) {
	t.each(cells, func(cell string, k kind) bool {
		candidates, convention := t.o.Values.readings(cell, k)
		ambiguous = !convention.known && candidates.isAmbiguous()
		return !ambiguous
	})
	return ambiguous
}

// each visits the numbers and dates of a row until visit returns false.
func (t *Table) each(cells []string, visit func(cell string, k kind) bool) {
	if len(cells) != len(t.kinds) {
		return
	}
	for i, k := range t.kinds {
		if k != text && cells[i] != "" && !visit(cells[i], k) {
			return
		}
	}
}

// tableOf finds the header and returns the table. If isText is set (CSV), each row must have a cell for every column.
// Workbooks omit trailing empty cells.
func tableOf(read source, o Options, isText bool) (*Table, error) {
	rows, headerIndex, err := readTop(read, &o)
	if err != nil {
		return nil, err
	}
	header := rows[headerIndex].cells
	headerLine := rows[headerIndex].line
	ahead := rows[headerIndex+1:]
	if rows[headerIndex].err != nil {
		return nil, rows[headerIndex].err
	}

	isTitle := func(r sourceRow) bool { return countFilled(r.cells) > 0 }
	if o.Header == 0 && !o.names() && slices.ContainsFunc(rows[:headerIndex], isTitle) {
		o.Note(fmt.Sprintf("line %d is treated as the header, and the lines above it as a title: --header selects another line", headerLine))
	}

	minCells := len(cut(header, 0))
	if !isText {
		header = header[:minCells]
		minCells = 0
	}

	readDataRow := func() (r sourceRow) {
		for {
			if len(ahead) > 0 {
				r, ahead = ahead[0], ahead[1:]
			} else {
				r = read()
			}
			if countFilled(r.cells) > 0 || r.err != nil { // spreadsheets write empty rows
				break
			}
		}

		r.cells = cut(r.cells, len(header)) // some programs end each row with a separator
		n := len(r.cells)
		switch {
		case r.err != nil && n == 0:
		case n > len(header) || n < minCells:
			r.err = cmp.Or(r.err, widthError(n, headerLine, len(header)))
		default:
			r.cells = append(r.cells, make([]string, len(header)-n)...)
		}
		return r
	}
	return newTable(header, headerLine, readDataRow, o)
}

// cut removes trailing empty cells, keeping at least n cells.
func cut(cells []string, n int) []string {
	for len(cells) > n && cells[len(cells)-1] == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
}
