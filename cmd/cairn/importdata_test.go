package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// With --data, an import creates a new log in which the events keep their times.
func TestImport_Data(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := writeFile(t, "orders.csv", orders)
	args := append([]string{"import", file, "--map", "time={Date}"}, placed...)
	data := filepath.Join(t.TempDir(), "data")
	code, out, errs := f.run(t, "", append(args, "--zone", "Europe/Berlin", "--data", data, "--id", "n1")...)
	if code != 0 || !strings.Contains(out, `"node":"n1"`) || !strings.Contains(out, `"events":3,"duplicate":0,"first_time":"2023-11-02T23:00:00.000000000Z"`) || strings.Count(errs, "was left out") != 1 {
		t.Fatalf("exit %d, %s%s", code, out, errs)
	}
	exported := f.ok(t, "", "export", "--data", data)
	if shown, want := strings.Count(exported, "\n"), 3; shown != want || !strings.Contains(exported, `"stream":"order-1001"`) {
		t.Errorf("got %s", exported)
	}
	if code, out, errs := f.run(t, "", "check", "--data", data); code != 0 {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	if code, _, errs := f.run(t, "", append(args, "--zone", "UTC", "--data", data)...); code != 1 || !strings.Contains(errs, "a new log needs an empty directory") {
		t.Errorf("exit %d, %s", code, errs)
	}
}

// Importing the output of 'cairn read' preserves the event times.
func TestImport_DataOfALog(t *testing.T) {
	t.Parallel()
	f := account(t)
	data := filepath.Join(t.TempDir(), "data")
	read := f.ok(t, "", "read", "--all", "-o", "json")
	if code, out, errs := f.run(t, read, "import", "--data", data); code != 0 || !strings.Contains(out, `"events":3,`) {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
}

// Schemas are imported with a log's events, and invalid data is rejected as in a running cluster.
func TestImport_DataWithSchemas(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "", "append", "paid-1", "--type", "Paid", "--data", `{"sum":1}`)
	f.ok(t, `{"schema":{"type":"object","required":["amount"]}}`, "schema", "put", "Paid", "1", "-f", "-")
	f.ok(t, "", "append", "paid-1", "--type", "Paid", "--data", `{"amount":1}`)
	f.ok(t, `{"schema":{"type":"object","required":["cents"]},"upcast":"{'cents': data.amount * 100}","examples":[{"old":{"amount":2},"new":{"cents":200}}]}`,
		"schema", "put", "Paid", "2", "-f", "-")
	f.ok(t, "", "append", "paid-1", "--type", "Paid", "--data", `{"cents":100}`)
	read := f.ok(t, "", "read", "--all", "--raw", "-o", "json")
	data := filepath.Join(t.TempDir(), "data")
	if code, out, errs := f.run(t, read, "import", "--data", data); code != 0 || !strings.Contains(out, `"events":3,`) {
		t.Fatalf("exit %d, %s%s", code, out, errs)
	}
	if got, want := f.ok(t, "", "export", "--data", data), f.ok(t, "", "export"); withoutOrigin(got) != withoutOrigin(want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	for what, test := range map[string]struct{ old, new, want string }{
		"forbidden": {`{"cents":100}`, `{"euros":1}`, "schema 2 of type Paid forbids its data: "},
		"unknown":   {`"schema":2`, `"schema":3`, "it has schema 3 of type Paid, which is not registered before it: 'cairn read --all --raw -o json'"},
	} {
		wrong := strings.Replace(read, test.old, test.new, 1)
		if code, _, errs := f.run(t, wrong, "import", "--data", filepath.Join(t.TempDir(), "data")); code != 1 || !strings.Contains(errs, test.want) {
			t.Errorf("%s: exit %d, %s", what, code, errs)
		}
	}
}

func withoutOrigin(export string) string {
	return regexp.MustCompile(`,"origin":"[^"]*"`).ReplaceAllString(export, "")
}

// Invalid times are reported before the data directory is created.
func TestImport_DataTimes(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	next := time.Now().AddDate(1, 0, 0).Format("2006-01-02")
	file := writeFile(t, "file.csv", "No,Day\n1,2023-05-02\n2,1969-05-01\n3,"+next+"\n4,2023-05-03\n")
	data := filepath.Join(t.TempDir(), "data")
	for _, more := range [][]string{nil, {"--dry-run", "--data", data}} {
		args := append([]string{"import", file, "--type", "T", "--map", "stream=s-{No}", "--map", "time={Day}", "--zone", "UTC", "--data", data}, more...)
		code, out, errs := f.run(t, "", args...)
		if code != 1 || !strings.Contains(errs, "line 3: its time 1969-05-01T00:00:00.000000000Z is before 1970") {
			t.Errorf("exit %d, %s%s", code, out, errs)
		}
		if more == nil && (!strings.Contains(errs, "line 4: its time "+next+"T00:00:00.000000000Z is in the future") || strings.Contains(errs, "line 5")) {
			t.Errorf("got %s", errs)
		}
		if _, err := os.Stat(data); err == nil {
			t.Error("there is a data directory")
		}
	}
	if code, _, errs := f.run(t, `{"stream":"a","type":"T"}`, "import", "--data", data); code != 1 || !strings.Contains(errs, "line 1: it has no time") {
		t.Errorf("exit %d, %s", code, errs)
	}
	if left, err := os.ReadDir(data); err == nil && len(left) > 0 {
		t.Errorf("%s is left", left[0].Name())
	}
}

func TestImport_DataNamesSyntaxError(t *testing.T) {
	t.Parallel()
	const line = `{"stream":"a","type":"T","time":"2024-01-31T09:30:00Z","data":{"n":NaN}}` + "\n"
	code, _, errs := newTestNode(t).run(t, line, "import", "--data", filepath.Join(t.TempDir(), "data"))
	if code != 1 || !strings.Contains(errs, "line 1: it is not valid JSON: invalid character 'N'") {
		t.Errorf("got exit %d, %s, want the syntax error", code, errs)
	}
}
