package node

import (
	"testing"
	"time"
)

// File transfers slow down while appends wait for the disk, but stay faster than the append rate so that a lagging node can catch
// up.
func TestPatience(t *testing.T) {
	const rate = 128 << 20
	for _, test := range []struct {
		took     time.Duration
		appended int64
		want     int
	}{
		{0, 0, 1},
		{time.Millisecond, 1 << 20, 1},
		{20 * time.Millisecond, 0, 8},
		{20 * time.Millisecond, 1 << 20, 8},
		{20 * time.Millisecond, 8 << 20, 4},
		{20 * time.Millisecond, 30 << 20, 1},
		{20 * time.Millisecond, 300 << 20, 1},
	} {
		if got := patience(test.took, test.appended, rate); got != test.want {
			t.Errorf("writes of %s, %d bytes a second: %d, want %d", test.took, test.appended, got, test.want)
		}
	}
}
