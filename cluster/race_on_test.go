//go:build race

package cluster

import "runtime"

const raceDetector = true

// Go 1.26 crashes in the race detector when two threads fire timers of one synctest bubble at once, as the Raft goroutines of
// several nodes do: https://go.dev/issue/78156. The detector finds races with one thread, too.
func init() { runtime.GOMAXPROCS(1) }
