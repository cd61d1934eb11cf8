package sheet

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// spreadsheet writes an .xlsx file with the given rows in its sheet Orders. The styles are: 1 date, 2 custom date and time,
// 3 five-digit number, 4 amount, 5 hours, 6 phone number, 7 percentage.
func spreadsheet(t *testing.T, rows, moreSheets, properties string) *bytes.Reader {
	t.Helper()
	const main = `xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"`
	return zipped(t, map[string]string{
		"xl/workbook.xml": `<workbook ` + main + ` xmlns:r="http://schemas.openxmlformats.org/officeDocument/2006/relationships">` + properties +
			`<sheets><sheet name="Orders" sheetId="1" r:id="rId3"/><sheet name="Lists" sheetId="2" state="hidden" r:id="rId4"/>` + moreSheets + `</sheets></workbook>`,
		"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="rId4" Target="worksheets/sheet2.xml"/><Relationship Id="rId3" Target="worksheets/sheet1.xml"/></Relationships>`,
		"xl/styles.xml": `<styleSheet ` + main + `><numFmts><numFmt numFmtId="164" formatCode="dd\.mm\.yyyy\ hh:mm"/><numFmt numFmtId="165" formatCode="00000"/>` +
			`<numFmt numFmtId="166" formatCode="#,##0.00\ &quot;days&quot;;[Red]\-#,##0.00"/><numFmt numFmtId="167" formatCode="[h]:mm"/><numFmt numFmtId="168" formatCode="0000\-000"/></numFmts>` +
			`<cellStyleXfs><xf numFmtId="14"/></cellStyleXfs><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/><xf numFmtId="164"/><xf numFmtId="165"/><xf numFmtId="166"/><xf numFmtId="167"/><xf numFmtId="168"/><xf numFmtId="9"/></cellXfs></styleSheet>`,
		"xl/sharedStrings.xml":     `<sst ` + main + `><si><t>Order No</t></si><si><r><t>Zo</t></r><r><t>ë</t></r><rPh><t>x</t></rPh></si></sst>`,
		"xl/worksheets/sheet1.xml": `<worksheet ` + main + `><sheetData>` + rows + `</sheetData></worksheet>`,
	})
}

func zipped(t *testing.T, files map[string]string) *bytes.Reader {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, text := range files {
		w, err := z.Create(name)
		if err == nil {
			_, err = io.WriteString(w, text)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return bytes.NewReader(b.Bytes())
}

const noResult = `cell D4 has a formula without its result: open the file in Excel, and save it again (in LibreOffice press Ctrl+Shift+F9 first)`

const ordersHeader = `<row r="1"><c r="A1" t="inlineStr"><is><t>Orders</t></is></c></row><row r="2"/>` +
	`<row r="3"><c r="A3" t="s"><v>0</v></c><c r="B3" t="str"><v>When</v></c><c r="C3" t="str"><v>Who</v></c><c r="D3" t="str"><v>Total</v></c></row>`

func TestOpenXLSX(t *testing.T) {
	for _, test := range []struct{ name, rows, more, properties, want string }{
		{"cells", ordersHeader + `<row r="4"><c r="A4" s="3"><v>104</v></c><c r="B4" s="1"><v>45323</v></c><c r="C4" t="s"><v>1</v></c><c r="D4" s="4"><v>0.30000000000000004</v></c></row>` +
			`<row r="6"><c r="A6"><v>1E+5</v></c><c r="B6" s="2"><v>45323.572916666664</v></c><c r="D6" s="4"><f>1+1</f><v>1234.5</v></c></row>` +
			`<row r="7"><c r="A7" t="str"><v>Total</v></c><c r="D7"><v>1234.8</v></c></row>`,
			"", "", `4 "00104" "2024-02-01" "Zoë" 0.3 6 "100000" "2024-02-01T13:45:00" "" 1234.5 (7)`},
		{"a decimal comma in a text", ordersHeader + `<row r="4"><c r="D4"><v>1.234</v></c></row><row r="5"><c r="D5" t="str"><v>12,50</v></c></row><row r="6"><c r="C6"><v>2.345</v></c><c r="D6"><v>0.5</v></c></row>`,
			"", "", `4 "" "" "" 1.234 5 "" "" "" 12.50 6 "" "" "2.345" 0.5`},
		{"hours", ordersHeader + `<row r="4"><c r="A4" s="5"><v>1.5104166666666667</v></c><c r="C4" s="5"><v>0.35416666666666669</v></c></row>`, "", "", `4 "36:15:00" "" "08:30:00" ""`},
		{"dates from 1904", ordersHeader + `<row r="4"><c r="B4" s="1"><v>43861</v></c></row>`, "", `<workbookPr date1904="1"/>`, `4 "" "2024-02-01" "" ""`},
		{"no result", ordersHeader + `<row r="4"><c r="D4"><f>1+1</f></c></row>`, "", "", noResult},
		{"no result, as openpyxl writes it", ordersHeader + `<row r="4"><c r="D4"><f>1+1</f><v></v></c></row>`, "", "", noResult},
		{"no result, as XlsxWriter writes it", ordersHeader + `<row r="4"><c r="D4"><f>1+1</f><v>0</v></c></row>`, "", `<calcPr fullCalcOnLoad="1"/>`,
			noResult + `. If the program that wrote the file did calculate it, add --stored-results`},
		{"no result in a title", `<row r="1"><c r="A1"><f>TODAY()</f></c></row>` + ordersHeader[strings.Index(ordersHeader, `<row r="3"`):] + `<row r="4"><c r="A4"><v>7</v></c></row>`, "", "", `4 "7" "" "" ""`},
		{"no result in a total", ordersHeader + `<row r="4"><c r="A4"><v>7</v></c><c r="D4"><v>1</v></c></row><row r="5"><c r="A5" t="str"><v>Total</v></c><c r="D5"><f>SUM(D4)</f></c></row>`, "", "",
			`4 "7" "" "" 1 it looks like a total, but is not the sum of the rows above: if the table ends before this line, add --to-line 4, else --to-line with the last line of the table`},
		{"results", ordersHeader + `<row r="4"><c r="C4" t="str"><f>""</f><v></v></c><c r="D4"><f>1-1</f><v>0</v></c></row>`, "", `<calcPr calcId="191029"/>`, `4 "" "" "" 0`},
		{"escapes", ordersHeader + `<row r="4"><c r="A4" t="inlineStr"><is><t>1_x000D_
a&#13;b_x000D_</t></is></c><c r="C4" t="str"><v>_x005F_x000D_ _xD83D__xDE00_ _x00g0_</v></c></row>`, "", "", `4 "1\na\nb" "" "_x000D_ 😀 _x00g0_" ""`},
		{"other types", ordersHeader + `<row r="4"><c r="A4" t="b"><v>true</v></c><c r="B4" t="d"><v>2024-02-01T00:00:00.000</v></c><c r="C4" t="e"><v>#N/A</v></c></row><row r="5"><c r="A5" t="b"><v>0</v></c><c r="B5" t="d"><v>2024-02-01T08:30:00</v></c></row>`,
			"", "", `4 "TRUE" "2024-02-01" "#N/A" "" 5 "FALSE" "2024-02-01T08:30:00" "" ""`},
		{"dates before March 1900", ordersHeader + `<row r="4"><c r="A4" s="1"><v>1</v></c><c r="B4" s="1"><v>59</v></c><c r="C4" s="1"><v>60</v></c></row><row r="5"><c r="B5" s="1"><v>61</v></c><c r="C5" s="1"><v>0.5</v></c></row>`,
			"", "", `4 "1900-01-01" "1900-02-28" "1900-02-29" "" 5 "" "1900-03-01" "12:00:00" ""`},
		{"more digits than a spreadsheet keeps", ordersHeader + `<row r="4"><c r="A4"><v>1234567890123456789</v></c><c r="C4"><v>1234567890123450000</v></c><c r="D4"><v>1234567890123450000</v></c></row>`,
			"", "", `4 "1234567890123456789" "" "1.23456789012345E+18" 1.23456789012345E+18`},
		{"a sheet with other columns", ordersHeader + `<row r="4"><c r="A4"><v>7</v></c></row>`, `<sheet name="2023" sheetId="3" r:id="rId4"/>`, "", `4 "7" "" "" ""`},
		{"two sheets", ordersHeader, `<sheet name="2023" sheetId="3" r:id="rId3"/>`, "", `the spreadsheet has several sheets: choose one with --sheet: "Orders", "2023"`},
	} {
		file := spreadsheet(t, test.rows, test.more, test.properties)
		if !IsXLSX(file, file.Size()) {
			t.Fatal("it is no spreadsheet")
		}
		if got := shown(file, Options{Numbers: []string{"Total"}, Dates: []string{"When"}}); got != test.want {
			t.Errorf("%s: got\n%s\nwant\n%s", test.name, got, test.want)
		}
	}
}

// shown reads a spreadsheet and renders it as the function rows does.
func shown(file *bytes.Reader, o Options) string {
	var b strings.Builder
	o.Values, o.LeftOut = new(Values), func(line int, _ string) { fmt.Fprintf(&b, "(%d)", line) }
	table, part, err := OpenXLSX(file, file.Size(), "", o)
	for err == nil {
		var row Row
		if row, err = table.Next(); err == nil {
			err = row.Err
		}
		if err != nil {
			break
		}
		fmt.Fprintf(&b, "%d ", row.Line)
		for _, cell := range row.Cells {
			if cell.Number {
				fmt.Fprintf(&b, "%s ", cell.Text)
			} else {
				fmt.Fprintf(&b, "%q ", cell.Text)
			}
		}
	}
	if part != nil {
		_ = part.Close()
	}
	if !errors.Is(err, io.EOF) {
		b.WriteString(err.Error())
	}
	return strings.TrimSpace(b.String())
}

// Notes report content that a sheet displays but the imported rows lack.
func TestOpenXLSX_Notes(t *testing.T) {
	rows := ordersHeader + `<row r="4"><c r="C4" t="str"><v>a</v></c><c r="D4"><v>1</v></c></row><row r="5" hidden="1"><c r="D5"><v>2</v></c></row><row r="6" hidden="1"/>` +
		`</sheetData><mergeCells><mergeCell ref="A1:D1"/><mergeCell ref="A2:A3"/><mergeCell ref="C4:C5"/></mergeCells><sheetData>`
	var notes []string
	got := shown(spreadsheet(t, rows, "", ""), Options{Note: func(text string) { notes = append(notes, text) }})
	if got != `4 "" "" "a" "1" 5 "" "" "" "2"` || strings.Join(notes, "; ") != "line 3 is treated as the header, and the lines above it as a title: --header selects another line; merged cells have a value only in their first row: C4:C5. --fill-down copies it to the other rows; hidden rows were also read: 1" {
		t.Errorf("got %s, %s", got, notes)
	}
}

// With StoredResults, cached formula results are used.
func TestOpenXLSX_StoredResults(t *testing.T) {
	file := spreadsheet(t, ordersHeader+`<row r="4"><c r="D4"><f>1+1</f><v>2</v></c></row>`, "", `<calcPr fullCalcOnLoad="true"/>`)
	if got := shown(file, Options{StoredResults: true}); got != `4 "" "" "" "2"` {
		t.Errorf("got %s", got)
	}
}

// Parts are located through their relationships, not their file names. Strict Open XML uses different namespaces.
func TestOpenXLSX_Parts(t *testing.T) {
	const strict = "http://purl.oclc.org/ooxml/"
	link := func(typ, target string) string {
		return `<Relationship Id="` + typ + `" Type="` + strict + `officeDocument/relationships/` + typ + `" Target="` + target + `"/>`
	}
	file := zipped(t, map[string]string{
		"_rels/.rels":              `<Relationships>` + link("extended-properties", "app.xml") + link("officeDocument", "/Book/main.xml") + `</Relationships>`,
		"book/main.xml":            `<x:workbook xmlns:x="` + strict + `spreadsheetml/main" xmlns:r="` + strict + `officeDocument/relationships"><x:sheets><x:sheet name="S" sheetId="1" r:id="worksheet"/></x:sheets></x:workbook>`,
		`book\_rels\main.xml.rels`: `<Relationships>` + link("worksheet", "../s.xml") + link("styles", "looks.xml") + link("sharedStrings", "words.xml") + `</Relationships>`,
		"book/looks.xml":           `<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/></cellXfs></styleSheet>`,
		"book/words.xml":           `<sst><si><t>Day</t></si></sst>`,
		"s.xml":                    `<x:worksheet xmlns:x="` + strict + `spreadsheetml/main"><x:sheetData><x:row r="1"><x:c r="A1" t="s"><x:v>0</x:v></x:c></x:row><x:row r="2"><x:c r="A2" s="1"><x:v>45323</x:v></x:c></x:row></x:sheetData></x:worksheet>`,
	})
	if got := shown(file, Options{Dates: []string{"Day"}}); !IsXLSX(file, file.Size()) || got != `2 "2024-02-01"` {
		t.Errorf("got %s", got)
	}
	if other := zipped(t, map[string]string{"_rels/.rels": `<Relationships>` + link("officeDocument", "word/document.xml") + `</Relationships>`, "word/document.xml": `<document/>`}); IsXLSX(other, other.Size()) {
		t.Error("a text document is taken for a spreadsheet")
	}
}

// A number formatted as a code, such as with leading zeros, is read as displayed, including below a merged cell. A numeric column
// gets the underlying number.
func TestOpenXLSX_Codes(t *testing.T) {
	rows := ordersHeader + `<row r="4"><c r="A4" s="6"><v>301234</v></c><c r="C4" s="7"><v>0.19</v></c><c r="D4" s="6"><v>12</v></c></row><row r="5"><c r="D5"><v>2</v></c></row>`
	var notes string
	got := shown(spreadsheet(t, rows, "", ""), Options{Numbers: []string{"Total"}, FillDown: []string{"Order No"}, Note: func(text string) { notes += text }})
	if got != `4 "0301-234" "" "0.19" 12 5 "0301-234" "" "" 2` || !strings.HasSuffix(notes, "such as 0.19 for 19%: the first one is in cell C4") {
		t.Errorf("got %s, %s", got, notes)
	}
}

// A time-only cell does not get a date in 1900. The raw text, from which IDs are derived, is unchanged.
func TestOpenXLSX_TimeAlone(t *testing.T) {
	for _, test := range []struct {
		format, typ, value, want, raw string
		noted                         bool
	}{
		{"h:mm", "n", "1.25", "06:00:00", "1900-01-01T06:00:00", true},
		{"", "n", "1.25", "06:00:00", "1900-01-01T06:00:00", true}, // format 20, which is h:mm
		{"[$-409]h:mm:ss AM/PM;@", "n", "2", "00:00:00", "1900-01-02", true},
		{"mm:ss.0", "n", "100.5", "12:00:00", "1900-04-09T12:00:00", true},
		{"h:mm", "n", "-0.25", "-06:00:00", "1899-12-29T18:00:00", false},
		{"h:mm", "d", "1899-12-31T06:00:00", "06:00:00", "1899-12-31T06:00:00", false},
		{"h:mm", "n", "0.25", "06:00:00", "06:00:00", false},
		{"[h]:mm", "n", "1.25", "30:00:00", "30:00:00", false},
		{"h:mm", "n", "45323.25", "2024-02-01T06:00:00", "2024-02-01T06:00:00", false},
		{"d.m.yy h:mm", "n", "1.25", "1900-01-01T06:00:00", "1900-01-01T06:00:00", false},
		{"h:mm", "str", "1899-12-31", "1899-12-31", "1899-12-31", false},
	} {
		formats := ""
		if test.format != "" {
			formats = `<numFmts><numFmt numFmtId="20" formatCode="` + test.format + `"/></numFmts>`
		}
		file := zipped(t, map[string]string{
			"xl/workbook.xml":            `<workbook><sheets><sheet name="A" id="a"/></sheets></workbook>`,
			"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="a" Target="a.xml"/></Relationships>`,
			"xl/styles.xml":              `<styleSheet>` + formats + `<cellXfs><xf numFmtId="0"/><xf numFmtId="20"/></cellXfs></styleSheet>`,
			"xl/a.xml":                   `<sheetData><row><c t="str"><v>Time</v></c></row><row><c s="1" t="` + test.typ + `"><v>` + test.value + `</v></c></row></sheetData>`,
		})
		noted := false
		table, part, err := OpenXLSX(file, file.Size(), "", Options{Note: func(text string) { noted = noted || strings.Contains(text, "whole days") }})
		if err != nil {
			t.Fatal(err)
		}
		row, err := table.Next()
		_, end := table.Next()
		if err := errors.Join(err, row.Err, part.Close()); err != nil || !errors.Is(end, io.EOF) {
			t.Fatal(err, end)
		}
		if got := row.Cells[0]; got.Text != test.want || got.Raw != test.raw || noted != test.noted {
			t.Errorf("%+v: got %+v, noted %v", test, got, noted)
		}
	}
}
