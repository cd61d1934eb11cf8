package storage

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	"cairn/feature/backup"
)

func TestRestore_EstimatesDuration(t *testing.T) {
	for want, plan := range map[string]backup.Plan{
		"": {Fetched: 1 << 20, Computed: 1000},
		"this takes roughly 10 seconds, or longer on a slow network: compute the state of 2,000,000 events":                                                                             {Computed: 2e6},
		"this takes roughly 25 minutes, or longer on a slow network: rewrite up to 100,000,000 events, compute the state of 100,000,000 events":                                         {Rewritten: 1e8, Computed: 1e8},
		"this takes roughly 3 hours, or longer on a slow network: read " + words.Bytes(1e12) + ", compute the state of 0 events; an earlier attempt already copied " + words.Bytes(1e9): {Fetched: 1e12, Kept: 1e9},
	} {
		if got := planText(plan); got != want {
			t.Errorf("%+v: got %q, want %q", plan, got, want)
		}
	}
}

// New nodes need the archive's root, not the directory of one log.
func TestRestore_NamesTheArchive(t *testing.T) {
	dir, n := t.TempDir(), archivetest.New(t)
	n.Add(1, 1, "a")
	a := &archive.Archiver{Log: n, Store: archive.NewFolder(nil, dir), Logger: slog.New(slog.DiscardHandler)}
	if _, err := a.Upload(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, place := range []string{dir, dir + "/", filepath.Join(dir, n.LogID())} {
		files, _, err := backup.Open(t.Context(), place)
		o := &backup.RestoreOptions{FromFS: files}
		for _, service := range []bool{false, true} {
			got := archiveNote(service, place, "NEW", o)
			if err != nil || strings.Contains(got, "'-archive "+dir+"'\n") == service || !strings.Contains(got, "adopt-archive "+dir+"/NEW'") {
				t.Errorf("%s, service %t: %q, %v", place, service, got, err)
			}
		}
	}
}

func TestReadErasures(t *testing.T) {
	a := &cli.App{}
	file := filepath.Join(t.TempDir(), "erasures")
	for text, ok := range map[string]bool{
		`{"position":9,"stream":"$erasures","version":1,"time":"2026-01-02T03:04:05Z","id":"1","type":"payloads-erased","data":{"positions":[3]}}`: true,
		`{"position":9,"stream":"other","version":1,"time":"2026-01-02T03:04:05Z","id":"1","type":"payloads-erased","data":{"positions":[3]}}`:     false,
		`{"position":9,"stream":"$erasures","version":1,"time":"2026-01-02T03:04:05Z","id":"1","type":"payloads-erased","data":{"positions":3}}`:   false,
		"x": false, "": false,
	} {
		if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if events, err := readErasures(a, file); (err == nil) != ok || ok && len(events) != 1 {
			t.Errorf("%s: %d events, %v", text, len(events), err)
		}
	}
}
