package eventlog

import (
	"errors"
	"maps"
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// failingDisk can't read a part of one file.
type failingDisk struct {
	vfs.FS
	name     string
	from, to int64
}

func (d failingDisk) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, o...)
	if err == nil && d.PathBase(name) == d.name {
		return failingFile{f, d}, nil
	}
	return f, err
}

type failingFile struct {
	vfs.File
	disk failingDisk
}

func (f failingFile) ReadAt(p []byte, off int64) (int, error) {
	if off+int64(len(p)) > f.disk.from && off < f.disk.to {
		n, _ := f.File.ReadAt(p[:max(0, f.disk.from-off)], off)
		return n, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

// An unreadable sector after the savepoint does not prevent opening the log. One before it is reported as corruption, with its
// location.
func TestRecovery_Unreadable(t *testing.T) {
	frames := testScript(2, 40, 3)
	all := testFiles(t, 1500, frames)
	names := slices.Sorted(maps.Keys(all))
	half := frames[len(frames)/2].last()
	sound, err := Open(Options{FS: placeFiles(t, all), Dir: "log", Through: half, Flush: -1})
	if err != nil {
		t.Fatal(err)
	}
	name, end, err := sound.ActiveAt(half)
	if err != nil {
		t.Fatal(err)
	}
	closeTest(t, sound)
	opened, damaged := 0, 0
	for _, disk := range []failingDisk{
		{name: name, from: end, to: end + 1},
		{name: name, from: end + 100, to: 1 << 20},
		{name: names[len(names)-1], to: 1 << 20},
		{name: name, from: end - 1, to: end},
		{name: names[0], from: 10, to: 11},
	} {
		disk.FS = placeFiles(t, all)
		l, err := Open(Options{FS: disk, Dir: "log", Through: half, Flush: -1})
		if disk.name > name || disk.name == name && disk.from >= end {
			if err != nil {
				t.Errorf("%s from %d: %v", disk.name, disk.from, err)
				continue
			}
			if err := l.Cut(); err != nil || l.Last() != half {
				t.Errorf("%s from %d: cut at %d, %v", disk.name, disk.from, l.Last(), err)
			}
			closeTest(t, l)
			opened++
			continue
		}
		var damage *CorruptError
		if !errors.As(err, &damage) || !errors.Is(err, syscall.EIO) || disk.PathBase(damage.File) != disk.name {
			t.Errorf("%s from %d: %v", disk.name, disk.from, err)
		}
		damaged++
	}
	if opened != 3 || damaged != 2 {
		t.Errorf("%d opened, %d damaged: that proves nothing", opened, damaged)
	}
}
