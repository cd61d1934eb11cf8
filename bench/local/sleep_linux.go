package local

import (
	"syscall"
	"time"
)

// SleepUntil blocks the thread until t. Go's timers would wake an idle process up to a millisecond late on Linux.
func SleepUntil(t time.Time) {
	for time.Now().Before(t) {
		rest := syscall.NsecToTimespec(int64(time.Until(t)))
		_ = syscall.Nanosleep(&rest, nil) // the loop resumes an interrupted sleep
	}
}
