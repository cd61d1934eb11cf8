package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func placeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// An export needs the segments, the Raft log for undecided events, and the checkpoint for deletions in a gap.
func TestKeepAside(t *testing.T) {
	const image = "logs/main/gen-000001"
	d := &Dir{fs: vfs.Default, path: t.TempDir()}
	files := []string{image + "/log/1.seg", image + "/DELETIONS", "raft/wal/1.wal"}
	for _, name := range files {
		placeFile(t, d.Path(name), name)
	}

	kept, err := d.KeepAside(d.Path(image))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		if got, err := os.ReadFile(filepath.Join(kept, name)); string(got) != name {
			t.Errorf("the kept %s has %q and %v, want its contents", name, got, err)
		}
	}
}

// Another log may have deleted events that this one still has, so its wiped payloads must not be reused.
func TestSharesHistory(t *testing.T) {
	d := &Dir{fs: vfs.Default, path: t.TempDir()}
	placeFile(t, d.Path(".diverged", "raft", RejoinNote), "log-1")
	segment := d.Path(".diverged/logs/main/gen-000001/log/1.seg")
	for log, want := range map[string]bool{"log-1": true, "log-2": false, "": false} {
		if got := d.SharesHistory(segment, log); got != want {
			t.Errorf("SharesHistory for log %q = %t, want %t", log, got, want)
		}
	}
}

// The data that a rejoin has moved may contain older data that a recovery has kept, which can be the only copy of its events.
func TestDeleteReplaced_KeepsOtherFiles(t *testing.T) {
	path, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	d := &Dir{fs: vfs.Default, path: filepath.Join(path, "data")}
	aside := d.path + DivergedSuffix
	const own, kept = "logs/main/gen-000001/log/1.seg", ".old-1/logs/main/gen-000001/log/1.seg"
	for _, name := range []string{"raft/" + RejoinNote, own, kept} {
		placeFile(t, filepath.Join(aside, name), "log-1")
	}
	if err := d.EndRejoin(); err != nil || !d.IsReplacedBy(aside, "log-1") {
		t.Fatalf("after the rejoin, %s does not count as replaced (%v)", aside, err)
	}

	if err := d.DeleteReplaced(aside); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{own: false, kept: true} {
		if _, err := os.Stat(filepath.Join(aside, name)); (err == nil) != want {
			t.Errorf("%s exists: %t, want %t", name, err == nil, want)
		}
	}
	if d.IsReplacedBy(aside, "log-1") {
		t.Errorf("after the deletion, the rest of %s counts as replaced", aside)
	}
}

// A recovery or restore may come before or after the end of the rejoin, so the caller names the log at the time of the deletion.
func TestIsReplacedBy(t *testing.T) {
	for _, c := range []struct {
		name, file, content, log string
		want                     bool
	}{
		{"the same log", "raft/" + RejoinNote, "log-1", "log-1", true},
		{"a recovered log", "raft/" + RejoinNote, "log-1", "log-2", false},
		{"a lost log ID", "raft/" + RejoinNote, "", "", false},
		{"the mark of release 0.9", "REJOINED", "", "log-1", false},
		{"diverged data", "node.json", "", "log-1", false},
	} {
		path, err := filepath.EvalSymlinks(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		d := &Dir{fs: vfs.Default, path: path}
		aside := d.Path(DivergedSuffix)
		placeFile(t, filepath.Join(aside, c.file), c.content)
		if err := d.EndRejoin(); err != nil {
			t.Fatal(err)
		}
		if got := d.IsReplacedBy(aside, c.log); got != c.want {
			t.Errorf("%s: IsReplacedBy = %t, want %t", c.name, got, c.want)
		}
	}
}
