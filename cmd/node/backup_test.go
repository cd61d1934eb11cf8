package main

import (
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cairn/internal/testutil/sample"
)

// patient matches the notice that the CLI prints while it waits for a slow node.
var patient = regexp.MustCompile(`(?m)^cairn: no response yet .*\n`)

// cairn runs a CLI command against the node, in the node's mount namespace.
func (p *process) cairn(args ...string) (out string, ok bool) {
	p.t.Helper()
	binary, err := commandBinary()
	must(p.t, err)
	line := slices.Concat(p.wrap, []string{binary}, args)
	cmd := exec.CommandContext(p.t.Context(), line[0], line[1:]...)
	cmd.Env = append(plainEnvironment(), "CAIRN_NODE="+p.http)
	b, err := cmd.CombinedOutput()
	return patient.ReplaceAllString(string(b), ""), err == nil
}

// backUp backs up into a directory and returns how many events are new there.
func (p *process) backUp(dir string) int {
	p.t.Helper()
	out, ok := p.cairn("backup", dir)
	var done struct {
		New int `json:"new_events"`
	}
	if err := json.Unmarshal([]byte(out), &done); !ok || err != nil {
		p.t.Fatalf("backup: %s", out)
	}
	return done.New
}

// After a disk rollback, different events of the same size reuse backed-up positions. The backup has the only copy of the
// originals, so it must not be overwritten.
func TestBackup_DiskRolledBack(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	p := newCluster(t, 1).nodes[0]
	p.start()
	p.waitReady()
	appendUntil(t, []*process{p}, "s", "first")
	old := p.copyDisk()
	dir := filepath.Join(t.TempDir(), "backup")
	appendUntil(t, []*process{p}, "s", "lost1")
	p.backUp(dir)
	if n := p.backUp(dir); n != 1 { // each backup is recorded as an event
		t.Errorf("%d events are new", n)
	}
	if p.metrics()["cairn_backup_timestamp_seconds"] == 0 {
		t.Error("the node does not know of the backup")
	}
	p.stop()
	must(t, os.RemoveAll(p.dir))
	must(t, os.Rename(old, p.dir))
	p.start()
	p.waitReady()
	for _, id := range []string{"other", "more1"} {
		appendUntil(t, []*process{p}, "s", id)
		if id == "other" {
			p.backUp(filepath.Join(t.TempDir(), "backup")) // records a backup event at the same position
		}
		if out, ok := p.cairn("backup", dir); ok || !strings.Contains(out, "another history") {
			t.Errorf("after %s: it succeeded: %v\n%s", id, ok, out)
		}
	}
	restored := filepath.Join(t.TempDir(), "restored")
	if out, ok := p.cairn("restore", dir, "--data", restored); !ok {
		t.Fatal(out)
	}
	if out, ok := p.cairn("export", "s", "--data", restored); !ok || !strings.Contains(out, "lost1") || strings.Contains(out, "other") {
		t.Errorf("the backup has\n%s", out)
	}
}

// wantPrivate checks that only the owner can access the files in a directory.
func wantPrivate(t *testing.T, dir string) {
	t.Helper()
	files := 0
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %s", path, info.Mode())
		}
		files++
		return err
	}))
	if files < 5 {
		t.Errorf("%d files are in %s", files, dir)
	}
}

// The data directory may be a symlink to an empty or missing directory. The link is preserved, and its target is private.
func TestData_Symlink(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	p := newCluster(t, 1).nodes[0]
	disk := t.TempDir()
	must(t, os.Mkdir(filepath.Join(disk, "empty"), 0o755))
	behind := func(link, name string) {
		t.Helper()
		if to, err := os.Readlink(link); err != nil || filepath.Base(to) != name {
			t.Fatalf("%s is %q, %v", link, to, err)
		}
		wantPrivate(t, filepath.Join(disk, name))
	}
	must(t, os.Symlink(filepath.Join(disk, "made"), p.dir))
	p.start()
	p.waitReady()
	appendUntil(t, []*process{p}, "s", "first")
	dir := filepath.Join(t.TempDir(), "backup")
	p.backUp(dir)
	wantPrivate(t, dir)
	must(t, os.Chmod(filepath.Join(dir, "log"), 0o755)) // the mode that earlier releases used
	p.backUp(dir)
	wantPrivate(t, dir)
	p.stop()
	behind(p.dir, "made")

	must(t, os.Remove(p.dir))
	must(t, os.Symlink(filepath.Join(disk, "empty"), p.dir))
	if out, ok := p.cairn("restore", dir, "--data", p.dir, "--id", p.name); !ok {
		t.Fatal(out)
	}
	behind(p.dir, "empty")
	p.start()
	p.waitReady()
	appendUntil(t, []*process{p}, "s", "second")
	if got := p.ids("s", p.head()); len(got) != 2 {
		t.Errorf("it has %v", got)
	}
}
