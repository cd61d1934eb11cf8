package space

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

const mib = 1 << 20

func TestRoom_Seen(t *testing.T) {
	var r Room
	for _, step := range []struct {
		free      int64
		low, full bool
	}{
		{1000, false, false}, {800, false, false}, {799, true, false}, {850, true, false}, {399, true, true},
		{450, true, true}, {500, true, false}, {899, true, false}, {900, false, false},
	} {
		r = r.seen(step.free, 800)
		if r.Low != step.low || r.Full != step.full {
			t.Errorf("%d of 800 free: %+v", step.free, r)
		}
	}
}

// limited is a file system with a limited number of free bytes.
type limited struct {
	vfs.FS
	left *atomic.Int64
}

type limitedFile struct {
	vfs.File
	left *atomic.Int64
	sync error
}

func (l limited) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := l.FS.Create(name, c)
	return limitedFile{f, l.left, nil}, err
}

// Write writes as much as fits, and returns ENOSPC if that is not all.
func (f limitedFile) Write(p []byte) (int, error) {
	n := min(int64(len(p)), f.left.Load())
	f.left.Add(-n)
	if _, err := f.File.Write(p[:n]); err != nil || n == int64(len(p)) {
		return int(n), err
	}
	return int(n), &os.PathError{Op: "write", Path: "f", Err: syscall.ENOSPC}
}

func open(t *testing.T, free int64) (*Disk, limited, *vfs.MemFS) {
	t.Helper()
	mem := vfs.NewMem()
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(free), TotalBytes: 400 * mib})
	fs := limited{mem, &atomic.Int64{}}
	return Open(Options{FS: fs, Dir: "data", Reserve: 512 * mib, Logger: slog.New(slog.DiscardHandler)}), fs, mem
}

// Free space is polled frequently only if the disk is nearly full. A write that fails for lack of space triggers an immediate
// check.
func TestDisk_CheckInterval(t *testing.T) {
	const gib = 1 << 30
	for _, test := range []struct {
		room Room
		want time.Duration
	}{
		{Room{Free: 100 * gib, Reserve: gib}, longPause}, {Room{Free: 5 * gib, Reserve: gib}, time.Second},
		{Room{Free: gib + 1, Reserve: gib}, checkPause}, {Room{Free: 100 * gib, Reserve: gib, Low: true}, checkPause},
	} {
		if got := test.room.untilCheck(); got != test.want {
			t.Errorf("%+v rests for %s, want %s", test.room, got, test.want)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 90 * gib, TotalBytes: 100 * gib})
		// The reserved space is small, because in-memory files are slow to grow.
		d := Open(Options{FS: mem, Dir: "data", Reserve: gib / 8, Logger: slog.New(slog.DiscardHandler)})
		d.Watch()
		defer d.Close()
		time.Sleep(time.Minute)
		d.Release()
		synctest.Wait()
		if r := d.Room(); !r.Full {
			t.Errorf("after a write found no space: %+v", r)
		}
	})
}

// On a full disk, a write first deletes the files that reserve space (ballast) one by one, and then waits. Once there is space,
// it completes without duplicating bytes.
func TestDisk_WritesWaitForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, fs, mem := open(t, 300*mib)
		d.Watch()
		defer d.Close()
		if r := d.Room(); r.Reserve != 100*mib || r.Free < 300*mib || r.Low {
			t.Errorf("room %+v, want a quarter of the disk as the reserve", r)
		}
		held, err := mem.List("data/ballast")
		if err != nil || len(held) != pieces {
			t.Fatalf("held back: %q, %v", held, err)
		}
		mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 400 * mib}) // nothing is left
		f, err := d.FS().Create("f", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		fs.left.Store(3)
		wrote := make(chan error, 1)
		go func() {
			_, err := f.Write([]byte("hello world"))
			wrote <- err
		}()
		time.Sleep(time.Minute)
		if held, _ := mem.List("data/ballast"); len(held) > 0 || len(wrote) > 0 {
			t.Errorf("%q is still held back, or the write has ended", held)
		}
		if r := d.Room(); !r.Full {
			t.Errorf("room %+v on a full disk", r)
		}
		fs.left.Store(100 * mib)
		if err := <-wrote; err != nil {
			t.Fatal(err)
		}
		if st, err := mem.Stat("f"); err != nil || st.Size() != 11 {
			t.Errorf("%v, %v, want 11 bytes", st, err)
		}
		mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 300 * mib, TotalBytes: 400 * mib})
		time.Sleep(2 * time.Second)
		if held, _ := mem.List("data/ballast"); len(held) != pieces || d.Room().Low {
			t.Errorf("with room again %q is held back, room %+v", held, d.Room())
		}
	})
}

// StopWaiting fails blocked writes, so that a full disk does not delay shutdown.
func TestDisk_StopWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _, _ := open(t, 0)
		f, err := d.FS().Create("f", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		wrote := make(chan error, 1)
		go func() {
			_, err := f.Write([]byte("hello world"))
			wrote <- err
		}()
		time.Sleep(time.Minute)
		d.StopWaiting()
		if err := <-wrote; !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("the write ended with %v", err)
		}
	})
}

// An fsync that failed is never repeated.
func TestCanRepeat(t *testing.T) {
	for want, errs := range map[bool][]error{
		true: {
			&os.PathError{Op: "write", Err: syscall.ENOSPC}, &os.LinkError{Op: "rename", Err: syscall.ENOSPC},
			&os.PathError{Op: "write", Err: syscall.EDQUOT}, &os.LinkError{Op: "link", Err: syscall.EDQUOT},
		},
		false: {
			nil, syscall.ENOSPC, &os.PathError{Op: "sync", Err: syscall.ENOSPC}, &os.PathError{Op: "sync", Err: syscall.EDQUOT},
			&os.PathError{Op: "write", Err: syscall.EIO},
		},
	} {
		for _, err := range errs {
			if CanRepeat(err) != want {
				t.Errorf("CanRepeat(%v) = %v", err, !want)
			}
		}
	}
}

// The low-space warning starts before only the reserved space is left, and repeats once a minute or when the state worsens.
func TestDisk_Warns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _, mem := open(t, 300*mib)
		var log strings.Builder
		d.options.Logger = slog.New(slog.NewTextHandler(&log, nil))
		d.Watch()
		warned := func(free int64, after time.Duration) int {
			mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(free), TotalBytes: 400 * mib})
			time.Sleep(after)
			synctest.Wait()
			return strings.Count(log.String(), "level=WARN")
		}
		for i, c := range []struct {
			free  int64
			after time.Duration
			want  int
		}{{250 * mib, time.Hour, 0}, {150 * mib, 59 * time.Second, 1}, {150 * mib, 2 * time.Second, 2}, {60 * mib, time.Second, 3}, {300 * mib, time.Hour, 3}} {
			if got := warned(c.free, c.after); got != c.want {
				t.Errorf("step %d: %d warnings, want %d\n%s", i, got, c.want, log.String())
			}
		}
		d.Close()
	})
}

// An exhausted quota shows only as failing writes. These override the reported free space until the files that reserve space can
// be recreated.
func TestDisk_Quota(t *testing.T) {
	for _, reserve := range []int64{512 * mib, 0} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 300 * mib, TotalBytes: 400 * mib})
			var quota atomic.Bool // true while the quota is exhausted
			fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if quota.Load() && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFilePreallocate) {
					return &os.PathError{Op: "write", Path: op.Path, Err: syscall.EDQUOT}
				}
				return nil
			}))
			d := Open(Options{FS: fs, Dir: "data", Reserve: reserve, Logger: slog.New(slog.DiscardHandler)})
			d.Watch()
			defer d.Close()
			f, err := d.FS().Create("f", vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatal(err)
			}
			free := func(want bool) {
				t.Helper()
				usage, err := d.FS().GetDiskUsage("data")
				if r := d.Room(); err != nil || want != (r.Free > 200*mib) || want == r.Low || want == r.Full || want != (usage.AvailBytes > 0) {
					t.Errorf("reserve %d: room %+v, usage %+v, %v", reserve, r, usage, err)
				}
			}
			free(true)
			quota.Store(true)
			wrote := make(chan error, 1)
			go func() {
				_, err := f.Write([]byte("hello"))
				wrote <- err
			}()
			time.Sleep(time.Minute)
			free(false)
			if len(wrote) > 0 {
				t.Errorf("the write has ended: %v", <-wrote)
			}
			quota.Store(false)
			if err := <-wrote; err != nil {
				t.Error(err)
			}
			time.Sleep(time.Minute)
			free(true)
		})
	}
}

// When the disk is nearly full, Room measures the free space instead of returning the last polled value.
func TestRoom_Current(t *testing.T) {
	d, _, mem := open(t, 300*mib)
	d.check()
	if r := d.Room(); r.Low {
		t.Fatalf("at first: %+v", r)
	}
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: mib, TotalBytes: 400 * mib})
	if r := d.Room(); !r.Full {
		t.Errorf("after another program has filled it: %+v", r)
	}
}

// Pebble preallocates 18 MiB for a log that may get one small record. That must not stop appends, or fill a disk that is low.
func TestDisk_PreallocationLeavesReserve(t *testing.T) {
	for free, want := range map[int64]bool{300 * mib: true, 110 * mib: true, 100 * mib: false, 40 * mib: false} {
		mem := vfs.NewMem()
		mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(free), TotalBytes: 400 * mib})
		allocated := false
		fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			allocated = allocated || op.Kind == errorfs.OpFilePreallocate && op.Path == "log"
			return nil
		}))
		d := Open(Options{FS: fs, Dir: "data", Reserve: 512 * mib, Logger: slog.New(slog.DiscardHandler)})
		d.check() // the reserve is 100 MiB, and the ballast adds 25 MiB to the free space

		f, err := d.FS().Create("log", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Preallocate(0, 18*mib), f.Close()); err != nil {
			t.Fatal(err)
		}
		if allocated != want {
			t.Errorf("with %+v, the file was preallocated: %v, want %v", d.Room(), allocated, want)
		}
	}
}
