package sleep

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestMutex_HoldersSleepInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu Mutex
		var holders sync.WaitGroup
		begun := time.Now()
		for range 3 {
			holders.Go(func() {
				mu.Lock()
				defer mu.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if got := time.Since(begun); got != 3*time.Second {
			t.Errorf("three holders took %s, want 3s", got)
		}
	})
}
