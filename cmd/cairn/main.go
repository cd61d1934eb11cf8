// Command cairn is the command-line client for Cairn. Over HTTP, it appends, reads, subscribes to, imports and exports
// events, and administers and benchmarks a cluster. It can also check and repair the files of a stopped node, and run a
// node or a local three-node cluster.
//
// It prints tables on a terminal and NDJSON otherwise. The exit code is 0 on success, 1 on an error, 2 on a usage
// error, and 3 if an append was rejected because it conflicts with events in the log.
package main

import (
	"context"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"cairn/cmd/cairn/cli"
	sources "cairn/internal/version"
	"cairn/server"
	"cairn/snapshot"
)

// version is the release number in the source, unless the build overrides it with one that includes the commit.
var version = sources.Number

func main() {
	line := strings.Join(os.Args[1:], " ") + " "
	if strings.HasPrefix(line, "serve ") || strings.HasPrefix(line, "node serve ") {
		server.CoarsenTimers()
	}
	snapshot.KeepPrivate()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	a := new(cli.App)
	ended := make(chan error, 1)
	go func() { ended <- execute(ctx, a, os.Args[1:], os.Stdin, os.Stdout, os.Stderr) }()
	err := waitFor(ctx, a, stop, ended)
	os.Exit(cli.Report(err, os.Stderr))
}

// shutdownGrace is how long an interrupted command may take to report its progress.
const shutdownGrace = 2 * time.Second

// waitFor waits for the command and returns its error. After a signal it waits only for shutdownGrace, because the
// command may be blocked in a call that ignores the context, such as a write to a full pipe. A second signal kills the
// process immediately. This is safe because files stay consistent wherever a write is interrupted. For nodes and
// workers it waits without a limit, because they bound their own shutdown.
func waitFor(ctx context.Context, a *cli.App, stop func(), ended <-chan error) error {
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		stop()
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(shutdownGrace):
		if a.SlowShutdown.Load() {
			return <-ended
		}
		return ctx.Err()
	}
}
