package sheet

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// Options say how to read a table.
type Options struct {
	Wanted  []string // columns that the header must have
	Numbers []string // columns of numbers
	Dates   []string // columns of dates
	// FillDown are columns whose empty cells have the value above them, as merged cells do.
	FillDown []string
	Header   int // line of the header; 0 = to be found
	Last     int // the last line with a row; 0 = to be found
	// Strict refuses rows that hardly can be rows, such as a source below the table. Files that were
	// always read without it may have such rows.
	Strict bool
	// Separator is between the cells of a text; 0 = to be found.
	Separator rune
	// PlainQuotes takes quotation marks for a part of the cells.
	PlainQuotes bool
	// KeepApostrophes takes the apostrophes that Guard writes for a part of the cells.
	KeepApostrophes bool
	// QuotedEmpty takes a cell that is written as "" for an empty text, and not for no value.
	QuotedEmpty bool
	// Empty are texts that stand for no value, such as - or NULL.
	Empty []string
	// StoredResults uses the results of formulas also if the spreadsheet asks to calculate them anew.
	StoredResults bool
	Values        *Values // nil = the zero value
	// LeftOut, if set, is called for each row that is left out, with the reason.
	LeftOut func(line int, why string)
	// Note, if set, is called for what may be read in another way than its author means. With Tell it also says how the
	// table is read where that is in no doubt.
	Note func(text string)
	Tell bool
}

func (o *Options) setDefaults() {
	if o.Values == nil {
		o.Values = new(Values)
	}
	if o.LeftOut == nil {
		o.LeftOut = func(int, string) {}
	}
	if o.Note == nil {
		o.Note = func(string) {}
	}
}

// Cell is one cell of a row.
type Cell struct {
	Raw    string // as it stands, without spaces around it
	OldRaw string // Raw of earlier versions, if they read the cell in another way
	Text   string // as a spreadsheet shows it, but a number as JSON, and a date as RFC 3339 writes it
	Former string // Text of release 0.4, if that was another one
	Number bool
	// EmptyText means that the cell has a value, though Text is empty.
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

// sourceRow is a row that Next has not returned yet, or the end.
type sourceRow struct {
	cells  []string
	oldRaw []string       // Cell.Was by column; it may be shorter
	codes  map[int]string // by column: what a spreadsheet shows instead of a number
	quoted []bool         // by column: the cell is written as ""; nil = none is
	line   int            // on which it begins
	err    error          // a *rowError, or final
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

// rowError is the fault of one row. Later ones can be read.
type rowError struct{ error }

// final reports whether no row follows.
func (r *sourceRow) final() bool {
	_, ofRow := errors.AsType[*rowError](r.err)
	return r.err != nil && !ofRow
}

// widthError means that a row has more or fewer cells than the header.
func widthError(cells, header, columns int) error {
	has := fmt.Sprintf("%d cells", cells)
	if cells == 1 {
		has = "1 cell"
	}
	return &rowError{fmt.Errorf("it has %s, but the header in line %d has %d", has, header, columns)}
}

// unreadable stands for a cell that can't be read. Its row has an error.
const unreadable = "\u2370"

// Table reads rows.
type Table struct {
	Columns    []string // names in the header
	RawColumns []string // the same, with the apostrophes of Guard
	Line       int      // of the header

	o         Options
	read      source
	ahead     []sourceRow     // rows that were read to see how the file writes its values
	words     map[string]bool // see wordsOf
	kinds     []kind          // by column
	typed     bool            // its numbers have numericPoint
	atEnd     func()          // is called after the last row; nil = nothing
	begun     bool            // the first row was compared with the header
	lost      bool            // a note about lost digits was given
	asked     bool            // a note about a doubtful decimal mark was given
	unguarded bool            // a note about an apostrophe was given
	mixed     bool            // a note about two kinds of empty cells was given
	empties   []empties       // by column
	sums      sums
	above     []above // by column, for fillDown
}

// empties are the spellings of empty cells that a column has had.
type empties struct{ bare, quoted bool }

// above is the last value of a column. If that can't be read, lost is its line.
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

// maxAhead is how many rows are read to see what a cell means.
const maxAhead = 10_000

func newTable(columns []string, line int, read source, o Options) (*Table, error) {
	t := &Table{Columns: columns, RawColumns: columns, Line: line, o: o, read: read, kinds: make([]kind, len(columns))}
	t.words, t.empties = wordsOf(columns), make([]empties, len(columns))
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
	return fmt.Errorf("there is no column %q in this line, but %s", name, strings.Join(t.Columns, ", "))
}

// Find returns the index of a column by its name, -1 if there is none. Without a column of exactly this name it is the only
// one that differs in case alone.
func Find(columns []string, name string) int {
	name = oneLine(unguard(name))
	like := -1
	for i, s := range columns {
		switch s = oneLine(unguard(s)); {
		case s == name:
			return i
		case !strings.EqualFold(s, name):
		case like >= 0:
			like = len(columns)
		default:
			like = i
		}
	}
	if like == len(columns) {
		return -1
	}
	return like
}

// oneLine writes a name of several lines in one.
func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

// Next returns the next row. After the last one the error is io.EOF. Any error is final; the row has its
// line.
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
		if !t.begun {
			t.begun = true
			if err := t.checkHeader(r.cells); err != nil {
				return Row{Line: t.Line}, err
			}
		}
		switch repeated, err := t.repeatsHeader(r.cells); {
		case err != nil:
			return Row{Line: r.line}, err
		case repeated:
			t.o.LeftOut(r.line, "it repeats the header")
			continue
		case countFilled(r.cells) == 1 && r.cells[0] == "```":
			t.o.LeftOut(r.line, "it ends a code fence")
			continue
		}
		var doubt error // whether it is a row
		if t.o.Last == 0 {
			left, err := t.sums.classify(r.cells, t.o.Strict)
			if left != "" {
				t.o.LeftOut(r.line, left)
				continue
			}
			if err != nil {
				doubt = fmt.Errorf("%w: if the table ends before this line, add --to-line %d, else --to-line with the last line of the table", err, r.line-1)
			}
		}
		err := cmp.Or(doubt, r.err)
		if err == nil {
			t.sums.add(r.cells)
		}
		if err = cmp.Or(err, t.fillDown(&r, doubt == nil)); err != nil {
			return Row{Line: r.line, Err: err}, nil
		}
		return t.row(r), nil
	}
}

// fillDown gives empty cells of some columns the value above them, also if that is in a row with an error elsewhere. It
// returns an error if that value can't be read. A total below the table has none, so it comes after classify, for which
// such a column is not filled.
func (t *Table) fillDown(r *sourceRow, isRow bool) (err error) {
	for _, name := range t.o.FillDown {
		i := Find(t.Columns, name)
		t.sums.columns[i].filled = false
		last := &t.above[i]
		isUnreadable := len(r.cells) != len(t.Columns) || r.cells[i] == unreadable
		switch {
		case isUnreadable || r.cells[i] != "" && !isRow:
			*last = above{lost: r.line}
		case r.cells[i] != "":
			*last = above{cell: r.cells[i], code: r.codes[i]}
		case last.lost > 0:
			err = cmp.Or(err, fmt.Errorf("%s is empty here, and the value above it can't be read: correct line %d first", name, last.lost))
		default:
			r.cells[i] = last.cell
			r.setCode(i, last.code)
		}
	}
	return err
}

// next returns the next row, after it has read on as far as is needed to understand it.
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

// readAhead reads a row, and learns from it how the file writes its values.
func (t *Table) readAhead() {
	r := t.read()
	trimmed(r.cells)
	for i, cell := range r.cells {
		if slices.Contains(t.o.Empty, cell) || !t.o.KeepApostrophes && slices.Contains(t.o.Empty, unguard(cell)) {
			r.oldRaw = append(r.oldRaw, make([]string, max(0, i+1-len(r.oldRaw)))...)
			r.cells[i], r.oldRaw[i] = "", cmp.Or(r.oldRaw[i], cell)
		}
	}
	t.ahead = append(t.ahead, r)
	t.each(r.cells, func(cell string, k kind) bool {
		as, convention := t.o.Values.readings(cell, k)
		if convention.learn(as, cell, r.line); t.o.Tell && convention.by == cell && convention.line == r.line {
			t.o.Note(fmt.Sprintf("%s are written as in line %d, where %s is %s", k, r.line, cell, as[convention.way]))
		}
		return true
	})
}

// isAmbiguous reports whether a row has a value that can mean two, as far as is known.
func (t *Table) isAmbiguous(cells []string) (ambiguous bool) {
	t.each(cells, func(cell string, k kind) bool {
		as, convention := t.o.Values.readings(cell, k)
		ambiguous = !convention.known && as.isAmbiguous()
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

// lostDigits matches what spreadsheets save instead of a long number or a date.
var lostDigits = regexp.MustCompile(`^(?:###+|\d(?:[.,]\d+)?E\+\d\d)$`)

func (t *Table) row(r sourceRow) Row {
	row := Row{Line: r.line, Cells: make([]Cell, len(r.cells))}
	for i, cell := range r.cells {
		raw := cell
		if t.typed {
			raw = strings.Replace(cell, numericPoint, ".", 1)
		}
		was := ""
		if i < len(r.oldRaw) {
			was = strings.Replace(r.oldRaw[i], numericPoint, ".", 1)
		}
		row.Cells[i] = Cell{Raw: raw, OldRaw: was, Text: raw}
		if t.kinds[i] == text && !t.lost && lostDigits.MatchString(raw) {
			t.lost = true
			t.o.Note(fmt.Sprintf("line %d: %s is %s: so a spreadsheet saves a number or date that does not fit in its column. Widen the column, or format it as a number or text, and save the file again",
				r.line, t.Columns[i], raw))
		}
		var err error
		switch {
		case cell == "":
			row.Cells[i].EmptyText = was == "" && t.isEmptyText(&r, i)
		case t.kinds[i] == number:
			if t.typed && r.codes[i] != "" && areDigits(cell) { // only its format has the zeros
				cell = cmp.Or(strings.TrimLeft(cell, "0"), "0")
			}
			row.Cells[i].Number = true
			row.Cells[i].Text, err = t.o.Values.Number(t.Columns[i], cell, r.line)
			p, _ := readNumber(cell)
			isGuessed := !t.o.Values.numbers.known && p.isAmbiguous()
			if err == nil && isGuessed && !t.asked {
				t.asked = true
				t.o.Note(fmt.Sprintf("line %d: %s is taken for %s, and no other cell shows whether it is %s: --decimal says it", r.line, cell, p[0], p[1]))
			}
		case t.kinds[i] == date:
			var d Date
			d, err = t.o.Values.Date(t.Columns[i], raw, r.line)
			row.Cells[i].Text = d.String()
			if !d.former.IsZero() && !d.former.Equal(d.Time) {
				d.Time = d.former
				row.Cells[i].Former = d.String()
			}
		default:
			if shown := t.shown(&r, i, raw); shown != raw {
				row.Cells[i].Text, row.Cells[i].Former = shown, raw
			}
		}
		if err != nil && row.Err == nil {
			row.Err = fmt.Errorf("%s: %w", t.Columns[i], err)
		}
	}
	return row
}

// isEmptyText reports whether an empty cell is an empty text. Databases write that as "", and NULL as nothing. Other programs
// put all cells in quotation marks, so only a column with both spellings gets a note.
func (t *Table) isEmptyText(r *sourceRow, column int) bool {
	if t.kinds[column] != text {
		return false
	}
	quoted, had := column < len(r.quoted) && r.quoted[column], &t.empties[column]
	if t.o.QuotedEmpty {
		return quoted
	}
	had.bare, had.quoted = had.bare || !quoted, had.quoted || quoted
	if had.bare && had.quoted && !t.mixed {
		t.mixed = true
		t.o.Note(fmt.Sprintf(`line %d: %s has empty cells with and without quotation marks, and both are left out. If "" is an empty text, add --quoted-empty`, r.line, t.Columns[column]))
	}
	return false
}

// shown returns the text of a cell as its author sees it.
func (t *Table) shown(r *sourceRow, column int, raw string) string {
	if t.typed {
		return cmp.Or(r.codes[column], raw)
	}
	if text, ok := textOfFormula(raw); ok {
		return text
	}
	if t.o.KeepApostrophes {
		return raw
	}
	shown := unguard(raw)
	if shown != raw && !t.unguarded {
		t.unguarded = true
		t.o.Note(fmt.Sprintf("line %d: %s has an apostrophe that keeps spreadsheets from taking it for a formula. Such apostrophes are left out, unless you add --keep-apostrophes",
			r.line, t.Columns[column]))
	}
	return shown
}

// tableOf finds the header among rows. In a text a row has a cell for each column. Spreadsheets leave out those at the end.
func tableOf(read source, o Options, isText bool) (*Table, error) {
	rows, found, err := readTop(read, &o)
	if err != nil {
		return nil, err
	}
	header, top, ahead := rows[found].cells, rows[found].line, rows[found+1:]
	if rows[found].err != nil {
		return nil, rows[found].err
	}
	isTitle := func(r sourceRow) bool { return countFilled(r.cells) > 0 }
	if o.Header == 0 && !o.names() && slices.ContainsFunc(rows[:found], isTitle) {
		o.Note(fmt.Sprintf("line %d is taken for the header, and what is above it for a title: --header names another line", top))
	}
	fewest := len(cut(header, 0))
	if !isText {
		header, fewest = header[:fewest], 0
	}
	return newTable(header, top, func() (r sourceRow) {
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
		switch n := len(r.cells); {
		case r.err != nil && n == 0:
		case n > len(header) || n < fewest:
			r.err = cmp.Or(r.err, widthError(n, top, len(header)))
		default:
			r.cells = append(r.cells, make([]string, len(header)-n)...)
		}
		return r
	}, o)
}

// cut cuts empty cells off the end of a row until it has n.
func cut(cells []string, n int) []string {
	for len(cells) > n && cells[len(cells)-1] == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
}
