package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
)

// Main runs the cairn-node command and returns its exit code. It returns after a signal or ctx has stopped the node, or
// after printing a startup error. A later fatal error exits the process immediately (see fatal). version is the
// binary's version, and defaults to the version in the source tree.
func Main(ctx context.Context, version string, args []string, stdout, stderr io.Writer) int {
	output := &logOutput{to: withPriorities(stderr)}
	defer output.flush()
	err := run(ctx, version, args, stdout, output)
	if err == nil {
		return 0
	}
	fmt.Fprintf(output, "cairn-node: %s\n", oneLine(err))
	notifyFailure(err)
	return exitCode(err, false)
}

func run(ctx context.Context, version string, args []string, stdout io.Writer, output *logOutput) error {
	cmd, err := parseCommand(args, os.Getenv)
	switch {
	case err != nil:
		return &usageError{err}
	case cmd.help:
		_, err := io.WriteString(stdout, helpText())
		return err
	case cmd.version:
		_, err := io.WriteString(stdout, versionText(version))
		return err
	case cmd.check:
		return check(ctx, &cmd.config)
	}
	cmd.config.Version = buildVersion(version)
	tuneRuntime(os.Getenv, memoryLimit+3*cmd.config.SavepointBytes+cmd.config.sizeCaches(os.Getenv, 1)) // two savepoints may be in memory
	cmd.config.output, cmd.config.DroppedLogLines = output, output.dropped.Load
	return serve(ctx, &cmd.config)
}

// memoryLimit is the garbage collector's soft limit in bytes, excluding the stream cache. Savepoints and large responses
// need memory in bursts; without a limit the heap grows to twice the highest burst.
const memoryLimit = 472 << 20

// Pebble charges two memtables of 16 MiB to the index's cache, so a smaller one would hold no blocks.
const minIndexCache, maxIndexCache = 48 << 20, 16 << 30

// sizeCaches derives the sizes of the caches from the memory limit, and returns that of the stream cache. nodes is the
// number of nodes that share this process's memory limit.
func (c *Config) sizeCaches(getenv func(string) string, nodes int) int64 {
	size := int64(128 << 20)
	if limit := getenv("GOMEMLIMIT"); limit != "" && limit != "off" {
		share := debug.SetMemoryLimit(-1) / 5 / int64(nodes)
		size = min(share, maxStreamCache)
		c.CacheBytes = min(max(share, minIndexCache), maxIndexCache)
	}
	c.StreamCache = cmp.Or(c.StreamCache, size)
	return max(c.StreamCache, 0)
}

// tuneRuntime sets the memory limit and doubles GOMAXPROCS, unless the environment sets them. With one thread per core,
// an append must wait for the Go scheduler to preempt a savepoint or a compaction. With two, the kernel schedules the
// newly woken thread first.
func tuneRuntime(getenv func(string) string, memory int64) {
	if getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memory)
	}
	if getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(2 * runtime.GOMAXPROCS(0))
	}
}

// usageError is an error in the flags, the environment or the config file.
type usageError struct{ error }

func (e *usageError) Unwrap() error { return e.error }

// fileError is an error in a file that a setting refers to. Unlike a usageError it may be transient, because the file
// may be provisioned or replaced while the node starts.
type fileError struct{ error }

func (e *fileError) Unwrap() error { return e.error }

// oneLine returns an error's message as a single line, so that it can be found with grep.
func oneLine(err error) string {
	return strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", "; ")
}
