//go:build unix

package eventlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Cut truncates in place, so it needs no free space. If the file has another hard link, Cut copies it instead.
func TestCut_InPlace(t *testing.T) {
	frames := testScript(1, 10, 5)
	for _, linked := range []bool{false, true} {
		dir := t.TempDir()
		path, link := filepath.Join(dir, SegmentName(1)), filepath.Join(t.TempDir(), "link")
		open := func(through uint64) *Log {
			l, err := Open(Options{FS: vfs.Default, Dir: dir, Through: through})
			if err == nil {
				err = l.Cut()
			}
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		l := open(0)
		if err := l.Create(testID, MaxSegmentSize); err != nil {
			t.Fatal(err)
		}
		appendFrames(t, l, frames)
		closeTest(t, l)
		if linked {
			if err := os.Link(path, link); err != nil {
				t.Fatal(err)
			}
		}
		whole := readFile(t, vfs.Default, path)
		before, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		l = open(frames[4].last())
		checkLog(t, l, allEvents(frames[:5]))
		closeTest(t, l)
		after, err := os.Stat(path)
		if err != nil || after.Size() >= before.Size() || os.SameFile(before, after) == linked {
			t.Errorf("linked: %t; the file had %d bytes and has %d, the same: %t, %v", linked, before.Size(), after.Size(), os.SameFile(before, after), err)
		}
		if linked && !bytes.Equal(readFile(t, vfs.Default, link), whole) {
			t.Error("the other generation's file has changed")
		}
	}
}
