package request

import (
	"sync"
	"time"
)

// Alarm is a timer for a function that uses a request's connection. That must not happen after the handler has returned: with
// HTTP/2 it would end the node. Stop alone doesn't wait for a function that is about to run.
type Alarm struct {
	*time.Timer
	mu     sync.Mutex // held while the function runs
	closed bool       // under mu
}

// NewAlarm returns an alarm that is stopped. The handler must close it.
func NewAlarm(ring func()) *Alarm {
	a := new(Alarm)
	a.Timer = time.AfterFunc(time.Hour, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if !a.closed {
			ring()
		}
	})
	a.Stop()
	return a
}

// Close returns when the function does not run, and never will.
func (a *Alarm) Close() {
	a.Stop()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
}
