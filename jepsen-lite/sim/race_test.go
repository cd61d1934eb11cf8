//go:build race

package sim

import "runtime"

// All timers of a bubble share one context of the race detector. Go 1.26 crashes when two threads use it at once, and
// a simulation fires very many timers: https://go.dev/issue/78156. The detector finds races with one thread, too.
func init() { runtime.GOMAXPROCS(1) }
