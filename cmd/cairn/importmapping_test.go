package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var madeID = regexp.MustCompile(`"id":"[0-9a-f-]{36}",`)

// orders is a table as a spreadsheet in a country with decimal commas saves it.
const orders = "Orders 2023;;;\n;;;\nOrder No;Date;Customer;Total\n1001;03.11.2023;Zoë;1.234,50\n1002;04.11.2023;Anna;5\n1002;04.11.2023;Anna;5\nTotal;;;1244,5\n"

// placed holds the flags that import the table orders as OrderPlaced events.
var placed = []string{"--type", "OrderPlaced", "--map", "stream=order-{Order No}", "--number", "Total", "--date", "Date"}

func TestImport_Map(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, file string
		args       []string
		want       string
	}{
		{"table", orders, placed,
			`{"type":"OrderPlaced","stream":"order-1001","data":{"Order No":"1001","Date":"2023-11-03","Customer":"Zoë","Total":1234.50}}
{"type":"OrderPlaced","stream":"order-1002","data":{"Order No":"1002","Date":"2023-11-04","Customer":"Anna","Total":5}}
{"type":"OrderPlaced","stream":"order-1002","data":{"Order No":"1002","Date":"2023-11-04","Customer":"Anna","Total":5}}`},
		{"members", "no,first,last\n7,A,B\n8,,C\n", []string{"--map", "stream=c-{no}", "--map", "type=Made", "--map", "id=x{NO}", "--map", "data.name={first} {last}", "--map", "data.first={first}", "--map", "tag=no:{no}"},
			`{"type":"Made","stream":"c-7","id":"x7","tags":["no:7"],"data":{"name":"A B","first":"A"}}
{"type":"Made","stream":"c-8","id":"x8","tags":["no:8"],"data":{"name":"C"}}`},
		{"a column called id", "id,type,price\n7,book,2\n", []string{"--type", "ProductAdded", "--map", "stream=product-{id}"},
			`{"type":"ProductAdded","stream":"product-7","data":{"id":"7","type":"book","price":"2"}}`},
		{"JSON", `{"kind":"Paid","of":{"order":7.0},"cents":2.50}`, []string{"--map", "stream=order-{of.order}", "--map", "type={kind}"},
			`{"type":"Paid","stream":"order-7","data":{"kind":"Paid","of":{"order":7.0},"cents":2.50}}`},
		{"JSON in a text", `{"key":"7","offset":12,"payload":"{\"cents\":2.50,\"by\":{\"name\":\"a\"}}"}`, []string{"--type", "Paid", "--map", "stream=order-{payload.by.name}", "--map", "id={offset}", "--map", "data={payload}"},
			`{"type":"Paid","stream":"order-a","id":"12","data":{"cents":2.50,"by":{"name":"a"}}}`},
		{"code page", "No;Who\n7;Zo\xeb\n", []string{"--type", "T", "--map", "stream=c-{No}", "--encoding", "windows-1252"},
			`{"type":"T","stream":"c-7","data":{"No":"7","Who":"Zoë"}}`},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newTestNode(t)
			file := writeFile(t, "file", test.file)
			args := append([]string{file}, test.args...)
			code, shown, errs := f.run(t, "", append([]string{"import", "--dry-run"}, args...)...)
			if got := strings.TrimSpace(madeID.ReplaceAllString(shown, "")); code != 0 || got != test.want || len(f.events()) != 0 {
				t.Fatalf("exit %d, %s\n%s\nwant\n%s", code, errs, got, test.want)
			}
			n := strings.Count(test.want, "\n") + 1
			for _, want := range []string{fmt.Sprintf(`{"appended":%d,"duplicate":0,"failed":0,`, n), fmt.Sprintf(`{"appended":0,"duplicate":%d,"failed":0,`, n)} {
				if code, out, errs := f.imported(t, "", args...); code != 0 || !strings.HasPrefix(out, want) {
					t.Fatalf("exit %d, %s%s, want %s", code, out, errs, want)
				}
			}
			exported := regexp.MustCompile(`,"origin":"[^"]*"`).ReplaceAllString(f.ok(t, "", "export"), "")
			if exported != shown {
				t.Errorf("appended\n%s\nshown were\n%s", exported, shown)
			}
		})
	}
}

// Reimporting a file adds only its new rows, wherever they are. The same row with other flags is a conflict, not a second event.
func TestImport_MapReimport(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := writeFile(t, "file", orders)
	args := append([]string{file}, placed...)
	if code, out, errs := f.imported(t, "", args...); code != 0 {
		t.Fatalf("exit %d, %s%s", code, out, errs)
	}
	grown := strings.NewReplacer("1001;", "1003;05.11.2023;Zoë;2,5\n1001;", "Total;;;1244,5", "1002;04.11.2023;Anna;5").Replace(orders)
	if err := os.WriteFile(file, []byte(grown), 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, errs := f.imported(t, "", args...)
	if code != 0 || !strings.HasPrefix(out, `{"appended":2,"duplicate":3,"failed":0,`) || !strings.Contains(errs, "3 rows are in the log already") {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	code, out, errs = f.imported(t, "", file, "--type", "OrderPlaced", "--map", "stream=order-{Order No}")
	if code != 1 || !strings.HasPrefix(out, `{"appended":0,`) || !strings.Contains(errs, "it was imported before, with other flags") {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
}

func TestImport_MapErrors(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for _, test := range []struct {
		file, want string
		args       []string
	}{
		{"No,Who\n7,a\n,b\n", `line 3: No is empty here, but is needed for the stream`, []string{"--map", "stream=c-{No}"}},
		{"No,Who\n4.00638E+12,a\n", `line 2: No: the spreadsheet has shortened this number to 4.00638E+12`, []string{"--map", "stream=c-{No}"}},
		{"No,Who\n4.00638133393E+15,a\n", `line 2: No: the spreadsheet has lost the last digits of this number, 4.00638133393E+15`, []string{"--map", "stream=c-{No}"}},
		{spreadsheet(t, "1234567890123450000", "a"), `line 2: No: the spreadsheet has lost the last digits of this number, 1.23456789012345E+18`, []string{"--map", "stream=c-{No}"}},
		{"No,Who\n#REF!,a\n", `line 2: No: the spreadsheet has #REF! here instead of a value`, []string{"--map", "stream=c-{No}"}},
		{"No,Who\n####,a\n", `line 2: No: the spreadsheet has #### here instead of a value`, []string{"--map", "stream=c-{No}"}},
		{"No,Who\n7,a\n", `line 1: there is no column "Nr": line 1 has No, Who`, []string{"--map", "stream=c-{Nr}"}},
		{"No,Who\n7,a\n", `--map: "stream": write it like 'stream=order-{Order No}'`, []string{"--map", "stream"}},
		{"No,Who\n7,a\n", `--map: "strem" is not one of stream, type, `, []string{"--map", "strem=c-{No}"}},
		{"No,Who\n7,Zo\xeb\n", `line 2: it is not UTF-8; name its encoding: --encoding windows-1252 reads "Zoë", `, []string{"--map", "stream=c-{No}"}},
		{`[1]`, `line 1: it is not a JSON object`, []string{"--map", "stream=c-{No}"}},
		{`{"No":{"a":1}}`, `line 1: No is not a string or number, but is needed for the stream`, []string{"--map", "stream=c-{No}"}},
	} {
		code, out, errs := f.run(t, "", append([]string{"import", writeFile(t, "file", test.file), "--type", "T"}, test.args...)...)
		if code == 0 || !strings.Contains(errs, test.want) {
			t.Errorf("%q: exit %d, %s%s, want %s", test.file, code, out, errs, test.want)
		}
	}
	if code, _, errs := f.run(t, `{"a":1}`, "import", "--type", "T", "--map", "stream=c-{a}"); code != 2 || !strings.Contains(errs, "--map: add id=…") {
		t.Errorf("exit %d, %s", code, errs)
	}
}

// spreadsheet writes an .xlsx file with the columns No and Who, and one row.
func spreadsheet(t *testing.T, no, who string) string {
	t.Helper()
	var file bytes.Buffer
	z := zip.NewWriter(&file)
	for name, text := range map[string]string{
		"xl/workbook.xml":            `<workbook xmlns:r="http://schemas.openxmlformats.org/officeDocument/2006/relationships"><sheets><sheet name="S" r:id="a"/></sheets></workbook>`,
		"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="a" Target="sheet.xml"/></Relationships>`,
		"xl/sheet.xml":               `<worksheet><sheetData><row r="1"><c r="A1" t="str"><v>No</v></c><c r="B1" t="str"><v>Who</v></c></row><row r="2"><c r="A2"><v>` + no + `</v></c><c r="B2" t="str"><v>` + who + `</v></c></row></sheetData></worksheet>`,
	} {
		w, err := z.Create(name)
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return file.String()
}

// A spreadsheet is imported like a CSV table, but cannot be read from a pipe.
func TestImport_Spreadsheet(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := spreadsheet(t, "7", "Zoë")
	args := []string{"import", writeFile(t, "a.xlsx", file), "--type", "T", "--map", "stream=c-{No}"}
	for _, want := range []string{`{"appended":1,"duplicate":0`, `{"appended":0,"duplicate":1`} {
		if code, out, errs := f.run(t, "", args...); code != 0 || !strings.HasPrefix(out, want) {
			t.Errorf("exit %d, %s%s", code, out, errs)
		}
	}
	if got := f.ok(t, "", "export"); !strings.Contains(got, `"stream":"c-7"`) || !strings.Contains(got, `"data":{"No":"7","Who":"Zoë"}`) {
		t.Errorf("got %s", got)
	}
	if code, _, errs := f.run(t, file, append([]string{"import", "--map", "id={No}"}, args[2:]...)...); code != 1 || !strings.Contains(errs, "save the sheet with File > Save as, as CSV UTF-8") {
		t.Errorf("exit %d, %s", code, errs)
	}
}

// pandas writes 7 as 7.0 if the column has an empty cell, which would start a different stream.
func TestImport_WholeNumbers(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	args := []string{"--type", "T", "--map", "stream=c-{No}"}
	_, _, errs := f.imported(t, "", append([]string{writeFile(t, "a.csv", "No,Who\n7.0,a\n8.0,b\n")}, args...)...)
	if strings.Count(errs, "\n") != 1 || !strings.Contains(errs, "line 2: the stream is called c-7.0: ") {
		t.Errorf("got %s", errs)
	}
}

// An older release read _x000D_ literally. The same row must not be duplicated after an upgrade.
func TestImport_RowParsedDifferentlyByOlderRelease(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	args := []string{"--type", "T", "--map", "stream=c-{No}"}
	f.ok(t, "", append([]string{"import", writeFile(t, "a.csv", "No,Who\n7,Zoë_x000D_\n")}, args...)...)
	code, out, errs := f.imported(t, "", append([]string{writeFile(t, "a.xlsx", spreadsheet(t, "7", "Zoë_x000D_"))}, args...)...)
	if code != 1 || !strings.HasPrefix(out, `{"appended":0,`) || !strings.Contains(errs, "with other flags or by an older cairn") {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
}

func TestImport_ThousandsInStreamName(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	for number, want := range map[string]bool{"1 001": true, "1\u00a0001": true, "12,001": true, "1.001.000": true, "1001": false, "10.0.0.100": false, "2024 001": false} {
		said := n.says("import --print --type T --map stream=order-{No}", writeFile(t, "a.csv", "No;Who\n"+number+";a\n"))
		if got := strings.Contains(said, "thousands separator"); got != want {
			t.Errorf("%q gets a warning: %t, want %t", number, got, want)
		}
	}
}

func TestImport_MisspeltColumnAndOptionalTag(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	file := writeFile(t, "parcels.csv", "Report;May\nParcel;Size;Recipient\n1;S;ann\n2;M;\n")
	const command = "import --print --type T --map stream=parcel-{Parcel} --map"
	n.expect(n.refuses(command, "data.to={Recipent}", file), `no column "Recipent": line 2 has`)
	n.expect(n.refuses(command, "tag=to:{Recipient}", file), "Recipient is empty here", "tag?=")
	said := n.says(command, "tag?=to:{Recipient}", file)
	n.expect(said, "parcel-1", `"tags":["to:ann"]`)
	if !strings.Contains(said, "parcel-2") || strings.Count(said, `"tags"`) != 1 {
		t.Errorf("got %s, want the second parcel without a tag", said)
	}
}
