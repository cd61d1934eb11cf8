package eventually

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a testing.TB that records its fatal message.
type recorder struct {
	testing.TB
	fatal string
}

func (r *recorder) Helper()                           {}
func (r *recorder) Fatalf(format string, args ...any) { r.fatal = fmt.Sprintf(format, args...) }

// Each function waits for a late condition, and fails the test with its description if the condition is never met.
func TestEventually(t *testing.T) {
	for _, c := range []struct {
		name string
		wait func(t testing.TB, ok func() bool)
	}{
		{"True", func(t testing.TB, ok func() bool) { True(t, "three voters", ok) }},
		{"TrueOr", func(t testing.TB, ok func() bool) { TrueOr(t, ok, func() string { return "three voters" }) }},
		{"Succeeds", func(t testing.TB, ok func() bool) {
			Succeeds(t, func() error {
				if ok() {
					return nil
				}
				return errors.New("three voters")
			})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begun, r := time.Now(), &recorder{TB: t}
				if c.wait(r, func() bool { return time.Since(begun) > time.Minute }); r.fatal != "" {
					t.Errorf("it came after a minute, but: %s", r.fatal)
				}
				if c.wait(r, func() bool { return false }); !strings.HasSuffix(r.fatal, "three voters") {
					t.Errorf("it never came: %q", r.fatal)
				}
			})
		})
	}
}
