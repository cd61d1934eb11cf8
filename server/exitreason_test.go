package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"cairn/cluster/membership"
	"cairn/cluster/storage"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Only errors that a restart cannot fix use the exit code that prevents systemd from restarting the node.
func TestExitCode(t *testing.T) {
	damaged := fmt.Errorf("open: %w", &eventlog.CorruptError{File: "x.seg"})
	for _, tt := range []struct {
		err  error
		ran  bool
		want int
	}{
		{&usageError{errors.New("-expect")}, false, exitForGood},
		{new(node.ArchiveSettingError), false, exitForGood},
		{&fileError{fs.ErrNotExist}, false, exitFailed},
		{membership.ErrRemoved, true, exitForGood},
		{&datadir.VanishedError{Dir: "/d"}, true, exitForGood},
		{damaged, false, exitForGood},
		{damaged, true, exitFailed}, // a restart fetches the segment from a peer
		{errors.Join(damaged, syscall.EIO), false, exitFailed},
		{syscall.EADDRINUSE, false, exitFailed},
		{errors.New("anything else"), true, exitFailed},
	} {
		if got := exitCode(tt.err, tt.ran); got != tt.want {
			t.Errorf("%v, after a start %t: exit code %d, want %d", tt.err, tt.ran, got, tt.want)
		}
	}
}

// If the data directory cannot be renamed, the node moves its contents aside instead. That must work while other goroutines still
// replace files in it.
func TestMoveWithin_FilesAreReplaced(t *testing.T) {
	dir := t.TempDir()
	replace := func(name string) error {
		file := filepath.Join(dir, name)
		return errors.Join(os.WriteFile(file+".tmp", []byte("x"), 0o600), os.Rename(file+".tmp", file))
	}
	for round := range 20 {
		const others = 50 // moving these first gives the temporary file time to be renamed
		for i := range others {
			if err := replace(fmt.Sprint("a", i)); err != nil {
				t.Fatal(err)
			}
		}
		begun, replaced := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(replaced)
			for i := range 50 {
				if _ = replace("met.json"); i == 0 { // may fail if its temporary file is moved away
					close(begun)
				}
			}
		}()
		<-begun
		to := filepath.Join(dir, fmt.Sprint(".", round))
		err := moveWithin(dir, to)
		if <-replaced; err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if moved, err := os.ReadDir(to); err != nil || len(moved) <= others {
			t.Fatalf("round %d: moved %d, %v", round, len(moved), err)
		}
	}
}

func TestExplain(t *testing.T) {
	c := &Config{Options: node.Options{Dir: "/d"}}
	for _, tt := range []struct {
		err  error
		want string
	}{
		{&eventlog.CorruptError{File: "x.seg", Offset: 7, Reason: "crc"}, "cairn repair --data /d --from URL' gets damaged segments from another node"},
		{&snapshot.CorruptError{File: "MANIFEST", Reason: "hash"}, "move the contents of /d into a new subdirectory .old-N"},
		{fmt.Errorf("read Raft's log: %w", storage.ErrCheck), "move the contents of /d into a new subdirectory .old-N"},
		{fmt.Errorf("read: %w", syscall.EIO), "move the contents of /d into a new subdirectory .old-N"},
		{fmt.Errorf("write: %w", syscall.ENOSPC), "disk of /d is full: free some space"},
		{fmt.Errorf("open: %w", fs.ErrPermission), "must own /d"},
		{&fileError{fmt.Errorf("-secret-file: %w", fs.ErrPermission)}, "let the user of this process read it"},
		{eventlog.ErrFormat, "newer version of Cairn; start that version"},
	} {
		err := explain(tt.err, c)
		if !strings.Contains(err.Error(), tt.want) || !errors.Is(err, tt.err) {
			t.Errorf("explain(%v) = %v, want %q in it", tt.err, err, tt.want)
		}
	}
	if plain := errors.New("plain"); explain(plain, c) != plain {
		t.Error("an error without advice")
	}
	if got := oneLine(errors.Join(errors.New("a"), errors.New("b"))); got != "a; b" {
		t.Errorf("oneLine = %q", got)
	}
}

// A linked data directory stays linked, and keeps the old data where erasures find it.
func TestMoveAside_SymbolicLink(t *testing.T) {
	target, link := t.TempDir(), filepath.Join(t.TempDir(), "data")
	if err := errors.Join(os.Symlink(target, link), os.Mkdir(filepath.Join(target, "logs"), 0o700), moveAside(link, datadir.DivergedSuffix)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(link, datadir.DivergedSuffix, "logs")); err != nil {
		t.Error(err)
	}
	if err := moveAside(link, datadir.DivergedSuffix); err == nil || !strings.Contains(err.Error(), ".diverged-N, "+datadir.MoveAside) {
		t.Errorf("the second time: got %v", err)
	}
}

// A damaged node moves its data aside three times. Erasures find every copy, even if they cannot list its parent directory.
func TestMoveAside_ThreeCopies(t *testing.T) {
	for _, linked := range []bool{false, true} {
		data := filepath.Join(t.TempDir(), "data")
		if linked {
			if err := os.Symlink(t.TempDir(), data); err != nil {
				t.Fatal(err)
			}
		}
		disk := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpList && op.Path == filepath.Dir(data) {
				return fs.ErrPermission
			}
			return nil
		}))
		for copies := range 4 {
			d, err := datadir.Open(disk, data, datadir.Options{Build: datadir.BuildRaft})
			if err != nil {
				t.Fatal(err)
			}
			if got := d.MovedAside(); len(got) != copies {
				t.Errorf("linked: %t: got %q, want %d copies", linked, got, copies)
			}
			if err := errors.Join(d.Close(), moveAside(data, datadir.RejoinSuffixes()...)); (err == nil) != (copies < 3) {
				t.Fatalf("linked: %t: with %d copies: got %v", linked, copies, err)
			}
		}
	}
}
