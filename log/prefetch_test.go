package eventlog

import (
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// askedFS records prefetch hints, and counts the reads that no hint covered.
type askedFS struct {
	vfs.FS
	mu       sync.Mutex
	asked    map[askedAt]int64 // length of each hint, in bytes
	surprise int
}

type askedAt struct {
	name string
	off  int64
}

type askedFile struct {
	vfs.File
	name string
	fs   *askedFS
}

func (fs *askedFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, o...)
	return &askedFile{f, name, fs}, err
}

func (f *askedFile) Prefetch(off, size int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.fs.asked[askedAt{f.name, off}] = size
	return nil
}

func (f *askedFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	if off > 0 && f.fs.asked[askedAt{f.name, off}] < int64(len(p)) { // excludes the header, which is read to detect compression
		f.fs.surprise++
	}
	f.fs.mu.Unlock()
	return f.File.ReadAt(p, off)
}

// Prefetch issues a hint before every read, both for the offset table entry and for the record.
func TestPoints_Prefetch(t *testing.T) {
	frames := testScript(5, 400, 3)
	mem := vfs.NewMem()
	l := createTest(t, mem, MinSegmentSize, frames)
	last := l.Last()
	if err := l.Sync(last); err != nil {
		t.Fatal(err)
	}
	closeTest(t, l)

	fs := &askedFS{FS: mem, asked: make(map[askedAt]int64)}
	l = openTest(t, fs, last)
	defer closeTest(t, l)
	if n := l.Stats().Segments; n < 10 {
		t.Fatalf("only %d segments", n)
	}
	var positions []uint64
	for p := uint64(1); p <= last; p += 5 {
		positions = append(positions, p)
	}
	fs.surprise = 0
	points := Points{Log: l}
	points.Prefetch(append(positions, 0, last+1)) // positions outside the log are ignored
	points.readers.Wait()
	for _, p := range positions {
		if e, err := points.Read(p); err != nil || e.Position != p {
			t.Fatalf("position %d: %d, %v", p, e.Position, err)
		}
	}
	if fs.surprise > 0 {
		t.Errorf("%d reads that nobody had asked for, of %d events", fs.surprise, len(positions))
	}
	if _, err := points.Read(2); err != nil || fs.surprise == 0 {
		t.Errorf("a read that nobody had asked for went unnoticed: %v", err)
	}
}

// Prefetched reads match Log.Read in either direction, when events are skipped, and when an event is too large to prefetch.
func TestPoints_ReadAhead(t *testing.T) {
	frames := testScript(6, 100, 3)
	for i := range frames[50].events {
		frames[50].events[i].Data = fmt.Appendf(nil, `"%0*d"`, prefetchMost, i)
	}
	l := createTest(t, vfs.NewMem(), MinSegmentSize, frames)
	defer closeTest(t, l)
	var positions []uint64
	for p := uint64(1); p <= l.Last(); p++ {
		positions = append(positions, p)
	}
	backward := slices.Clone(positions)
	slices.Reverse(backward)
	for _, positions := range [][]uint64{positions, backward} {
		for _, every := range []int{1, 2, 50} {
			points := Points{Log: l}
			points.Prefetch(positions)
			for i := 0; i < len(positions); i += every {
				want, err := l.Read(positions[i])
				if err != nil {
					t.Fatal(err)
				}
				if got, err := points.Read(positions[i]); err != nil || !reflect.DeepEqual(*got, want) {
					t.Fatalf("position %d: %+v, %v; want %+v", positions[i], got, err, want)
				}
			}
			points.Close()
		}
	}
}
