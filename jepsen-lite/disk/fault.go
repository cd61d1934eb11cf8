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

// Kind is what a Fault does.
type Kind int

const (
	// EIO fails operations with EIO and without effect. If an fsync of a file fails, its unsynced
	// bytes are lost at the next PowerLoss, even when a later fsync succeeds, unless they are
	// written again.
	EIO Kind = iota + 1
	// Stall delays operations until the fault is released. If the process is killed meanwhile, it
	// ends at once and its operation has no effect.
	Stall
	// Torn writes the sectors of about the first half of a write, then fails it
	// with EIO.
	Torn
)

// Ops is a set of operations.
type Ops int

const (
	Write Ops = 1 << iota // of files, also truncate and allocate
	Sync                  // fsync and fdatasync of files and directories
)

// Fault is something wrong with the disk. Ops are the operations that EIO and Stall affect.
type Fault struct {
	Kind   Kind
	Ops    Ops
	Suffix string        // if set, the fault affects only writes to files whose names end with it
	For    time.Duration // Stall delays each operation by at most about this long; 0 = no limit
}

// active is a fault that is switched on.
type active struct {
	Fault
	released chan struct{}
}

// faults holds the active faults of one volume and counts their effects.
type faults struct {
	failed, stalled, torn atomic.Int64

	now atomic.Pointer[[]*active] // replaced as a whole, under mu

	mu     sync.Mutex
	power  chan struct{} // closed when the power fails, which ends stalled operations
	closed bool
}

func newFaults() *faults {
	f := &faults{power: make(chan struct{})}
	f.now.Store(&[]*active{})
	return f
}

// Inject switches a fault on, until release or Unmount is called. release may be called more than
// once.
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

// cutPower ends all stalled operations.
func (f *faults) cutPower() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		close(f.power)
		f.power = make(chan struct{})
	}
}

// close ends all stalled operations and switches all faults off, for good.
func (f *faults) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		close(f.power)
	}
	f.now.Store(&[]*active{})
}

// meet applies the active faults to an operation of thread pid. This may take long, so the caller
// must hold no lock. If errno is not 0, the operation must not take place. ECANCELED means that the
// power failed or the process was killed, so that nobody waits for the result.
func (f *faults) meet(op Ops, pid uint32) (torn bool, errno unix.Errno) {
	return f.meetFile(op, pid, "")
}

// meetFile is meet for an operation on the file with the given name.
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

// hold waits until the stall a is over. It returns false if the power failed or the process was
// killed.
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
