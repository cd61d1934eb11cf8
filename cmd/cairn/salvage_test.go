package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// wantExit runs an offline command, and checks its exit code and a part of its stderr. It returns stdout.
func wantExit(t *testing.T, want int, message string, args ...string) string {
	t.Helper()
	code, out, errs := offlineRun(t.Context(), args...)
	if code != want || !strings.Contains(errs, message) {
		t.Fatalf("%q: got exit %d and %q, want %d and %q", args, code, errs, want, message)
	}
	return out
}

// unappliedData returns a single node whose events after the first segment are only in its Raft log.
func unappliedData(t *testing.T) string {
	t.Helper()
	dir, first := nodeData(t)
	for _, pattern := range []string{"logs/main/*/log/*.seg", "logs/main/*/state", "logs/main/*/SAVEPOINT", "raft/snapshots/*"} {
		paths, _ := filepath.Glob(filepath.Join(dir, pattern)) // the patterns are valid
		for _, path := range paths {
			if path == first {
				continue
			}
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dir
}

type brokenStdout struct{}

func (brokenStdout) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestSalvage_TemporaryDirectory(t *testing.T) {
	data, saved, tmp := unappliedData(t), t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", filepath.Join(data, "node.json", "tmp"))
	applied := wantExit(t, 4, "set TMPDIR", "export", "--data", data)
	rest := wantExit(t, 4, "gap: events from position", "export", "--undecided", "--data", data)
	if a, b := strings.Count(applied, "\n"), strings.Count(rest, "\n"); a == 0 || a+b != 30 {
		t.Errorf("got %d applied and %d undecided events, want some applied ones and 30 in all", a, b)
	}
	wantExit(t, 4, "gap: events from position", "backup", saved, "--data", data)

	t.Setenv("TMPDIR", tmp)
	wantExit(t, 0, "they are kept", "backup", saved, "--data", data) // a single node may extend a backup
	var stderr bytes.Buffer
	code := cli.Report(run(t.Context(), []string{"export", "--data", data}, nil, brokenStdout{}, &stderr), &stderr)
	if code != 141 || !strings.Contains(stderr.String(), filepath.Join(tmp, "cairn-scratch-")) {
		t.Errorf("got exit %d and %q, want 141 and the temporary directory", code, &stderr)
	}
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("TMPDIR has %v, %v, want nothing", left, err)
	}
}

func TestSalvage_UncommittedBackup(t *testing.T) {
	t.Parallel()
	data, earlier, saved, fresh := unappliedData(t), t.TempDir(), t.TempDir(), t.TempDir()
	err := errors.Join(
		os.CopyFS(earlier, os.DirFS(data)),
		os.RemoveAll(filepath.Join(earlier, "raft/wal")),
		os.Truncate(filepath.Join(data, "raft/wal/wal-meta.db"), 0), // the node is no longer known to be alone
	)
	if err != nil {
		t.Fatal(err)
	}
	wantExit(t, 4, "", "backup", saved, "--data", earlier)
	wantExit(t, 1, "into a new directory", "backup", saved, "--data", data)
	wantExit(t, 4, "", "backup", saved, "--data", earlier) // this would fail if the backup had grown
	for range 2 {
		wantExit(t, 0, "they are kept", "backup", fresh, "--data", data)
	}
}

func TestSalvage_UnknownPeers(t *testing.T) {
	t.Parallel()
	data, _ := nodeData(t)
	if err := os.RemoveAll(filepath.Join(data, "raft")); err != nil {
		t.Fatal(err)
	}
	wantExit(t, 1, "add --lost all", "recover", "--data", data, "--yes", "--accept-loss")
	wantExit(t, 4, "could not be asked", "recover", "--data", data, "--yes", "--accept-loss", "--lost", "all")
}

// A node that was stopped during a rejoin has all its events in the data that it has moved aside.
func TestSalvage_NamesMovedData(t *testing.T) {
	t.Parallel()
	data, _ := nodeData(t)
	if err := os.Rename(data, data+datadir.DivergedSuffix); err != nil {
		t.Fatal(err)
	}
	wantExit(t, 1, filepath.Base(data)+datadir.DivergedSuffix+" and may have events", "recover", "--data", data)
}

func TestSalvage_CorruptWatermark(t *testing.T) {
	t.Parallel()
	data, _ := nodeData(t)
	if err := os.WriteFile(filepath.Join(data, "raft/ACKNOWLEDGED"), bytes.Repeat([]byte("x"), 8192), 0o600); err != nil {
		t.Fatal(err)
	}
	wantExit(t, 0, "", "export", "--data", data)
	wantExit(t, 0, "", "recover", "--data", data)
	wantExit(t, 0, "", "check", "--data", data)
}

// Without a watermark, nothing shows whether Raft's log was rolled back.
func TestSalvage_BothWatermarksCorrupt(t *testing.T) {
	t.Parallel()
	data, _ := nodeData(t)
	for _, name := range []string{"ACKNOWLEDGED", "ACKNOWLEDGED.copy"} {
		if err := os.WriteFile(filepath.Join(data, "raft", name), []byte("corrupt"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	wantExit(t, 4, "may be missing", "export", "--data", data)
	wantExit(t, 4, "", "recover", "--data", data, "--yes", "--accept-loss")
	wantExit(t, 0, "", "check", "--data", data)
}

func TestSalvage_StaleLogID(t *testing.T) {
	t.Parallel()
	data, _ := nodeData(t)
	open := func() *datadir.Dir {
		dir, _, err := datadir.Inspect(eventlog.Disk, data, fsm.SupportedVersion)
		if err != nil {
			t.Fatal(err)
		}
		return dir
	}
	dir := open()
	want := dir.LogID()
	if err := errors.Join(dir.ForgetLogID(), dir.SetLogID(event.NewID()), dir.Close()); err != nil {
		t.Fatal(err)
	}
	wantExit(t, 0, "", "recover", "--data", data)
	dir = open()
	defer dir.Close()
	if got := dir.LogID(); got != want {
		t.Errorf("log ID = %s, want %s", got, want)
	}
}
