package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"cairn/jepsen-lite/mistakes"
)

// The namespaces have no network for downloading modules, so all binaries are built first. These variables pass their paths in.
const (
	builtBinary = "JEPSEN_LITE_BINARY"
	builtOld    = "JEPSEN_LITE_OLD_BINARY"
	usedSeed    = "JEPSEN_LITE_SEED"
)

// build makes the binaries for a run, unless they exist.
func build(s *settings, dir string) error {
	if os.Getenv(builtBinary) != "" {
		return nil
	}
	binary, err := filepath.Abs(cmp.Or(s.binary, filepath.Join(dir, "cairn-node")))
	if err != nil {
		return err
	}
	overlay, old := "", ""
	if s.bug != "" {
		overlay, err = mistakes.Overlay(filepath.Join(dir, "mistakes"))
	}
	if err == nil && s.binary == "" {
		err = goBuild(".", overlay, binary)
	}
	if err == nil && s.from != "" {
		old, err = buildCommit(s.from, dir)
	}
	return errors.Join(err, os.Setenv(builtOld, cmp.Or(old, os.Getenv(builtOld))), os.Setenv(builtBinary, binary))
}

// goBuild builds cairn-node from the repository in a directory, to an absolute path. overlay is the file for go build -overlay; "" = none.
func goBuild(repository, overlay, binary string) error {
	c := exec.Command("go", "build", "-overlay="+overlay, "-o", binary, "./cmd/node")
	c.Dir = repository
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("build cairn-node (run this in the repository, or name one with -binary): %w\n%s", err, out)
	}
	return nil
}

// buildCommit builds cairn-node as of a commit. If commit is the path of a file, that file is the binary.
func buildCommit(commit, dir string) (binary string, err error) {
	if file, err := os.Stat(commit); err == nil && file.Mode().IsRegular() {
		return filepath.Abs(commit)
	}
	tree := filepath.Join(dir, "old-source")
	git := func(args ...string) error {
		if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("git %s: %w\n%s", strings.Join(args, " "), err, out)
		}
		return nil
	}
	if err := git("worktree", "add", "--detach", "--force", tree, commit); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, git("worktree", "remove", "--force", tree)) }()
	binary, err = filepath.Abs(filepath.Join(dir, "cairn-node-old"))
	if err != nil {
		return "", err
	}
	return binary, goBuild(tree, "", binary)
}
