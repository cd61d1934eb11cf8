package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	"cairn/feature/backup"
	"cairn/feature/offline"
	eventlog "cairn/log"
)

// archiveOfNode makes an archive with the events of a new node, and returns the id of its log.
func archiveOfNode(t *testing.T, place string) string {
	t.Helper()
	data, _ := nodeData(t)
	saved := filepath.Join(t.TempDir(), "backup")
	if code, out, errs := offlineRun(t.Context(), "backup", saved, "--data", data); code != 0 {
		t.Fatalf("exit %d\n%s%s", code, out, errs)
	}
	log, err := backup.OpenLog(eventlog.Disk, saved)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	n := &archivetest.Log{Log: log.Log, ID: log.ID}
	a := &archive.Archiver{Log: n, Store: archive.NewFolder(nil, place), Sync: func(context.Context) error { return nil }, Logger: slog.New(slog.DiscardHandler)}
	if _, err := a.Upload(t.Context()); err != nil {
		t.Fatal(err)
	}
	return log.ID
}

// If two logs could be meant, the commands show them with the flag that chooses.
func TestRestore_AsksWhichLog(t *testing.T) {
	dir, data := t.TempDir(), filepath.Join(t.TempDir(), "data")
	one, other := archiveOfNode(t, dir), archiveOfNode(t, dir)
	for _, command := range [][]string{{"check", dir, "-o", "text"}, {"restore", dir, "--data", data, "-o", "text"}} {
		if code, out, errs := offlineRun(t.Context(), command...); code == 0 || !strings.Contains(errs, "--log "+one) || !strings.Contains(errs, "--log "+other) {
			t.Errorf("exit %d\n%s%s", code, out, errs)
		}
		if code, out, errs := offlineRun(t.Context(), append(command, "--log", one)...); code != 0 || !strings.Contains(out, "log "+one) {
			t.Errorf("exit %d\n%s%s", code, out, errs)
		}
	}
}

// After a rollback of disks the archive alone has the lost events. So the check of a damaged one
// never asks to delete files, and names the condition under which the nodes store them again.
func TestCheck_DamagedArchive(t *testing.T) {
	dir := t.TempDir()
	log := archiveOfNode(t, dir)
	if code, out, errs := offlineRun(t.Context(), "check", dir, "-o", "text"); code != 0 || !strings.Contains(out, "a restore reaches position ") {
		t.Fatalf("exit %d\n%s%s", code, out, errs)
	}
	files, err := filepath.Glob(filepath.Join(dir, log, "log", "*.seg"))
	if err != nil || len(files) < 2 {
		t.Fatal(files, err)
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	b[900] ^= 1
	if err := os.WriteFile(files[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, errs := offlineRun(t.Context(), "check", dir, "-o", "text")
	if code != 1 || !strings.Contains(out, files[0]) || strings.Contains(out, "delete") ||
		!strings.Contains(out, "'cairn cluster status' does not report another history, move these files elsewhere") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}

func TestRestore_SaysHowLong(t *testing.T) {
	for want, plan := range map[string]backup.Plan{
		"": {Fetched: 1 << 20, Computed: 1000},
		"this takes roughly 10 seconds, or longer on a slow network: compute the state of 2,000,000 events":                                                                         {Computed: 2e6},
		"this takes roughly 25 minutes, or longer on a slow network: rewrite up to 100,000,000 events, compute the state of 100,000,000 events":                                     {Rewritten: 1e8, Computed: 1e8},
		"this takes roughly 3 hours, or longer on a slow network: read " + bytesText(1e12) + ", compute the state of 0 events; an earlier attempt already copied " + bytesText(1e9): {Fetched: 1e12, Kept: 1e9},
	} {
		if got := planText(plan); got != want {
			t.Errorf("%+v: got %q, want %q", plan, got, want)
		}
	}
}

// Where there is no terminal, long work says how far it is in lines.
func TestProgress_Lines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := newProgress(&out)
		p.lines = time.Minute
		for done := range uint64(100) {
			p.stage(offline.Progress{Stage: "copy", Done: done, Total: 100, Unit: "events"})
			time.Sleep(time.Second)
		}
		if p.clear(); !strings.HasSuffix(out.String(), " 60 %  copy: 60 events, 1/s, 40s left\n") || strings.Count(out.String(), "\n") != 1 {
			t.Errorf("got %q", &out)
		}
	})
}

// The new nodes need the place above the directory of a log.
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
		if got := archiveNote(false, place, o); err != nil || !strings.HasSuffix(got, "'-archive "+dir+"'\n") || archiveNote(true, place, o) != "" {
			t.Errorf("%s: %q, %v", place, got, err)
		}
	}
}
