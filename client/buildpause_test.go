package client

import (
	"testing"
	"time"
)

func TestBuildPause(t *testing.T) {
	for waited, want := range map[time.Duration]time.Duration{
		0:               20 * time.Millisecond,
		2 * time.Second: 60 * time.Millisecond,
		time.Hour:       time.Second,
	} {
		if got := buildPause(waited); got != want {
			t.Errorf("pause after %s = %s, want %s", waited, got, want)
		}
	}
}
