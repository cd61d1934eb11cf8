package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// operatorToken returns a token signed with the node's cluster secret.
func operatorToken(t *testing.T, n *testNode) string {
	o, err := n.Operator()
	if err != nil {
		t.Fatal(err)
	}
	return o.Token(time.Now())
}

func TestTokenRevoke_ListsCreatedTokens(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	admin := operatorToken(t, n)
	create := func(name, by string) string {
		return strings.TrimSpace(n.ok(t, "", "token", "create", name, "--admin", "--token", by))
	}
	create("deep one", create("ci", create("ann", admin)))
	if got := n.ok(t, "", "token", "revoke", "ann", "-o", "text", "--token", admin); !strings.Contains(got, "deep one, made by ci") ||
		!strings.Contains(got, "  cairn token revoke ci 'deep one'\n") {
		t.Errorf("printed %s", got)
	}
	if code, _, stderr := n.run(t, "", "token", "revoke", "ci", "typo", "deep one", "--token", admin); code == 0 || !strings.Contains(stderr, "typo") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
	if got := n.ok(t, "", "token", "list", "-o", "json", "--token", admin); strings.Contains(got, "name") {
		t.Errorf("left: %s", got)
	}
}

func TestTokenRevoke_OlderNode(t *testing.T) {
	t.Parallel()
	revoked := make(chan string, 1)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
			_, _ = w.Write([]byte(`{"members":[]}`))
		case r.URL.RawQuery != "":
			fail(w, http.StatusBadRequest, "invalid-request", "made: is not a parameter of this route", "")
		default:
			revoked <- r.URL.Path
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer s.Close()
	if got := (&testNode{url: s.URL}).ok(t, "", "token", "revoke", "ann", "-o", "text"); !strings.Contains(got, "too old") || len(revoked) != 1 {
		t.Errorf("printed %s", got)
	}
}
