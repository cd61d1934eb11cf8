package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"cairn/cluster/wire"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/fsm/access"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// startDev runs 'cairn dev --single' with more arguments, and returns the node's URL and a function that stops it.
func startDev(t *testing.T, stdin string, args ...string) (url string, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	read, write := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		err := run(ctx, append([]string{"dev", "--single"}, args...), strings.NewReader(stdin), write, io.Discard)
		_ = write.CloseWithError(err)
		ended <- err
	}()
	line, err := bufio.NewReader(read).ReadString('\n')
	if err != nil {
		cancel()
		t.Fatalf("dev %q: %v", args, err)
	}
	return strings.TrimSpace(line), func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("dev %q: %v", args, err)
		}
	}
}

// outputOfSuccess returns the output of a command that must succeed.
func outputOfSuccess(t *testing.T, args ...string) string {
	t.Helper()
	code, out, errs := offlineRun(t.Context(), args...)
	if code != 0 {
		t.Fatalf("%q: exit %d, %s", args, code, errs)
	}
	return out
}

// expectDevRefusal checks that 'cairn dev' fails with the given text, instead of running a program.
func expectDevRefusal(t *testing.T, want string, args ...string) {
	t.Helper()
	code, _, errs := offlineRun(t.Context(), append(append([]string{"dev", "--single"}, args...), "--", "true")...)
	if code != 1 || !strings.Contains(errs, want) {
		t.Errorf("dev %q: exit %d, %s; want 1 and %q", args, code, errs, want)
	}
}

// contentsBelow returns the contents of all files below dir, by path.
func contentsBelow(t *testing.T, dir string) map[string]string {
	t.Helper()
	contents := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		contents[path] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return contents
}

// A copy of a cluster that requires tokens opens with paused work and its own token. It leaves the archive alone, although
// the environment is still that of the original.
func TestDevCopy_OfArchive(t *testing.T) {
	root := t.TempDir()
	archive, secret, kept := t.TempDir(), filepath.Join(root, "secret"), filepath.Join(root, "kept")
	if err := os.WriteFile(secret, bytes.Repeat([]byte("s"), 32), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CAIRN_ARCHIVE", archive)
	t.Setenv("CAIRN_SECRET_FILE", secret)
	t.Setenv("CAIRN_AUTH", "true")
	url, stop := startDev(t, "")
	outputOfSuccess(t, "append", "order-1", "--type", "Placed", "--data", "1", "--node", url, "--token", signedWithSecret(t, secret))
	outputOfSuccess(t, "group", "put", "mail", "--node", url, "--token", signedWithSecret(t, secret))
	eventually.True(t, "the log to require tokens", func() bool {
		_, out, _ := offlineRun(t.Context(), "read", "$access", "--node", url, "--token", signedWithSecret(t, secret))
		return strings.Contains(out, event.TypeAuthRequired)
	})
	stop()
	oldToken := signedWithSecret(t, secret)
	if err := os.Remove(secret); err != nil {
		t.Fatal(err)
	}
	before := contentsBelow(t, archive)

	url, stop = startDev(t, "", "--from", archive, "--data", kept)
	atCopy := func(args ...string) string {
		return outputOfSuccess(t, append(args, "--node", url, "--token-file", filepath.Join(kept, "token"))...)
	}
	if status := atCopy("cluster", "status"); !strings.Contains(status, `"held":true`) || strings.Contains(status, `"archive"`) {
		t.Errorf("status = %s, want paused work and no archive", status)
	}
	if code, _, _ := offlineRun(t.Context(), "read", "order-1", "--node", url, "--token", oldToken); code == 0 {
		t.Error("the copy accepts the original's secret")
	}
	atCopy("append", "order-1", "--type", "Local", "--data", "1")
	expectDevRefusal(t, "another 'cairn dev' is using", "--from", archive, "--data", kept)
	stop()

	for _, args := range [][]string{{"--data", kept}, {"--data", kept, "--from", archive}} {
		url, stop = startDev(t, "", args...)
		if events := atCopy("read", "order-1"); !strings.Contains(events, "Placed") || !strings.Contains(events, "Local") {
			t.Errorf("dev %q has the events %s, want Placed and Local", args, events)
		}
		stop()
		if err := os.Remove(filepath.Join(kept, "token")); err != nil { // the next start replaces it
			t.Fatal(err)
		}
	}
	given := outputOfSuccess(t, "dev", "--single", "--data", kept, "--", "sh", "-c", `printf %s "$CAIRN_TOKEN"`)
	if stored, err := os.ReadFile(filepath.Join(kept, "token")); err != nil || given != string(stored) {
		t.Errorf("a program gets the token %q, want %q (%v)", given, stored, err)
	}
	expectDevRefusal(t, "has a copy of "+archive, "--from", t.TempDir(), "--data", kept)
	if !maps.Equal(contentsBelow(t, archive), before) {
		t.Error("the copy has changed the archive")
	}
}

// An interrupted copy is never opened, and the same command finishes it. Work that is defined afterwards is paused too.
func TestDevCopy_OfInterruptedExport(t *testing.T) {
	t.Parallel()
	const first = `{"stream":"order-1","type":"Placed","id":"1","data":1,"time":"2020-01-01T00:00:00Z"}` + "\n"
	export := first + strings.Repeat(" ", 300) + strings.NewReplacer("Placed", "Paid", `"1"`, `"2"`).Replace(first)
	kept := filepath.Join(t.TempDir(), "kept")
	broken := io.MultiReader(strings.NewReader(export[:len(first)+300]), iotest.ErrReader(errors.New("the pipe broke")))
	err := run(t.Context(), []string{"dev", "--single", "--from", "-", "--data", kept, "--", "true"}, broken, io.Discard, io.Discard)
	if cli.Report(err, io.Discard) != 1 {
		t.Fatalf("with half of the export: %v, want a failure", err)
	}
	expectDevRefusal(t, "is incomplete: finish it with", "--data", kept)

	url, stop := startDev(t, export, "--from", "-", "--data", kept)
	defer stop()
	if events := outputOfSuccess(t, "read", "order-1", "--node", url); strings.Count(events, "\n") != 2 {
		t.Errorf("the copy has the events %s, want two", events)
	}
	if group := outputOfSuccess(t, "group", "put", "mail", "--node", url); !strings.Contains(group, `"held":true`) {
		t.Errorf("a new group is %s, want it paused", group)
	}
}

// Without --data, nothing of the copy remains.
func TestDevCopy_OtherSources(t *testing.T) {
	sample.Long(t)
	data, _ := nodeData(t)
	saved, tar := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "backup.tar")
	outputOfSuccess(t, "backup", saved, "--data", data)
	if err := os.WriteFile(tar, []byte(outputOfSuccess(t, "backup", "-", "--data", data)), 0o600); err != nil {
		t.Fatal(err)
	}
	several := t.TempDir()
	archiveOfNode(t, several)
	chosen := filepath.Join(several, archiveOfNode(t, several))
	t.Setenv("TMPDIR", t.TempDir())
	expectDevRefusal(t, "--from "+several+"/LOG", "--from", several)
	for _, source := range []string{data, saved, tar, chosen} {
		url, stop := startDev(t, "", "--from", source)
		if got := strings.Count(outputOfSuccess(t, "read", "account-42", "--node", url), "\n"); got != 30 {
			t.Errorf("the copy of %s has %d events, want 30", source, got)
		}
		stop()
	}
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("%v are left in TMPDIR (%v), want nothing", left, err)
	}
}

// --data starts no empty log in or beside existing events, and a copy overwrites no other files.
func TestDev_RefusesOtherData(t *testing.T) {
	t.Parallel()
	data, _ := nodeData(t)
	saved, restored, archive := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "restored"), t.TempDir()
	outputOfSuccess(t, "backup", saved, "--data", data)
	outputOfSuccess(t, "restore", saved, "--data", restored)
	archiveOfNode(t, archive)
	for dir, source := range map[string]string{restored: restored, filepath.Dir(restored): restored, saved: saved, archive: archive} {
		before := contentsBelow(t, dir)
		expectDevRefusal(t, "'cairn dev --from "+source+"'", "--data", dir)
		expectDevRefusal(t, "needs an empty directory", "--data", dir, "--from", data)
		if !maps.Equal(contentsBelow(t, dir), before) {
			t.Errorf("the refusals have changed %s", dir)
		}
	}
	expectDevRefusal(t, "would write into the source", "--from", saved, "--data", filepath.Join(saved, "copy"))

	// A directory that merely has a familiar name is accepted, and so is one that already has a development log.
	project := t.TempDir()
	if err := os.MkdirAll(filepath.Join(project, "app", "logs"), 0o700); err != nil {
		t.Fatal(err)
	}
	outputOfSuccess(t, "dev", "--single", "--data", project, "--", "true")
	if err := os.Rename(restored, filepath.Join(project, "restored")); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := offlineRun(t.Context(), "dev", "--single", "--data", project, "--", "true"); code != 0 || !strings.Contains(errs, "warning: ") {
		t.Errorf("with a development log and restored data: exit %d, %s; want 0 and a warning", code, errs)
	}
}

// signedWithSecret returns a token that is signed with the secret in a file.
func signedWithSecret(t *testing.T, file string) string {
	t.Helper()
	secret, err := wire.ReadSecret(file)
	if err != nil {
		t.Fatal(err)
	}
	operator, err := access.NewOperator(secret)
	if err != nil {
		t.Fatal(err)
	}
	return operator.Token(time.Now())
}
