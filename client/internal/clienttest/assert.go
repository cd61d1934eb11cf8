package clienttest

import (
	"strings"
	"testing"
)

// NoError marks the test as failed if err is not nil.
func NoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

// ErrorContains marks the test as failed unless the message of err contains want.
func ErrorContains(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}
