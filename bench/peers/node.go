package main

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"cairn/bench/local"
)

const clusterSize = 3

// newNodes returns the servers of a cluster, which don't run yet. They have a folder of this name in -data and in -out.
func (s *settings) newNodes(folder string) (all []*local.Node, _ error) {
	for i := range clusterSize {
		n, err := local.NewNode(fmt.Sprintf("node-%d", i+1), filepath.Join(s.data, folder), filepath.Join(s.out, folder))
		if err != nil {
			return nil, err
		}
		all = append(all, n)
	}
	return all, nil
}

// startNodes returns the nodes also with an error: some of them may run.
func startNodes(c *contender, s *settings) ([]*local.Node, error) {
	all, err := s.newNodes(c.server)
	if err != nil {
		return nil, err
	}
	for _, n := range all {
		args, err := c.arguments(n, all)
		if err == nil {
			err = n.Start(s.binary(c), args...)
		}
		if err != nil {
			return all, fmt.Errorf("%s (make bench-peers builds it): %w", s.binary(c), err)
		}
	}
	return all, nil
}

func (s *settings) binary(c *contender) string { return filepath.Join(cmp.Or(c.bin, s.bin), c.server) }

// versionOf asks a program for its version: the last word on the first line, without what is in
// brackets.
func versionOf(ctx context.Context, binary string) (string, error) {
	out, err := exec.CommandContext(ctx, binary, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("%s --version: %w", binary, err)
	}
	line, _, _ := strings.Cut(string(out), "\n")
	line, _, _ = strings.Cut(line, "(")
	fields := strings.Fields(line)
	if len(fields) == 0 {
		return "", fmt.Errorf("%s --version prints nothing", binary)
	}
	return strings.TrimPrefix(fields[len(fields)-1], "v"), nil
}
