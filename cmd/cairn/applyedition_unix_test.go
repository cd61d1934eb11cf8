//go:build unix

package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// The modes include the group's write permission, which the usual umasks remove, so the test need not change the umask of its process.
func TestEdition_MoveKeepsPermissions(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "groups/mail.yaml", "name: mail\nlease: 2m")
	n.apply(t, dir, "--yes", 0)
	putFiles(t, dir, "groups/mail.yaml", "name: mail")
	if err := errors.Join(os.Chmod(dir, 0o770), os.Chmod(filepath.Join(dir, "groups/mail.yaml"), 0o664)); err != nil {
		t.Fatal(err)
	}

	n.apply(t, dir, "edition", 0, `added lease: "2m"`)
	for file, want := range map[string]os.FileMode{"groups/mail.yaml": 0o664, "cairn.yaml": 0o660} {
		info, err := os.Stat(filepath.Join(dir, file))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("permissions of %s = %v, want %v", file, got, want)
		}
	}
}
