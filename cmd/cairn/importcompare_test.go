package main

import (
	"fmt"
	"strings"
	"testing"

	"cairn/cmd/cairn/importer"
	"cairn/event"
)

// ownIDs are flags for a table whose rows have ids of their own.
var ownIDs = []string{"--type", "OrderPlaced", "--map", "stream=order-{No}", "--map", "id={No}", "--map", "tag=import:2024", "--number", "Total"}

// A dry run counts duplicate and conflicting rows, whether it scans the streams or looks up each event.
func TestImport_DryRunCounts(t *testing.T) {
	t.Parallel()
	const table = "No,Total\n1,10\n2,20\n3,30\n4,40\n4,41\n5,50\n5,50\n"
	for _, others := range []int{0, 2 * importer.ScanLimit(0)} {
		f := newTestNode(t)
		f.ok(t, "", append([]string{"import", writeFile(t, "a.csv", "No,Total\n1,10\n2,21\n3,30\n")}, ownIDs...)...)
		f.erase(t, "4")
		for i := range others {
			f.append(event.Event{Stream: "order-0", Type: "T", ID: fmt.Sprint(i), Data: []byte("1")})
		}
		before := len(f.events())
		code, out, errs := f.run(t, "", append([]string{"import", "--dry-run", writeFile(t, "b.csv", table)}, ownIDs...)...)
		want := `cairn: line 1: the columns are No | Total, with the separator ","; --separator names another one
cairn: line 6: conflict: stream "order-4" gets another event with this id from line 5
cairn: line 3: conflict: stream "order-2" has another event with this id, at position 3
cairn: 7 events up to line 8: 2 new, 2 in the log already, 1 erased (--erased-anew appends them again), 2 rejected, because another event has the id; nothing was appended
`
		if code != 1 || errs != want || strings.Count(out, "\n") != 7 || len(f.events()) != before {
			t.Errorf("%d others: exit %d, %s%s", others, code, out, errs)
		}
		if asked := len(f.Requests("/ids/")); (asked > 0) != (others > 0) {
			t.Errorf("%d others: asked for %d events", others, asked)
		}
	}
	f := newTestNode(t)
	streams := writeFile(t, "streams.csv", "No,Total\nä,10\nö,10\n") // ä and ö have the same first byte in UTF-8
	if code, _, errs := f.run(t, "", "import", "--dry-run", streams, "--type", "T", "--map", "stream={No}"); code != 0 || !strings.Contains(errs, "2 new") {
		t.Errorf("exit %d, %s", code, errs)
	}
	file := writeFile(t, "c.csv", "No,Total\n1,10\n")
	code, _, errs := runAt(t, "127.0.0.1:1", "", append([]string{"import", "--dry-run", file}, ownIDs...)...)
	if code != 0 || !strings.Contains(errs, "cairn: 1 event up to line 2; nothing was appended. They could not be compared with the log: no node responds") {
		t.Errorf("without a node: exit %d, %s", code, errs)
	}
}

// The log rejects a corrected row, so the user erases the import by its tag, and explicitly imports it again.
func TestImport_ReimportAfterErasure(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	first, second := writeFile(t, "a.csv", "No,Total\n1,10\n2,20\n"), writeFile(t, "b.csv", "No,Total\n1,10\n2,22\n3,30\n")
	for _, step := range []struct {
		file, flag string
		erase      bool
		code       int
		out, says  string
	}{
		{file: first, out: `{"appended":2,"duplicate":0,`},
		{file: first, out: `{"appended":0,"duplicate":2,`},
		{file: second, code: 1, out: `{"appended":0,"duplicate":1,"failed":1`, says: "line 3: conflict"},
		{erase: true, file: second, out: `{"appended":1,"duplicate":2,"erased":2,`, says: "2 lines were not appended, because the data of these events were erased since: 2, 3. --erased-anew"},
		{file: second, flag: "--erased-anew", out: `{"appended":2,"duplicate":1,"failed":0`, says: "undoes erasure"},
		{file: second, flag: "--erased-anew", out: `{"appended":0,"duplicate":3,"failed":0`},
		{file: second, flag: "--dry-run", out: `{`, says: "3 events up to line 4: 0 new, 3 in the log already; nothing"},
		{erase: true, file: second, flag: "--erased-anew", out: `{"appended":3,"duplicate":0,"failed":0`, says: "undoes erasure"},
	} {
		if step.erase {
			f.erase(t, "--tag", "import:2024")
		}
		args := append([]string{step.file}, ownIDs...)
		if step.flag != "" {
			args = append(args, step.flag)
		}
		code, out, errs := f.imported(t, "", args...)
		if code != step.code || !strings.HasPrefix(out, step.out) || !strings.Contains(errs, step.says) || step.says == "" && errs != "" {
			t.Errorf("%+v: exit %d, %s%s", step, code, out, errs)
		}
	}
	var ids []string
	for _, e := range f.events() {
		if !e.Erased && !event.IsSystem(e.Stream) {
			ids = append(ids, e.ID)
		}
	}
	if got := strings.Join(ids, " "); got != "1~3 2~3 3~2" {
		t.Errorf("got events %s", got)
	}
}

// The command suggests a tag before an untagged import, and prints the undo command after a tagged one.
func TestImport_PrintsUndoAdvice(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := writeFile(t, "a.csv", "No,Total\n1,10\n")
	if _, _, errs := f.run(t, "", "import", file, "--dry-run", "--type", "T", "--map", "stream=o-{No}", "--map", "tag=no:{No}"); !strings.Contains(errs, "with a tag for all events, such as --map tag=import:orders") {
		t.Errorf("before: %s", errs)
	}
	args := append([]string{"import", file, "-o", "text"}, ownIDs...)
	for _, want := range []bool{true, false} {
		if out := f.ok(t, "", args...); strings.Contains(out, "cairn erase --tag 'import:2024' --dry-run") != want {
			t.Errorf("after: %s", out)
		}
	}
}

// The same row with another tag is rejected, and is not silently treated as a duplicate of an erased event.
func TestImport_OtherTags(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.append(event.Event{Stream: "order-1", Type: "OrderPlaced", ID: "1", Tags: []string{"import:2023"}, Data: []byte(`{"No":"1","Total":10}`)})
	args := append([]string{writeFile(t, "a.csv", "No,Total\n1,10\n")}, ownIDs...)
	if code, out, errs := f.imported(t, "", args...); code != 1 || !strings.Contains(errs, `has this event with other tags (import:2023), at position 2`) {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	f.erase(t, "2")
	if code, out, errs := f.imported(t, "", args...); code != 1 || !strings.Contains(errs, "was erased, and had another type or other tags: --erased-anew appends this one") {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	if code, out, errs := f.imported(t, "", append(args, "--erased-anew")...); code != 0 || !strings.HasPrefix(out, `{"appended":1,`) {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
}
