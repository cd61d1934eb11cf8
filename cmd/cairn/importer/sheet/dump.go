package sheet

import (
	"bufio"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"cairn/cmd/cairn/words"
)

// IsDump reports whether the input has the text format of Postgres COPY or of MySQL INTO OUTFILE.
func (o *Options) IsDump() bool { return o.Format == "postgres" || o.Format == "mysql" }

// OpenDump reads the text format of a database as a table. Every row is data, and cells keep their exact text.
func OpenDump(r *bufio.Reader, o Options) (*Table, error) {
	o.setDefaults()
	o.QuotedEmpty = true
	o.KeepApostrophes = true
	rows := &dumpRows{lines: csvRows{r: r, line: 1}, o: &o, separator: "\t"}
	if o.Separator != 0 {
		rows.separator = string(o.Separator)
	}
	if o.Columns == nil {
		header := rows.next()
		if header.err != nil {
			return nil, header.err
		}
		o.Columns = header.cells
	}
	return newTable(o.Columns, o.Header, rows.next, o)
}

// dumpEscapes maps the character after a backslash to its meaning. Postgres writes control characters as letters, whereas
// MySQL puts a backslash before the character itself. mydumper also writes \r and \Z.
var dumpEscapes = map[string]map[byte]byte{
	"postgres": {'\\': '\\', 'n': '\n', 't': '\t', 'r': '\r', 'b': '\b', 'f': '\f', 'v': '\v'},
	"mysql":    {'\\': '\\', 'n': '\n', 't': '\t', '\n': '\n', '0': 0, 'r': '\r', 'Z': 0x1a},
}

// byteEscape matches the octal and hexadecimal escapes of COPY, after the backslash.
var byteEscape = regexp.MustCompile(`^(?:[0-7]{1,3}|x[[:xdigit:]]{1,2})`)

type dumpRows struct {
	lines     csvRows
	o         *Options
	separator string
}

func (d *dumpRows) next() sourceRow {
	row := sourceRow{line: d.lines.line}
	text, err := d.text()
	if text == `\.` && d.o.Format == "postgres" { // pg_dump ends a table with this marker and blank lines
		for text = ""; text == "" && err == nil; {
			text, err = d.text()
		}
		err = cmp.Or(err, errors.New(`text follows the end marker \.; import the rows of one table at a time`))
	}
	row.err = err
	if err != nil {
		return row
	}

	for rest := text + d.separator; rest != "" && err == nil; {
		var cell string
		var isNull bool
		rest, isNull = strings.CutPrefix(rest, `\N`+d.separator)
		if !isNull {
			cell, rest, err = d.cutCell(rest)
		}
		row.cells = append(row.cells, cell)
		row.quoted = append(row.quoted, !isNull)
	}

	switch {
	case err != nil:
		row.err = &rowError{err}
	case d.o.Columns != nil && len(row.cells) != len(d.o.Columns):
		row.err = &rowError{fmt.Errorf("it has %s for the %d columns %s", words.Counted(len(row.cells), "value"), len(d.o.Columns), strings.Join(d.o.Columns, ", "))}
	case d.o.Format == "mysql" && !d.o.PlainQuotes && slices.ContainsFunc(row.cells, beginsQuoted):
		row.err = &rowError{errors.New("a value is in quotation marks: export without ENCLOSED BY, or add --plain-quotes if the marks belong to the value")}
	}
	return row
}

// text returns the next row without its line ending. An escaped line ending does not end the row.
func (d *dumpRows) text() (string, error) {
	var row strings.Builder
	for row.Len() < maxRow {
		line, err := d.lines.nextLine()
		if err != nil && (row.Len() == 0 || !errors.Is(err, io.EOF)) {
			return "", err
		}
		text, isComplete := strings.CutSuffix(string(line), "\n")
		if !isComplete {
			return "", errors.New("the last row has no line ending, so the file may be truncated")
		}
		if d.o.Format == "postgres" { // Postgres escapes carriage returns, so this one belongs to the line ending
			text = strings.TrimSuffix(text, "\r")
		}
		backslashes := len(text) - len(strings.TrimRight(text, `\`))
		if backslashes%2 == 0 { // the backslashes escape each other, not the line ending
			return row.String() + text, nil
		}
		row.Write(line)
	}
	return "", fmt.Errorf("it is longer than %d bytes", maxRow)
}

// cutCell decodes the first cell of text, which must end with an unescaped separator.
func (d *dumpRows) cutCell(text string) (cell, rest string, err error) {
	var b strings.Builder
	for ; !strings.HasPrefix(text, d.separator); text = text[1:] {
		c := text[0]
		if c == '\\' {
			text = text[1:]
			if code := byteEscape.FindString(text); code != "" && d.o.Format == "postgres" {
				n, _ := strconv.ParseUint("0"+code, 0, 16) // the pattern admits only valid numbers
				b.WriteByte(byte(n))
				text = text[len(code)-1:]
				continue
			}
			var known bool
			c, known = dumpEscapes[d.o.Format][text[0]]
			if !known {
				c = text[0]
				if c != d.separator[0] {
					return "", "", fmt.Errorf("it has a backslash before %q, which is not an escape of --format %s", c, d.o.Format)
				}
			}
		}
		b.WriteByte(c)
	}
	if !utf8.ValidString(b.String()) {
		return "", "", errors.New("a value is not valid UTF-8: check its escapes, or add --encoding")
	}
	return b.String(), text[len(d.separator):], nil
}

// onlyEscapes matches a cell in which a database could have written every backslash.
var onlyEscapes = regexp.MustCompile(`^(?:[^\\]|\\[\\bfnrtv0])*\\?$`)

// drivePath matches the start of a Windows path. It omits rare drive letters, because "Q:" and "A:" also begin prose.
var drivePath = regexp.MustCompile(`^[C-Hc-h]:\\`)

// hasOwnBackslashes reports whether a cell is a path or JSON, whose backslashes a database would have doubled.
func hasOwnBackslashes(cell string) bool {
	isJSON := cell[0] != '"' && jsontext.Value(cell).IsValid()
	return !strings.Contains(cell, `\\`) && (isJSON || drivePath.MatchString(cell))
}

// checkNoDump rejects a CSV row that would have another meaning in a dump, unless the user has named the format.
func (o *Options) checkNoDump(row sourceRow) sourceRow {
	for _, cell := range row.cells {
		if o.Format != "" || !strings.Contains(cell, `\`) || slices.Contains(o.Empty, cell) || hasOwnBackslashes(cell) {
			continue
		}
		if cell == `\N` || o.Separator == '\t' && onlyEscapes.MatchString(cell) {
			row.err = &rowError{errors.New("it has backslash escapes as Postgres COPY and MySQL write them: add --format postgres or --format mysql, or --format csv to keep the backslashes")}
		}
	}
	return row
}
