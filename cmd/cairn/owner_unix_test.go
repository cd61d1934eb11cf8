//go:build unix

package main

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cairn/cmd/cairn/cli"
)

const somebody = 4711 // a user, and a group, that need not exist

// own changes the owner of a directory tree.
func own(t *testing.T, dir string, id int) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, id, id))
	})
	if err != nil {
		t.Fatal(err)
	}
}

// When root repairs a service's data directory, new files belong to the service's user.
func TestOwner(t *testing.T) {
	if args := os.Getenv("CAIRN_ARGS"); args != "" { // the child process, which drops its privileges
		os.Exit(cli.Report(run(t.Context(), strings.Fields(args), strings.NewReader(""), os.Stdout, os.Stderr), os.Stderr))
	}
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	dir, _ := nodeData(t)
	above := filepath.Dir(dir)
	if err := os.Chmod(filepath.Dir(above), 0o755); err != nil { // lets other users traverse it
		t.Fatal(err)
	}
	cairn := func(args string) (string, error) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestOwner$")
		cmd.Env = append(os.Environ(), "CAIRN_ARGS="+args)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	check := func(what, dir string) {
		t.Helper()
		if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			uid, gid, err2 := owner(path)
			if uid != somebody || gid != somebody {
				t.Errorf("%s: %s belongs to %d:%d", what, path, uid, gid)
			}
			return errors.Join(err, err2)
		}); err != nil {
			t.Error(err)
		}
	}
	own(t, dir, somebody)
	saved, made := filepath.Join(above, "saved"), filepath.Join(above, "made")
	for _, args := range []string{"rebuild --data " + dir, "backup " + saved + " --data " + dir} {
		if out, err := cairn(args); err != nil {
			t.Fatalf("%s: %v\n%s", args, err, out)
		}
		check(args, dir)
	}
	if err := errors.Join(os.Mkdir(made, 0o755), os.Chown(made, somebody, somebody)); err != nil {
		t.Fatal(err)
	}
	first := filepath.Join(above, "first")
	if err := os.WriteFile(first+".log-id", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	own(t, first+".log-id", somebody)
	// Restore inside the service's directory, in place of it, and before the service's first start.
	for _, at := range []string{filepath.Join(made, "node-1"), made, first} {
		if out, err := cairn("restore " + saved + " --data " + at); err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
		check("restore", at)
		if err := os.RemoveAll(at); err != nil {
			t.Fatal(err)
		}
	}
	// The commands drop root privileges, so they cannot open files that the service cannot.
	if err := errors.Join(os.Chown(filepath.Join(dir, "node.json"), 0, 0), os.Chmod(filepath.Join(dir, "node.json"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{"rebuild", "repair --from 127.0.0.1:1", "recover --yes"} {
		if out, err := cairn(args + " --data " + dir); err == nil || !strings.Contains(out, "permission denied") {
			t.Errorf("%s: %v\n%s", args, err, out)
		}
	}
}

// When root updates a user's backup, the backup still belongs to the user. Other files in its directory still belong to root.
func TestOwner_Backup(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	data, segment := nodeData(t)
	saved := t.TempDir()
	back := func() {
		t.Helper()
		if code, _, errs := offlineRun(t.Context(), "backup", saved, "--data", data); code != 0 || errs != "" {
			t.Fatalf("exit %d, %s", code, errs)
		}
	}
	back()
	own(t, saved, somebody)
	other := filepath.Join(saved, "notes")
	if err := errors.Join(os.WriteFile(other, nil, 0o600), os.Remove(filepath.Join(saved, "log", filepath.Base(segment)))); err != nil {
		t.Fatal(err)
	}
	back()
	if err := filepath.WalkDir(saved, func(path string, _ fs.DirEntry, err error) error {
		uid, _, err2 := owner(path)
		if (uid == somebody) == (path == other) {
			t.Errorf("%s belongs to %d", path, uid)
		}
		return errors.Join(err, err2)
	}); err != nil {
		t.Error(err)
	}
}

func owner(path string) (uid, gid int, err error) {
	var st syscall.Stat_t
	err = syscall.Stat(path, &st)
	return int(st.Uid), int(st.Gid), err
}
