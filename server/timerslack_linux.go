package server

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// timerSlack is how late the kernel may wake a thread of this program, in nanoseconds.
const timerSlack = 2_000_000

// CoarsenTimers lets all threads of this program wake late. With the usual 50 µs, the thread of Go's runtime that
// watches over the others wakes thousands of times a second while anything runs, and takes that time from appends.
//
// An append of one writer took a third less processor time, and those of 64 that pause between appends a fifth (three
// pairs of runs on two cores, with and without this setting before the start).
//
// That thread is older than main, and only new threads inherit the setting. So the program starts itself again, as
// the same process. Where that is not allowed, it goes on with the usual timers.
func CoarsenTimers() {
	runtime.LockOSThread() // the setting is that of a thread
	defer runtime.UnlockOSThread()
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || slack >= timerSlack {
		return
	}
	if unix.Prctl(unix.PR_SET_TIMERSLACK, timerSlack, 0, 0, 0) != nil {
		return
	}
	// Some sandboxes ignore the setting. Without this the program would start itself for ever.
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err == nil && slack >= timerSlack {
		_ = restart(nil) // by the program's own path, because the kernel names the process after it
	}
}
