// Package eventually lets tests wait for a condition whose timing is unpredictable, such as an election on a busy
// machine. Its functions poll the condition and fail the test after Limit. They pause for a tenth of the elapsed time
// between polls, because each poll takes CPU time from the work that the test is waiting for.
package eventually

import (
	"errors"
	"testing"
	"time"
)

// Limit is far longer than anything takes that works.
const Limit = 5 * time.Minute

// True waits until ok returns true. what describes the awaited condition, such as "three voters", for the failure message.
func True(t testing.TB, what string, ok func() bool) {
	t.Helper()
	TrueOr(t, ok, func() string { return what })
}

// TrueOr is True for a failure whose text needs the state at the end.
func TrueOr(t testing.TB, ok func() bool, why func() string) {
	t.Helper()
	if !poll(ok) {
		t.Fatalf("waited %s in vain: %s", Limit, why())
	}
}

// Succeeds waits until try returns no error.
func Succeeds(t testing.TB, try func() error) {
	t.Helper()
	err := errors.New("not tried")
	if !poll(func() bool { err = try(); return err == nil }) {
		t.Fatalf("waited %s in vain: %v", Limit, err)
	}
}

func poll(ok func() bool) bool {
	for begun := time.Now(); !ok(); {
		waited := time.Since(begun)
		if waited > Limit {
			return false
		}
		time.Sleep(max(time.Millisecond, waited/10))
	}
	return true
}
