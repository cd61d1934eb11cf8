//go:build unix

package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cairn/snapshot"
)

// startWithUmask sets up the process as main does for a user with the given umask. The test must not be parallel.
func startWithUmask(t *testing.T, umask int) {
	original := syscall.Umask(umask)
	snapshot.KeepPrivate()
	t.Cleanup(func() {
		if got := syscall.Umask(original); got != 0o077 {
			t.Errorf("the umask after the command = %#o, want 077", got)
		}
		snapshot.KeepPrivate() // records the original umask as the user's, for later tests
		syscall.Umask(original)
	})
}

func TestInit_UsesUsersUmask(t *testing.T) {
	for _, umask := range []fs.FileMode{0o077, 0o022, 0o002} {
		t.Run(umask.String(), func(t *testing.T) {
			startWithUmask(t, int(umask))
			dir := filepath.Join(t.TempDir(), "bank")
			outputOfSuccess(t, "init", dir, "--language", "python")
			for name, unmasked := range map[string]fs.FileMode{".": 0o777, "definitions": 0o777, "main.py": 0o666} {
				info, err := os.Stat(filepath.Join(dir, name))
				if err != nil {
					t.Fatal(err)
				}
				if got, want := info.Mode().Perm(), unmasked&^umask; got != want {
					t.Errorf("permissions of %s = %v, want %v", name, got, want)
				}
			}
		})
	}
}

func TestDev_ProgramGetsUsersUmask(t *testing.T) {
	startWithUmask(t, 0o027)
	var out, errs strings.Builder
	if err := run(t.Context(), []string{"dev", "--single", "--", "sh", "-c", "umask"}, nil, &out, &errs); err != nil {
		t.Fatalf("the command returned %v, want success: %s", err, &errs)
	}
	if got := strings.TrimSpace(out.String()); !strings.HasSuffix(got, "027") {
		t.Errorf("the program's umask = %s, want 027", got)
	}
}
