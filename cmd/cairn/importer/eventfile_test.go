package importer

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf16"

	"cairn/client"
	"cairn/cmd/cairn/importer/sheet"
	"cairn/cmd/cairn/textfile"
)

// events reads a file as import does; the last line is its error, if it has one.
func events(file string, f TableOptions) string {
	var b strings.Builder
	for next := openEvents(textfile.ToUTF8(strings.NewReader(file)), &f); ; {
		p := next()
		if p.err == io.EOF {
			return b.String()
		}
		if p.err != nil {
			fmt.Fprintf(&b, "line %d: %v", p.line, p.err)
			return b.String()
		}
		text, err := client.EncodeEvent(nil, &p.event)
		fmt.Fprintf(&b, "%d %s\n", p.line, text)
		if err != nil {
			return b.String() + err.Error()
		}
	}
}

func inUTF16(s string, mark bool, little bool) string {
	units := utf16.Encode([]rune(s))
	if mark {
		units = append([]uint16{0xfeff}, units...)
	}
	var b []byte
	for _, u := range units {
		if little {
			b = append(b, byte(u), byte(u>>8))
		} else {
			b = append(b, byte(u>>8), byte(u))
		}
	}
	return string(b)
}

// The events are the same for each JSON layout and text encoding.
func TestOpenEvents_JSON(t *testing.T) {
	one, two := `{"type":"Paid","stream":"a","id":"1","data":{"who":"Zoë"}}`, `{"type":"Paid","stream":"b","data":2.50}`
	lines := one + "\n" + two + "\n"
	for name, test := range map[string]struct {
		file string
		at   [2]int
	}{
		"lines":              {lines, [2]int{1, 2}},
		"mark":               {"\ufeff" + lines, [2]int{1, 2}},
		"Windows":            {strings.ReplaceAll(lines, "\n", "\r\n"), [2]int{1, 2}},
		"empty lines":        {"\n\n" + one + "\n  \n" + two, [2]int{3, 5}},
		"UTF-16":             {inUTF16(lines, true, true), [2]int{1, 2}},
		"UTF-16 BE":          {inUTF16(lines, true, false), [2]int{1, 2}},
		"UTF-16, no mark":    {inUTF16(lines, false, true), [2]int{1, 2}},
		"UTF-16 BE, no mark": {inUTF16(lines, false, false), [2]int{1, 2}},
		"CR":                 {strings.ReplaceAll(lines, "\n", "\r"), [2]int{1, 2}},
		"array":              {"[" + one + "," + two + "]", [2]int{1, 1}},
		"a saved page":       {`{"events":[` + one + "," + two + `],"position":7,"next":"/v1/events?after=7"}`, [2]int{1, 1}},
		"array in lines":     {"\n[\n" + one + ",\n\n" + two + "\n]\n", [2]int{3, 5}},
		"arrays":             {"[" + one + "]\n[]\n[" + two + "]", [2]int{1, 3}},
		"objects in lines":   {strings.ReplaceAll(lines, `","`, "\",\n\""), [2]int{1, 5}},
	} {
		want := fmt.Sprintf("%d %s\n%d %s\n", test.at[0], one, test.at[1], two)
		if got := events(test.file, TableOptions{}); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestOpenEvents_Table(t *testing.T) {
	const table = "stream,id,product,price\np-1,1,Äpfel,2.50\np-2,2,\"a, b\",0010\n"
	want := `2 {"type":"PriceSet","stream":"p-1","id":"1","data":{"product":"Äpfel","price":"2.50"}}` + "\n" +
		`3 {"type":"PriceSet","stream":"p-2","id":"2","data":{"product":"a, b","price":"0010"}}` + "\n"
	semicolons := strings.NewReplacer(`"a, b"`, "a, b", ",", ";").Replace(table)
	semicolons = strings.Replace(semicolons, "a; b", "a, b", 1)
	for name, file := range map[string]string{
		"commas": table, "semicolons": semicolons, "tabs": strings.ReplaceAll(semicolons, ";", "\t"), "mark": "\ufeff" + table,
		"Windows": strings.ReplaceAll(table, "\n", "\r\n"), "UTF-16": inUTF16(semicolons, true, true), "CR": strings.ReplaceAll(table, "\n", "\r"),
		"empty rows": table + ",,,\n  \n", "one column more": strings.ReplaceAll(table, "\n", ",\n"), "spaces": strings.ReplaceAll(semicolons, ";", " ; "),
	} {
		if got := events(file, TableOptions{Type: "PriceSet"}); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
	numbers := events("Type;Stream;price\nT;a;2.50\nT;a;\n", TableOptions{Options: sheet.Options{Numbers: []string{"price"}}})
	if want := `2 {"type":"T","stream":"a","data":{"price":2.50}}` + "\n" + `3 {"type":"T","stream":"a","data":{}}` + "\n"; numbers != want {
		t.Errorf("got\n%s\nwant\n%s", numbers, want)
	}
}

func TestOpenEvents_DetectsFormatFromAllLines(t *testing.T) {
	amounts := TableOptions{Type: "T", Options: sheet.Options{Numbers: []string{"Net"}}}
	for _, test := range []struct {
		file, want string
		flags      TableOptions
	}{
		{"No;Net, EUR;VAT, EUR\n7;1,50;0,29\n8;2,50;0,48\n", `2 {"No":"7","Net, EUR":"1,50","VAT, EUR":"0,29"} 3 {"No":"8","Net, EUR":"2,50","VAT, EUR":"0,48"}`, TableOptions{Type: "T"}},
		{"Bills, January\nCairn, Oslo\nNo;Day;Net\n7;01.02.2024;1,50\n8;02.02.2024;2,50\n", `4 {"No":"7","Day":"01.02.2024","Net":1.50} 5 {"No":"8","Day":"02.02.2024","Net":2.50}`, amounts},
		{"No,Sizes\n7,36|38|40\n8,36|38|40\n", `2 {"No":"7","Sizes":"36|38|40"} 3 {"No":"8","Sizes":"36|38|40"}`, TableOptions{Type: "T"}},
		{"sep=|\nNo|Net;VAT\n7|1;2\n", `3 {"No":"7","Net;VAT":"1;2"}`, TableOptions{Type: "T"}},
		{"\"sep=^\"\r\nNo^Net\r\n7^1\r\n", `3 {"No":"7","Net":"1"}`, TableOptions{Type: "T"}},
		{"No;Net\n7;1\n", `2 {"No;Net":"7;1"}`, TableOptions{Type: "T", Options: sheet.Options{Separator: ','}}},
		{"ID,id,Type,type\n7,a,b,T\n", `2 a {"ID":"7","Type":"b"}`, TableOptions{}},
		{"ID,Type\n7,T\n", `2 7 {}`, TableOptions{}}, // unchanged from earlier releases
		{"No,What,Net\n7,27\" monitor,5\n8,\"b\",6\n", `2 {"No":"7","What":"27\" monitor","Net":5} 3 {"No":"8","What":"b","Net":6}`, amounts},
		{"No,What,Net\n7,\"27\" monitor,5\n8,\"b\nc\",6\n9,\"27,7\n10,d,8", `2: the quotation marks of a cell don't match 3 {"No":"8","What":"b\nc","Net":6} 5: the quotation marks of a cell don't match 6 {"No":"10","What":"d","Net":8}`, amounts},
		{"No,What\n7, \"Ann\"\n8,b\n", `2: the quotation marks of a cell don't match 3 {"No":"8","What":"b"}`, TableOptions{Type: "T"}},
		{"No\tWhat\n7\t\"27\" monitor\n", `2 {"No":"7","What":"\"27\" monitor"}`, TableOptions{Type: "T", Options: sheet.Options{PlainQuotes: true}}},
		{"No;Net\n7;-\n", `2: Net: "-" is not a number such as 1234.50: if it marks a missing value, add --empty '-'`, amounts},
		{"No;Net\n7;-\n8;1,5\n", `2 {"No":"7"} 3 {"No":"8","Net":1.5}`, TableOptions{Type: "T", Options: sheet.Options{Numbers: []string{"Net"}, Empty: []string{"-"}}}},
		{"No;Net\n7;1,5;\n8;2,5;\n", `2 {"No":"7","Net":1.5} 3 {"No":"8","Net":2.5}`, amounts},
		{"No;Net;\n7;1,5\n8;2,5;\n", `2 {"No":"7","Net":1.5} 3 {"No":"8","Net":2.5}`, amounts},
		{"\n<html xmlns:x=\"urn:schemas-microsoft-com:office:excel\">\n<table>", `2: it is a web page or XML`, TableOptions{Type: "T"}},
		{"<DATE>,<OPEN>\n20240201,7\n", `2 {"<DATE>":"20240201","<OPEN>":"7"}`, TableOptions{Type: "T"}},
	} {
		var got []string
		next := openEvents(textfile.ToUTF8(strings.NewReader(test.file)), &test.flags)
		for p := next(); p.err != io.EOF; p = next() {
			if p.err != nil {
				what, _, _ := strings.Cut(p.err.Error(), ": write each")
				what, _, _ = strings.Cut(what, ", despite")
				got = append(got, fmt.Sprintf("%d: %s", p.line, what))
			} else {
				got = append(got, strings.Join(strings.Fields(fmt.Sprintf("%d %s %s", p.line, p.event.ID, p.event.Data)), " "))
			}
			if p.fatal {
				break
			}
		}
		if got := strings.Join(got, " "); got != test.want {
			t.Errorf("%q: got\n%s\nwant\n%s", test.file, got, test.want)
		}
	}
}

// Unreadable input is rejected with its line number and the cause.
func TestOpenEvents_Errors(t *testing.T) {
	for _, test := range []struct {
		file, want string
		flags      TableOptions
	}{
		{"{\"type\":\"T\",\"data\":\"Zo\xeb\"}", "line 1: it is not UTF-8", TableOptions{}},
		{"[\n{\"type\":\"T\",\"data\":\"Zo\xeb\"}]", "line 2: it is not UTF-8", TableOptions{}},
		{"a;b\nZo\xeb;1", "line 2: it is not UTF-8", TableOptions{Type: "T"}},
		{"\x1f\x8b\x08\x00\x00", "line 1: it is compressed with gzip: zcat FILE", TableOptions{}},
		{"PK\x03\x04\x14\x00", "line 1: it is an archive (zip) or a spreadsheet (xlsx, ods)", TableOptions{Type: "T"}},
		{"\xff\xfe\x00\x00{\x00\x00\x00", "line 1: it is a text in UTF-32", TableOptions{}},
		{"stream,price\na,1", "line 1: it is not a JSON object; if this is a table with a header, give the type", TableOptions{}},
		{`{"type":"T"}`, "line 1: --type and --number are for a table", TableOptions{Type: "T"}},
		{"a,b\n1,2\n1,2,3\n", "2 {\"type\":\"T\",\"stream\":\"\",\"data\":{\"a\":\"1\",\"b\":\"2\"}}\nline 3: it has 3 cells, but the header in line 1 has 2", TableOptions{Type: "T"}},
		{"Prices,\nproduct,price\n", "line 2: column 2 has no name in the header, but here it contains \"price\"; if the header is another line, name it with --header", TableOptions{Type: "T"}},
		{"a,a\n1,2", `line 1: two columns of the header are called "a"`, TableOptions{Type: "T"}},
		{"a,b\n1,\"2,5,0\"", `line 2: b: "2,5,0" is not a number such as 1234.50`, TableOptions{Type: "T", Options: sheet.Options{Numbers: []string{"B"}}}},
		{"a,b\n1,2", `line 1: there is no column "c": line 1 has a, b`, TableOptions{Type: "T", Options: sheet.Options{Numbers: []string{"c"}}}},
		{"[\n{\"type\":\"T\"},\n", "2 {\"type\":\"T\",\"stream\":\"\",\"data\":null}\nline 2: ", TableOptions{}},
	} {
		if got := events(test.file, test.flags); !strings.HasPrefix(got, test.want) {
			t.Errorf("%q: got\n%s\nwant\n%s", test.file, got, test.want)
		}
	}
}

// Reading further events of an array does not modify earlier ones.
func TestOpenEvents_ReadAhead(t *testing.T) {
	const records = 2_000
	file := "["
	for i := range records {
		file += fmt.Sprintf(`{"n":%d,"list":[%d]},`, i, i)
	}
	file = strings.TrimSuffix(file, ",") + "]"
	for data, want := range map[string]string{"data={list}": "[%d]", "tag=n:{n}": `{"n":%[1]d,"list":[%[1]d]}`} {
		m, err := parseMapping([]string{"stream=s-{n}", "type=T", data}, "")
		if err != nil {
			t.Fatal(err)
		}
		next, all := openEvents(textfile.ToUTF8(strings.NewReader(file)), &TableOptions{mapping: m}), make([]parsed, records)
		for i := range all {
			if all[i] = next(); all[i].err != nil {
				t.Fatalf("%s: record %d: %v", data, i, all[i].err)
			}
		}
		for i := range all {
			if got := string(all[i].event.Data); got != fmt.Sprintf(want, i) {
				t.Fatalf("%s: record %d has data %s", data, i, got)
			}
		}
	}
}

// Comments and code fences around JSON are skipped. Other formats are identified in the error.
func TestOpenEvents_Comments(t *testing.T) {
	m, err := parseMapping([]string{"stream=s-{a}"}, "T")
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"# orders, all\n\n{\"a\":1}\n// more\n\ufeff{\"a\":2}\n":       "3 s-1 5 s-2",
		"```json\n{\"a\":1}\n```\n":                                    "2 s-1",
		"```json\n[\n  // one\n  {\"a\":1}\n]\n\ufeff[{\"a\":2}]\n```": "4 s-1 6 s-2",
		"/* 1 */\n{\n\"a\":1}\n/* 2 */\n{\"a\":2}":                     "2 s-1 5 s-2",
		"#,a\n\n#1,7\n2,8\n":                                           "3 s-7 4 s-8",
		"[Day],a\nx,7\n":                                               "2 s-7",
		"Here they are:\n```\n{\"a\":1}\n":                             "1 JSON begins in line 3",
		"# orders\n- a: 1\n- a: 2\n":                                   "1 it looks like YAML",
	} {
		var got []string
		next := openEvents(textfile.ToUTF8(strings.NewReader(file)), &TableOptions{mapping: m, Options: sheet.Options{Wanted: m.fields()}})
		for p := (parsed{}); !p.fatal; {
			if p = next(); p.err == nil {
				got = append(got, fmt.Sprint(p.line, " ", p.event.Stream))
			} else if cause, _, _ := strings.Cut(p.err.Error(), ":"); cause != "EOF" {
				got = append(got, fmt.Sprint(p.line, " ", cause))
			}
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%q: got %s, want %s", file, got, want)
		}
	}
}
