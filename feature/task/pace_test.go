package task

import (
	"testing"
	"testing/synctest"
	"time"
)

// Background tasks pause in proportion to how long they worked. Compression and erasure block each other, so without a cap each
// one's pause would keep lengthening the other's.
func TestYieldToAppends_LongWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pace := YieldToAppends(func() (time.Duration, int64) { return time.Millisecond, 1 }, nil)
		time.Sleep(time.Hour)
		began := time.Now()
		if err := pace(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		if paused := time.Since(began); paused == 0 || paused > paceShare*mostWork {
			t.Errorf("after an hour's wait it paused for %s", paused)
		}
	})
}
