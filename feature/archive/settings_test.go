package archive

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
)

// isolate replaces the machine's AWS settings with the given variables, and makes buckets refuse every host but loopback.
// That includes their requests for credentials, which take the proxy from the same transport.
func isolate(t *testing.T, variables map[string]string) {
	t.Helper()
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("AWS_REGION", "us-east-1")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for name, value := range variables {
		t.Setenv(name, value)
	}

	usual := minio.DefaultTransport
	t.Cleanup(func() { minio.DefaultTransport = usual })
	minio.DefaultTransport = func(secure bool) (*http.Transport, error) {
		transport, err := usual(secure)
		if err != nil {
			return nil, err
		}
		transport.Proxy = func(r *http.Request) (*url.URL, error) { // called before any lookup or dial
			if r.URL.Hostname() != "127.0.0.1" {
				t.Errorf("a request for %s was stopped, want only requests for loopback", r.URL.Host)
				return nil, errors.New("not loopback")
			}
			return nil, nil
		}
		return transport, nil
	}
}

// serveBucket returns a bucket that is served by handler and isolated from the machine's AWS settings.
func serveBucket(t *testing.T, handler http.HandlerFunc) *Bucket {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	isolate(t, map[string]string{"AWS_ENDPOINT_URL": server.URL})
	b, err := NewBucket("s3://backup")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The bucket reloads the credentials file when the server rejects the old credentials. Environment variables cannot be reloaded,
// so the error explains what to do.
func TestBucket_RenewedCredentials(t *testing.T) {
	for _, refusal := range []struct {
		code   string
		status int
	}{{"ExpiredToken", http.StatusBadRequest}, {"InvalidAccessKeyId", http.StatusForbidden}} {
		t.Run(refusal.code, func(t *testing.T) {
			var valid atomic.Value
			valid.Store("first")
			b := serveBucket(t, func(w http.ResponseWriter, r *http.Request) {
				if _, err := io.Copy(io.Discard, r.Body); err != nil {
					t.Error(err)
				}
				if !strings.Contains(r.Header.Get("Authorization"), "Credential="+valid.Load().(string)+"/") {
					w.WriteHeader(refusal.status)
					_, _ = io.WriteString(w, "<Error><Code>"+refusal.code+"</Code><Message>refused</Message></Error>")
				}
			})
			write := func(key string) {
				file := filepath.Join(os.Getenv("HOME"), ".aws", "credentials")
				if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(file, []byte("[default]\naws_access_key_id = "+key+"\naws_secret_access_key = s\naws_session_token = t\n"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			put := func() error { return b.Put(t.Context(), "a", bytes.NewReader([]byte("a")), false) }
			write("first")
			if err := put(); err != nil {
				t.Fatal(err)
			}
			valid.Store("second")
			if err := put(); err == nil || !strings.Contains(err.Error(), "put new ones into "+filepath.Join(os.Getenv("HOME"), ".aws", "credentials")) {
				t.Errorf("with credentials that are not valid any more: %v", err)
			}
			write("second")
			for tries := 0; ; tries++ {
				err := put()
				if err == nil {
					break
				}
				if tries == 1 {
					t.Fatalf("the new credentials are not used: %v", err)
				}
			}
			t.Setenv("AWS_ACCESS_KEY_ID", "third")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
			b, err := NewBucket("s3://backup")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := b.List(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "refuses the credentials in AWS_ACCESS_KEY_ID: start with new ones") {
				t.Errorf("with old credentials in the environment: %v", err)
			}
		})
	}
}

// An invalid bucket name is a configuration error, which prevents the node from starting.
func TestNewBucket_WrongName(t *testing.T) {
	for place, want := range map[string]string{"s3://": "names no bucket", "s3://ab/c": "shorter than 3", "s3://a bucket": "invalid characters"} {
		if _, err := NewBucket(place); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", place, err, want)
		}
	}
}

// The endpoint is resolved as in the AWS tools. An invalid endpoint is a configuration error, which prevents the node from
// starting.
func TestNewBucket_Endpoint(t *testing.T) {
	const services = "[default]\nservices = local\nendpoint_url = https://all.example\n[services local]\ndynamodb =\n  endpoint_url = https://other.example\ns3 =\n  endpoint_url = https://minio.example:9000\n"
	for name, c := range map[string]struct{ config, variable, want, refusal string }{
		"nothing is set":              {"", "", "s3.amazonaws.com", ""},
		"in the profile":              {"[default]\nendpoint_url = https://all.example/\n", "", "all.example", ""},
		"in services":                 {services, "", "minio.example:9000", ""},
		"the variable comes first":    {services, "http://127.0.0.1:9000", "127.0.0.1:9000", ""},
		"ignored":                     {"[default]\nignore_configured_endpoint_urls = true\nendpoint_url = https://all.example\n", "", "s3.amazonaws.com", ""},
		"in [profile default]":        {"[profile default]\nendpoint_url = https://all.example\n", "", "all.example", ""},
		"in both default sections":    {services + "[profile default]\nendpoint_url = https://new.example\n", "", "minio.example:9000", ""},
		"nested in the profile":       {"[default]\ns3 =\n  endpoint_url = https://nested.example\n", "", "nested.example", ""},
		"the SDK rejects the profile": {"[default]\nretry_mode = legacy\nendpoint_url = https://all.example\n", "", "all.example", ""},
		"in a malformed line":         {"[default]\nendpoint_url all.example\n", "", "", "NAME = VALUE"},
		"no such services":            {"[default]\nservices = remote\n", "", "", "no section [services remote]"},
		"with a path":                 {"", "https://proxy.example/minio", "", "https://proxy.example, and the bucket in s3://"},
		"with a path in services":     {strings.ReplaceAll(services, ":9000", "/minio"), "", "", "more than a host"},
		"with a password":             {"", "https://me:hidden@proxy.example", "", "more than a host"},
		"mistyped, with a password":   {"", "htps://me:hidden@proxy.example", "", "must be a URL"},
		"without https:// or http://": {"", "minio.example:9000", "", "must be a URL"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "config")
			if err := os.WriteFile(file, []byte(c.config), 0o600); err != nil {
				t.Fatal(err)
			}
			isolate(t, map[string]string{"AWS_CONFIG_FILE": file, "AWS_ENDPOINT_URL": c.variable})
			b, err := NewBucket("s3://backup") // no request is sent
			switch {
			case c.refusal != "":
				if err == nil || !strings.Contains(err.Error(), c.refusal) || strings.Contains(err.Error(), "hidden") {
					t.Errorf("got %v, want %q", err, c.refusal)
				}
			case err != nil:
				t.Error(err)
			case b.client.EndpointURL().Host != c.want:
				t.Errorf("got %s, want %s", b.client.EndpointURL().Host, c.want)
			}
		})
	}
}

// The error names the missing permission, or reports that the object storage is full.
func TestBucket_ErrorsNameTheCause(t *testing.T) {
	var status atomic.Int32
	var code atomic.Value
	b := serveBucket(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(int(status.Load()))
		_, _ = io.WriteString(w, "<Error><Code>"+code.Load().(string)+"</Code><Message>refused</Message></Error>")
	})
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	if noted := Settings(); noted["AWS_REGION"] != "us-east-1" || slices.Contains(slices.Collect(maps.Values(noted)), "test") {
		t.Errorf("these settings are noted: %v", noted)
	}
	ctx, all := t.Context(), func(string) bool { return true }
	put := func() error { return b.Put(ctx, "a", bytes.NewReader([]byte("a")), false) }
	for _, c := range []struct {
		status int32
		code   string
		do     func() error
		want   string
	}{
		{403, "AccessDenied", put, "s3:PutObject"},
		{403, "AccessDenied", func() error { _, err := b.Get(ctx, "a", 0, 9); return err }, "s3:GetObject"},
		{403, "AccessDenied", func() error { _, err := b.List(ctx, ""); return err }, "s3:ListBucket"},
		{403, "AccessDenied", func() error { return b.Delete(ctx, "a") }, "s3:DeleteObject"},
		{403, "AccessDenied", func() error { return b.Purge(ctx, "", all) }, "s3:ListBucketVersions"},
		{404, "NoSuchBucket", func() error { _, err := b.List(ctx, ""); return err }, "check its name and the endpoint"},
		{507, "XMinioStorageFull", put, "the object storage is full"},
		{400, "XMinioAdminBucketQuotaExceeded", put, "the object storage is full"},
	} {
		status.Store(c.status)
		code.Store(c.code)
		if err := c.do(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.code, err, c.want)
		}
	}
}
