package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// After deletions and erasures in compressed segments, this test exercises everything that copies the log: archive, backup,
// catch-up, repair, recovery, checks, and full and point-in-time restores.
func TestCopies_DeletedErasedPacked(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	place, dir := t.TempDir(), filepath.Join(t.TempDir(), "backup")
	c := newCluster(t, 3, append([]string{"-archive", place, "-keep-deleted", "0"}, small...)...)
	c.up()
	first, away := c.nodes[0], c.nodes[2]
	do := func(want string, args ...string) string {
		t.Helper()
		out, ok := first.cairn(args...)
		if !ok || !strings.Contains(out, want) {
			t.Fatalf("cairn %s: %v, want %q\n%s", strings.Join(args, " "), ok, want, out)
		}
		return out
	}
	var talks strings.Builder
	for i := range 900 {
		text := "living"
		if i%9 < 2 { // session-0 will be deleted, session-1 erased
			text = "confidential"
		}
		fmt.Fprintf(&talks, `{"stream":"session-%d","type":"Said","id":"%d","tags":["person:%d"],"data":{"text":"%s %[2]d","more":"%0100d"}}`+"\n", i%9, i, i%9, text, i)
	}
	do("", "import", writeFile(t, talks.String()))
	for _, p := range c.nodes {
		eventually.True(t, p.name+" to pack its segments", func() bool {
			m := p.metrics()
			return m["cairn_log_saved_bytes"] > 0 && m["cairn_log_unpacked_segments"] == 0
		})
	}
	before := first.head()
	first.backUp(dir)
	old := filepath.Join(t.TempDir(), "old")
	must(t, os.CopyFS(old, os.DirFS(dir)))
	away.stop()
	behind := filepath.Join(t.TempDir(), "behind")
	must(t, copyData(behind, away.dir))

	do("", "delete", "session-0", "--yes")
	do("", "erase", "--tag", "person:1", "--reason", "asked", "--yes")
	clean := func(where string) func() bool {
		return func() bool { return !hasText(t, where, "confidential") }
	}
	for _, p := range []*process{first, c.nodes[1]} {
		eventually.True(t, "the data to leave the segments of "+p.name, clean(filepath.Join(p.dir, "logs")))
	}
	eventually.True(t, "the data to leave the archive", clean(place))
	if n := first.backUp(dir); n == 0 || hasText(t, dir, "confidential") {
		t.Errorf("%d events are new in the backup, or it still has the data", n)
	}
	away.start()
	away.waitReady()
	eventually.True(t, "the data to leave the node that was away", clean(filepath.Join(away.dir, "logs")))
	archived(t, place, first.head())

	known := filepath.Join(t.TempDir(), "known.json")
	do(`"sound":true`, "verify", "--known", known)
	for _, from := range []string{dir, place} {
		do("", "check", from)
		do(`"sound":true`, "verify", from, "--known", known)
		for i, c := range []struct {
			at   []string
			says string
			has  int // expected number of events in session-0
		}{{nil, "", 0}, {[]string{"--at-position", fmt.Sprint(before)}, `"deleted_streams":1`, 0}} {
			restored := filepath.Join(t.TempDir(), fmt.Sprint("restored-", i))
			do(c.says, append([]string{"restore", from, "--data", restored}, c.at...)...)
			do("", "check", "--data", restored)
			if out := do("", "export", "--data", restored); strings.Count(out, `"session-0"`) != c.has || strings.Count(out, "living") != 700 || strings.Contains(out, "confidential") {
				t.Errorf("from %s %v: %d events of the deleted stream, want %d, and %d living ones", from, c.at, strings.Count(out, `"session-0"`), c.has, strings.Count(out, "living"))
			}
		}
	}
	// A backup from before the removals still contains the data.
	restored := filepath.Join(t.TempDir(), "restored")
	do("", "restore", old, "--data", restored)
	if out := do("", "export", "--data", restored); strings.Count(out, "confidential") != 200 {
		t.Errorf("an old backup brings %d events back", strings.Count(out, "confidential"))
	}

	// A repair replaces corrupt and missing segments with compressed ones.
	away.stop()
	segments, err := filepath.Glob(filepath.Join(away.dir, "logs", "main", "gen-*", "log", "*.seg"))
	must(t, err)
	out, ok := away.cairn("dump", segments[1])
	if !ok || !strings.Contains(out, `"footer"`) {
		t.Errorf("dump of a packed segment: %v\n%s", ok, tail(out))
	}
	must(t, os.Remove(segments[0]))
	info, err := os.Stat(segments[2])
	must(t, err)
	flip(t, segments[2], info.Size()/2) // the segment may be short, because it is compressed
	do("", "repair", "--data", away.dir, "--from", first.http)
	do("", "check", "--data", away.dir)
	if hasText(t, filepath.Join(away.dir, "logs"), "confidential") {
		t.Error("the repair brings the data back")
	}

	// All other nodes are lost. A data directory from before the deletion is recovered with the archive's later events.
	archived(t, place, first.head())
	last := first.head()
	for _, p := range c.nodes[:2] {
		p.kill()
	}
	must(t, os.RemoveAll(away.dir))
	must(t, os.Rename(behind, away.dir))
	if out, ok := away.cairn("recover", "--data", away.dir, "--yes"); !ok {
		t.Fatal(out)
	}
	do("", "check", "--data", away.dir)
	away.start()
	away.waitReady()
	if has := away.head(); has < last {
		t.Errorf("the recovered node ends at %d, want %d", has, last)
	}
	if a := away.insist("GET", "/v1/streams/session-0/events", ""); a.status != 404 {
		t.Errorf("the deleted stream: %s", a)
	}
	away.mustGet("/v1/streams/session-3/events")
	eventually.True(t, "the data to leave the recovered node", clean(filepath.Join(away.dir, "logs")))
}

// hasText reports whether any file under dir contains text, decompressing segments. It tolerates concurrent file removal.
func hasText(t *testing.T, dir, text string) (found bool) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var b []byte
			b, err = readUnpacked(path)
			found = found || bytes.Contains(b, []byte(text))
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	must(t, err)
	return found
}
