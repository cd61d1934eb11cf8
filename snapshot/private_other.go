//go:build !unix

package snapshot

// KeepPrivate does nothing on systems where files inherit the permissions of their directory.
func KeepPrivate() {}
