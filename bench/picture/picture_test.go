package main

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"
)

// benchmarks returns bench/README.md, which contains the benchmark results.
func benchmarks(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestPicture_MatchesBenchmarkResults(t *testing.T) {
	var drawn bytes.Buffer
	if err := run(strings.NewReader(benchmarks(t)), &drawn); err != nil {
		t.Fatal(err)
	}
	if shown, err := os.ReadFile("../../docs/speed.svg"); err != nil || !bytes.Equal(shown, drawn.Bytes()) {
		t.Errorf("docs/speed.svg is not drawn from bench/README.md; run 'make generate' (%v)", err)
	}
}

func TestPicture_NamesWhatIsMissing(t *testing.T) {
	for _, missing := range []string{"decide, 1 caller", "256 writers", "fsync always", "linearizable load"} {
		err := run(strings.NewReader(strings.ReplaceAll(benchmarks(t), missing, "other")), io.Discard)
		if err == nil || !strings.Contains(err.Error(), missing) {
			t.Errorf("without %q: %v", missing, err)
		}
	}
}

func TestTable_Rate(t *testing.T) {
	const text = "| other | a |\n\n| first one | 1 writer | 64 writers |\n| --- | ---: | ---: |\n| x | 5 | 1,204 (3 ms, 4 ms) **0.5** |\n| y | | 7 |\n\n| z | 1 | 2 |\n"
	found := findTable(text, "first")
	if rate, err := found.rate("^x$", "^64"); rate != 1204 || err != nil {
		t.Errorf("got %d, %v", rate, err)
	}
	for _, row := range []string{"^y$", "^z$"} {
		if rate, err := found.rate(row, "^1 "); err == nil {
			t.Errorf("%s has %d", row, rate)
		}
	}
}

func TestTable_Median(t *testing.T) {
	found := findTable("| first | a | b | c |\n| x | (3.85 ms, 20.3 ms) **0.99** | (1.20 s, 2 s) | |\n", "first")
	median, err := found.median("^x$", "^a$")
	if median != 3.85 || err != nil {
		t.Errorf("got %v, %v; want 3.85", median, err)
	}
	for _, column := range []string{"^b$", "^c$"} {
		median, err := found.median("^x$", column)
		if err == nil {
			t.Errorf("column %s: got %v, want an error", column, median)
		}
	}
}
