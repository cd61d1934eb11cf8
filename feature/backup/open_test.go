package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/archive"
	"cairn/internal/testutil/sample"
)

// archived archives a node. It returns the directory and a function that uploads later events.
func archived(t *testing.T, n *source) (dir string, upload func()) {
	t.Helper()
	dir = t.TempDir()
	a := &archive.Archiver{
		Log: n.machine, Store: archive.NewFolder(nil, dir), Logger: slog.New(slog.DiscardHandler),
		Sync: func(context.Context) error { return nil },
	}
	upload = func() {
		t.Helper()
		_, err := a.Upload(t.Context())
		must(t, err)
	}
	upload()
	return dir, upload
}

func openAndCheck(t *testing.T, place string) *Checked {
	t.Helper()
	fs, dir, err := Open(t.Context(), place)
	must(t, err)
	c, err := check(fs, dir)
	must(t, err)
	return c
}

// An archive can be checked and restored like a backup, from its root, from the log's directory, or from a copy of that
// directory.
func TestOpen_Archive(t *testing.T) {
	n := newSource(t, testLogID)
	place, upload := archived(t, n)
	for i := range 20 {
		n.fill(t, 1+5*i, 6+5*i)
		upload()
	}
	copied := filepath.Join(t.TempDir(), testLogID)
	must(t, os.CopyFS(copied, os.DirFS(filepath.Join(place, testLogID))))
	for _, place := range []string{place, filepath.Join(place, testLogID), copied} {
		if c := openAndCheck(t, place); len(c.Findings) > 0 || c.Position != n.last() || c.Log != testLogID || !strings.HasPrefix(c.Taken, "2026-01-01T00:01:40") {
			t.Errorf("%s: %+v", place, c)
		}
		files, dir, err := Open(t.Context(), place)
		must(t, err)
		fs := vfs.NewMem()
		r, err := restoreTo(fs, testData, RestoreOptions{FromFS: files, From: dir})
		must(t, err)
		if r.Position != n.last() || r.Left > 0 {
			t.Errorf("restored %+v", r)
		}
		must(t, checkDir(fs, testData))
		if _, err := restoreTo(fs, "/srv/earlier", RestoreOptions{FromFS: files, From: dir, Position: 100}); err != nil {
			t.Error(err)
		}
	}
}

// A renamed copy of a log's directory is still recognized as an archive.
func TestOpen_RenamedCopy(t *testing.T) {
	n := newSource(t, testLogID)
	n.fill(t, 1, 50)
	place, _ := archived(t, n)
	copied := filepath.Join(t.TempDir(), "orders")
	must(t, os.CopyFS(copied, os.DirFS(filepath.Join(place, testLogID))))
	if c := openAndCheck(t, copied); len(c.Findings) > 0 || c.Position != n.last() {
		t.Errorf("%+v", c)
	}
	if _, err := Run(t.Context(), Options{FS: vfs.Default, Dir: copied, Nodes: []Node{n}, Now: testNow}); !errors.Is(err, errArchive) {
		t.Errorf("a backup into it: %v", err)
	}
}

// An archive's newest events can be restored even if its manifest file BACKUP is missing.
func TestOpen_ArchiveWithoutMark(t *testing.T) {
	n := newSource(t, testLogID)
	n.fill(t, 1, 100)
	place, upload := archived(t, n)
	n.fill(t, 100, 102)
	upload()
	mark := filepath.Join(place, testLogID, manifestName)
	for _, harm := range []func() error{func() error { return os.WriteFile(mark, nil, 0o600) }, func() error { return os.Remove(mark) }} {
		must(t, harm())
		for _, from := range []string{place, filepath.Dir(mark)} {
			if c := openAndCheck(t, from); len(c.Findings) > 0 || c.Position != n.last() {
				t.Errorf("%s: %+v, want position %d", from, c, n.last())
			}
		}
	}
}

// A check detects each missing or corrupt file, and a restore can stop before it.
func TestOpen_DamagedArchive(t *testing.T) {
	sample.Long(t)
	n := newSource(t, testLogID)
	n.fill(t, 1, 100)
	place, upload := archived(t, n)
	n.fill(t, 100, 102)
	upload()
	files := 0
	must(t, filepath.WalkDir(place, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == manifestName {
			return err
		}
		files++
		whole, err := os.ReadFile(path)
		must(t, err)
		half := append([]byte{}, whole...)
		half[len(half)/2] ^= 1
		for what, damage := range map[string]func() error{
			"lost":    func() error { return os.Remove(path) },
			"damaged": func() error { return os.WriteFile(path, half, 0o600) },
			"cut":     func() error { return os.WriteFile(path, whole[:len(whole)-5], 0o600) },
			"empty":   func() error { return os.WriteFile(path, nil, 0o600) },
		} {
			must(t, damage())
			c := openAndCheck(t, place)
			if len(c.Findings) == 0 && c.Position == n.last() {
				t.Errorf("%s is %s, and nothing is found", d.Name(), what)
			}
			for _, f := range c.Findings {
				if _, err := os.Stat(f.File); err != nil && what != "lost" {
					t.Errorf("%s is %s, but the finding names %s", d.Name(), what, f.File)
				}
			}
			if files%6 != 1 && !strings.Contains(path, "recent") { // restores are slow, so test only some files
				must(t, os.WriteFile(path, whole, 0o600))
				continue
			}
			archived, dir, err := Open(t.Context(), place)
			must(t, err)
			_, err = restoreTo(vfs.NewMem(), testData, RestoreOptions{FromFS: archived, From: dir})
			if until := regexp.MustCompile(`--at-position (\d+)`).FindStringSubmatch(fmt.Sprint(err)); until != nil {
				position, perr := strconv.ParseUint(until[1], 10, 64)
				must(t, perr)
				_, err = restoreTo(vfs.NewMem(), testData, RestoreOptions{FromFS: archived, From: dir, Position: position})
			}
			if first := strings.Contains(d.Name(), "00000000000000000001"); err != nil && !first {
				t.Errorf("%s is %s, and nothing can be restored: %v", d.Name(), what, err)
			}
			must(t, os.WriteFile(path, whole, 0o600))
		}
		return nil
	}))
	if c := openAndCheck(t, place); len(c.Findings) > 0 || files < 5 {
		t.Errorf("%d files, %+v", files, c)
	}
}

func TestOpen_SeveralLogs(t *testing.T) {
	place := t.TempDir()
	if _, dir, err := Open(t.Context(), place); err != nil || dir != place {
		t.Errorf("an empty directory: %s, %v", dir, err)
	}
	for _, log := range []string{testLogID, otherLog} {
		n := newSource(t, log)
		a := &archive.Archiver{Log: n.machine, Store: archive.NewFolder(nil, place), Logger: slog.New(slog.DiscardHandler)}
		_, err := a.Upload(t.Context())
		must(t, err)
	}
	if _, _, err := Open(t.Context(), place); err == nil || !strings.Contains(err.Error(), place+"/"+otherLog) {
		t.Errorf("got %v", err)
	}
	if c := openAndCheck(t, place+"/"+otherLog); c.Log != otherLog {
		t.Errorf("%+v", c)
	}
}

// After a restore or recovery, the archive has two logs, and Open selects the newer one. If the older one has later events, the
// error lists both logs with their times so that the operator can choose.
func TestOpen_NewestLog(t *testing.T) {
	n := newSource(t, testLogID)
	place, upload := archived(t, n)
	files, dir, err := Open(t.Context(), place)
	must(t, err)
	fs := vfs.NewMem()
	r, err := restoreTo(fs, testData, RestoreOptions{FromFS: files, From: dir})
	must(t, err)
	next, err := openData(fs, testData)
	must(t, err)
	next.apply(t, testNow(), order(1000))
	a := &archive.Archiver{Log: next.machine, Store: archive.NewFolder(nil, place), Logger: slog.New(slog.DiscardHandler)}
	_, err = a.Upload(t.Context())
	must(t, err)
	must(t, next.close())
	mark := filepath.Join(place, r.Log, "BACKUP")
	for _, text := range []string{string(readFile(t, vfs.Default, mark)), `{"format":3,"log":"` + r.Log + `"}`} { // earlier releases omitted the list of earlier logs
		must(t, os.WriteFile(mark, []byte(text), 0o600))
		if c := openAndCheck(t, place); c.Log != r.Log {
			t.Errorf("of %s and %s it takes %s, with %s", testLogID, r.Log, c.Log, text)
		}
	}
	n.apply(t, testNow().Add(time.Hour), order(1001))
	upload()
	_, _, err = Open(t.Context(), place)
	several, ok := errors.AsType[*archive.SeveralError](err)
	if !ok || len(several.Logs) != 2 || !strings.Contains(err.Error(), place+"/"+testLogID+" (up to position "+fmt.Sprint(n.last())+", from 2026-06-07T09:09:10") {
		t.Errorf("got %v", err)
	}
}

// All nodes are lost after creating the archive directory but before uploading an event.
func TestOpen_NoEventsYet(t *testing.T) {
	dir, _ := archived(t, newSource(t, testLogID))
	for _, sub := range []string{"log", "recent"} {
		must(t, os.RemoveAll(filepath.Join(dir, testLogID, sub)))
	}
	if _, _, err := Open(t.Context(), dir); !errors.Is(err, ErrNone) || !strings.Contains(err.Error(), testLogID) {
		t.Errorf("got %v", err)
	}
}
