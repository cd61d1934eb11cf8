//go:build linux

package disk

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// wantErrno checks that got matches want, where 0 means no error.
func wantErrno(t *testing.T, what string, got error, want unix.Errno) {
	t.Helper()
	if want == 0 && got != nil || want != 0 && !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestFault_EIO(t *testing.T) {
	d, dir := mount(t)
	write(t, dir+"/a.log", "1234", true)
	write(t, dir+"/other", "1234", true)
	f := open(t, dir+"/a.log", os.O_RDWR)
	for _, tc := range []struct {
		op Ops
		do func() error
	}{
		{Write, func() error { _, err := f.WriteAt([]byte("5678"), 0); return err }},
		{Write, func() error { return f.Truncate(10) }},
		{Write, func() error { return unix.Fallocate(int(f.Fd()), 0, 0, 100) }},
		{Sync, f.Sync},
	} {
		before := d.Counters().Failed
		release := d.Inject(Fault{Kind: EIO, Ops: tc.op})
		wantErrno(t, "with the fault", tc.do(), unix.EIO)
		if d.Counters().Failed == before {
			t.Errorf("ops %b: not counted", tc.op)
		}
		want(t, dir+"/other", "1234")
		release()
		release()
		wantErrno(t, "after the fault", tc.do(), 0)
	}
}

// After a failed fsync the unsynced bytes are lost, although the next fsync succeeds. They are safe
// once they have been written again and synced.
func TestFault_FailedSync(t *testing.T) {
	for _, again := range []bool{false, true} {
		d, dir := mount(t)
		write(t, dir+"/a", strings.Repeat("o", 3*pageSize), true)
		syncDir(t, dir)
		f := open(t, dir+"/a", os.O_RDWR)
		put := func(s string, at int64) {
			_, err := f.WriteAt([]byte(s), at)
			must(t, err)
		}
		put("doomed", 0)
		release := d.Inject(Fault{Kind: EIO, Ops: Sync})
		wantErrno(t, "fsync", f.Sync(), unix.EIO)
		release()
		put("safe", pageSize)
		if again {
			put("d", 0)
		}
		must(t, f.Sync())
		first := "doomed"
		want(t, dir+"/a", first+strings.Repeat("o", pageSize-6)+"safe"+strings.Repeat("o", 2*pageSize-4))
		lose(t, d, 1)
		if !again {
			first = "oooooo"
		}
		want(t, dir+"/a", first+strings.Repeat("o", pageSize-6)+"safe"+strings.Repeat("o", 2*pageSize-4))
	}
}

// After a truncate and a failed fsync, the next fsync makes the new size durable, but not the bytes
// that the failed one should have written.
func TestFault_FailedSyncAfterCut(t *testing.T) {
	d, dir := mount(t)
	write(t, dir+"/a", strings.Repeat("o", 2*pageSize), true)
	syncDir(t, dir)
	f := open(t, dir+"/a", os.O_RDWR)
	must(t, f.Truncate(100))
	_, err := f.WriteAt([]byte(strings.Repeat("n", pageSize)), 0)
	must(t, err)
	release := d.Inject(Fault{Kind: EIO, Ops: Sync})
	wantErrno(t, "fsync", f.Sync(), unix.EIO)
	release()
	must(t, f.Sync())
	lose(t, d, 1)
	want(t, dir+"/a", strings.Repeat("o", 100)+strings.Repeat("\x00", pageSize-100))
}

func TestFault_Torn(t *testing.T) {
	d, dir := mount(t)
	write(t, dir+"/a", strings.Repeat("o", 4096), true)
	want(t, dir+"/a", strings.Repeat("o", 4096)) // so that the kernel caches it
	f := open(t, dir+"/a", os.O_RDWR)
	release := d.Inject(Fault{Kind: Torn})
	_, err := f.WriteAt([]byte(strings.Repeat("n", 4096)), 0)
	wantErrno(t, "write", err, unix.EIO)
	release()
	f.Close()
	want(t, dir+"/a", strings.Repeat("n", 2048)+strings.Repeat("o", 2048))
	if c := d.Counters(); c.Torn != 1 {
		t.Errorf("counters %+v", c)
	}
}

func TestFault_Stall(t *testing.T) {
	d, dir := mount(t)
	f := open(t, dir+"/a", os.O_RDWR|os.O_CREATE)

	stall := func() (release func(), done chan error) {
		release = d.Inject(Fault{Kind: Stall, Ops: Write})
		before := d.Counters().Stalled
		done = make(chan error)
		go func() {
			_, err := f.WriteAt([]byte("1"), 0)
			done <- err
		}()
		for d.Counters().Stalled == before {
			time.Sleep(time.Millisecond)
		}
		return release, done
	}
	release, done := stall()
	want(t, dir+"/a", "") // operations on other files still work
	release()
	wantErrno(t, "a released write", <-done, 0)
	want(t, dir+"/a", "1")

	syncDir(t, dir)
	release, done = stall()
	lose(t, d, 0)
	wantErrno(t, "a write when the power went", <-done, unix.ECANCELED)
	release()
	want(t, dir+"/a", "")
}

// A process that hangs in a stalled operation can be killed.
func TestFault_StallKilled(t *testing.T) {
	d, dir := mount(t)
	release := d.Inject(Fault{Kind: Stall, Ops: Write})
	defer release()
	cmd, _ := launch(t, "stalled", dir)
	for d.Counters().Stalled == 0 {
		time.Sleep(time.Millisecond)
	}
	must(t, cmd.Process.Kill())
	if err := cmd.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Error(err)
	}
	want(t, dir+"/a", "")
}
