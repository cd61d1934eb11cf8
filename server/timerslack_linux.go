package server

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// timerSlack is how late the kernel may wake a thread of this program, in nanoseconds.
const timerSlack = 2_000_000

// CoarsenTimers raises the Linux timer slack of all threads in this process. With the default of 50 µs, the Go
// runtime's sysmon thread wakes thousands of times a second under load, which takes CPU time from appends. The higher
// slack cut the CPU time per append by a third with one writer, and by a fifth with 64 writers that pause between
// appends (three pairs of runs on two cores).
//
// Only new threads inherit the setting, and sysmon starts before main, so the process re-executes itself. If that
// fails, it continues with the default slack.
func CoarsenTimers() {
	runtime.LockOSThread() // timer slack is a per-thread setting
	defer runtime.UnlockOSThread()
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || slack >= timerSlack {
		return
	}
	if unix.Prctl(unix.PR_SET_TIMERSLACK, timerSlack, 0, 0, 0) != nil {
		return
	}
	// Verify the setting, because some sandboxes ignore it and the process would then re-execute forever.
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err == nil && slack >= timerSlack {
		_ = restart(nil) // executes the binary by its real path, from which the kernel derives the process name
	}
}
