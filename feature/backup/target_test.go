package backup

import (
	"errors"
	"path"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	eventlog "cairn/log"
)

// putForeign creates a file that is not Cairn's in the backup directory. It returns a check that the file is unchanged.
func putForeign(t *testing.T, fs vfs.FS, name string) (check func()) {
	file := path.Join(testDir, name)
	must(t, fs.MkdirAll(path.Dir(file), 0o755))
	must(t, writeFile(fs, file, []byte("mine")))
	return func() {
		t.Helper()
		if got := string(readFile(t, fs, file)); got != "mine" {
			t.Errorf("%s contains %q, want it unchanged", name, got)
		}
	}
}

func TestRun_RefusesTakenNames(t *testing.T) {
	n := newSource(t, testLogID)
	for _, name := range []string{
		"log", "log/a.tmp", "log/.keep", "log/ERASED", "log/" + eventlog.SegmentName(1), "LOCK", "LOCK/a", "BACKUP", "BACKUP/a", "BACKUP.tmp",
		"tree-head", "tree-head/a", "tree-head.tmp", "incoming", "incoming/" + otherLog, "incoming/" + otherLog + "/photo",
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			unchanged := putForeign(t, fs, name)
			if _, err := runBackup(fs, n); !errors.Is(err, ErrForeign) {
				t.Errorf("got %v, want ErrForeign", err)
			}
			unchanged()
			if names, err := fs.List(testDir); err != nil || len(names) != 1 {
				t.Errorf("the directory contains %q (%v), want nothing new", names, err)
			}
		})
	}
}

// A backup shares its directory with other files, and removes only its own temporary files.
func TestRun_SharesDirectory(t *testing.T) {
	fs, n := vfs.NewMem(), newSource(t, testLogID)
	checks := []func(){putForeign(t, fs, "README"), putForeign(t, fs, "lost+found/a"), putForeign(t, fs, "a.tmp")}
	_, err := runBackup(fs, n)
	must(t, err)

	checks = append(checks, putForeign(t, fs, "log/a.tmp"))
	for _, interrupted := range []bool{false, true} {
		for _, own := range []string{eventlog.SegmentName(1), eventlog.ErasedName} {
			must(t, writeFile(fs, testDir+"/log/"+own+".tmp", []byte("half")))
		}
		if interrupted {
			must(t, fs.Rename(testDir+"/BACKUP", testDir+"/BACKUP.tmp"))
			must(t, writeFile(fs, testDir+"/tree-head", []byte("cairn/"+testLogID+"\n")))
		}
		_, err = runBackup(fs, n)
		must(t, err)
		names, err := fs.List(testDir + "/log")
		must(t, err)
		slices.Sort(names)
		if want := []string{eventlog.SegmentName(1), "a.tmp"}; !slices.Equal(names, want) {
			t.Errorf("log/ contains %q, want %q", names, want)
		}
	}
	for _, unchanged := range checks {
		unchanged()
	}
}

// One file of Cairn's shows that a directory is a damaged backup, which the next run repairs.
func TestRun_RecognizesDamagedBackup(t *testing.T) {
	segment := "log/" + eventlog.SegmentName(1)
	for name, damage := range map[string]map[string]string{
		"zeroed tree head":     {"BACKUP": "", "tree-head": "\x00\x00\x00\x00\x00\x00"},
		"bad segment header":   {"BACKUP": "", "tree-head": "cairn/" + testLogID + "\n", segment: "noise"},
		"file of a FUSE mount": {"incoming/" + testLogID + "/.fuse_hidden01": "half"},
	} {
		t.Run(name, func(t *testing.T) {
			fs, n := vfs.NewMem(), newSource(t, testLogID)
			_, err := runBackup(fs, n)
			must(t, err)
			want := readFile(t, fs, path.Join(testDir, segment))
			for name, content := range damage {
				file := path.Join(testDir, name)
				if content == "" {
					must(t, fs.Remove(file))
					continue
				}
				must(t, fs.MkdirAll(path.Dir(file), 0o700))
				must(t, writeFile(fs, file, []byte(content)))
			}
			_, err = runBackup(fs, n)
			must(t, err)
			if got := readFile(t, fs, path.Join(testDir, segment)); !slices.Equal(got, want) {
				t.Errorf("the segment has %d bytes, want the original %d", len(got), len(want))
			}
		})
	}
}
