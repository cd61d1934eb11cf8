//go:build unix

package snapshot

import "syscall"

// KeepPrivate sets the umask so that only the owner can access new files, because data directories, backups and
// snapshots contain events. Every command calls it at startup.
func KeepPrivate() { syscall.Umask(0o077) }
