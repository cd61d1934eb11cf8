package sheet

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"
)

// IsXLSX reports whether a file is a spreadsheet that OpenXLSX reads.
func IsXLSX(r io.ReaderAt, size int64) bool {
	_, err := openWorkbook(r, size)
	return err == nil
}

// OpenXLSX opens the named sheet as a table. If name is empty, it selects the only sheet, or the only one with the columns that o requires.
// Dates are formatted as 2024-12-31, and numbers with a decimal point. Shared strings are held in memory; a sheet has at most 1,048,576
// rows. The caller must close the returned Closer.
func OpenXLSX(r io.ReaderAt, size int64, name string, o Options) (*Table, io.Closer, error) {
	o.setDefaults()
	book, err := openWorkbook(r, size)
	if err != nil {
		return nil, nil, err
	}

	sheets, err := book.read(name)
	if err != nil {
		return nil, nil, err
	}
	book.old = book.old && !o.StoredResults
	if len(sheets) == 1 {
		return book.table(sheets[0], o)
	}

	var table *Table
	var part io.Closer
	var names []string
	for _, s := range sheets {
		names = append(names, strconv.Quote(s.name))
		candidate, candidatePart, err := book.table(s, o)
		switch {
		case err != nil: // such as a sheet without the required columns
		case table == nil && o.names():
			table, part = candidate, candidatePart
		default:
			_ = candidatePart.Close() // it was only read
			if part != nil {
				_ = part.Close()
			}
			table, part = nil, nil
			o = Options{Values: o.Values} // several sheets match, so the choice is ambiguous
		}
	}
	if table == nil {
		return nil, nil, fmt.Errorf("the spreadsheet has several sheets: choose one with --sheet: %s", strings.Join(names, ", "))
	}
	return table, part, nil
}

func (b *workbook) table(s sheetPart, o Options) (*Table, io.Closer, error) {
	f, err := b.open(s.part)
	if err != nil {
		return nil, nil, err
	}
	var layout layout
	t, err := tableOf(b.rows(f, &layout), o, false /* isText */)
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	t.typed = true
	t.atEnd = func() { layout.note(t.Line, o.Note) }
	for i, name := range t.Columns {
		t.Columns[i] = strings.Replace(name, numericPoint, ".", 1)
	}
	return t, f, nil
}

// xlsxCell is the XML element of a cell.
type xlsxCell struct {
	Place   string    `xml:"r,attr"` // such as B7
	Style   int       `xml:"s,attr"`
	Type    string    `xml:"t,attr"` // such as s (shared string), b (boolean), d (date), or n or nothing (number)
	Formula *struct{} `xml:"f"`
	Value   *string   `xml:"v"`
	Text    richText  `xml:"is"`
}

// rows returns the rows of a sheet that are not empty.
func (b *workbook) rows(f io.Reader, layout *layout) source {
	dec := xml.NewDecoder(f)
	line := 0
	return func() sourceRow {
		for {
			token, err := dec.Token()
			if err != nil {
				return sourceRow{line: line, err: err}
			}
			begin, ok := token.(xml.StartElement)
			if ok && begin.Name.Local == "mergeCell" {
				layout.merged = append(layout.merged, attribute(begin, "ref"))
			}
			if !ok || begin.Name.Local != "row" {
				continue
			}

			line++
			if n, err := strconv.Atoi(attribute(begin, "r")); err == nil {
				line = n
			}
			var row struct {
				Cells []xlsxCell `xml:"c"`
			}
			if err := dec.DecodeElement(&row, &begin); err != nil {
				return sourceRow{line: line, err: err}
			}

			for _, c := range row.Cells {
				isNumber := c.Value != nil && (c.Type == "" || c.Type == "n")
				if layout.percent == "" && isNumber && b.formatOf(c.Style).percent {
					layout.percent = c.Place
				}
			}

			r := b.row(row.Cells, line, layout)
			if countFilled(r.cells) > 0 || r.err != nil {
				if isTrue(attribute(begin, "hidden")) {
					layout.hidden++
				}
				return r
			}
		}
	}
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// maxSheetColumns is the number of columns in a worksheet, A to XFD.
const maxSheetColumns = 1 << 14

// row converts the cell elements of one row to texts, each at the index of its column.
func (b *workbook) row(cells []xlsxCell, line int, layout *layout) sourceRow {
	r := sourceRow{line: line}
	for i := range cells {
		cell := &cells[i]
		text, oldText, err := b.text(cell)
		if err != nil {
			text, oldText = unreadable, unreadable
			r.err = cmp.Or(r.err, error(&rowError{fmt.Errorf("cell %s %w", cell.Place, err)}))
		}

		column := columnOf(cell.Place, len(r.cells))
		if column < len(r.cells) || column >= maxSheetColumns {
			return sourceRow{line: line, err: fmt.Errorf("cell %s is at the wrong place", cell.Place)}
		}
		r.cells = append(r.cells, make([]string, column-len(r.cells))...) // workbooks omit empty cells
		r.cells = append(r.cells, strings.TrimSpace(text))

		if cell.Type == "" || cell.Type == "n" {
			r.setCode(column, b.code(text, cell.Style))
		}
		clock, hidesDays := b.clock(cell, text)
		if clock != "" {
			r.setCode(column, clock)
			if hidesDays && layout.days == 0 {
				layout.days = line
			}
		}

		oldText = strings.TrimSpace(oldText)
		if oldText != r.cells[column] {
			r.oldRaw = append(r.oldRaw, make([]string, column+1-len(r.oldRaw))...)
			r.oldRaw[column] = oldText
		}
	}
	return r
}

// columnOf returns the index of a cell's column, from 0. Without a reference it is the next one.
func columnOf(place string, next int) int {
	n := 0
	for _, c := range place {
		if c < 'A' || c > 'Z' || n > maxSheetColumns {
			break
		}
		n = n*26 + int(c-'A') + 1
	}
	if n == 0 {
		return next
	}
	return n - 1
}

// errNoResult indicates a formula without a cached result. LibreOffice calculates such formulas only on request.
var errNoResult = errors.New("has a formula without its result: open the file in Excel, and save it again (in LibreOffice press Ctrl+Shift+F9 first)")

// errOldResult indicates that the file requests recalculation on load, so its cached results may be 0 or stale.
var errOldResult = fmt.Errorf("%w. If the program that wrote the file did calculate it, add --stored-results", errNoResult)

// text returns a cell as CSV text, with numericPoint in numbers and year-first dates. oldText is the text that earlier releases read,
// which identifies previously imported rows.
func (b *workbook) text(c *xlsxCell) (text, oldText string, err error) {
	if c.Type == "inlineStr" {
		text = c.Text.String()
		return unescape(text), text, nil
	}
	value := ""
	if c.Value != nil {
		value = *c.Value
	}

	hasNoResult := c.Value == nil || value == "" && c.Type != "str" // the result of a formula may be an empty text
	switch {
	case c.Formula != nil && b.old:
		return "", "", errOldResult
	case c.Formula != nil && hasNoResult:
		return "", "", errNoResult
	case value == "":
		return "", "", nil
	}

	switch c.Type {
	case "s":
		n, err := strconv.Atoi(strings.TrimSpace(value))
		if err != nil || n < 0 || n >= len(b.texts) {
			return "", "", fmt.Errorf("has no text %s", value)
		}
		return unescape(b.texts[n]), b.texts[n], nil
	case "b":
		return shownBool(isTrue(value)), shownBool(value == "1"), nil
	case "d":
		return isoDate(value), value, nil
	case "", "n":
		return b.number(strings.TrimSpace(value), c.Style)
	}
	return unescape(value), value, nil // the text of a formula, or an error such as #N/A
}

func (b *workbook) formatOf(style int) format {
	if style < 0 || style >= len(b.styles) {
		return format{}
	}
	return b.styles[style]
}

// code formats a number as an identifier if its style defines one, and otherwise returns "".
func (b *workbook) code(text string, style int) string {
	plain := strings.Replace(text, numericPoint, ".", 1)
	n, err := strconv.ParseFloat(plain, 64)
	if err != nil || strings.Contains(plain, "E") { // 1E+18 has lost digits
		return ""
	}
	return b.formatOf(style).code.show(n, plain)
}

// In a cell that displays only the time, a date before firstRealYear is really a sum of hours.
const firstRealYear = "1910"

// clock returns the time of day that a cell displays instead of its value, or "". A real date is kept, just as hidden decimals are.
func (b *workbook) clock(c *xlsxCell, text string) (clock string, hidesDays bool) {
	day, clock, _ := strings.Cut(text, "T")
	isSumOfHours := len(day) == len(time.DateOnly) && day < firstRealYear
	if !b.formatOf(c.Style).clock || c.Value == nil || !isSumOfHours {
		return "", false
	}
	clock = cmp.Or(clock, "00:00:00")
	days, _ := strconv.ParseFloat(strings.TrimSpace(*c.Value), 64)
	switch c.Type {
	case "d":
		return clock, day > "1899-12-31" && day != b.epoch.Format(time.DateOnly)
	case "", "n":
		if days < 0 {
			return duration(math.Mod(days, 1)), days <= -1
		}
		return clock, true
	}
	return "", false
}

func shownBool(b bool) string { return strings.ToUpper(strconv.FormatBool(b)) }

// maxDigits is how many digits of a number a spreadsheet keeps.
const maxDigits = 15

// number returns a number as its style shows it.
func (b *workbook) number(value string, style int) (text, oldText string, err error) {
	n, err := strconv.ParseFloat(value, 64)
	if err != nil {
		return "", "", fmt.Errorf("has %q, which is not a number", value)
	}
	cellFormat := b.formatOf(style)
	// Spreadsheets keep 15 significant digits. Further digits are floating-point noise.
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(n, 'g', maxDigits, 64), 64)
	plain := strconv.FormatFloat(rounded, 'f', -1, 64)
	typed := strings.Replace(plain, ".", numericPoint, 1)
	text = typed
	switch {
	case cellFormat.hours:
		text = duration(n)
	case cellFormat.date:
		text = b.date(n)
	case cellFormat.digits > len(plain) && n >= 0 && rounded == math.Trunc(rounded):
		text = strings.Repeat("0", cellFormat.digits-len(plain)) + plain
	case len(value) > maxDigits && areDigits(value) && strings.Trim(value[maxDigits:], "0") != "": // too precise for a spreadsheet
		return value, typed, nil
	case rounded >= 1e15 && rounded == math.Trunc(rounded): // digits may be lost, so use scientific notation
		scientific := strconv.FormatFloat(rounded, 'E', -1, 64)
		return strings.Replace(scientific, ".", numericPoint, 1), typed, nil
	}

	isUpToLeapDay := n > 0 && n < leapDay+1
	switch {
	case b.stylesIgnored:
		return text, typed, nil
	case cellFormat.date && !cellFormat.hours && isUpToLeapDay:
		return text, b.dateOf(n), nil
	}
	return text, text, nil
}
