package archiver

import (
	"testing"
	"time"
)

// One erasure per second becomes ready for removal. The archive lags by two erasures, and by more while uploads fail.
func TestRecordWait(t *testing.T) {
	const limit, fails, recovers = 30, 100, 200
	var w recordWait
	var archived uint64
	for released := uint64(3); released < 300; released++ {
		failing := released >= fails && released < recovers
		if !failing {
			archived = released - 2
		}
		before := w.allowed
		w.update(archived, released, time.Unix(int64(released), 0), limit*time.Second)
		switch {
		case w.allowed < before, w.allowed+2 < archived, failing && released > fails+limit && w.allowed != released:
			t.Fatalf("erasures up to %d are released and %d archived, but only %d may proceed", released, archived, w.allowed)
		case (!failing || released < fails+limit-2) && w.allowed > max(before, archived):
			t.Fatalf("erasure %d may proceed, but the archive ends at %d", w.allowed, archived)
		}
	}
}
