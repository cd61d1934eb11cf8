package backup

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/testutil/crashfs"
)

// Check names each corrupt file, and reports nothing for an intact backup.
func TestCheck(t *testing.T) {
	mem := crashfs.New() // this file system can be cloned
	n, _ := backedUpNode(t, mem)
	m, err := Read(mem, testDir)
	must(t, err)
	c, err := check(mem, testDir)
	must(t, err)
	total := int64(0)
	for _, s := range m.Segments {
		total += s.Size
	}
	if want := (&Checked{
		Dir: testDir, Log: testLogID, Position: n.last(), Taken: m.Taken, Bytes: total, Findings: []Finding{}, Restorable: n.last(), RestorableTime: c.RestorableTime,
	}); !reflect.DeepEqual(c, want) || c.RestorableTime == "" {
		t.Errorf("got %+v, want %+v", c, want)
	}
	at := func(i int) string { return mem.PathJoin(testDir, logName, m.Segments[i].Name) }
	last := len(m.Segments) - 1
	cut := func(fs vfs.FS, path string) {
		b := readFile(t, fs, path)
		must(t, writeFile(fs, path, b[:len(b)-1]))
	}
	manifest := mem.PathJoin(testDir, manifestName)
	for name, tt := range map[string]struct {
		spoil func(fs vfs.FS)
		files []string // the files that Check must report
	}{
		"a flipped bit":                {func(fs vfs.FS) { flip(t, fs, at(2), 999) }, []string{at(2)}},
		"a flipped bit of the end":     {func(fs vfs.FS) { flip(t, fs, at(last), 999) }, []string{at(last)}},
		"a missing segment":            {func(fs vfs.FS) { must(t, fs.Remove(at(1))) }, []string{at(1)}},
		"a cut segment":                {func(fs vfs.FS) { cut(fs, at(1)) }, []string{at(1)}},
		"a cut end":                    {func(fs vfs.FS) { cut(fs, at(last)) }, []string{at(last)}},
		"three of them":                {func(fs vfs.FS) { flip(t, fs, at(0), 999); must(t, fs.Remove(at(1))); cut(fs, at(last)) }, []string{at(0), at(1), at(last)}},
		"a segment in another's place": {func(fs vfs.FS) { must(t, writeFile(fs, at(1), readFile(t, fs, at(2)))) }, []string{at(1)}},
		"a cut manifest":               {func(fs vfs.FS) { cut(fs, manifest); cut(fs, manifest) }, []string{manifest}},
		"another log in the manifest": {func(fs vfs.FS) {
			s := strings.Replace(string(readFile(t, fs, manifest)), testLogID, otherLog, 1)
			must(t, writeFile(fs, manifest, []byte(s)))
		}, []string{manifest}},
	} {
		t.Run(name, func(t *testing.T) {
			fs := clone(mem)
			tt.spoil(fs)
			c, err := check(fs, testDir)
			must(t, err)
			var files []string
			for _, f := range c.Findings {
				files = append(files, f.File)
			}
			if !reflect.DeepEqual(files, tt.files) {
				t.Errorf("found %+v, want them in %v", c.Findings, tt.files)
			}
			// The suggested remedy, another backup run, repairs the directory.
			if _, err := runBackup(fs, n); err != nil {
				t.Errorf("the backup afterwards: %v", err)
			}
			if _, err := whole(fs, testDir); err != nil {
				t.Error(err)
			}
		})
	}
	wrong := strings.Replace(string(readFile(t, mem, manifest)), m.Segments[0].Hash, m.Segments[1].Hash, 1)
	must(t, writeFile(mem, manifest, []byte(wrong)))
	if c, err := check(mem, testDir); err != nil || len(c.Findings) != 1 || c.Findings[0].File != at(0) {
		t.Errorf("with another hash in the manifest: %+v, %v", c, err)
	}
	must(t, mem.Remove(manifest))
	if _, err := check(mem, testDir); !errors.Is(err, ErrNone) {
		t.Errorf("without a manifest: %v", err)
	}
}
