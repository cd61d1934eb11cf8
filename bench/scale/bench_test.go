package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/testutil/testbin"
)

// Runs every measurement of the benchmark on a short event log.
func TestRun(t *testing.T) {
	dir := t.TempDir()
	binary, data := filepath.Join(dir, "cairn-node"), filepath.Join(dir, "data")
	if err := testbin.Node(binary); err != nil {
		t.Fatal(err)
	}
	// The first run leaves a store behind. Its recorded progress is then set back, as after an interruption.
	arguments := []string{"-rows", "20000", "-small", "-bin", binary, "-data", data, "-out", dir}
	if err := run(t.Context(), append(arguments, "-keep", "-figures", "memory"), io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(data, "20000", loadedFile), []byte("190"), 0o644); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	err := run(t.Context(), arguments, &printed, io.Discard)
	if err != nil {
		t.Fatalf("%v\n%s", err, &printed)
	}
	if lines := strings.Count(printed.String(), "\n| "); lines != 14 || strings.Contains(printed.String(), "|  |") {
		t.Errorf("%d lines, or some have no value:\n%s", lines, &printed)
	}
	if _, err := os.Stat(data); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the data directory still exists: %v", err)
	}
}

func TestRun_ReplacesNode(t *testing.T) {
	dir := t.TempDir()
	binary := filepath.Join(dir, "cairn-node")
	if err := testbin.Node(binary); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	arguments := []string{"-rows", "20000", "-small", "-uncompressed", "-nodes", "3", "-figures", "replacement",
		"-bin", binary, "-data", filepath.Join(dir, "data"), "-out", dir}
	if err := run(t.Context(), arguments, &printed, io.Discard); err != nil || !strings.Contains(printed.String(), "| replacing a node") {
		t.Fatalf("%v\n%s", err, &printed)
	}
}

func TestNeededDisk(t *testing.T) {
	for _, c := range []struct {
		s      settings
		events int
	}{
		{settings{steps: []int{10, 100}, nodes: 1}, 110},
		{settings{steps: []int{10, 100}, nodes: 3}, 300},
		{settings{steps: []int{80, 90, 100}, nodes: 3}, 430},
		{settings{steps: []int{10, 100}, nodes: 3, keep: true}, 330},
	} {
		if got, want := c.s.neededDisk(), c.events*diskPerEvent+c.s.nodes*diskPerNode; got != want {
			t.Errorf("%+v needs %d bytes, want %d", c.s, got, want)
		}
	}
}

func TestNeededDisk_Uncompressed(t *testing.T) {
	for _, small := range []bool{false, true} {
		s := settings{steps: []int{100}, nodes: 3, small: small}
		compressed := s.neededDisk()
		s.uncompressed = true
		if got := s.neededDisk(); got <= compressed {
			t.Errorf("%+v needs %d bytes, want more than the %d of a compressed store", s, got, compressed)
		}
	}
}

func TestRun_KeepsExistingDirectory(t *testing.T) {
	data := t.TempDir()
	if err := run(t.Context(), []string{"-rows", "20000", "-data", data}, io.Discard, io.Discard); !errors.Is(err, fs.ErrExist) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(data); err != nil {
		t.Error(err)
	}
}

func TestParse(t *testing.T) {
	s, err := parse(nil, io.Discard)
	if err != nil || len(s.steps) != 4 || s.steps[3] != 20_000_000 || s.nodes != 1 || !filepath.IsAbs(s.data) {
		t.Errorf("defaults: %+v, %v", s, err)
	}
	for _, bad := range []string{"-rows=5", "-rows=100000,100000", "-rows=x", "-nodes=2", "-figures=speed", "more"} {
		if _, err := parse([]string{bad}, io.Discard); err == nil {
			t.Errorf("%s is not refused", bad)
		}
	}
}
