//go:build unix

package snapshot

import (
	"sync"
	"syscall"
)

const privateUmask = 0o077

// userUmask is the umask that [KeepPrivate] has replaced. Its mutex also serializes the changes of the process's umask.
var userUmask struct {
	sync.Mutex
	mask       int
	isReplaced bool
}

// KeepPrivate sets the umask so that only the owner can access new files, because data directories, backups and
// snapshots contain events. Every command calls it at startup.
func KeepPrivate() {
	userUmask.Lock()
	defer userUmask.Unlock()
	userUmask.mask = syscall.Umask(privateUmask)
	userUmask.isReplaced = true
}

// WithUserUmask runs f with the umask that [KeepPrivate] has replaced. The umask belongs to the whole process, so until f
// returns, other goroutines may create files only in private directories.
func WithUserUmask(f func() error) error {
	userUmask.Lock()
	defer userUmask.Unlock()
	if userUmask.isReplaced {
		previous := syscall.Umask(userUmask.mask)
		defer syscall.Umask(previous)
	}
	return f()
}
