package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"cairn/internal/testutil/testbin"
)

// TestMain lets the starter's tests run inside Cairn's repository, where the definitions folder is one level up and the CLI may not
// be installed. 'cairn init' does not write this file.
func TestMain(m *testing.M) {
	if err := runInRepository(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runInRepository(m *testing.M) error {
	dir, err := os.MkdirTemp("", "starter-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := testbin.Cairn(filepath.Join(dir, "cairn")); err != nil {
		return err
	}
	if err := os.Setenv("CAIRN_BIN", dir); err != nil {
		return err
	}
	if err := os.Chdir(".."); err != nil {
		return err
	}
	m.Run() // the process exits with its result when TestMain returns
	return nil
}
