package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMan(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for range 2 { // the second run replaces the pages
		if code, _, errs := offlineRun(t.Context(), "man", dir); code != 0 {
			t.Fatalf("exit code %d: %s", code, errs)
		}
	}
	page, err := os.ReadFile(filepath.Join(dir, "cairn-append.1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`--expect-version\fP=\fIVALUE\fP`, `--type\fP=\fIVALUE\fP`, `--exists\fP`, `--timeout\fP=10s`} {
		if !strings.Contains(string(page), want+"\n") {
			t.Errorf("the page of append lacks %s", want)
		}
	}

	putFiles(t, dir, "cairn-node.1", "a rotated log")
	code, _, errs := offlineRun(t.Context(), "man", dir)
	if kept, _ := os.ReadFile(filepath.Join(dir, "cairn-node.1")); code != 1 || !strings.HasPrefix(string(kept), "a rotated log") {
		t.Errorf("exit code %d (%s), and another file now contains %q, want 1 and no change", code, errs, kept)
	}
}
