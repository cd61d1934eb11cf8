package main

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
)

func isTerminal(v any) bool {
	if in, ok := v.(*stdin); ok {
		v = in.from
	}
	f, ok := v.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// The styles of a cell, as escape sequences.
const (
	plain  = ""
	bold   = "\x1b[1m"
	dim    = "\x1b[2m"
	red    = "\x1b[31m"
	green  = "\x1b[32m"
	yellow = "\x1b[33m"
	cyan   = "\x1b[36m"
	reset  = "\x1b[0m"
)

// cell is a table value with a style. Strings are left-aligned, and all other values are right-aligned.
type cell struct {
	value any
	style string
}

// amount is a formatted number, such as 10,000+. Unlike a string, it is right-aligned.
type amount string

// formattedCell is a cell rendered as text, with its style and alignment.
type formattedCell struct {
	text  string
	style string
	right bool
}

// table writes rows in aligned columns. It buffers the first rows to learn the widths of the
// columns. A wider cell later widens only the rows after it.
type table struct {
	w        *bufio.Writer
	json     bool        // write NDJSON instead of rows
	csv      *csv.Writer // if not nil, write CSV instead of aligned rows
	titles   []string
	widths   []int
	colour   bool
	limit    int // terminal width to which the last cell is truncated; zero disables truncation
	buffered [][]formattedCell
	started  bool
	err      error // write error; flush returns it, and it stops addAll
	rows     int
	forText  bool // the output is human-readable, so an empty table prints a notice
}

// tableRows is how many rows a table buffers.
const tableRows = 50

// newTable returns a table on stdout. If the output is not text, add writes NDJSON or CSV instead.
func (a *app) newTable(titles ...string) *table {
	if a.output == "csv" {
		for i := range titles {
			titles[i] = strings.ReplaceAll(strings.ToLower(titles[i]), " ", "_")
		}
	}
	return a.newTableOf(titles)
}

// newTableOf is like newTable, but does not convert the titles to snake case for CSV.
func (a *app) newTableOf(titles []string) *table {
	t := newTable(a.stdout, titles...)
	if a.full {
		t.limit = 0
	}
	if a.output == "csv" {
		t.asCSV()
	} else {
		t.json = !a.text()
	}
	t.forText = a.text()
	return t
}

func newTable(w io.Writer, titles ...string) *table {
	t := &table{w: bufio.NewWriterSize(w, 64<<10), titles: titles, widths: make([]int, len(titles))}
	if f, ok := w.(*os.File); ok && isTerminal(f) {
		t.colour = os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
		t.limit = windowWidth(f)
	}
	for i, title := range titles {
		t.widths[i] = len(title)
	}
	return t
}

// row adds a row of values. Wrap a value in a cell to style it.
func (t *table) row(values ...any) {
	t.rows++
	if t.csv != nil {
		t.rowCSV(values)
		return
	}
	cells := make([]formattedCell, len(values))
	for i, v := range values {
		c, styled := v.(cell)
		if !styled {
			c.value = v
		}
		_, isText := c.value.(string)
		cells[i] = formattedCell{printable(fmt.Sprint(c.value)), c.style, !isText}
		t.widths[i] = max(t.widths[i], textWidth(cells[i].text))
	}
	if t.started {
		t.write(cells)
	} else if t.buffered = append(t.buffered, cells); len(t.buffered) == tableRows {
		t.start()
	}
}

// add writes item in JSON mode, and a row of values otherwise.
func (t *table) add(item any, values ...any) {
	if t.json {
		t.err = cmp.Or(t.err, writeJSON(t.w, item))
	} else {
		t.row(values...)
	}
}

// addAll calls add for each item as it arrives, then finishes the table. On an error it still flushes the rows added so
// far.
func addAll[T any](t *table, items iter.Seq2[T, error], add func(T)) error {
	for item, err := range items {
		if err = cmp.Or(err, t.err); err != nil {
			_ = t.flush()
			return err
		}
		add(item)
	}
	return t.end()
}

// end flushes the table. In text mode it prints a notice if there are no rows.
func (t *table) end() error {
	if t.rows == 0 && t.forText && t.err == nil {
		_, t.err = fmt.Fprintln(t.w, "nothing was found")
	}
	return t.flush()
}

// start writes the titles and the buffered rows.
func (t *table) start() {
	t.started = true
	titles := make([]formattedCell, len(t.titles))
	for i, title := range t.titles {
		titles[i] = formattedCell{title, dim, t.buffered[0][i].right}
	}
	t.write(titles)
	for _, cells := range t.buffered {
		t.write(cells)
	}
	t.buffered = nil
}

// flush writes all rows. A table without rows has no titles.
func (t *table) flush() error {
	if t.csv != nil {
		t.csv.Flush()
		return cmp.Or(t.err, t.csv.Error(), t.w.Flush())
	}
	if !t.started && len(t.buffered) > 0 {
		t.start()
	}
	return cmp.Or(t.err, t.w.Flush())
}

func (t *table) write(cells []formattedCell) {
	var b strings.Builder
	at := 0 // number of terminal columns used so far
	for i, c := range cells {
		last := i == len(cells)-1
		if i > 0 {
			b.WriteString("  ")
			at += 2
		}
		if last && t.limit > 0 {
			c.text = truncate(c.text, max(t.limit-at, 20))
		}
		pad := t.widths[i] - textWidth(c.text)
		at += t.widths[i]
		if pad > 0 && c.right {
			b.WriteString(strings.Repeat(" ", pad))
		}
		if t.colour && c.style != plain {
			b.WriteString(c.style + c.text + reset)
		} else {
			b.WriteString(c.text)
		}
		if pad > 0 && !c.right && !last {
			b.WriteString(strings.Repeat(" ", pad))
		}
	}
	_, t.err = fmt.Fprintln(t.w, strings.TrimRight(b.String(), " "))
}
