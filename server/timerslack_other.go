//go:build !linux

package server

// CoarsenTimers does nothing on platforms other than Linux.
func CoarsenTimers() {}
