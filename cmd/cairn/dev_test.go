package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
)

// The child program finds the node in CAIRN_NODE. The node stops when the program exits, and the exit code is passed on.
func TestDev_Program(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var out, errs bytes.Buffer
	err := run(t.Context(), []string{"dev", "--single", "--", "sh", "-c", `echo "$CAIRN_NODE"; exit 7`}, nil, &out, &errs)
	if code := cli.Report(err, &errs); code != 7 || errs.Len() > 0 {
		t.Errorf("exit %d, %s", code, &errs)
	}
	address := strings.TrimSpace(out.String())
	if !strings.HasPrefix(address, "http://127.0.0.1:") {
		t.Errorf("CAIRN_NODE is %q", address)
	}
	if _, err := http.Get(address + "/readyz"); err == nil {
		t.Error("the node outlives the program")
	}
	if left, err := os.ReadDir(os.Getenv("TMPDIR")); err != nil || len(left) > 0 {
		t.Errorf("%v are left, %v", left, err)
	}
	if err := run(t.Context(), []string{"dev", "--single", "--", "no-such-program"}, nil, io.Discard, io.Discard); err == nil {
		t.Error("there is no such program, but no error")
	}
}

// The user's shell cannot report a signal that killed the program, because it sees only cairn.
func TestDev_ProgramKilled(t *testing.T) {
	var errs bytes.Buffer
	err := run(t.Context(), []string{"dev", "--single", "--", "sh", "-c", "kill -KILL $$"}, nil, io.Discard, &errs)
	if code := cli.Report(err, &errs); code != 1 || !strings.Contains(errs.String(), "signal: killed") {
		t.Errorf("got exit code %d and the message %q, want 1 and the name of the signal", code, &errs)
	}
}

// If the working directory was reached through a symbolic link, all commands resolve ".." as the operating system does.
func TestDev_DataBehindSymlink(t *testing.T) {
	root := t.TempDir()
	if err := errors.Join(os.MkdirAll(root+"/real/a", 0o700), os.Symlink("real/a", root+"/link")); err != nil {
		t.Fatal(err)
	}
	t.Chdir(root + "/link")
	for _, args := range []string{"dev --data ../d --single -- true", "backup ../b --data ../d/node-1", "restore ../b --data ../r", "check --data ../r"} {
		if code, _, errs := offlineRun(t.Context(), strings.Fields(args)...); code != 0 {
			t.Fatalf("%s: exit code %d: %s", args, code, errs)
		}
	}
	if entries, err := os.ReadDir(root); err != nil || len(entries) != 2 {
		t.Errorf("the directory of the link contains %v (%v), want nothing new", entries, err)
	}
	if _, _, errs := offlineRun(t.Context(), "backup", "../b2", "--data", "../d"); !strings.Contains(errs, "/real/d/node-1") {
		t.Errorf("backup of the whole directory printed %q, want the path of node-1", errs)
	}
}

// Without a program, only the address is printed to standard output. With --data, events survive a restart on another port.
func TestDev_Single(t *testing.T) {
	dir := t.TempDir()
	for _, want := range []int{http.StatusCreated, http.StatusOK} {
		ctx, stop := context.WithCancel(t.Context())
		read, write := io.Pipe()
		ended := make(chan error, 1)
		go func() { ended <- run(ctx, []string{"dev", "--single", "--data", dir}, nil, write, io.Discard) }()
		line := make([]byte, 100)
		n, err := read.Read(line)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := http.Post(strings.TrimSuffix(string(line[:n]), "\n")+"/v1/streams/a/events", "application/json", strings.NewReader(`{"type":"T","id":"1"}`))
		if err != nil || answer.StatusCode != want {
			t.Errorf("append: %+v, %v; want status %d", answer, err, want)
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "node-2"), 0o700); err != nil {
		t.Fatal(err)
	}
	err := run(t.Context(), []string{"dev", "--single", "--data", dir}, nil, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "several nodes") {
		t.Errorf("with the data of three nodes: %v", err)
	}
}

func TestDev_Usage(t *testing.T) {
	for _, args := range [][]string{{"dev", "--", "sh"}, {"dev", "--single", "sh"}, {"dev", "sh"}} {
		if err := run(t.Context(), args, nil, io.Discard, io.Discard); !cli.Is[*cli.UsageError](err) {
			t.Errorf("%q: %v", args, err)
		}
	}
}

// The program starts only after the folder has been released, and not at all if the release fails.
func TestDev_Apply(t *testing.T) {
	const program = `curl -sf "$CAIRN_NODE/v1/projections/account" >/dev/null && echo released || echo missing`
	for folder, want := range map[string]struct {
		code int
		out  string
	}{
		"../../examples/starter/definitions":  {0, "released\n"},
		filepath.Join(t.TempDir(), "missing"): {1, ""},
	} {
		code, out, errs := offlineRun(t.Context(), "dev", "--single", "--apply", folder, "--", "sh", "-c", program)
		if code != want.code || out != want.out {
			t.Errorf("--apply %s: exit code %d and output %q, want %d and %q: %s", folder, code, out, want.code, want.out, errs)
		}
		if hint := "export CAIRN_NODE=http://"; code == 0 && !strings.Contains(errs, hint) {
			t.Errorf("--apply %s printed %q, want %q in it", folder, errs, hint)
		}
	}
	if code, _, errs := offlineRun(t.Context(), "dev", "--from", t.TempDir(), "--apply", "definitions"); code != 2 {
		t.Errorf("--apply on a copy: exit code %d, want 2: %s", code, errs)
	}
}
