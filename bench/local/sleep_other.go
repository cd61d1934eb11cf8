//go:build !linux

package local

import "time"

// SleepUntil blocks until t.
func SleepUntil(t time.Time) { time.Sleep(time.Until(t)) }
