package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/importer"
	"cairn/event"
)

// payment is a row of a bank statement. The small value ranges produce many identical rows.
type payment struct{ account, day, cents int }

// exportOf writes payments in a random format. With more, it may add a column that is not imported.
func exportOf(r *rand.Rand, payments []payment, more bool) string {
	names := []string{"Account", "Day", "Amount"}
	if more && r.IntN(2) == 0 {
		names = append(names, "Row")
	}
	r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	day, mark, isShort := []string{"2024-03-%d", "%d.03.2024", "3/%d/2024"}[r.IntN(3)], []string{".", ","}[r.IntN(2)], r.IntN(2) == 0
	file := strings.Join(names, ";") + "\n"
	for i, at := range r.Perm(len(payments)) {
		p := payments[at]
		amount := fmt.Sprintf("-%d%s%02d", p.cents/100, mark, p.cents%100)
		if isShort {
			amount = strings.TrimSuffix(strings.TrimRight(amount, "0"), mark)
		}
		values := map[string]string{"Account": fmt.Sprint(p.account), "Day": fmt.Sprintf(day, p.day), "Amount": amount, "Row": fmt.Sprint(i + 1)}
		var cells []string
		for _, name := range names {
			cells = append(cells, values[name])
		}
		file += strings.Join(cells, ";") + "\n"
	}
	return file
}

// Each row of a growing table is imported once, even if the format changes between exports.
func TestImport_NextExport(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for seed := range uint64(8) {
		r, prefix := rand.New(rand.NewPCG(seed, 0)), fmt.Sprintf("bank%d-", seed)
		args := []string{"--type", "Paid", "--map", "stream=" + prefix + "{Account}"}
		if seed&1 > 0 {
			args = append(args, "--map", "data.Day={Day}", "--map", "data.Amount={Amount}", "--alike", "skip") // other columns are left out
		}
		if seed&2 > 0 {
			args = append(args, "--number", "Amount", "--date", "Day")
		}
		if seed == 7 { // so many other events that the streams are read one by one
			for range importer.ScanLimit(20) {
				f.append(event.Event{Stream: prefix + "other", Type: "T", Data: []byte("1")})
			}
		}
		var all []payment
		for range 3 {
			for range 5 {
				all = append(all, payment{r.IntN(2), 13 + r.IntN(2), 70000 + 50*r.IntN(2)})
			}
			file := exportOf(r, all, seed&1 > 0)
			args := append([]string{writeFile(t, "a.csv", file)}, args...)
			if _, _, errs := f.imported(t, "", append(args, "--dry-run")...); !strings.Contains(errs, fmt.Sprintf(": 5 new, %d in the log already;", len(all)-5)) {
				t.Fatalf("seed %d: %s%s", seed, file, errs)
			}
			for _, want := range []string{`{"appended":5,`, `{"appended":0,`} {
				if code, out, errs := f.imported(t, "", args...); code != 0 || !strings.HasPrefix(out, want) {
					t.Fatalf("seed %d: %sexit %d, %s%s, want %s", seed, file, code, out, errs, want)
				}
			}
		}
	}
}

// A row that may be a duplicate is always reported, whether it is skipped or appended.
func TestImport_SimilarRows(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	const skipped, doubtful = "skipped, because an earlier import has the same events", "warning: 1 line is treated as new, but an earlier import has very similar events: 2."
	const reworded, rent = "the same dates and numbers, and different text: 2.", "No,Day,Text,Amount\n7,2024-03-01,RENT MAY,-700\n"
	amount := []string{"--map", "data.amount={Amount}"}
	for i, test := range []struct {
		first, next string
		args        []string
		appended    int
		says        string
	}{
		{`{"No":7,"a":{"b":1.50,"c":"ä"}}`, `{ "a": {"c": "\u00e4", "b": 1.5}, "No": 7, "d": null }`, nil, 0, skipped},
		{`{"No":7,"a":9007199254740993}`, `{"No":7,"a":9007199254740992}`, nil, 1, ""},
		{`{"No":7,"a":[1,2]}`, `{"No":7,"a":[2,1]}`, nil, 1, ""},
		{rent, strings.Replace(rent, "RENT MAY", "Rent  May", 1), nil, 0, skipped},
		{rent, strings.Replace(rent, "RENT MAY", "Order: rent", 1), nil, 1, reworded},
		{rent, strings.Replace(rent, "RENT MAY", "Order: rent", 1), []string{"--alike", "skip"}, 1, reworded},
		{rent, strings.Replace(rent, "Amount", "Sum", 1), nil, 1, doubtful},
		{rent, strings.Replace(rent, "03-01", "04-01", 1), nil, 1, ""},
		{rent, rent + "7,2024-03-01,Bike,-700\n", nil, 1, "1 row is in the log already"},
		{"No,Day,Code\n7,2024-03-01,aB\n", "No,Day,Code\n7,2024-03-01,Ab\n", nil, 1, reworded},
		{"No,Version\n7,1.1\n", "No,Version\n7,1.10\n", nil, 1, doubtful},
		{"No,Amount\n7,5\n", "No,Amount,Note\n7,5,a\n", nil, 1, doubtful},
		{"No,Amount,Note\n7,5,a\n", "No,Amount\n7,5\n", nil, 1, doubtful},
		{"No,Amount\n7,5\n", "No,Amount,Note\n7,5,a\n", []string{"--alike", "skip"}, 0, skipped},
		{"No,Amount\n7,5\n", "Amount,No\n5,7\n", []string{"--alike", "append"}, 1, ""},
		{"No,Amount\n7,5\n", "Amount,No\n5,7\n5,7\n", []string{"--from-line", "3"}, 1, ""},
		{"No,Amount,Ref\n7,5,a\n", "No,Amount,Ref\n7,5,b\n", amount, 1, "columns that --map omits: Ref."},
		{"No,Day,Ref\n7,2024-03-01,a\n", "No,Day,Ref\n7,2024-03-01,b\n", []string{"--map", "data.day={Day}"}, 1,
			"warning: 1 line is treated as new, but an earlier import has the same events: 2. The rows may differ in columns that --map omits: Ref."},
		{"No,Amount,Ref\n7,5,a\n", "No,Amount,Ref\n7,5,b\n7,5,a\n", amount, 1, "1 row is in the log already"},
	} {
		args := []string{"--type", "T", "--map", fmt.Sprintf("stream=c%d-{No}", i)}
		if len(test.args) > 0 && test.args[0] == "--map" {
			args = append(args, test.args...)
			test.args = nil
		}
		f.ok(t, "", append([]string{"import", writeFile(t, "a", test.first)}, args...)...)
		code, out, errs := f.imported(t, "", append(append(args, test.args...), writeFile(t, "b", test.next))...)
		if code != 0 || !strings.HasPrefix(out, fmt.Sprintf(`{"appended":%d,`, test.appended)) || !strings.Contains(errs, test.says) || test.says == "" && errs != "" {
			t.Errorf("%q: exit %d, %s%s", test.next, code, out, errs)
		}
	}
	args := []string{"--type", "T", "--map", "stream=gone-{No}", "--map", "tag=gone"}
	f.ok(t, "", append([]string{"import", writeFile(t, "a", "No,Who\n7,a\n")}, args...)...)
	f.erase(t, "--tag", "gone")
	if _, _, errs := f.imported(t, "", append(args, writeFile(t, "b", "Who,No\na,7\n"))...); !strings.Contains(errs, "erased events of an earlier import, which can't be compared: 2") {
		t.Errorf("got %s", errs)
	}
}

// These are the events that release 0.4 imported from the files. Their rows are not appended again.
func TestImport_RowsOfRelease04(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for _, test := range []struct {
		file, events string
		args         []string
	}{
		{"No,Who\n7,a\n7,a\n", `{"type":"T","stream":"a-7","id":"60d825bd-8b11-880a-8861-c897d670c9d3","data":{"No":"7","Who":"a"}}
{"type":"T","stream":"a-7","id":"c7f759a1-265a-88e1-9463-0234231ca8bc","data":{"No":"7","Who":"a"}}`,
			[]string{"--map", "stream=a-{No}"}},
		{"Who,No\na,7\n", `{"type":"T","stream":"b-7","id":"60d825bd-8b11-880a-8861-c897d670c9d3","data":{"No":"7","Who":"a"}}`,
			[]string{"--map", "stream=b-{No}"}},
		{"No,Phone\n7,'+49\n", `{"type":"T","stream":"c-7","id":"bb983a5e-a05a-8be7-9158-0eed93e52544","data":{"No":"7","Phone":"'+49"}}`,
			[]string{"--map", "stream=c-{No}"}},
		{"No,Who\n=\"007\",a\n", `{"type":"T","stream":"d-a","id":"=\"007\"","data":{"No":"=\"007\"","Who":"a"}}`,
			[]string{"--map", "stream=d-{Who}", "--map", "id={No}"}},
		{"No,At\n7,2024-10-27 02:30\n", `{"type":"T","stream":"e-7","id":"342a6669-419f-8e5d-bb8e-3ce6d80758b4","data":{"No":"7","At":"2024-10-27T02:30:00+01:00"}}`,
			[]string{"--map", "stream=e-{No}", "--date", "At", "--zone", "Europe/Berlin"}},
	} {
		f.ok(t, test.events, "import")
		args := append([]string{writeFile(t, "a.csv", test.file), "--type", "T"}, test.args...)
		if _, _, errs := f.imported(t, "", append(args, "--dry-run")...); !strings.Contains(errs, ": 0 new, ") || strings.Contains(errs, "rejected") {
			t.Errorf("%q: %s", test.file, errs)
		}
		if code, out, errs := f.imported(t, "", args...); code != 0 || !strings.HasPrefix(out, `{"appended":0,`) {
			t.Errorf("%q: exit %d, %s%s", test.file, code, out, errs)
		}
	}
}

// Cairn's CSV output can be imported again, losing only the spaces around cells.
func TestImport_OwnCSV(t *testing.T) {
	t.Parallel()
	r, letters := rand.New(rand.NewPCG(1, 0)), []rune("''==+-@＝;,\"\t\n a1ä#")
	titles, want := []string{"key", "@at", "text"}, []map[string]string(nil)
	var file bytes.Buffer
	table := cli.NewTable(&file, titles...)
	table.AsCSV()
	for i := range 500 {
		row := map[string]string{"key": fmt.Sprint("k", i)}
		for _, title := range titles[1:] {
			for row[title] == "" {
				text := make([]rune, 1+r.IntN(6))
				for i := range text {
					text[i] = letters[r.IntN(len(letters))]
				}
				row[title] = strings.TrimSpace(string(text))
			}
		}
		table.Row(row["key"], row["@at"], row["text"])
		want = append(want, row)
	}
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	code, printed, errs := newTestNode(t).run(t, "\ufeff"+file.String(), "import", "--print", "--type", "T", "--stream", "s")
	lines := slices.Collect(strings.Lines(printed))
	if code != 0 || len(lines) != len(want) {
		t.Fatalf("exit %d, got %d events, want %d: %s", code, len(lines), len(want), errs)
	}
	for i, row := range want {
		var got struct {
			Data map[string]string `json:"data"`
		}
		if err := json.Unmarshal([]byte(lines[i]), &got); err != nil || !maps.Equal(got.Data, row) {
			t.Fatalf("row %d: got %q, %v, want %q", i+1, got.Data, err, row)
		}
	}
}

// A first line that is not JSON does not affect the other lines.
func TestImport_InvalidFirstLine(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	code, out, errs := f.imported(t, "Here they are\n"+importLines(1, 3), "--continue-on-error")
	if code != 1 || !strings.HasPrefix(out, `{"appended":3,"duplicate":0,"failed":1,`) || !strings.Contains(errs, "line 1: JSON begins in line 2") {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
}

// --date-order also applies to times in JSON objects.
func TestImport_DateOrderOfJSON(t *testing.T) {
	t.Parallel()
	file := writeFile(t, "a.json", `{"at":"03/04/2024"}`)
	code, out, errs := runAt(t, "127.0.0.1:1", "", "import", file, "--print", "--type", "T", "--stream", "s", "--map", "time={at}", "--zone", "UTC", "--date-order", "mdy")
	if code != 0 || !strings.Contains(out, `"time":"2024-03-04T`) {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
}

// --quoted-empty distinguishes an empty string from a missing value. Without the flag, a file that uses both gets a note.
func TestImport_QuotedEmpty(t *testing.T) {
	t.Parallel()
	const both = "id,a,b,n,\r\n\"\",\"x\r\ny\",\"\",\"\",\"\"\r\n2,\"z\",,,\r\n"
	for _, test := range []struct {
		file, flag, first, second string
		noted                     bool
	}{
		{both, "--quoted-empty", `{"a":"x\ny","b":""}`, `{"a":"z"}`, false},
		{both, "--quoted-empty=false", `{"a":"x\ny"}`, `{"a":"z"}`, true},
		{"a,b,n\n\"x\",\"\",\"\"\n\"z\",\"\",\"\"", "--quoted-empty=false", `{"a":"x"}`, `{"a":"z"}`, false},
	} {
		code, out, errs := runAt(t, "127.0.0.1:1", "", "import", writeFile(t, "a.csv", test.file), "--print", "--type", "T", "--stream", "s", "--number", "n", test.flag)
		hasData := strings.Contains(out, `"data":`+test.first) && strings.Contains(out, `"data":`+test.second)
		if code != 0 || !hasData || strings.Contains(errs, "add --quoted-empty") != test.noted {
			t.Errorf("%+v: exit %d, %s%s", test, code, out, errs)
		}
	}
}

// If a table has a column with whole event data, the import warns about it, and the flags that it suggests restore the original
// data.
func TestImport_DataColumn(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := writeFile(t, "a.csv", "stream,type,data\na-1,T,\"{\"\"n\"\":[1]}\"\n")
	const advice = "add --map 'stream={stream}' --map 'type={type}' --map 'data={data}'"
	if code, _, errs := f.imported(t, "", file, "--dry-run"); code != 0 || !strings.Contains(errs, advice) {
		t.Errorf("exit %d, %s, want %s", code, errs, advice)
	}
	code, out, errs := f.imported(t, "", file, "--print", "--map", "stream={stream}", "--map", "type={type}", "--map", "data={data}")
	if code != 0 || !strings.Contains(out, `"data":{"n":[1]}`) || strings.Contains(errs, "warning") {
		t.Errorf("exit %d, %s%s, want the object and no warning", code, out, errs)
	}
}

// Release 0.4 treated the apostrophe as part of the name. A new row for that customer must not silently start another stream.
func TestImport_StreamOfRelease04(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	args := []string{writeFile(t, "a.csv", "Phone,Sum\n'+49,2\n'+49,3\n"), "--type", "T", "--map", "stream=c-{Phone}"}
	f.ok(t, `{"type":"T","stream":"c-'+49","data":{"Sum":"1"}}`, "import")
	if code, _, errs := f.imported(t, "", args...); code != 0 || strings.Count(errs, "earlier releases have put such rows into c-'+49") != 1 {
		t.Errorf("exit %d, %s", code, errs)
	}
}
