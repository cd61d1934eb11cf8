// Package scratch provides temporary directories that do not outlive a killed process for long. They may hold event data,
// and in a container they are on the node's volume, where nothing else could delete them.
//
// The owner locks its directory before it writes to it, so a directory that has files but no lock is abandoned. Without
// flock, as on Windows, abandoned directories remain. All functions are safe for concurrent use, also across processes.
package scratch

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const prefix = "cairn-scratch-"

// With calls use with a new private directory in TMPDIR, and then removes it. It first removes abandoned directories.
func With(use func(dir string) error) error {
	if err := Sweep(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", prefix)
	if err != nil {
		return fmt.Errorf("create a temporary directory (set TMPDIR to choose its location): %w", err)
	}
	defer lock(dir)()
	return errors.Join(use(dir), os.RemoveAll(dir))
}

// NewPath returns an unused path in TMPDIR for Create.
func NewPath() string { return filepath.Join(os.TempDir(), prefix+rand.Text()) }

// Create is like With for a directory that outlives a call. The caller removes the directory, and then calls release.
func Create(dir string) (release func(), err error) {
	_ = Sweep() // another command's files must not block a rescue; With and a node's start report them
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return lock(dir), nil
}

// Sweep removes the directories that killed processes of this user have left in TMPDIR.
func Sweep() error {
	entries, _ := os.ReadDir(os.TempDir()) // a node runs without a usable TMPDIR
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), prefix) {
			continue
		}
		dir := filepath.Join(os.TempDir(), entry.Name())
		if !isAbandoned(dir) {
			continue
		}
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("remove the files of a killed command: %w", err)
		}
	}
	return nil
}
