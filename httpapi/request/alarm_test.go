package request

import (
	"runtime"
	"sync/atomic"
	"testing"
)

// Close waits for a running callback.
func TestAlarm_Close(t *testing.T) {
	begun := make(chan struct{})
	var closing, ended atomic.Bool
	a := NewAlarm(func() {
		close(begun)
		for !closing.Load() {
			runtime.Gosched()
		}
		for range 1000 {
			runtime.Gosched()
		}
		ended.Store(true)
	})
	a.Reset(0)
	<-begun
	closing.Store(true)
	if a.Close(); !ended.Load() {
		t.Error("the function still runs")
	}
}
