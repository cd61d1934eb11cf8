//go:build !unix

package snapshot

// KeepPrivate does nothing on systems where files inherit the permissions of their directory.
func KeepPrivate() {}

// WithUserUmask only runs f, because these systems have no umask.
func WithUserUmask(f func() error) error { return f() }
