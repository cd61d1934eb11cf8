package server

import (
	"cmp"
	"os"
	"runtime"
	"runtime/debug"
)

// memoryLimit is the garbage collector's soft limit in bytes, excluding the stream cache. Savepoints and large responses
// need memory in bursts; without a limit the heap grows to twice the highest burst.
const memoryLimit = 472 << 20

const defaultStreamCache = 128 << 20

// Pebble charges two memtables of 16 MiB to the index's cache, so a smaller one would hold no blocks.
const minIndexCache, maxIndexCache = 48 << 20, 16 << 30

// initialProcs is GOMAXPROCS at startup. One process may start nodes repeatedly, and must not double it each time.
var initialProcs = runtime.GOMAXPROCS(0)

// tuneRuntime sizes the caches of the nodes in this process. It also sets the memory limit and doubles GOMAXPROCS, unless
// the environment sets them. With one thread per core, an append must wait for the Go scheduler to preempt a savepoint or
// a compaction. With two, the kernel schedules the newly woken thread first.
func tuneRuntime(nodes ...*Config) {
	switch os.Getenv("GOMEMLIMIT") {
	case "":
		group := readCgroup(os.DirFS("/"), os.Getpid())
		limit := planMemory(nodes, group)
		debug.SetMemoryLimit(limit)
	case "off":
		planMemory(nodes, cgroup{})
	default:
		sizeCaches(nodes, debug.SetMemoryLimit(-1)) // a negative argument only reads the limit
	}
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(2 * initialProcs)
	}
}

// planMemory sizes the caches and returns the soft memory limit. A cgroup's limit replaces the default if it is meant
// for this process alone. A shared limit can only lower the default, because other programs need their part of it.
func planMemory(nodes []*Config, group cgroup) int64 {
	var defaultLimit int64
	for _, c := range nodes {
		streams := max(cmp.Or(c.StreamCache, defaultStreamCache), 0)
		defaultLimit += memoryLimit + 3*c.SavepointBytes + streams // two savepoints may be in memory
	}
	allowed := group.limit / 10 * 9 // the cgroup also counts the program's code and the kernel's buffers
	if allowed > 0 && (group.dedicated || allowed < defaultLimit) {
		sizeCaches(nodes, allowed)
		return allowed
	}
	for _, c := range nodes {
		c.StreamCache = cmp.Or(c.StreamCache, defaultStreamCache)
	}
	return defaultLimit
}

// sizeCaches derives the sizes of the caches from a memory limit that the nodes share.
func sizeCaches(nodes []*Config, limit int64) {
	for _, c := range nodes {
		share := limit / 5 / int64(len(nodes))
		c.StreamCache = cmp.Or(c.StreamCache, min(share, maxStreamCache))
		c.CacheBytes = min(max(share, minIndexCache), maxIndexCache)
	}
}
