//go:build unix

package main

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// The test is not parallel, because it gives its process the umask of the program.
func TestPublicFiles_ReadableByOthers(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	dir := t.TempDir()
	outputOfSuccess(t, "man", filepath.Join(dir, "man", "man1"))
	outputOfSuccess(t, "schema", "editor", dir)
	for name, want := range map[string]os.FileMode{
		".": 0o700, "man": 0o755, "man/man1": 0o755, "man/man1/cairn.1": 0o644, ".editor": 0o755, ".editor/projection.json": 0o644,
	} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("permissions of %s = %v, want %v", name, got, want)
		}
	}
}
