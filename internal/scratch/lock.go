//go:build linux || darwin

package scratch

import (
	"errors"
	"os"
	"syscall"
)

// lock marks dir as in use. If the file system has no locks, isAbandoned cannot get one either.
func lock(dir string) (release func()) {
	f, err := os.Open(dir)
	if err != nil { // the caller's first write reports the cause
		return func() {}
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
		if !errors.Is(err, syscall.EINTR) {
			return func() { _ = f.Close() }
		}
	}
}

// isAbandoned reports whether dir is certainly this user's, unlocked and not empty.
func isAbandoned(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return false
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return false
	}
	_, err = f.Readdirnames(1)
	return err == nil
}
