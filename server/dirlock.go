//go:build linux || darwin

package server

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// lockTries is the number of attempts to lock a directory, about one second in total. It is a count rather than a
// deadline, so that a pause of the whole machine does not exhaust it.
const lockTries = 100

// lockDir takes an advisory lock on a directory to serialize concurrently starting processes, and returns a function
// that releases it. It creates no lock file. Locking is best effort: on failure the caller proceeds unlocked.
func lockDir(path string) (release func()) {
	dir, err := os.Open(path)
	if err != nil {
		return func() {}
	}
	for range lockTries {
		err = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return func() { _ = dir.Close() } // closing a read-only descriptor cannot lose data
}
