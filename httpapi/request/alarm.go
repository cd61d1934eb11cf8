package request

import (
	"sync"
	"time"
)

// Alarm is a timer whose callback may use a request's connection. Using the connection after the handler has returned
// would crash the process under HTTP/2. Timer.Stop does not wait for a callback that has already started, so Alarm adds
// Close, which does.
type Alarm struct {
	*time.Timer
	mu     sync.Mutex // held while the callback runs
	closed bool       // guarded by mu
}

// NewAlarm returns a stopped Alarm that calls ring when it fires. The handler must call Close before returning.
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

// StallAlarm returns an Alarm that makes a blocked write of the response fail. It is cheaper than an HTTP/2 write
// deadline, each change of which wakes the connection's goroutine.
func (x *Exchange) StallAlarm() *Alarm {
	return NewAlarm(func() { _ = x.Controller.SetWriteDeadline(time.Unix(1, 0)) })
}

// Close waits for a running callback to finish and prevents further calls.
func (a *Alarm) Close() {
	a.Stop()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
}
