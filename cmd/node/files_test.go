package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	eventlog "cairn/log"
)

// logDir returns the event log directory inside the node's active gen-N directory.
func (p *process) logDir() string {
	p.t.Helper()
	current, err := os.ReadFile(filepath.Join(p.dir, "logs", "main", "CURRENT"))
	if err != nil {
		p.t.Fatal(err)
	}
	generation, _, _ := strings.Cut(strings.TrimSpace(string(current)), " ")
	return filepath.Join(p.dir, "logs", "main", generation, "log")
}

// segments are the names of the segment files in order.
func segments(t *testing.T, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.seg"))
	if err != nil || len(names) == 0 {
		t.Fatalf("segments of %s: %q, %v", dir, names, err)
	}
	for i := range names {
		names[i] = filepath.Base(names[i])
	}
	slices.Sort(names)
	return names
}

// sameLogs checks that stopped nodes hold the same record bytes: the same
// files, all but the last byte-equal, the last up to the length of the shorter.
// It returns the number of segments.
func sameLogs(t *testing.T, nodes []*process) int {
	t.Helper()
	first := nodes[0].logDir()
	names := segments(t, first)
	for _, p := range nodes[1:] {
		dir := p.logDir()
		if got := segments(t, dir); !slices.Equal(got, names) {
			t.Fatalf("%s has segments %q, %s has %q", nodes[0].name, names, p.name, got)
		}
		for i, name := range names {
			a, err := readUnpacked(filepath.Join(first, name))
			if err != nil {
				t.Fatal(err)
			}
			b, err := readUnpacked(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if i == len(names)-1 {
				n := min(len(a), len(b))
				a, b = a[:n], b[:n]
			}
			if len(a) == 0 || !bytes.Equal(a, b) {
				t.Fatalf("segment %s differs between %s (%d bytes) and %s (%d bytes)", name, nodes[0].name, len(a), p.name, len(b))
			}
		}
	}
	return len(names)
}

// readUnpacked reads a file, decompressing it if it is a compressed segment.
func readUnpacked(path string) ([]byte, error) {
	f, err := eventlog.Disk.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}
