package events

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitLeases_TimeLimit(t *testing.T) {
	for name, c := range map[string]struct {
		leaseTime, wantWait time.Duration
		wantError           string
	}{
		"no lease":             {0, 0, ""},
		"short lease":          {5 * time.Second, 5 * time.Second, ""},
		"ends at the limit":    {time.Minute, time.Minute, ""},
		"ends after the limit": {time.Minute + time.Second, time.Minute, "1 consumer group (mailer)"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				err := awaitLeases(t.Context(), func() ([]string, error) {
					if time.Since(start) >= c.leaseTime {
						return nil, nil
					}
					return []string{"mailer"}, nil
				}, io.Discard)

				if waited := time.Since(start); waited != c.wantWait {
					t.Errorf("waited %s of virtual time, want %s", waited, c.wantWait)
				}
				if (err == nil) != (c.wantError == "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
					t.Errorf("got the error %v, want %q", err, c.wantError)
				}
			})
		})
	}
}

func TestAwaitLeases_Interrupted(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	err := awaitLeases(ctx, func() ([]string, error) { return []string{"mailer"}, nil }, io.Discard)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
}
