package importer

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for machines without time zones, such as containers

	"cairn/cmd/cairn/importer/sheet"
	"cairn/cmd/cairn/textfile"
	"cairn/event"
)

// TableOptions configure the conversion of rows and other records to events.
type TableOptions struct {
	sheet.Options
	Type  string   // type of all events; empty if a column supplies it
	Maps  []string // values of --map
	Store string   // value of --from; "" = none

	TenantPrefix bool   // name streams TENANT.STREAM instead of STREAM@TENANT
	Sheet        string // sheet name; empty selects it automatically

	DecimalMark, ZoneName, SeparatorName string // unparsed flag values; empty if unset

	mapping *mapping // parsed Maps, or nil
}

// parse validates the options and parses their string values.
func (f *TableOptions) parse() (err error) {
	sourceStore := stores[f.Store]
	if sourceStore != nil { // Message DB stores times in UTC without an offset
		f.Maps = sourceStore.withDefaults(f.Maps)
		f.ZoneName = cmp.Or(f.ZoneName, "UTC")
	}
	if f.IsDump() {
		f.DecimalMark = cmp.Or(f.DecimalMark, ".")
	}
	f.Values.Points = len(f.Maps) == 0

	hasColumnNames := f.Header == 1 && f.Columns == nil || f.Header == 0 && f.Columns != nil
	switch {
	case f.TenantPrefix && f.Store == "":
		return usagef("--tenant-prefix requires --from; for other files, use --map 'stream={Tenant}.order-{Order No}'")
	case sourceStore == nil && f.Store != "":
		return usagef("--from must be message-db, marten, emmett or kurrentdb")
	case !f.IsDump() && f.Format != "" && f.Format != "csv":
		return usagef("--format must be csv, postgres or mysql")
	case f.IsDump() && !hasColumnNames:
		return usagef("--format %s needs either --columns, or --header 1 if the first line has the column names", f.Format)
	case !f.IsDump() && f.Columns != nil:
		return usagef("--columns needs --format postgres or --format mysql")
	case f.IsDump() && f.SeparatorName == `\`:
		return usagef("--separator: the backslash is the escape character")
	case !slices.Contains([]string{"", ".", ","}, f.DecimalMark):
		return usagef("--decimal must be . or ,")
	case !slices.Contains([]string{"", "dmy", "mdy", "ymd"}, f.Values.Order):
		return usagef("--date-order must be dmy, mdy or ymd")
	case f.Header < 0 || f.Last < 0:
		return usagef("--header and --to-line must be 1 or more")
	case f.DecimalMark != "":
		f.Values.Decimal = f.DecimalMark[0]
	}

	if f.SeparatorName != "" {
		if f.Separator, err = sheet.ParseSeparator(f.SeparatorName); err != nil {
			return usagef("--separator: %s", err)
		}
	}
	if f.ZoneName != "" {
		if f.Values.Zone, err = time.LoadLocation(f.ZoneName); err != nil {
			return usagef("--zone: %s", err)
		}
	}
	if len(f.Maps) > 0 {
		if f.mapping, err = parseMapping(f.Maps, f.Type); err != nil {
			return usagef("--map: %s", err)
		}
		f.mapping.values = f.Values
		f.mapping.store = sourceStore
		f.mapping.tenantPrefix = f.TenantPrefix
		f.Strict = true
		f.Wanted = f.mapping.fields()
	}
	return nil
}

// checkJSON rejects input that is neither a table nor JSON, and flags that do not apply to JSON.
func (f *TableOptions) checkJSON(isJSON bool, first []byte) error {
	switch {
	case isJSON && f.Type != "" && f.mapping == nil:
		return errors.New("--type and --number are for a table, and this is JSON")
	case isJSON && len(f.Numbers)+len(f.Dates)+len(f.FillDown) > 0:
		return errors.New("--number, --date and --fill-down are for a table, and this is JSON")
	case isJSON && len(f.Empty) > 0:
		f.Note("--empty is for a table, and has no effect on JSON")
	case !isJSON && bytes.ContainsAny(first, ",;|\t"):
		return errors.New("it is not a JSON object; if this is a table with a header, give the type of its events with --type")
	}
	return nil
}

// isHeader reports whether a line is the header of a table of events.
func (f *TableOptions) isHeader(line []byte) bool {
	t, err := sheet.OpenCSV(bufio.NewReader(bytes.NewReader(line)), 1, sheet.Options{Separator: f.Separator})
	return err == nil && sheet.Find(t.Columns, "type") >= 0
}

// ownColumns are the columns that set fields of the event without a --map. All other columns are its data.
var ownColumns = map[string]func(e *event.Event, cell string){
	"stream":         func(e *event.Event, cell string) { e.Stream = cell },
	"type":           func(e *event.Event, cell string) { e.Type = cell },
	"id":             func(e *event.Event, cell string) { e.ID, e.IDChosen = cell, cell != "" },
	"correlation_id": func(e *event.Event, cell string) { e.CorrelationID = cell },
	"causation_id":   func(e *event.Event, cell string) { e.CausationID = cell },
}

// openTable reads text as a table with a header and one event per row. If that fails, the error includes cause.
func openTable(text *bufio.Reader, line int, f *TableOptions, cause error) eventFile {
	t, err := sheet.OpenCSV(text, line, f.Options)
	if err != nil && cause != nil {
		err = fmt.Errorf("%w. Read as a table: %w", cause, err)
	}
	return f.rows(t, line, err)
}

// openSpreadsheet reads a sheet of an .xlsx file. Each row is an event.
func openSpreadsheet(file *os.File, size int64, f *TableOptions) eventFile {
	t, part, err := sheet.OpenXLSX(file, size, f.Sheet, f.Options)
	if err == nil && f.Tell {
		f.Note(fmt.Sprintf("line %d: the columns are %s", t.Line, strings.Join(t.Columns, " | ")))
	}
	next := f.rows(t, 1, err)
	return func() parsed {
		p := next()
		if p.fatal && part != nil {
			_ = part.Close() // it was only read
		}
		return p
	}
}

// rows returns the events of t, or yields err if opening t failed.
func (f *TableOptions) rows(t *sheet.Table, line int, err error) eventFile {
	if err == nil {
		err = textfile.CheckEncoding([]byte(strings.Join(t.Columns, "")))
	}
	if err != nil {
		return func() parsed { return ended(line, err) }
	}

	warnedOfInteger := false // an integer written as 7.0 or 1,001 has been reported
	warnedOfJSON := false    // JSON in the "data" column has been reported
	dataColumn := sheet.Find(t.Columns, "data")
	return func() parsed {
		row, err := t.Next()
		if err != nil {
			return ended(row.Line, err)
		}

		result := parsed{line: row.Line, err: row.Err}
		for i := range row.Cells {
			if err := textfile.CheckEncoding([]byte(row.Cells[i].Raw)); err != nil {
				result.err = err
			}
		}

		record := tableRow{t.Columns, row.Cells}
		switch {
		case result.err != nil:
		case f.mapping != nil:
			result.row = tableRow{t.RawColumns, row.Cells}.digest()
			result.unmapped = f.mapping.unmapped(record)
			result.err = f.mapping.fill(&result, record)
			if !warnedOfInteger && f.Note != nil {
				warnedOfInteger = f.warnOfFormattedNumber(row.Line, result.event.Stream)
			}
		default:
			result.event, result.err = f.event(record)
		}

		mayWarnOfJSON := result.err == nil && !warnedOfJSON && dataColumn >= 0
		if mayWarnOfJSON && f.keepsDataAsText(row.Cells[dataColumn].Text) {
			warnedOfJSON = true
			f.Note(fmt.Sprintf("warning: line %d: the column %s has JSON, which is imported as one string field. If it is the data of the events, as 'cairn sql' writes them, add %s",
				row.Line, t.Columns[dataColumn], f.mapsForData(t.Columns)))
		}
		if result.err == nil {
			result.former = f.formerEvent(record, &result.event)
		}
		return result
	}
}

// groupedNumber matches an integer with thousands separators, such as 1 001 or 1,001, within a name.
var groupedNumber = regexp.MustCompile(`(?:^|[^\d.,])[1-9]\d{0,2}(?:[\p{Zs},.'’]\d{3})+(?:$|[^\d.,])`)

// warnOfFormattedNumber reports whether a stream's name seems to contain a formatted integer, and prints a note if so.
func (f *TableOptions) warnOfFormattedNumber(line int, stream string) bool {
	var cause string
	switch {
	case strings.HasSuffix(stream, ".0"):
		cause = "some tools export 7 as 7.0 if the column has empty cells"
	case strings.ContainsAny(stream, " ,.'’\u00a0\u2009\u202f") && groupedNumber.MatchString(stream):
		cause = "some tools export 1001 with a thousands separator"
	default:
		return false
	}
	f.Note(fmt.Sprintf("line %d: the stream is called %s: %s. If so, export the column as integers", line, stream, cause))
	return true
}

// keepsDataAsText reports whether a cell in the "data" column holds a JSON object that no flag maps. It is imported as a string, so that
// repeating an earlier import produces identical events.
func (f *TableOptions) keepsDataAsText(cell string) bool {
	isMapped := f.mapping != nil && (f.mapping.data != nil || f.mapping.members != nil)
	return !isMapped && f.Note != nil && isObject(jsontext.Value(cell))
}

// mapsForData returns the flags that use the "data" column as the event's data. Once any --map is given, the other columns need one too.
func (f *TableOptions) mapsForData(columns []string) string {
	names := []string{"data"}
	if f.mapping == nil {
		names = append(slices.Sorted(maps.Keys(ownColumns)), names...)
	}
	var flags []string
	for _, name := range names {
		if i := sheet.Find(columns, name); i >= 0 && (name != "type" || f.Type == "") {
			flags = append(flags, fmt.Sprintf("--map '%s={%s}'", name, columns[i]))
		}
	}
	return strings.Join(flags, " ")
}

// formerEvent returns the event that release 0.4 produced from a row, or nil if that release read the row identically or rejected it.
func (f *TableOptions) formerEvent(r tableRow, current *event.Event) *event.Event {
	if !slices.ContainsFunc(r.cells, func(c sheet.Cell) bool { return c.Former != "" }) {
		return nil
	}
	r.cells = slices.Clone(r.cells)
	for i, c := range r.cells {
		r.cells[i].Text = cmp.Or(c.Former, c.Text)
	}

	build := f.event
	if f.mapping != nil {
		build = func(r tableRow) (event.Event, error) { return f.mapping.timeless(r) }
	}
	e, err := build(r)
	if err != nil {
		return nil
	}

	// Release 0.4 gave both rows of a repeated daylight saving hour the same time, so an ID derived from it may belong to the other row.
	hasOtherTime := slices.ContainsFunc(r.cells, func(c sheet.Cell) bool { return c.Former != "" && c.Former != c.Raw })
	if hasOtherTime && (e.ID != current.ID || e.Stream != current.Stream) {
		return nil
	}
	return &e
}

// event converts a row when no --map is given.
func (f *TableOptions) event(r tableRow) (event.Event, error) {
	e := event.Event{Type: f.Type}
	data := tableRow{r.columns, slices.Clone(r.cells)}
	for i, name := range r.columns {
		own := strings.ToLower(name)
		isSetByFlag := own == "type" && f.Type != ""
		setField := ownColumns[own]
		if setField == nil || isSetByFlag || sheet.Find(r.columns, own) != i {
			continue
		}

		text := r.cells[i].Raw
		if r.cells[i].Former == text { // a text cell that release 0.4 formatted differently
			text = r.cells[i].Text
		}
		setField(&e, text)
		data.cells[i] = sheet.Cell{}
	}

	var err error
	e.Data, err = data.all()
	return e, err
}
