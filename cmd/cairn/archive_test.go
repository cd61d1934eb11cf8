package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
	"cairn/feature/backup"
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

// If the archive contains two logs, the commands list them with the flag that selects one.
func TestRestore_AsksWhichLog(t *testing.T) {
	t.Parallel()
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

// After a disk rollback, only the archive has the lost events. The check of a corrupt archive therefore never suggests
// deleting files, and explains when the nodes upload them again.
func TestCheck_CorruptArchive(t *testing.T) {
	t.Parallel()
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
