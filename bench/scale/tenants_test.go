package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/testbin"
)

// Runs every action of the tenant benchmark, with its checks, at the smallest size.
func TestTenants(t *testing.T) {
	dir := t.TempDir()
	binary, data := filepath.Join(dir, "cairn-node"), filepath.Join(dir, "data")
	if err := testbin.Node(binary); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	arguments := []string{"tenants", "-tenants", "5", "-turns", "1", "-idle", "20ms", "-bound", "5m", "-limit", "5m", "-bin", binary, "-data", data}
	if err := run(t.Context(), arguments, &printed, io.Discard); err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Count(printed.String(), "\n"), 2+len(actionNames); got != want {
		t.Errorf("the table has %d lines, want %d:\n%s", got, want, &printed)
	}
	if _, err := os.Stat(data); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the data directory still exists: %v", err)
	}
}

func TestGrowthTable(t *testing.T) {
	small, large := &board{binary: "old", tenants: 500}, &board{binary: "old", tenants: 5000}
	for a := range actionNames {
		small.results[a].samples = []time.Duration{time.Second, time.Millisecond, 2 * time.Millisecond}
		large.results[a].samples = []time.Duration{4 * time.Millisecond, 6 * time.Millisecond}
	}
	large.results[releasing].isOver = true
	large.results[idling].samples = nil
	got := growthTable([]*board{small, large}, 15*time.Second)
	for _, want := range []string{
		"| old, 500 tenants | 5,000 tenants | ratio |", "| restart | 2.00 ms | 5.00 ms | 2.5 |",
		"field | 2.00 ms | over 15.0 s | – |", "second | 2.00 ms | – | – |",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks %q:\n%s", want, got)
		}
	}
}
