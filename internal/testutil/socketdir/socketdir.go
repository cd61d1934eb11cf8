// Package socketdir provides temporary directories for Unix sockets.
package socketdir

import (
	"os"
	"testing"
)

// New is like t.TempDir, but the path is short. That of a socket is limited to about 100 bytes, which TMPDIR and the
// name of a test can exceed.
func New(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "cairn-")
	if err != nil {
		return t.TempDir() // not every system has a writable /tmp
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
