//go:build linux

package disk

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Kind is the type of a disk fault.
type Kind int

const (
	// EIO makes operations return EIO and have no effect. If an fsync of a file fails, its unsynced bytes are lost at the next PowerLoss,
	// even if a later fsync succeeds, unless they are written again.
	EIO Kind = iota + 1
	// Stall blocks operations until the fault is released. If the calling process is killed, its operation returns without effect.
	Stall
	// Torn writes the sectors of about the first half of a write, then fails it
	// with EIO.
	Torn
)

// Ops is a bit set of the file system operations that a fault affects.
type Ops int

const (
	Write Ops = 1 << iota // file writes, including truncate and allocate
	Sync                  // fsync and fdatasync of files and directories
)

// Fault describes a disk fault to inject. Ops selects the operations that EIO and Stall affect.
type Fault struct {
	Kind   Kind
	Ops    Ops
	Suffix string        // if set, the fault affects only writes to files whose names end with it
	For    time.Duration // Stall delays each operation by at most about this long; 0 = no limit
}

// active is a fault that has been injected and not yet released.
type active struct {
	Fault
	released chan struct{}
}

// faults holds the active faults of one volume and counts their effects.
type faults struct {
	failed, stalled, torn atomic.Int64

	free         atomic.Pointer[uint64] // the free bytes to report; nil for those of the backing directory
	reportedFull atomic.Int64

	now atomic.Pointer[[]*active] // copy-on-write list of the active faults; writers hold mu

	mu     sync.Mutex
	power  chan struct{} // closed when the power fails, which ends stalled operations
	closed bool
}

func newFaults() *faults {
	f := &faults{power: make(chan struct{})}
	f.now.Store(&[]*active{})
	return f
}

// Fill makes the disk report only so many free bytes, as if another program had used the rest. Writes still succeed.
// release returns how often the free space was queried meanwhile.
func (d *Disk) Fill(free uint64) (release func() int64) {
	f := d.v.faults
	f.free.Store(&free)
	return func() int64 {
		f.free.Store(nil)
		return f.reportedFull.Swap(0)
	}
}

// Inject activates a fault until release or Unmount is called. release is idempotent.
func (d *Disk) Inject(f Fault) (release func()) {
	a := &active{Fault: f, released: make(chan struct{})}
	d.v.faults.change(func(now []*active) []*active { return append(now, a) })
	return sync.OnceFunc(func() {
		d.v.faults.change(func(now []*active) []*active {
			return slices.DeleteFunc(now, func(o *active) bool { return o == a })
		})
		close(a.released)
	})
}

func (f *faults) change(to func([]*active) []*active) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := to(slices.Clone(*f.now.Load()))
	f.now.Store(&next)
}

// cutPower aborts all stalled operations, as a power failure would.
func (f *faults) cutPower() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		close(f.power)
		f.power = make(chan struct{})
	}
}

// close unblocks all stalled operations and permanently disables all faults.
func (f *faults) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		close(f.power)
	}
	f.now.Store(&[]*active{})
}

// meet applies the active faults to an operation of thread pid. It may block, so the caller must hold no lock. If errno is not 0, the
// caller must skip the operation. ECANCELED means that the power failed or the process was killed, so the result will not be read.
func (f *faults) meet(op Ops, pid uint32) (torn bool, errno unix.Errno) {
	return f.meetFile(op, pid, "")
}

// meetFile applies the active faults to an operation on the named file. See meet for the results.
func (f *faults) meetFile(op Ops, pid uint32, name string) (torn bool, errno unix.Errno) {
	for _, a := range *f.now.Load() {
		switch {
		case !strings.HasSuffix(name, a.Suffix):
		case a.Kind == Torn:
			torn = torn || op == Write
		case a.Ops&op == 0:
		case a.Kind == EIO:
			f.failed.Add(1)
			return false, unix.EIO
		default:
			f.stalled.Add(1)
			if !f.hold(a, pid) {
				return false, unix.ECANCELED
			}
		}
	}
	return torn, 0
}

// hold blocks an operation for as long as the Stall fault a requires. It returns false if the power failed or the process was killed.
func (f *faults) hold(a *active, pid uint32) bool {
	f.mu.Lock()
	power, closed := f.power, f.closed
	f.mu.Unlock()
	if closed {
		return false
	}
	// The kernel reports every signal as an interrupt, and Go's runtime sends many. They don't cut
	// short an operation on a real disk, so only SIGKILL counts here.
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for began := time.Now(); a.For == 0 || time.Since(began) < a.For; {
		select {
		case <-a.released:
			return true
		case <-power:
			return false
		case <-poll.C:
			if killed(pid) {
				return false
			}
		}
	}
	return true
}

// killed reports whether a SIGKILL is pending for a thread.
func killed(pid uint32) bool {
	status, err := os.ReadFile("/proc/" + strconv.FormatUint(uint64(pid), 10) + "/status")
	if err != nil {
		return errors.Is(err, os.ErrNotExist) && pid != 0
	}
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		if name != "SigPnd" && name != "ShdPnd" {
			continue
		}
		set, err := strconv.ParseUint(strings.TrimSpace(value), 16, 64)
		if err == nil && set&(1<<(unix.SIGKILL-1)) != 0 {
			return true
		}
	}
	return false
}
