package main

import (
	"archive/tar"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
)

// A backup leaves a container on stdout, returns on stdin, and is restored where the container's node looks for it.
func TestContainer_BackupAndRestore(t *testing.T) {
	stopped, segment := nodeData(t)
	f := serveFiles(t, filepath.Dir(segment))
	data, temp := filepath.Join(t.TempDir(), "node"), t.TempDir()
	t.Chdir(t.TempDir())
	t.Setenv("TMPDIR", temp)
	t.Setenv("CAIRN_DATA", data)

	code, saved, errs := f.run(t, "", "backup", "-")
	if code != 0 || f.backups != 1 {
		t.Fatalf("backup: got exit code %d and %d recorded backups, want 0 and 1: %s", code, f.backups, errs)
	}
	var outside strings.Builder
	w := tar.NewWriter(&outside)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "../outside"}), w.Flush()); err != nil {
		t.Fatal(err)
	}
	for name, input := range map[string]string{
		"no input":       "",
		"half":           saved[:len(saved)/2],
		"no manifest":    saved[:strings.LastIndex(saved, "BACKUP")],
		"a foreign path": outside.String() + saved,
	} {
		if code, _, errs := f.run(t, input, "restore", "-"); code != 1 || !strings.Contains(errs, "read the backup from stdin") {
			t.Errorf("restore of %s: got exit code %d and %q, want a refusal", name, code, errs)
		}
	}
	_, offline, _ := offlineRun(t.Context(), "backup", "-", "--data", stopped)
	for _, input := range []string{saved, offline} {
		if code, out, errs := f.run(t, input, "restore", "-"); code != 0 || !strings.Contains(out, `"position":31,`) {
			t.Fatalf("restore: got exit code %d and %s%s, want position 31", code, out, errs)
		}
		if code, _, errs := offlineRun(t.Context(), "check", "--data", data); code != 0 {
			t.Errorf("check of CAIRN_DATA: got exit code %d, want 0: %s", code, errs)
		}
		if err := os.RemoveAll(data); err != nil {
			t.Fatal(err)
		}
	}

	if err := errors.Join(os.WriteFile("whole.tar", []byte(saved), 0o600), os.WriteFile("half.tar", []byte(saved[:len(saved)/2]), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		args string
		code int
		want string
	}{
		{"check half.tar", 2, "read the backup from half.tar"},
		{"restore half.tar", 1, "read the backup from half.tar"},
		{"check whole.tar -o text", 0, "whole.tar is intact"},
		{"restore whole.tar", 0, `"position":31,`},
		{"verify whole.tar", 2, "unpack it with tar"},
	} {
		if code, out, errs := f.run(t, "", strings.Fields(test.args)...); code != test.code || !strings.Contains(out+errs, test.want) {
			t.Errorf("%s: got exit code %d and %s%s, want %d and %q", test.args, code, out, errs, test.code, test.want)
		}
	}

	huge := newTestNode(t)
	huge.Replace("GET /v1/segments", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"segments":[{"size":%d}]}`, int64(1)<<60)
	})
	if code, out, errs := huge.run(t, "", "backup", "-"); code != 1 || out != "" || !strings.Contains(errs, "set TMPDIR") {
		t.Errorf("backup of a huge log: got exit code %d and %q, want a refusal", code, errs)
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("temporary files = %v (%v), want none", left, err)
	}
}

func TestLocalData(t *testing.T) {
	for _, test := range []struct{ variable, settings, present, want string }{
		{"", "#CAIRN_ID=db1", "other", "./data"},
		{"/data/node", "", "data", "/data/node"},
		{"", "CAIRN_ID=db1", "other", cli.ServiceData},
		{"", "CAIRN_DATA=/srv/cairn", "other", "/srv/cairn"},
		{"", "CAIRN_DATA=/srv/cairn", "data", "./data"},
	} {
		t.Chdir(t.TempDir())
		t.Setenv("CAIRN_DATA", test.variable)
		if err := errors.Join(os.WriteFile("node.env", []byte(test.settings), 0o600), os.Mkdir(test.present, 0o700)); err != nil {
			t.Fatal(err)
		}
		if got, err := (&cli.App{SettingsFile: "node.env"}).LocalData(); err != nil || got != test.want {
			t.Errorf("got %q (%v) for %+v", got, err, test)
		}
	}
}
