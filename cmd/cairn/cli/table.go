package cli

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"iter"
	"os"
	"strings"

	"github.com/mattn/go-isatty"

	"cairn/cmd/cairn/words"
)

// IsTerminal reports whether the reader or writer v is a terminal.
func IsTerminal(v any) bool {
	if in, ok := v.(*stdin); ok {
		v = in.from
	}
	f, ok := v.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// The styles of a cell, as escape sequences.
const (
	Plain  = ""
	Bold   = "\x1b[1m"
	Dim    = "\x1b[2m"
	Red    = "\x1b[31m"
	Green  = "\x1b[32m"
	Yellow = "\x1b[33m"
	Cyan   = "\x1b[36m"
	Reset  = "\x1b[0m"
)

// Cell is a table value with a style. Strings are left-aligned, and all other values are right-aligned.
type Cell struct {
	Value any
	Style string
}

// Styled returns a cell that shows value in the given style.
func Styled(value any, style string) Cell { return Cell{value, style} }

// Amount is a formatted number, such as 10,000+. Unlike a string, it is right-aligned.
type Amount string

// formattedCell is a cell rendered as text, with its style and alignment.
type formattedCell struct {
	text  string
	style string
	right bool
}

// Table writes rows in aligned columns. It buffers the first rows to learn the widths of the
// columns. A wider cell later widens only the rows after it.
type Table struct {
	Writer   *bufio.Writer
	JSON     bool        // write NDJSON instead of rows
	csv      *csv.Writer // if not nil, write CSV instead of aligned rows
	titles   []string
	widths   []int
	Colour   bool
	Limit    int // terminal width to which the last cell is truncated; zero disables truncation
	buffered [][]formattedCell
	started  bool
	Err      error // write error; Flush returns it, and it stops AddAll
	rows     int
	forText  bool // the output is human-readable, so an empty table prints a notice
}

// tableRows is how many rows a table buffers.
const tableRows = 50

// NewTable returns a table on stdout. If the output is not text, Add writes NDJSON or CSV instead.
func (a *App) NewTable(titles ...string) *Table {
	if a.Output == "csv" {
		for i := range titles {
			titles[i] = strings.ReplaceAll(strings.ToLower(titles[i]), " ", "_")
		}
	}
	return a.NewTableVerbatim(titles)
}

// NewTableVerbatim is like NewTable, but does not convert the titles to snake case for CSV.
func (a *App) NewTableVerbatim(titles []string) *Table {
	t := NewTable(a.Stdout, titles...)
	if a.Full {
		t.Limit = 0
	}
	if a.Output == "csv" {
		t.AsCSV()
	} else {
		t.JSON = !a.Text()
	}
	t.forText = a.Text()
	return t
}

// NewTable returns a text table on w.
func NewTable(w io.Writer, titles ...string) *Table {
	t := &Table{Writer: bufio.NewWriterSize(w, 64<<10), titles: titles, widths: make([]int, len(titles))}
	if f, ok := w.(*os.File); ok && IsTerminal(f) {
		t.Colour = os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
		t.Limit = windowWidth(f)
	}
	for i, title := range titles {
		t.widths[i] = len(title)
	}
	return t
}

// Row adds a row of values. Wrap a value in a cell to style it.
func (t *Table) Row(values ...any) {
	t.rows++
	if t.csv != nil {
		t.rowCSV(values)
		return
	}
	cells := make([]formattedCell, len(values))
	for i, v := range values {
		c, styled := v.(Cell)
		if !styled {
			c.Value = v
		}
		_, isText := c.Value.(string)
		cells[i] = formattedCell{words.Printable(fmt.Sprint(c.Value)), c.Style, !isText}
		t.widths[i] = max(t.widths[i], words.Width(cells[i].text))
	}

	if t.started {
		t.write(cells)
		return
	}
	t.buffered = append(t.buffered, cells)
	if len(t.buffered) == tableRows {
		t.start()
	}
}

// Add writes item in JSON mode, and a row of values otherwise.
func (t *Table) Add(item any, values ...any) {
	if t.JSON {
		t.Err = cmp.Or(t.Err, writeJSON(t.Writer, item))
	} else {
		t.Row(values...)
	}
}

// AddAll calls add for each item as it arrives, then finishes the table. On an error it still flushes the rows added so
// far.
func AddAll[T any](t *Table, items iter.Seq2[T, error], add func(T)) error {
	for item, err := range items {
		if err = cmp.Or(err, t.Err); err != nil {
			_ = t.Flush()
			return err
		}
		add(item)
	}
	return t.End()
}

// End flushes the table. In text mode it prints a notice if there are no rows.
func (t *Table) End() error {
	if t.rows == 0 && t.forText && t.Err == nil {
		_, t.Err = fmt.Fprintln(t.Writer, "nothing was found")
	}
	return t.Flush()
}

// start writes the titles and the buffered rows.
func (t *Table) start() {
	t.started = true
	titles := make([]formattedCell, len(t.titles))
	for i, title := range t.titles {
		titles[i] = formattedCell{title, Dim, t.buffered[0][i].right}
	}
	t.write(titles)
	for _, cells := range t.buffered {
		t.write(cells)
	}
	t.buffered = nil
}

// Flush writes all rows. A table without rows has no titles.
func (t *Table) Flush() error {
	if t.csv != nil {
		t.csv.Flush()
		return cmp.Or(t.Err, t.csv.Error(), t.Writer.Flush())
	}
	if !t.started && len(t.buffered) > 0 {
		t.start()
	}
	return cmp.Or(t.Err, t.Writer.Flush())
}

func (t *Table) write(cells []formattedCell) {
	var b strings.Builder
	column := 0 // number of terminal columns used so far
	for i, cell := range cells {
		isLast := i == len(cells)-1
		if i > 0 {
			b.WriteString("  ")
			column += 2
		}
		if isLast && t.Limit > 0 {
			const minWidth = 20 // keeps the cell readable even if the line then wraps
			cell.text = words.Truncate(cell.text, max(t.Limit-column, minWidth))
		}
		pad := t.widths[i] - words.Width(cell.text)
		column += t.widths[i]
		if pad > 0 && cell.right {
			b.WriteString(strings.Repeat(" ", pad))
		}
		if t.Colour && cell.style != Plain {
			b.WriteString(cell.style + cell.text + Reset)
		} else {
			b.WriteString(cell.text)
		}
		if pad > 0 && !cell.right && !isLast {
			b.WriteString(strings.Repeat(" ", pad))
		}
	}
	_, t.Err = fmt.Fprintln(t.Writer, strings.TrimRight(b.String(), " "))
}
