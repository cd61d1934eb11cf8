package apitest

import (
	"net/http"
	"strings"
	"testing"
)

// Answer is a fully read HTTP response.
type Answer struct {
	Status int
	Header http.Header
	Body   string
}

// Check fails the test unless the response has the given status and its body contains all parts.
func (a Answer) Check(t *testing.T, status int, parts ...string) {
	t.Helper()
	if a.Status != status {
		t.Fatalf("status is %d, not %d: %s", a.Status, status, a.Body)
	}
	for _, part := range parts {
		if !strings.Contains(a.Body, part) {
			t.Errorf("the response lacks %s: %s", part, a.Body)
		}
	}
}

// CheckProblem is like Check, and also requires a problem document with the given error code. Use parts for values, or
// to distinguish causes that share a code, but not to repeat the wording of the message.
func (a Answer) CheckProblem(t *testing.T, status int, code string, parts ...string) {
	t.Helper()
	a.Check(t, status, append([]string{`"type":"urn:cairn:error:` + code + `"`}, parts...)...)
}

// CheckHeader asserts response headers, given as alternating names and values.
func (a Answer) CheckHeader(t *testing.T, pairs ...string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := a.Header.Get(pairs[i]); got != pairs[i+1] {
			t.Errorf("%s is %q, not %q", pairs[i], got, pairs[i+1])
		}
	}
}
