package fsmtest

import (
	"syscall"
	"testing"
)

// ReportCPU returns a function that reports the process's CPU time per iteration since the call. Unlike elapsed time, it is
// comparable on a busy machine.
func ReportCPU(b *testing.B) func() {
	used := func() int64 {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return u.Utime.Nano() + u.Stime.Nano()
	}
	before := used()
	return func() { b.ReportMetric(float64(used()-before)/1e6/float64(b.N), "cpu-ms/op") }
}
