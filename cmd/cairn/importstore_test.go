package main

import (
	"path/filepath"
	"strings"
	"testing"
)

// checkMigration imports a dump into a new log, and twice into a running cluster.
func checkMigration(t *testing.T, dump, want string, flags ...string) {
	t.Helper()
	f, data, args := newTestNode(t), filepath.Join(t.TempDir(), "data"), append([]string{"import"}, flags...)
	f.succeeds(t, dump, append(args, "--data", data)...)
	sameEvents(t, applicationEvents(t, f.ok(t, "", "export", "--full", "--data", data)), applicationEvents(t, want), true)
	f.succeeds(t, dump, args...)
	f.succeeds(t, dump, args...)
	sameEvents(t, f.stored(t), applicationEvents(t, want), false)
}

const (
	firstEntry  = `{"eventId":"a","eventType":"Paid","eventNumber":0,"streamId":"order-1","positionStreamId":"order-1","updated":"2024-01-02T10:00:00.1234567Z","data":"{\n  \"a\": 1\n}","metaData":"{\n \"$correlationId\": \"c\"}"}` + "\n"
	secondEntry = `{"eventId":"b","eventType":"Sent","eventNumber":1,"streamId":"order-1","updated":"2024-01-02T10:00:01Z","data":"[1]","metaData":""}` + "\n"
)

func TestImport_KurrentDB(t *testing.T) {
	t.Parallel()
	link := strings.Replace(firstEntry, `"positionStreamId":"order-1"`, `"positionStreamId":"$ce-order"`, 1)
	checkMigration(t, `{"eventType":"$metadata","streamId":"$$order-1"}`+"\n"+firstEntry+secondEntry+link+`{"summary":"$>"}`,
		`{"stream":"order-1","id":"a","type":"Paid","time":"2024-01-02T10:00:00.1234567Z","correlation_id":"c","data":{"a":1},"meta":{"$correlationId":"c","original_time":"2024-01-02T10:00:00.123456700Z"}}
{"stream":"order-1","id":"b","type":"Sent","time":"2024-01-02T10:00:01Z","data":[1],"meta":{"original_time":"2024-01-02T10:00:01.000000000Z"}}`, "--from", "kurrentdb")
}

func TestImport_FileOrderWins(t *testing.T) {
	t.Parallel()
	f, data := newTestNode(t), filepath.Join(t.TempDir(), "data")
	file := writeFile(t, "file.csv", "No,Day,More\n1,2023-05-02,\n2,2023-05-01,\"{\"\"a\"\": 1}\"\n3,2023-05-03,\n")
	_, notes := f.succeeds(t, "", append(strings.Fields("import --type T --stream s --map id={No} --map data={No} --map time={Day} --map meta={More} --zone UTC --data"), data, file)...)
	if strings.Count(notes, "steps back by up to 24h0m0s in 1 line: 3.") != 1 {
		t.Errorf("got notes %q", notes)
	}
	sameEvents(t, applicationEvents(t, f.ok(t, "", "export", "--full", "--data", data)), applicationEvents(t,
		`{"stream":"s","type":"T","id":"1","data":"1","time":"2023-05-02T00:00:00Z"}
{"stream":"s","type":"T","id":"2","data":"2","time":"2023-05-02T00:00:00Z","meta":{"a":1,"original_time":"2023-05-01T00:00:00.000000000Z"}}
{"stream":"s","type":"T","id":"3","data":"3","time":"2023-05-03T00:00:00Z"}`), true)
}

func TestImport_Dumps(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	const table, mysql = "--type T --stream s ", "--type T --stream s --format mysql --columns a,b"
	for _, test := range []struct {
		flags, input string
		ok           bool
		want         string
	}{
		// MariaDB 10.11 wrote the first two inputs with INTO OUTFILE.
		{mysql + ",c,d,e,f,g --number a", "1\ta\\\tb\\\nc\\\\d\\0e\r\t\\N\t\\\\N\t\t x\"y \tend\\\\\n", true, `{"a":1,"b":"a\tb\nc\\d\u0000e\r","d":"\\N","e":"","f":" x\"y ","g":"end\\"}`},
		{mysql + " --separator ,", "1,a\\,b\tc\n", true, `{"a":"1","b":"a,b\tc"}`},
		{mysql, "1\t\"x\"\n", false, "ENCLOSED BY"},
		{mysql, "1\ta\\\nb\n2\n", false, "line 3: it has 1 value for the 2 columns"},
		{mysql, "1\ta\\\n", false, "truncated"},
		{mysql, "1\ta", false, "truncated"},
		{mysql, "1\t\\x41\n", false, "not an escape"},
		{table + "--format postgres --header 1", "a\tb\r\nx\t\\N\r\n", true, `{"a":"x"}`},
		{table + "--format postgres", "x\ty\n", false, "--columns"},
		{table, "a,b\nx,\\N\n", false, "--format postgres"},
		{table, "a\tb\nx\ty\\nz\n", false, "--format postgres"},
		{table + "--format postgres --header 1", "a\n\\x414\\303\\244\\7\n\\.\n\n", true, `"A4ä\u0007"`},
		{table + "--format postgres --header 1", "a\n\\200\n", false, "UTF-8"},
		{table + "--format postgres --header 1", "a\nx\n\\.\n\ny\n", false, "end marker"},
		{mysql, "1\t\\Z\\r\n", true, `"\u001a\r"`},
		{table, "a\tb\nx\tC:\\temp\\new\n", true, `"C:\\temp\\new"`},
		{table, "a\tb\nx\tC:\\\\temp\n", false, "--format postgres"},
		{table, "a\tb\nx\t[\"y\\nz\"]\n", true, `y\\nz`},
		{table + "--format csv", "a\tb\nx\ty\\nz\n", true, `y\\nz`},
		{table + "--format csv", "a\tb\nx\tC:\\new\n", true, `"C:\\new"`},
		{table, "a\tb\nx\tC:\\Users\\new\n", true, `"C:\\Users\\new"`},
		{table + `--empty \N`, "a,b\nx,\\N\n", true, `{"a":"x"}`},
		{table + "--map meta={b}", "a,b\nx,y\n", false, "b is not a JSON object"},
		{"--from kurrentdb", secondEntry + firstEntry, false, "event 0 of stream order-1 follows event 1"},
		{"--from kurrentdb", `{"entries":[` + firstEntry + `]}`, false, "reverse[]"},
		{"--from kurrentdb", strings.Replace(secondEntry, `"data":"[1]",`, "", 1), false, "no JSON data"},
		{"--from kurrentdb --map stream=old-{streamId}", firstEntry, true, `"stream":"old-order-1"`},
		{"--from kurrentdb --to-line 1", firstEntry + `{"streamId":"$$order-1","data":"{\"$tb\":1}"}`, true, "skipped 1 line with deleted"},
		{"--from kurrentdb", firstEntry + `{"streamId":"$$order-1","data":"{\"$tb\":9223372036854776000}"}`, true, `"id":"a"`},
		{"--from kurrentdb", `{"streamId":"$$order-1","data":"{\"$tb\":9223372036854775807}"}` + "\n" + secondEntry, true, `"id":"b"`},
		{"--from marten", martenRow("b", 2, "") + martenRow("a", 1, ""), false, "order by max(seq_id) over"},
		{"--from marten", martenRow("a", 1, `,"tags":"{a,b}"`), false, "to_json"},
		{"--from marten", strings.Replace(martenRow("a", 1, `,"mt_dotnet_type":"Shop.Events.Tombstone"`), `"T"`, `"tombstone"`, 1), true, `"id":"a"`},
		{"--from axon", "", false, "--from must be"},
	} {
		code, out, errs := f.run(t, test.input, strings.Fields("import --print "+test.flags)...)
		if (code == 0) != test.ok || !strings.Contains(out+errs, test.want) {
			t.Errorf("%s of %q: got exit %d, %s%swant %s", test.flags, test.input, code, out, errs, test.want)
		}
	}
}

func TestImport_RecognizesRowsWhoseTimeSteppedBack(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"", "--map id={No}"} {
		f, data := newTestNode(t), filepath.Join(t.TempDir(), "data")
		file := writeFile(t, "file.csv", "No,Day\n1,2023-05-02\n2,2023-05-01\n")
		args := append(strings.Fields("import --type T --map stream=s --zone UTC "+flags), file)
		f.succeeds(t, "", append(args, "--map", "time={Day}", "--data", data)...)
		f.succeeds(t, f.ok(t, "", "export", "--data", data), "import")
		f.succeeds(t, "", append(args, "--dry-run")...)
		f.succeeds(t, "", args...)
		if got := len(f.stored(t)); got != 2 {
			t.Errorf("flags %q: got %d events, want 2", flags, got)
		}
	}
}
