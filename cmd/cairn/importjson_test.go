package main

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cairn/event"
)

// A JSON error is reported with its line and cause. Later objects are read if their start can be found.
func TestImport_JSONErrors(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	const wrapped = "line 1: the fields of --map are not in this object, but in the objects inside of it: unpack them first, as with jq -c "
	for i, test := range []struct {
		file, mapping string
		appended      int
		says          string
	}{
		{"{\"n\":1}\n{\"n\":2,\"n\":3}\n{\"n\":4}", "tag=a", 2, `line 2: an object has the name "n" twice`},
		{"[{\"n\":1},\n{\"m\":{\"x\":2,\n\"x\":3}},\n{\"n\":4}]", "tag=a", 2, `line 2: an object has the name "x" twice`},
		{"[{\"type\":\"T\"},\n{\"type\":\"T\",\"type\":\"U\"},\n{\"type\":\"T\",\"data\":{\"a\":1,\"a\":2}},\n{\"type\":\"T\"}]", "", 2, `line 2: `},
		{"{\"n\":1}\n{\"n\":NaN}", "tag=a", 1, `line 2: it is not valid JSON: invalid character 'N' at start of value`},
		{"{\"n\":1}\n{\"n\":\n{\"n\":2}", "tag=a", 2, `line 2: it is not valid JSON: it ends before`},
		{"{\"n\":1}\n{\"n\":2}{\"n\":3}", "tag=a", 1, `line 2: unexpected text after the JSON object`},
		{"[{\"n\":1},\n\n{\"n\":2,\n# why\n\"m\":NaN}]", "tag=a", 1, `line 3: it is not valid JSON: invalid character 'N' at start of value, in line 5`},
		{"[{\"n\":1},\n{\"n\":2,\n", "tag=a", 1, `line 2: it is not valid JSON: it ends before`},
		{`{"17":{"n":1},"18":{"n":2}}`, "id={n}", 0, wrapped + `'.[]'`},
		{`{"count":2,"items":[{"n":1},{"n":2}]}`, "data.n={n}", 0, wrapped + `'."items"[]'`},
		{`{"customer":{"n":1}}`, "id={n}", 0, `line 1: n is empty here`},
		{`{"n":1,"items":[{"n":1,"m":2}]}`, "id={n}-{m}", 0, `line 1: m is empty here`},
	} {
		args := []string{writeFile(t, "a.json", test.file), "--stream", fmt.Sprint("s-", i), "--continue-on-error"}
		if test.mapping != "" {
			args = append(args, "--type", "T", "--map", test.mapping)
		}
		code, out, errs := f.imported(t, "", args...)
		if code != 1 || !strings.HasPrefix(out, fmt.Sprintf(`{"appended":%d,`, test.appended)) || !strings.HasPrefix(errs, "cairn: "+test.says) {
			t.Errorf("%q: exit %d, %s%s, want %d events and %s", test.file, code, out, errs, test.appended, test.says)
		}
	}
}

// A user who corrects a line and follows the advice gets each row once, even though the rows have no ids.
func TestImport_CorrectedLine(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	const rows = "who,n\na,1\na,1\nb,%s\nc,4\n"
	args := []string{"--type", "T", "--stream", "s", "--number", "n"}
	_, _, errs := f.imported(t, fmt.Sprintf(rows, "x"), args...)
	if !strings.HasSuffix(errs, "would duplicate 2 events without an id. Correct the line, and continue with --from-line 4\n") {
		t.Errorf("got %s", errs)
	}
	if _, _, errs := f.imported(t, fmt.Sprintf(rows, "3"), append(args, "--dry-run")...); !strings.Contains(errs, "warning: 4 events have no id") {
		t.Errorf("dry run: %s", errs)
	}
	if code, _, errs := f.imported(t, fmt.Sprintf(rows, "3"), append(args, "--from-line", "4")...); code != 0 || errs != "" || len(f.events()) != 4 {
		t.Errorf("exit %d, %d events, %s", code, len(f.events()), errs)
	}

	// In these cases, no --from-line value would be correct.
	f.append(takenSix)
	const good = `{"stream":"s","type":"T"}`
	for _, test := range []struct{ file, flag, says string }{
		{"[" + good + ",{\n\"type\":x}]", "--continue-on-error=false", "Check the newest events"},
		{good + "\n" + importLines(6, 6) + good, "--window=8", "Check the newest events"},
		{good + "\nx\n" + good, "--continue-on-error", "Import only what has failed"},
	} {
		if _, _, errs := f.imported(t, test.file, test.flag); !strings.Contains(errs, "without an id. "+test.says) {
			t.Errorf("%q: got %s", test.file, errs)
		}
	}
}

// trickyJSON returns a value that a careless reader or writer would change.
func trickyJSON(r *rand.Rand, depth int) string {
	plain := []string{
		`null`, `true`, `-0`, `1.50`, `1E+400`, `12345678901234567890123`, `0.1000000000000000000001`, `""`, `" a "`, `"007"`, `"\u0000\n\""`,
		`"\u00e4\/"`, `"\ud83d\ude00"`, "\"😀\u2028\ufeff<&>\"", `"'=1"`, `"# a"`, `"{\"a\":1}"`, `{}`, `[]`,
	}
	switch kind := r.IntN(3); {
	case depth == 0 || kind == 0:
		return plain[r.IntN(len(plain))]
	case kind == 1:
		return "[" + trickyJSON(r, depth-1) + "," + trickyJSON(r, depth-1) + "]"
	}
	return trickyObject(r, depth-1)
}

// trickyObject returns an object whose field names collide with those of the event file format.
func trickyObject(r *rand.Rand, depth int) string {
	names := []string{"time", "position", "origin", "events", "data", "erased", "", "a.b"}
	var members []string
	for _, i := range r.Perm(len(names))[:1+r.IntN(3)] {
		members = append(members, fmt.Sprintf("%q:%s", names[i], trickyJSON(r, depth)))
	}
	return "{" + strings.Join(members, ",") + "}"
}

// trickyEvent returns the nth event of a test log whose data is hard to round-trip.
func trickyEvent(r *rand.Rand, n int) event.Event {
	oneOf := func(all ...string) string { return all[r.IntN(len(all))] }
	e := event.Event{
		Stream: oneOf("a-1", "a-007", "größe-😀"), Type: oneOf("T", "shop.Paid"), ID: fmt.Sprint(oneOf("", "0", "ä/"), n), IDChosen: true,
		CorrelationID: oneOf("", "time"), CausationID: oneOf("", "1e5"), Tags: []string{"a:1", "b:ä"}[:r.IntN(3)], Data: []byte(trickyJSON(r, 3)),
	}
	if r.IntN(3) == 0 {
		e.Meta = []byte(trickyObject(r, 1))
	}
	if r.IntN(4) == 0 {
		e.ContentType, e.Data = oneOf("text/plain", "image/png"), []byte(oneOf("", "{}", "a\r\n", "\x00\xff"))
	}
	return e
}

// Each of Cairn's JSON outputs imports into another log as identical events, without duplicates.
func TestImport_OwnJSON(t *testing.T) {
	t.Parallel()
	content := func(f *testNode) []event.Event {
		all := slices.Clone(f.events())
		for i := range all {
			all[i].Time = 0
		}
		return all
	}
	system := regexp.MustCompile(`.*"stream":"\$.*\n`) // only a new log accepts a file with system events
	for seed := range uint64(2) {
		r, from := rand.New(rand.NewPCG(seed, 0)), newTestNode(t)
		for n := range 40 {
			from.append(trickyEvent(r, n))
		}
		want, exported := content(from), from.ok(t, "", "export")
		for form, file := range map[string]string{
			"export": exported,
			"read":   system.ReplaceAllString(from.ok(t, "", "read", "--all"), ""),
			"print":  from.ok(t, exported, "import", "--print"),
			"array":  "[\n" + strings.ReplaceAll(strings.TrimSpace(exported), "\n", ",\r\n") + "]",
		} {
			to := newTestNode(t)
			to.ok(t, file, "import")
			to.ok(t, file, "import")
			got := content(to)
			if len(got) != len(want) {
				t.Fatalf("seed %d, %s: got %d events, want %d", seed, form, len(got), len(want))
			}
			for i := range want {
				if !reflect.DeepEqual(got[i], want[i]) {
					t.Fatalf("seed %d, %s: got %+v with %s, want %+v with %s", seed, form, got[i], got[i].Data, want[i], want[i].Data)
				}
			}
		}
	}
}
