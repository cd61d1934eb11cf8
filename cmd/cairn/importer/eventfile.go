package importer

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer/sheet"
	"cairn/cmd/cairn/textfile"
	"cairn/event"
	"cairn/internal/jsonparts"
)

// parsed is one event of a file, or the error in it.
type parsed struct {
	line       int // first line of the event, counted from 1
	event      event.Event
	origin     cli.Position      // its position in the log that it was exported from
	row        [sha256.Size]byte // digest of the source row or object, if --map produced the event
	unmapped   []string          // fields of the row that are not in the event
	former     *event.Event      // the event that release 0.4 produced from the row, if it differs
	repeats    bool              // the event was already imported from a differently formatted row
	time       int64             // original event time in Unix nanoseconds, or 0 if unknown
	version    int               // sequence number in its stream at the source, for --from and full exports
	isDangling bool              // it compensates an event that is not in the file
	rowID      bool              // the ID is derived from row
	newID      bool              // the importer generated the ID
	err        error
	fatal      bool // the rest of the file can't be read

	// The remaining fields are set only with --from.
	record     record        // valid until the next read
	sourceTime string        // value of meta.original_time; empty if the record has no valid identity and time
	isSnapshot bool          // it replaces the earlier events of its stream
	followsGap bool          // the input lacks earlier events of its stream
	found      client.Result // Duplicate is set if the log has or had the event
	notes      []string      // formats for lineNotes
}

func (p *parsed) note(format string) { p.notes = append(p.notes, format) }

// eventFile returns the next event of a file. After the last one, err is io.EOF.
type eventFile func() parsed

func ended(line int, err error) parsed { return parsed{line: line, err: err, fatal: true} }

// openEvents detects the format of a file: one JSON object per line, JSON objects over several
// lines or in arrays, or a table with a header.
func openEvents(text *bufio.Reader, table *TableOptions) eventFile {
	if table.IsDump() {
		t, err := sheet.OpenDump(text, table.Options)
		return table.rows(t, 1, err)
	}

	lines := &lineReader{r: text}
	first, err := lines.next()
	hint := separatorLine.FindSubmatch(lines.raw)
	if err == nil && hint != nil {
		if separator, err := sheet.ParseSeparator(string(hint[1])); err == nil && table.Separator == 0 {
			own := *table // the separator applies only to this file
			own.Separator = separator
			table = &own
		}
		first, err = lines.next()
	}
	if err != nil {
		return func() parsed { return ended(lines.number+1, err) }
	}
	if webPage.Match(first.text) {
		err = errors.New("it is a web page or XML, despite its extension: open it in Excel or LibreOffice, and save the sheet with File > Save as, as .xlsx or CSV UTF-8")
		return func() parsed { return ended(first.number, err) }
	}

	// A table needs the skipped lines again, because its header may begin with #.
	head := bytes.Clone(lines.raw)
	top := first
	if first, head, err = skipRemarks(lines, first, head); err != nil {
		return func() parsed { return ended(lines.number+1, err) }
	}
	isJSON := jsonStart.Match(first.text)
	if !isJSON {
		first = top
		isJSON = first.text[0] == '{' || first.text[0] == '[' && !bracketedName.Match(first.text)
	}

	var cause error // why the first line is not JSON
	if !isJSON {
		buffered := len(head) + text.Buffered()
		all := bufio.NewReaderSize(io.MultiReader(bytes.NewReader(head), text), 64<<10)
		begin, _ := all.Peek(min(buffered, all.Size())) // OpenCSV inspects only buffered bytes
		cause = otherFormat(begin, first.number)
		if table.Type != "" || table.mapping != nil || table.isHeader(first.text) {
			return openTable(all, first.number, table, cause)
		}
		text = all
		lines = &lineReader{r: all, number: first.number - 1}
		_, _ = lines.next() // skip the line that is already in first
	}

	if err := table.checkJSON(isJSON, first.text); err != nil {
		return func() parsed { return ended(first.number, cmp.Or(cause, err)) }
	}
	documents := func(firstLine []byte, onlyFirstArray bool) eventFile {
		input := io.MultiReader(bytes.NewReader(append(firstLine, '\n')), &withoutRemarks{r: text})
		return openDocuments(input, first.number, onlyFirstArray, table.mapping)
	}
	if page := savedPage.FindIndex(first.text); page != nil {
		return documents(first.text[page[1]-1:], true) // start at the bracket that opens the page's events
	}
	if first.text[0] == '[' || isUnfinished(first.text) {
		return documents(first.text, false)
	}
	return openLines(lines, first, cause, table.mapping)
}

// openLines reads one JSON object per line, starting with first. cause, if set, is the first line's error.
func openLines(lines *lineReader, first line, cause error, m *mapping) eventFile {
	return func() parsed {
		l := first
		first.text = nil
		if l.text != nil && cause != nil {
			return parsed{line: l.number, err: cause}
		}
		for len(l.text) == 0 || remark.Match(l.text) {
			var err error
			if l, err = lines.next(); err != nil {
				return ended(lines.number+1, err)
			}
			l.text = bytes.TrimPrefix(l.text, byteOrderMark)
		}
		return parseLine(l.number, l.text, m)
	}
}

var (
	// separatorLine matches Excel's separator hint above a table, such as "sep=;".
	separatorLine = regexp.MustCompile(`(?i)^"?sep=(.?)"?\s*$`)
	// webPage matches the start of HTML, XML or MHTML, which many applications save as .xls.
	webPage = regexp.MustCompile(`(?i)^(?:<(?:!doctype|!--|\?xml|html|head|meta|style|table)[^,;|\t]|mime-version:)`)
)

// savedPage matches the start of a node's response with a page of events.
var savedPage = regexp.MustCompile(`^\{\s*"events"\s*:\s*\[`)

func isUnfinished(text []byte) bool {
	_, err := jsontext.NewDecoder(bytes.NewReader(text)).ReadValue()
	return errors.Is(err, io.ErrUnexpectedEOF)
}

// parseLine parses an event or, if m is set, maps an arbitrary JSON object to one.
func parseLine(number int, text []byte, m *mapping) parsed {
	p := parsed{line: number}
	p.err = textfile.CheckEncoding(text)
	switch {
	case p.err != nil:
	case m == nil:
		text, p.err = p.cutHistory(text)
		if p.err == nil {
			p.event, p.origin, p.err = parseEvent(text)
		}
		if p.err != nil && keptTime(text) {
			p.err = whyNoObject(text)
		}
		p.time = cmp.Or(p.time, p.event.Time)
		p.event.Time = 0
	case !isObject(text):
		p.err = whyNoObject(text)
	default:
		parts, _ := jsonparts.Of(text) // it is a valid object
		r := jsonRecord{text, parts}
		p.row = r.digest()
		p.unmapped = m.unmapped(r)
		p.err = m.fill(&p, r)
		if m.store == nil && (p.err != nil || string(p.event.Data) == "{}") {
			p.err = cmp.Or(m.checkWrapped(r), p.err)
		}
	}
	return p
}

// parseEvent reads an event in the form for appending, or in the form in which commands print events, so that the
// output of one command is input for another. It also returns the event's original position. Time is set only in the
// latter form.
func parseEvent(line []byte) (event.Event, cli.Position, error) {
	e, text, err := event.DecodeExported(line)
	if err == nil && text != "" {
		origin, err := cli.ParsePosition(text)
		if err != nil {
			err = fmt.Errorf("origin: %w", err)
		}
		return e, origin, err
	}
	if err != nil && bytes.Contains(line, []byte(`"position"`)) {
		if e, err = event.DecodeEvent(line); err == nil {
			origin := cli.Position{Position: e.Position}
			e.Position, e.Version = 0, 0
			return e, origin, nil
		}
	}
	return e, cli.Position{}, err
}

// openDocuments reads concatenated JSON objects or arrays of objects.
func openDocuments(r io.Reader, line int, onlyFirstArray bool, m *mapping) eventFile {
	counter := &lineCounter{r: r}
	dec := jsontext.NewDecoder(counter, jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true)) // parseLine reports them
	counter.dec = dec
	return func() parsed {
		for {
			kind := dec.PeekKind()
			if kind == '[' && dec.StackDepth() == 0 || kind == ']' {
				if _, err := dec.ReadToken(); err != nil {
					return counter.broken(line, err)
				}
				if kind == ']' && onlyFirstArray {
					return ended(line, io.EOF)
				}
				continue
			}
			value, err := dec.ReadValue()
			if err != nil {
				return counter.broken(line, err)
			}
			valueLine := line + counter.passed(dec.InputOffset()-int64(len(value)))
			return parseLine(valueLine, value.Clone(), m) // the decoder reuses its buffer
		}
	}
}

// lineCounter remembers the offsets of line ends that the decoder has not reached.
type lineCounter struct {
	r     io.Reader
	dec   *jsontext.Decoder
	read  int64
	ends  []int64
	count int
}

func (c *lineCounter) Read(b []byte) (int, error) {
	if c.read-c.dec.InputOffset() > maxLine {
		return 0, fmt.Errorf("an event is longer than %d bytes; the file may contain no events", maxLine)
	}
	n, err := c.r.Read(b)
	for i, x := range b[:n] {
		if x == '\n' {
			c.ends = append(c.ends, c.read+int64(i))
		}
	}
	c.read += int64(n)
	return n, err
}

// broken returns a fatal error at the value that the decoder cannot parse. first is the line on which the decoder started.
func (c *lineCounter) broken(first int, err error) parsed {
	begin := c.dec.InputOffset()
	unread := c.dec.UnreadBuffer()
	if value := bytes.TrimLeft(unread, ", \t\r\n"); len(value) > 0 {
		begin += int64(len(unread) - len(value))
	}
	line := first + c.passed(begin)
	var syntax *jsontext.SyntacticError
	if !errors.As(err, &syntax) {
		return ended(line, err)
	}
	err = textfile.SyntaxFault(syntax)
	errorLine := first + c.passed(syntax.ByteOffset)
	if errorLine > line && !errors.Is(syntax, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w, in line %d", err, errorLine)
	}
	return ended(line, err)
}

// passed returns how many lines end before an offset.
func (c *lineCounter) passed(offset int64) int {
	n, _ := slices.BinarySearch(c.ends, offset)
	c.ends = c.ends[n:]
	c.count += n
	return c.count
}
