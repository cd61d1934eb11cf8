package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"cairn/internal/scratch"
)

// serve runs a node until SIGTERM, SIGINT or the cancellation of ctx, and then stops it cleanly. A second signal exits
// the process immediately.
func serve(ctx context.Context, c *Config) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	handler := newRepeats(hinting{newHandler(c, c.output)})
	logger := slog.New(handler)
	var terminated atomic.Bool
	releaseSignals := onSignal(logger, c.output, func(s os.Signal) {
		terminated.Store(s == syscall.SIGTERM)
		stop()
	})
	defer releaseSignals()

	for _, text := range misspelt(os.Environ()) {
		logger.Warn("unknown environment variable", "hint", text)
	}
	if err := scratch.Sweep(); err != nil { // a container's restart kills the commands that run in it
		logger.Warn("temporary files remain", "error", err, "hint", "delete them, because they may contain event data")
	}
	if c.Maintenance {
		return idle(ctx, c, logger)
	}
	// The watchdog stays armed when the process re-executes itself for a repair.
	stopPinging := pingWatchdog(logger, func() string { return "STATUS=starting: reading or repairing its data" })
	n, err := start(ctx, c, logger, fatal(c.output, c))
	stopPinging()
	switch {
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		logger.Info("stopped before the node was up")
		return nil
	case err != nil:
		return explain(err, c)
	}
	logger.Info("node is up", "id", n.ID(), "http", c.HTTPURL(),
		"raft", cmp.Or(c.Cluster.Raft.Advertise, c.Cluster.Raft.Bind), "gossip", cmp.Or(c.Cluster.Gossip.Advertise, c.Cluster.Gossip.Bind))
	notifyService(ctx, n, logger, handler.recent)
	logger.Info("stopping", "hint", "a second signal exits immediately")
	if terminated.Load() && n.Cluster().Ready() == nil { // an unready node already fails /readyz, so it needs no drain period
		n.Drain()
		time.Sleep(c.Drain)
	}
	if err := n.Stop(); err != nil {
		return errors.Join(explain(fmt.Errorf("stop: %w", err), c), n.Unarchived())
	}
	if err := n.Unarchived(); err != nil {
		return fmt.Errorf("stopped, but %w", err)
	}
	logger.Info("stopped")
	return nil
}

// onSignal calls stop on the first SIGTERM or SIGINT, and exits the process on the second. The returned function
// restores their default handling. SIGHUP and SIGPIPE are ignored, so that a node outlives its terminal and the reader
// of its log output.
func onSignal(logger *slog.Logger, output *logOutput, stop func(os.Signal)) (release func()) {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	signals := make(chan os.Signal, 2)
	done := make(chan struct{})
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		defer close(done)
		if s, ok := <-signals; ok {
			stop(s)
		}
		if s, ok := <-signals; ok {
			logger.Warn("ended by a second signal", "signal", s.String())
			output.flush()
			os.Exit(1)
		}
	}()
	return func() {
		signal.Stop(signals)
		close(signals)
		<-done
	}
}

func newLogger(c *Config, w io.Writer) *slog.Logger {
	return slog.New(newRepeats(hinting{newHandler(c, w)}))
}

func newHandler(c *Config, w io.Writer) slog.Handler {
	options := &slog.HandlerOptions{Level: c.LogLevel}
	if c.LogFormat == "json" {
		return slog.NewJSONHandler(w, options)
	}
	return slog.NewTextHandler(w, options)
}
