package main

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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

// shellWithoutStore leaves the environment without an endpoint or an identity. The missing CA bundle disables every https
// endpoint, including Amazon's, so that no request leaves the machine if a test fails.
func shellWithoutStore(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			without(t, name)
		}
	}
	without(t, "CAIRN_ID", "CAIRN_DATA", "CAIRN_ARCHIVE", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL_STS",
		"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_CONFIG_FILE") // the tests' commands set these
	home := t.TempDir()
	for name, value := range map[string]string{
		"HOME": home, "XDG_CONFIG_HOME": home, "AWS_CA_BUNDLE": filepath.Join(home, "missing"), "AWS_REGION": "test", "AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
}

// On a node, each command that is given the service's archive uses the service's endpoint and keys, unless the user has
// selected either.
func TestArchiveCommands_UseServiceStore(t *testing.T) {
	const log = "/0190a5b6-7c00-7000-8000-0000000000b2"
	var mu sync.Mutex
	var requests []string // guarded by mu
	store := func(name string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
			key, _, _ := strings.Cut(credential, "/")
			mu.Lock()
			defer mu.Unlock()
			requests = append(requests, name+" with key "+key)
			if r.URL.Query().Has("list-type") {
				_, _ = io.WriteString(w, "<ListBucketResult></ListBucketResult>")
				return
			}
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, "<Error><Code>NoSuchKey</Code></Error>")
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	settings := filepath.Join(t.TempDir(), "node.env")
	lines := "CAIRN_ID=db1\nCAIRN_DATA=" + t.TempDir() + "\nCAIRN_ARCHIVE=s3://backups/cairn/\nAWS_ENDPOINT_URL_S3=" + store("service") + "\nAWS_ACCESS_KEY_ID=k\nAWS_SECRET_ACCESS_KEY=s\n"
	if err := os.WriteFile(settings, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	shell := store("shell")
	const check, service = "check s3://backups/cairn", "service with key k"
	for _, c := range []struct{ command, variable, config, want string }{
		{command: check, want: service},
		{command: "verify s3://backups/cairn" + log, want: service},
		{command: "restore s3://backups/cairn --data " + t.TempDir(), want: service},
		{command: "cluster adopt-archive s3://backups/cairn" + log, want: service},
		{command: "check s3://backups/cairn-of-another"},
		{command: check, variable: "AWS_ENDPOINT_URL=" + shell, want: "shell with key "},
		{command: check, variable: "AWS_PROFILE=auditor"},
		{command: check, variable: "AWS_ACCESS_KEY_ID=own"},
		{command: check, config: "[default]\nendpoint_url=" + shell + "\naws_access_key_id=own\naws_secret_access_key=s\n", want: "shell with key own"},
	} {
		shellWithoutStore(t)
		if name, value, ok := strings.Cut(c.variable, "="); ok {
			t.Setenv(name, value)
		}
		if c.config != "" {
			dir := filepath.Join(os.Getenv("HOME"), ".aws")
			if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "config"), []byte(c.config), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		err := execute(t.Context(), &cli.App{SettingsFile: settings}, strings.Fields(c.command), strings.NewReader(""), io.Discard, io.Discard)
		mu.Lock()
		got := slices.Compact(requests)
		requests = nil
		mu.Unlock()
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s %s has sent requests to %q (%v), want %q", c.variable, c.command, got, err, c.want)
		}
		if os.Getenv("CAIRN_ID") != "" {
			t.Errorf("%s has taken the name of the service's node", c.command)
		}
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
