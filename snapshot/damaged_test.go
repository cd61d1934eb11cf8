package snapshot

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// failingOpen returns a file system on which opening the files with a suffix fails with err.
func failingOpen(fs vfs.FS, suffix string, err error) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, suffix) {
			return err
		}
		return nil
	}))
}

func TestFixPair(t *testing.T) {
	const file, second = "dir/first", "dir/second"
	verify := func(b []byte) error {
		if bytes.HasPrefix(b, []byte("bad")) {
			return &CorruptError{file, "it is bad"}
		}
		return nil
	}
	for _, c := range []struct {
		name          string
		first, second string // the contents; "" for a missing file
		openErr       error  // of the first file
		want          []Fix
	}{
		{name: "both intact", first: "new", second: "new"},
		{name: "an outdated copy", first: "new", second: "old", want: []Fix{{second, []byte("new"), ""}}},
		{name: "a missing copy", first: "new", want: []Fix{{second, []byte("new"), ""}}},
		{name: "a corrupt file", first: "bad", second: "new", want: []Fix{{file, []byte("new"), "it is bad"}}},
		{name: "a missing file", second: "new", want: []Fix{{file, []byte("new"), "it is missing"}}},
		{name: "a bad sector", first: "new", second: "new", openErr: syscall.EIO, want: []Fix{{file, []byte("new"), "the disk cannot read it"}}},
		{name: "no permission", first: "new", second: "old", openErr: syscall.EACCES},
		{name: "both corrupt", first: "bad", second: "bad too"},
	} {
		fs := vfs.NewMem()
		for path, contents := range map[string]string{file: c.first, second: c.second} {
			if contents != "" {
				put(t, fs, path, []byte(contents))
			}
		}
		if got := FixPair(failingOpen(fs, file, c.openErr), file, second, verify); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got the fixes %q, want %q", c.name, got, c.want)
		}
	}
}

func TestFixSnapshots_MissingDirectory(t *testing.T) {
	fs := vfs.NewMem()
	if got := FixSnapshots(fs, testSnaps); got != nil {
		t.Errorf("without Raft's directory: got the fixes %q, want none", got)
	}
	must(t, MakeDir(fs, fs.PathDir(testSnaps), 0o700))
	for _, fix := range FixSnapshots(fs, testSnaps) {
		must(t, fix.Apply(fs))
	}
	if st, err := fs.Stat(testSnaps); err != nil || !st.IsDir() {
		t.Errorf("after the fixes: got %v and error %v, want a directory", st, err)
	}
}

// Startup deletes every image that CURRENT does not name, so a wrong fix would destroy the log.
func TestFixCurrent(t *testing.T) {
	const current = testLogs + "/" + currentName
	remove := func(t *testing.T, fs vfs.FS, path string) { must(t, fs.RemoveAll(path)) }
	addImage := func(t *testing.T, fs vfs.FS) { must(t, MakeDir(fs, testLogs+"/gen-000002", 0o700)) }
	for name, c := range map[string]struct {
		change func(t *testing.T, fs vfs.FS) // besides the loss of CURRENT
		want   string                        // the image; "" for no fix
	}{
		"a snapshot names one of two images": {addImage, "gen-000001"},
		"one image without a snapshot":       {func(t *testing.T, fs vfs.FS) { remove(t, fs, testSnaps+"/7-12-1") }, "gen-000001"},
		"two images without a snapshot": {func(t *testing.T, fs vfs.FS) {
			addImage(t, fs)
			remove(t, fs, testSnaps+"/7-12-1")
		}, ""},
		"the snapshot's image is missing": {func(t *testing.T, fs vfs.FS) {
			addImage(t, fs)
			remove(t, fs, testLogs+"/gen-000001")
		}, ""},
		"the snapshot is damaged": {func(t *testing.T, fs vfs.FS) { flip(t, fs, testSnaps+"/7-12-1/META", 300) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			fs, _ := oldNode(t)
			if got := FixCurrent(fs, testLogs, testSnaps); got != nil {
				t.Errorf("with an intact CURRENT: got the fixes %q, want none", got)
			}
			remove(t, fs, current)
			c.change(t, fs)
			var want []Fix
			if c.want != "" {
				want = []Fix{{current, encodeCurrent(c.want), "it is missing"}}
			}
			if got := FixCurrent(fs, testLogs, testSnaps); !reflect.DeepEqual(got, want) {
				t.Errorf("got the fixes %q, want %q", got, want)
			}
		})
	}
}

// A recovery ignores damaged files. A file that it merely may not read is not damaged.
func TestInspectDamaged_OtherErrors(t *testing.T) {
	fs, _ := oldNode(t)
	for _, name := range []string{currentName, metaName} {
		if _, err := InspectDamaged(failingOpen(fs, name, syscall.EACCES), testLogs, testSnaps); !errors.Is(err, syscall.EACCES) {
			t.Errorf("without permission for %s: got %v, want that error", name, err)
		}
		if _, err := InspectDamaged(failingOpen(fs, name, syscall.EIO), testLogs, testSnaps); err != nil {
			t.Errorf("with a bad sector in %s: got %v, want no error", name, err)
		}
	}
}

func TestStore_VerifyState(t *testing.T) {
	const path = testSnaps + "/7-12-1/state/000006.log"
	for name, damage := range map[string]func(vfs.FS){
		"a flipped bit":  func(fs vfs.FS) { flip(t, fs, path, 3) },
		"a missing file": func(fs vfs.FS) { must(t, fs.Remove(path)) },
	} {
		fs, m := vfs.NewMem(), smallModel(10)
		n := newNode(t, fs, m)
		if _, err := n.store.VerifyState(fs); err != nil {
			t.Errorf("without a snapshot: got %v, want no error", err)
		}
		n.checkpoint(t, m)
		must(t, n.snapshot(m))
		if _, err := n.store.VerifyState(fs); err != nil {
			t.Errorf("with an intact snapshot: got %v, want no error", err)
		}
		damage(fs)
		_, err := n.store.VerifyState(fs)
		wantCorrupt(t, name, err)
	}
}

func wantCorrupt(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.As(err, new(*CorruptError)) {
		t.Errorf("%s: got error %v, want a *CorruptError", what, err)
	}
}
