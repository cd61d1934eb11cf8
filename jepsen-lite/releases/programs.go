package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// programs holds the paths of one release's binaries.
type programs struct{ node, cli string }

// findPrograms makes all paths absolute. It builds the older release in dir if that is given as a commit.
func (s *settings) findPrograms(ctx context.Context, dir string) (err error) {
	paths := []*string{&s.current.node, &s.current.cli}
	if s.upgradeFrom != "" {
		s.old, err = olderPrograms(ctx, s.upgradeFrom, dir)
		if err != nil {
			return err
		}
		paths = append(paths, &s.old.node, &s.old.cli)
	}
	for _, path := range paths {
		*path, err = filepath.Abs(*path)
		if err != nil {
			return err
		}
		if _, err := exec.LookPath(*path); err != nil {
			return fmt.Errorf("%w: run 'make build', or see -help", err)
		}
	}
	return nil
}

func olderPrograms(ctx context.Context, release, dir string) (programs, error) {
	if file, err := os.Stat(release); err == nil && file.Mode().IsRegular() {
		return programs{release, filepath.Join(filepath.Dir(release), "cairn")}, nil
	}
	archive := filepath.Join(dir, "old.tar")
	tree := filepath.Join(dir, "old")
	for _, args := range [][]string{
		{"git", "archive", "--prefix", "old/", "--output", archive, release},
		{"tar", "-xf", archive, "-C", dir},
		{"go", "build", "-C", tree, "-trimpath", "-gcflags=all=-dwarf=false", "-o", "bin/", "./cmd/node", "./cmd/cairn"},
	} {
		if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return programs{}, fmt.Errorf("build release %s: %w\n%s", release, err, out)
		}
	}
	return programs{filepath.Join(tree, "bin", "node"), filepath.Join(tree, "bin", "cairn")}, nil
}
