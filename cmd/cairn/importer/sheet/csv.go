package sheet

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/cmd/cairn/textfile"
)

// maxRow is the maximum length of a CSV row in bytes. It exceeds the size of any valid event.
const maxRow = 16 << 20

// OpenCSV reads CSV text as a table, numbering lines from line. It detects the separator from the data buffered in r,
// and reads more only if that is ambiguous, so that piped rows are returned without delay.
func OpenCSV(r *bufio.Reader, line int, o Options) (*Table, error) {
	o.setDefaults()
	isGiven := o.Separator != 0
	if !isGiven {
		o.Separator = separatorOf(r, &o)
	}
	rows := csvRows{r: r, line: line, separator: o.Separator, plainQuotes: o.PlainQuotes}
	t, err := tableOf(func() sourceRow { return o.checkNoDump(rows.next()) }, o, true)
	if err != nil {
		return nil, err
	}
	if !o.KeepApostrophes {
		t.Columns = slices.Clone(t.Columns)
		for i, name := range t.Columns {
			t.Columns[i] = unguard(name)
		}
	}
	o.Values.semicolons = o.Separator == ';'
	if o.Tell || !isGiven && slices.ContainsFunc(t.Columns, hasSeparator) {
		o.Note(fmt.Sprintf("line %d: the columns are %s, with the separator %q; --separator names another one", t.Line, strings.Join(t.Columns, " | "), nameOf(o.Separator)))
	}
	return t, nil
}

// csvRows reads CSV rows. After a malformed row it resumes at that row's second line, so that no other rows are lost.
type csvRows struct {
	r           *bufio.Reader
	again       [][]byte // stack of lines to reread before continuing with r
	line        int      // number of the next line
	separator   rune
	plainQuotes bool // treat quotation marks as literal characters
	row         *bufio.Reader
}

// next returns the next row. An empty line yields a row without cells.
func (c *csvRows) next() sourceRow {
	row := sourceRow{line: c.line}
	first, err := c.nextLine()
	if err != nil {
		row.err = err
		return row
	}
	first = bytes.TrimPrefix(first, byteOrderMark) // concatenated files can each have a byte order mark
	if c.plainQuotes || !bytes.Contains(first, quotationMark) {
		if text := bytes.TrimRight(first, "\r\n"); len(text) > 0 {
			row.cells = trimmed(strings.Split(string(text), string(c.separator)))
		}
		return row
	}

	row.cells, row.quoted, err = c.parseOrRewind(c.linesOfRow(first))
	if err != nil {
		row.err = &rowError{errors.New(`the quotation marks of a cell don't match: write each one within it twice, as in "27"" monitor", or add --plain-quotes if all marks are a part of the texts`)}
	}
	trimmed(row.cells)
	return row
}

// linesOfRow returns first and the lines that continue it. While the number of quotation marks is odd, a cell is still open.
func (c *csvRows) linesOfRow(first []byte) [][]byte {
	lines := [][]byte{first}
	size := len(first)
	quotes := bytes.Count(first, quotationMark)
	for quotes%2 == 1 && size < maxRow {
		line, err := c.nextLine()
		if err != nil {
			break
		}
		quotes += bytes.Count(line, quotationMark)
		size += len(line)
		lines = append(lines, line)
	}
	return lines
}

// parseOrRewind parses lines as one row. If that fails, it parses only the first, and puts the others back to be read again.
func (c *csvRows) parseOrRewind(lines [][]byte) (cells []string, quoted []bool, err error) {
	const strict, lazy = false, true
	cells, quoted, err = c.parse(lines, strict)
	if err == nil {
		return cells, quoted, nil
	}

	for _, line := range slices.Backward(lines[1:]) {
		c.again = append(c.again, line)
		c.line--
	}
	_, _, err = c.parse(lines[:1], strict)
	if !errors.Is(err, csv.ErrBareQuote) {
		return cells, quoted, err
	}

	// Accept a literal quote, as in 27" monitor, but reject a quoted cell after a space, as in , "x".
	cells, quoted, err = c.parse(lines[:1], lazy)
	if slices.ContainsFunc(cells, beginsQuoted) {
		err = csv.ErrQuote
	}
	return cells, quoted, err
}

func beginsQuoted(cell string) bool { return strings.HasPrefix(strings.TrimSpace(cell), `"`) }

var (
	quotationMark = []byte{'"'}
	byteOrderMark = []byte("\ufeff")
)

// nextLine returns the next line, including its line ending.
func (c *csvRows) nextLine() (line []byte, err error) {
	if last := len(c.again) - 1; last >= 0 {
		line, c.again = c.again[last], c.again[:last]
		c.line++
		return line, nil
	}
	if line, err = textfile.ReadLine(c.r, maxRow, "a table"); err == nil {
		c.line++
	}
	return line, err
}

// parse returns the cells of a row, and which of them are written as "". With lazy, a quotation mark within a cell is a part of it.
func (c *csvRows) parse(lines [][]byte, lazy bool) (cells []string, quoted []bool, err error) {
	row := bytes.Join(lines, nil)
	if c.row == nil {
		c.row = bufio.NewReader(nil)
	}
	c.row.Reset(bytes.NewReader(row))
	rd := csv.NewReader(c.row) // csv.NewReader reuses this bufio.Reader instead of allocating one
	rd.Comma = c.separator
	rd.LazyQuotes = lazy
	rd.FieldsPerRecord = -1
	cells, err = rd.Read()
	if err == nil && rd.InputOffset() < int64(len(row)) {
		err = csv.ErrQuote
	}
	if err != nil {
		return cells, nil, err
	}
	for i, cell := range cells {
		if line, at := rd.FieldPos(i); cell == "" && bytes.HasPrefix(lines[line-1][at-1:], quotationMark) {
			if quoted == nil {
				quoted = make([]bool, len(cells))
			}
			quoted[i] = true
		}
	}
	return cells, quoted, nil
}
