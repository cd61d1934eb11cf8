package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/testutil/sample"
)

// addMacFiles adds the files that a copy through macOS leaves in a directory tree.
func addMacFiles(t *testing.T, root string) {
	t.Helper()
	must(t, filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == root || strings.HasPrefix(e.Name(), ".") {
			return err
		}
		write := func(name string) error {
			return os.WriteFile(filepath.Join(filepath.Dir(path), name), []byte("Mac OS X"), 0o600)
		}
		return errors.Join(write("._"+e.Name()), write(".DS_Store"))
	}))
}

func TestHiddenFiles(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 1)
	p, cli, archive, backup := c.nodes[0], &auditor{t: t}, t.TempDir(), t.TempDir()
	for _, id := range []string{"before", "after"} {
		p.start("-archive", archive)
		p.waitReady()
		appendUntil(t, c.nodes, "a-1", id)
		if a := p.insist("POST", "/v1/snapshots", "{}"); a.status != 201 {
			t.Fatalf("snapshot %s the copy: %s", id, a)
		}
		cli.wants(0, "", "backup", backup, "--node", p.http)
		p.stop()
		for _, dir := range []string{p.dir, archive, backup} {
			addMacFiles(t, dir)
		}
	}
	for _, from := range []string{archive, backup} {
		cli.wants(0, "", "restore", from, "--data", filepath.Join(t.TempDir(), "data"))
	}
	cli.wants(0, "", "check", "--data", p.dir)
	cli.wants(0, "", "recover", "--data", p.dir, "--yes")
	cli.wants(0, `"after"`, "export", "--data", p.dir)
}
