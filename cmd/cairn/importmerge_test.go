package main

import (
	"path/filepath"
	"strings"
	"testing"
)

// Each table is converted with its own flags, and the results are merged into one history.
func TestImport_SeveralFiles(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	ordered := writeFile(t, "orders.csv", "No,Day\n1,2023-05-01\n2,2023-05-03\n")
	packed := writeFile(t, "lines.csv", "Order;Sku;Pieces;Packed\n1;a;2;03.05.2023\n;b;1;03.05.2023\n2;a;5;04.05.2023\nTotal;;8;\n")
	write := func(args ...string) string {
		return f.ok(t, "", append([]string{"import", "--print", "--zone", "UTC"}, args...)...)
	}
	orders := write(ordered, "--type", "Placed", "--map", "stream=order-{No}", "--map", "time={Day}")
	code, lines, errs := f.run(t, "", "import", "--print", "--zone", "UTC", packed, "--type", "Packed", "--map", "stream=order-{Order}", "--map", "time={Packed}", "--number", "Pieces", "--fill-down", "Order")
	if code != 0 || strings.Count(lines, `"stream":"order-1"`) != 2 || strings.Count(lines, "\n") != 3 || !strings.Contains(errs, "line 5 was left out") {
		t.Fatalf("exit %d, %s%s", code, lines, errs)
	}
	if !strings.Contains(orders, `"time":"2023-05-03T00:00:00.000000000Z"`) || len(f.events()) > 0 {
		t.Errorf("got %s", orders)
	}
	first, second := writeFile(t, "orders.ndjson", orders), writeFile(t, "lines.ndjson", lines)
	data := filepath.Join(t.TempDir(), "data")
	if code, out, errs := f.run(t, "", "import", "--data", data, first, second); code != 0 || !strings.Contains(out, `"events":5,"duplicate":0,"first_time":"2023-05-01T`) {
		t.Fatalf("exit %d, %s%s", code, out, errs)
	}
	again := filepath.Join(t.TempDir(), "data")
	if code, out, errs := f.run(t, "", "import", "--output", "text", "--data", again, first, writeFile(t, "same.ndjson", orders)); code != 0 || !strings.Contains(out, "with 2 events") || !strings.Contains(out, "left out: 2 events with the same id") {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	var history []string
	for _, line := range strings.Split(strings.TrimSpace(f.ok(t, "", "export", "--data", data)), "\n") {
		_, typ, _ := strings.Cut(line, `"type":"`)
		typ, _, _ = strings.Cut(typ, `"`)
		history = append(history, typ)
	}
	if got, want := strings.Join(history, " "), "Placed Placed Packed Packed Packed"; got != want { // on 3 May, the first file comes first
		t.Errorf("got %s, want %s", got, want)
	}

	wrong := writeFile(t, "wrong.ndjson", `{"stream":"a","type":"T","time":"2023-05-01T00:00:00Z"}`+"\n"+`{"stream":"a","type":"T","time":"2200-04-01T00:00:00Z"}`+"\n")
	reused := writeFile(t, "reused.ndjson", `{"stream":"a","type":"T","id":"1","time":"2023-05-01T00:00:00Z"}`+"\n"+`{"stream":"a","type":"U","id":"1","time":"2023-05-02T00:00:00Z"}`+"\n")
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{first, wrong}, "wrong.ndjson line 2: its time 2200-04-01T"},
		{[]string{first, reused}, "reused.ndjson line 2: an earlier, different event in its stream has the same id"},
		{[]string{first, "/does/not/exist"}, "no such file"},
		{[]string{first, second, "--type", "T"}, "each file needs flags of its own"},
		{[]string{first, second, "--dry-run"}, "importing several files requires --data"},
	} {
		code, out, errs := f.run(t, "", append([]string{"import", "--data", filepath.Join(t.TempDir(), "data")}, test.args...)...)
		if code == 0 || !strings.Contains(errs, test.want) {
			t.Errorf("%s: exit %d, %s%s", test.args, code, out, errs)
		}
	}
	if code, _, errs := f.run(t, "", "import", first); code != 1 || !strings.Contains(errs, "the log gives each event the time of its append") {
		t.Errorf("exit %d, %s", code, errs)
	}
}
