package process

import (
	"testing"
	"time"
)

func TestOffsetOf_FixedDate(t *testing.T) {
	now := time.Date(2030, 1, 1, 8, 15, 42, 123_456, time.UTC)
	if got := offsetOf(time.Date(2030, 1, 9, 9, 0, 0, 0, time.UTC), now); got != 0 {
		t.Errorf("a fixed date has the offset %v", got)
	}
	if got := offsetOf(now.Truncate(time.Millisecond).Add(time.Hour), now); got != time.Hour {
		t.Errorf("a computed date has the offset %v, want 1h", got)
	}
}
