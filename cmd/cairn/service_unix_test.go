//go:build unix

package main

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/feature/archive"
)

// The service can write its own AWS files, so what they name must not be run or read with root's privileges.
func TestArchiveCommands_ServiceProfileIsUnprivileged(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	t.Cleanup(func() { archive.UseAccount(nil) })
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("WebIdentityToken") != "" {
			t.Error("a file that only root may read was sent to the token service")
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(mock.Close)
	data := t.TempDir()
	program, report, private := filepath.Join(data, "program"), filepath.Join(data, "report"), filepath.Join(data, "private")
	settings, config := filepath.Join(t.TempDir(), "node.env"), filepath.Join(data, ".aws", "config")
	lines := "CAIRN_DATA=" + data + "\nCAIRN_ARCHIVE=s3://backups\nAWS_ENDPOINT_URL=" + mock.URL + "\nAWS_ENDPOINT_URL_STS=" + mock.URL + "\n"
	if err := errors.Join(
		os.Chmod(filepath.Dir(data), 0o755), os.Chown(data, somebody, somebody), os.Mkdir(filepath.Dir(config), 0o755),
		os.WriteFile(program, []byte("#!/bin/sh\necho $(id -u) $ROOT_SECRET >"+report+"\n"), 0o755),
		os.WriteFile(private, []byte("private"), 0o600), os.WriteFile(settings, []byte(lines), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	run := func(command, profile string) error {
		shellWithoutStore(t)
		t.Setenv("ROOT_SECRET", "secret")
		if strings.HasPrefix(command, "restore") { // a role needs a usable CA bundle, so direct all requests to the mock instead
			without(t, "AWS_CA_BUNDLE")
			t.Setenv("AWS_ENDPOINT_URL", mock.URL)
			t.Setenv("AWS_ENDPOINT_URL_STS", mock.URL)
		}
		if err := errors.Join(os.RemoveAll(report), os.WriteFile(config, []byte("[default]\n"+profile+"\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
		return execute(t.Context(), &cli.App{SettingsFile: settings}, strings.Fields(command), strings.NewReader(""), io.Discard, io.Discard)
	}

	err := run("check s3://backups", "credential_process = "+program)
	if got, _ := os.ReadFile(report); len(strings.Fields(string(got))) != 1 || string(got) == "0\n" {
		t.Errorf("the program reports %q (%v), want the service's user and none of root's variables", got, err)
	}
	err = run("restore s3://backups --data "+data, "role_arn = arn:aws:iam::123456789012:role/r\nweb_identity_token_file = "+private)
	if err == nil || !strings.Contains(err.Error(), private) {
		t.Errorf("got %v, want an error that names the unreadable token file", err)
	}
}
