package main

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// without unsets environment variables for the duration of the test.
func without(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		t.Setenv(name, "")
		if err := os.Unsetenv(name); err != nil {
			t.Fatal(err)
		}
	}
}

// A restore into the service's data directory takes all other options from the service's settings.
func TestRestore_UsesServiceSettings(t *testing.T) {
	without(t, "CAIRN_DATA", "CAIRN_ID", "CAIRN_ARCHIVE", "AWS_REGION", "AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE")
	t.Setenv("AWS_ACCESS_KEY_ID", "of the shell")
	stopped, _ := nodeData(t)
	saved, data, settings := filepath.Join(t.TempDir(), "saved"), filepath.Join(t.TempDir(), "cairn"), filepath.Join(t.TempDir(), "node.env")
	if code, _, errs := offlineRun(t.Context(), "backup", saved, "--data", stopped); code != 0 {
		t.Fatal(errs)
	}
	lines := "# the node\nCAIRN_DATA=" + data + "/\n;CAIRN_ID=node-8\nCAIRN_ID=node-7\nCAIRN_ARCHIVE=\"" + saved + "\"\nAWS_ACCESS_KEY_ID=of the service\nAWS_REGION = 'moon'\n"
	if err := os.WriteFile(settings, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	restore := func(dir string) (out string, err error) {
		var stdout, stderr bytes.Buffer
		a := &cli.App{SettingsFile: settings}
		err = execute(t.Context(), a, []string{"restore", "--data", dir, "-o", "text"}, strings.NewReader(""), &stdout, &stderr)
		return stdout.String(), err
	}
	if _, err := restore(filepath.Join(t.TempDir(), "another")); err == nil || os.Getenv("CAIRN_ID") != "" {
		t.Errorf("another directory has got the service's settings: %v", err)
	}
	out, err := restore(data)
	if err != nil || !strings.HasPrefix(out, data+" is node node-7 of the new log ") || !strings.Contains(out, "\nstart it with 'sudo systemctl start cairn-node', then others, with empty directories\n") ||
		!strings.Contains(out, ": if the cluster acknowledged events after that, they are missing\n") {
		t.Errorf("%v\n%s", err, out)
	}
	if os.Getenv("AWS_REGION") != "moon" || os.Getenv("AWS_ACCESS_KEY_ID") != "of the shell" {
		t.Errorf("region %q, key %q", os.Getenv("AWS_REGION"), os.Getenv("AWS_ACCESS_KEY_ID"))
	}
}

// Two clusters share an archive: a restore can't know which one is meant, and lists both with their last times.
func TestRestore_SeveralLogs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for i, id := range []string{archivetest.ID, "0190a5b6-7c00-7000-8000-0000000000b2"} {
		n := archivetest.New(t)
		n.ID, n.Time = id, n.Time+int64(i)*int64(time.Hour)
		n.Add(5+i, 1, "a")
		a := &archive.Archiver{Log: n, Store: archive.NewFolder(nil, dir), Logger: slog.New(slog.DiscardHandler)}
		if _, err := a.Upload(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	code, _, errs := offlineRun(t.Context(), "restore", dir, "--data", filepath.Join(t.TempDir(), "x"), "-o", "text")
	lines := strings.Split(errs, "\n")
	if code != 1 || len(lines) != 5 || !strings.Contains(lines[1], "2023-11-14T23:13:20Z") || !strings.HasSuffix(lines[1], "--log 0190a5b6-7c00-7000-8000-0000000000b2") ||
		!strings.Contains(lines[2], "2023-11-14T22:13:20Z") || !strings.HasSuffix(lines[3], "Choose a log with --log") {
		t.Errorf("exit %d\n%s", code, errs)
	}
}
