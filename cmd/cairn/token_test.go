package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/fsm/access"
)

// A command sends its token with each request. Given the cluster secret, it sends only a token signed with it. In a pipe, a
// new token is printed without other text.
func TestToken(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("a secret for tests alone\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	operator, err := access.NewOperator([]byte("a secret for tests alone"))
	if err != nil {
		t.Fatal(err)
	}
	var shown string
	routes := http.NewServeMux()
	answer := func(route, body string, check func(r *http.Request)) {
		routes.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
			shown = strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
			if check != nil {
				check(r)
			}
			_, _ = w.Write([]byte(body))
		})
	}
	answer("GET /v1/cluster", `{"members":[]}`, nil)
	answer("GET /v1/tokens", `{"tokens":[{"name":"billing","number":7,"read":["order-*"],"condition":true}]}`, nil)
	answer("GET /v1/whoami", `{"required":true,"name":"billing","number":7,"admin":true}`, nil)
	answer("DELETE /v1/tokens/{name}", `{"made":[]}`, func(r *http.Request) {
		if r.PathValue("name") != "a/b" {
			t.Errorf("revokes %s", r.PathValue("name"))
		}
	})
	answer("POST /v1/tokens", `{"name":"billing","number":7,"token":"cairn_7_abc"}`, func(r *http.Request) {
		var sent struct {
			Name         string
			Read, Append []string
			Expires      time.Time
		}
		if err := json.NewDecoder(r.Body).Decode(&sent); err != nil || sent.Name != "billing" || strings.Join(append(sent.Read, sent.Append...), " ") != "a-* b c,d" || time.Until(sent.Expires) < 47*time.Hour {
			t.Errorf("asks for %+v, %v", sent, err)
		}
	})
	s := httptest.NewServer(routes)
	defer s.Close()
	f := &testNode{url: s.URL}
	isOperator := func() {
		t.Helper()
		if _, err := access.NewRegistry().Caller(shown, operator, time.Now()); err != nil {
			t.Errorf("it showed %q: %v", shown, err)
		}
	}
	if got := f.ok(t, "", "token", "create", "billing", "--read", "a-*", "--read", "b", "--append", "c,d", "--expires", "2d", "--secret-file", secret); got != "cairn_7_abc\n" {
		t.Errorf("printed %q", got)
	}
	isOperator()
	t.Setenv("CAIRN_TOKEN", "cairn_1_env")
	if got := f.ok(t, "", "token", "list", "-o", "text"); !strings.Contains(got, "read order-*, condition") || shown != "cairn_1_env" {
		t.Errorf("showed %q, printed %q", shown, got)
	}
	f.ok(t, "", "token", "revoke", "a/b", "--secret-file", secret)
	isOperator()
	if got := f.ok(t, "", "token", "whoami", "--token", "cairn_2_flag", "-o", "text"); !strings.Contains(got, "billing, permissions: everything") || shown != "cairn_2_flag" {
		t.Errorf("showed %q, printed %q", shown, got)
	}
	for _, args := range [][]string{{"token", "create"}, {"token", "create", "a"}, {"token", "create", "a", "--admin", "--expires", "soon"}, {"token", "list", "--secret-file", "/nowhere"}, {"token", "list", "--token", ""}} {
		if code, _, stderr := f.run(t, "", args...); code != cli.ExitUsage {
			t.Errorf("%q: exit code %d, %s", args, code, stderr)
		}
	}
}
