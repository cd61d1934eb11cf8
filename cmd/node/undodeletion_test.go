package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/sample"
)

// The documented procedure restores an accidentally deleted stream.
func TestUndoDeletion(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	place, work := t.TempDir(), t.TempDir()
	c := newCluster(t, 1, "-archive", place)
	c.up()
	p := c.nodes[0]
	types := func(args ...string) string {
		t.Helper()
		out, ok := p.cairn(args...)
		if !ok {
			t.Fatalf("%q: %s", args, out)
		}
		return out
	}
	types("append", "session-7", "--type", "Said", "--id", "hello", "--data", `"hello"`)
	types("append", "session-7", "--type", "TakenBack", "--compensates", "hello", "--data", `"sorry"`)
	moment := time.Now().UTC().Format(time.RFC3339Nano)
	types("delete", "session-7", "--yes")
	p.stop() // a graceful stop uploads all events to the archive
	p.start()
	p.waitReady()

	o := newOperator(t, "deletion.md", "Undo a deletion", "/backup/archive", place, "./before", filepath.Join(work, "before"),
		"session-7.ndjson", filepath.Join(work, "session-7.ndjson"), "2026-05-04T12:00:00Z", moment)
	o.does(p, o.next("cairn restore"), "", "of the new log")
	o.does(p, o.next("cairn export"), "", "")
	if screen, ok := o.run(p, o.next("cairn import"), ""); !ok || !strings.Contains(screen, "2 new, 0 in the log already; nothing") {
		t.Errorf("the dry run: %s", screen)
	}
	line := o.next("cairn import")
	o.does(p, line, "", "2 appended, 0 existed already")
	o.does(p, line, "", "0 appended, 2 existed already")
	exported, err := os.ReadFile(filepath.Join(work, "session-7.ndjson"))
	if err != nil {
		t.Fatal(err)
	}
	originals := regexp.MustCompile(`"origin":"(\d+)@`).FindAllStringSubmatch(string(exported), -1)
	if len(originals) != 2 {
		t.Fatalf("the export has the origins %q, want two", originals)
	}
	for range 2 { // the dry run, and the erasure
		o.does(p, strings.Replace(o.next("cairn erase"), "5 6", originals[0][1]+" "+originals[1][1], 1), "", "2 events")
	}
	o.done()
	if out := types("read", "session-7"); strings.Count(out, "\n") != 2 || !strings.Contains(out, `"data":"hello"`) || !strings.Contains(out, `"data":"sorry"`) {
		t.Errorf("the stream has %s", out)
	}
}
