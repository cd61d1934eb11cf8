//go:build unix

package cluster

import (
	"syscall"
	"time"
)

// cpuTime returns the CPU time that this process has used. It returns 0 in a simulation, whose clock is unrelated to it.
func (n *Node) cpuTime() time.Duration {
	var used syscall.Rusage
	if n.cfg.Network != nil || syscall.Getrusage(syscall.RUSAGE_SELF, &used) != nil {
		return 0
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
