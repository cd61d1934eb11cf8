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
