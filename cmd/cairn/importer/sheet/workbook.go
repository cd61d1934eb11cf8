package sheet

import (
	"archive/zip"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
)

// workbook is an open .xlsx file (ECMA-376). Parts are located through relationships, not file names. Elements are matched by local name,
// because Strict Open XML uses different namespaces.
//
// The file is a ZIP archive of XML documents, which are called parts. The usual layout is:
//
//	xl/workbook.xml             the list of sheets
//	xl/_rels/workbook.xml.rels  the relationships, which point to the parts below
//	xl/worksheets/sheet1.xml    the cells of one sheet
//	xl/sharedStrings.xml        strings, which cells refer to by index
//	xl/styles.xml               number formats, which tell dates from other numbers
type workbook struct {
	files         *zip.Reader
	main          string    // the part that lists the sheets
	epoch         time.Time // day zero of the workbook's date system
	old           bool      // the workbook marks its cached formula results as needing recalculation
	texts         []string  // shared strings, still escaped
	styles        []format  // number formats, indexed by style
	stylesIgnored bool      // earlier releases did not find this workbook's styles part
}

// format is the number format of a cell style.
type format struct {
	date    bool
	hours   bool // an elapsed time that can exceed a day, such as 36:00
	clock   bool // it shows a time of day, and no date
	digits  int  // minimum number of digits, zero-padded as for a postcode
	code    codeFormat
	percent bool
}

// maxPartSize limits the size of a part that is held in memory.
const maxPartSize = 1 << 30

// openWorkbook finds the main part. Other documents, such as .docx, have none with sheets.
func openWorkbook(r io.ReaderAt, size int64) (*workbook, error) {
	files, err := zip.NewReader(r, size)
	if err != nil {
		return nil, err
	}
	b := &workbook{files: files}
	links, err := b.links("")
	if err != nil {
		return nil, err
	}
	b.main = cmp.Or(links.first("officeDocument"), "xl/workbook.xml")
	var root struct{ XMLName xml.Name }
	if err := b.decode(b.main, &root); err != nil || root.XMLName.Local != "workbook" {
		return nil, errors.Join(errors.New("it is not an .xlsx spreadsheet"), err)
	}
	return b, nil
}

// open opens a part, ignoring case and accepting backslashes as path separators, because writers differ in both.
func (b *workbook) open(part string) (io.ReadCloser, error) {
	for _, f := range b.files.File {
		if strings.EqualFold(strings.ReplaceAll(f.Name, `\`, "/"), part) {
			return f.Open()
		}
	}
	return nil, fmt.Errorf("the spreadsheet has no part %q: %w", part, fs.ErrNotExist)
}

// decode decodes a part of the file. It leaves v alone if there is no such part.
func (b *workbook) decode(part string, v any) error {
	f, err := b.open(part)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // callers detect a missing required part by its empty contents
	}
	if err != nil {
		return err
	}
	err = xml.NewDecoder(io.LimitReader(f, maxPartSize)).Decode(v)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("%s: %w", part, err)
	}
	return nil
}

// links are the relationships from one part to others.
type links []struct {
	ID     string `xml:"Id,attr"`
	Type   string `xml:"Type,attr"` // a URL whose last path element identifies the relationship
	Target string `xml:"Target,attr"`
}

// links returns the relationships of a part; "" is the file itself. Targets are the names of parts.
func (b *workbook) links(part string) (links, error) {
	var list struct {
		Links links `xml:"Relationship"`
	}
	dir, name := path.Split(part)
	err := b.decode(dir+"_rels/"+name+".rels", &list)
	for i := range list.Links {
		l := &list.Links[i]
		if rooted, ok := strings.CutPrefix(l.Target, "/"); ok {
			l.Target = rooted
		} else {
			l.Target = path.Join(dir, l.Target)
		}
	}
	return list.Links, err
}

// first returns the first part of a type, or "".
func (l links) first(typ string) string {
	for _, link := range l {
		if path.Base(link.Type) == typ {
			return link.Target
		}
	}
	return ""
}

// sheetPart is a sheet and the part of the file that has its rows.
type sheetPart struct{ name, part string }

// read loads the data that all sheets share. It returns the named sheet, or all visible sheets.
func (b *workbook) read(name string) (found []sheetPart, err error) {
	var book struct {
		Properties struct {
			Date1904 string `xml:"date1904,attr"`
		} `xml:"workbookPr"`
		Sheets []struct {
			Name  string `xml:"name,attr"`
			State string `xml:"state,attr"`
			ID    string `xml:"id,attr"`
		} `xml:"sheets>sheet"`
		Calculation struct {
			OnLoad string `xml:"fullCalcOnLoad,attr"`
		} `xml:"calcPr"`
	}

	links, linksErr := b.links(b.main)
	bookErr := b.decode(b.main, &book)
	if err := errors.Join(linksErr, bookErr); err != nil {
		return nil, err
	}

	b.epoch = time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
	if isTrue(book.Properties.Date1904) {
		b.epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	b.old = isTrue(book.Calculation.OnLoad)
	parts := map[string]string{}
	for _, l := range links {
		parts[l.ID] = l.Target
	}

	for _, s := range book.Sheets {
		isVisible := s.State == "" || s.State == "visible"
		isNamed := name != "" && strings.EqualFold(s.Name, name)
		if isNamed || name == "" && isVisible {
			found = append(found, sheetPart{s.Name, parts[s.ID]})
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("the spreadsheet has no sheet %q", name)
	}

	const styles, texts = "xl/styles.xml", "xl/sharedStrings.xml" // default locations, used if there is no relationship
	stylesPart := cmp.Or(links.first("styles"), styles)
	b.stylesIgnored = stylesPart != styles
	stylesErr := b.readStyles(stylesPart)
	textsErr := b.readTexts(cmp.Or(links.first("sharedStrings"), texts))
	return found, errors.Join(stylesErr, textsErr)
}

func isTrue(s string) bool { return s == "1" || s == "true" }

var (
	// notShown matches the literals, colours and escapes in a number format, which must not be mistaken for date codes.
	notShown = regexp.MustCompile(`"[^"]*"|\[[^\]]*\]|\\.|_.|\*.`)
	zeros    = regexp.MustCompile(`^0+$`)
	elapsed  = regexp.MustCompile(`(?i)\[(h+|m+|s+)\]`)
	// timeAlone matches a number format that has hours or seconds, and no part of a date.
	timeAlone = regexp.MustCompile(`(?i)^(?:[^a-z]|am/pm)*(?:h+(?:[^a-z]*mm?)?(?:[^a-z]*s+)?|(?:mm?[^a-z]*)?s+)(?:[^a-z]|am/pm|a/p)*$`)
)

func (b *workbook) readStyles(part string) error {
	var sheet struct {
		Formats []struct {
			ID   int    `xml:"numFmtId,attr"`
			Code string `xml:"formatCode,attr"`
		} `xml:"numFmts>numFmt"`
		Styles []struct {
			Format int `xml:"numFmtId,attr"`
		} `xml:"cellXfs>xf"`
	}
	if err := b.decode(part, &sheet); err != nil {
		return err
	}
	codes := map[int]string{}
	for _, f := range sheet.Formats {
		codes[f.ID] = f.Code
	}
	for _, s := range sheet.Styles {
		b.styles = append(b.styles, numberFormat(s.Format, codes))
	}
	return nil
}

// numberFormat returns the format with the given ID. customCodes holds the formats that the workbook defines.
func numberFormat(id int, customCodes map[int]string) format {
	code, isCustom := customCodes[id]
	shown := notShown.ReplaceAllString(code, "")

	var f format
	if isCustom {
		f.percent = strings.Contains(shown, "%")
		f.hours = elapsed.MatchString(code)
		f.date = strings.ContainsAny(strings.ToLower(shown), "ymdhs") && !strings.EqualFold(shown, "general")
		f.clock = !f.hours && timeAlone.MatchString(shown)
	} else { // the standard assigns the IDs of built-in formats
		isEastAsianDate := id >= 27 && id <= 36 || id >= 50 && id <= 58
		f.percent = id == 9 || id == 10 // 0% and 0.00%
		f.hours = id == 46              // [h]:mm:ss
		isDateOrTime := id >= 14 && id <= 22
		isMinutesAndSeconds := id == 45 || id == 47
		isTimeOfDay := id >= 18 && id <= 21 || id == 32 || id == 33
		f.date = isDateOrTime || isMinutesAndSeconds || f.hours || isEastAsianDate
		f.clock = isTimeOfDay || isMinutesAndSeconds
	}

	if zeros.MatchString(shown) {
		f.digits = len(shown)
	}
	if !f.date && !f.hours {
		f.code = parseCodeFormat(code)
	}
	return f
}

// richText is a string that may consist of separately formatted runs.
type richText struct {
	Text  string   `xml:"t"`
	Parts []string `xml:"r>t"`
}

func (t *richText) String() string { return t.Text + strings.Join(t.Parts, "") }

func (b *workbook) readTexts(part string) error {
	f, err := b.open(part)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // a workbook may have no strings, or only inline ones
	}
	if err != nil {
		return err
	}

	dec := xml.NewDecoder(io.LimitReader(f, maxPartSize))
	for {
		token, err := dec.Token()
		if errors.Is(err, io.EOF) {
			return f.Close()
		}
		if begin, ok := token.(xml.StartElement); ok && begin.Name.Local == "si" {
			var text richText
			err = dec.DecodeElement(&text, &begin)
			b.texts = append(b.texts, text.String())
		}
		if err != nil {
			return errors.Join(fmt.Errorf("texts of the spreadsheet: %w", err), f.Close())
		}
	}
}

var (
	// escapes matches ST_Xstring escapes such as _x000D_. A literal underscore is escaped as _x005F_.
	escapes  = regexp.MustCompile(`(?:_x[0-9A-Fa-f]{4}_)+`)
	lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")
)

// unescape returns a text as a spreadsheet shows it.
func unescape(s string) string {
	if !strings.Contains(s, "_x") && !strings.Contains(s, "\r") {
		return s
	}
	decoded := escapes.ReplaceAllStringFunc(s, decodeEscapes)
	return lineEnds.Replace(decoded)
}

// decodeEscapes decodes adjacent escapes together, because two of them may form a UTF-16 surrogate pair.
func decodeEscapes(run string) string {
	var units []uint16
	for ; run != ""; run = run[len("_x000D_"):] {
		digits := run[len("_x"):len("_x000D")]
		n, _ := strconv.ParseUint(digits, 16, 16) // the regexp guarantees four hex digits
		units = append(units, uint16(n))
	}
	return string(utf16.Decode(units))
}
