// Package raftlogger passes the log lines of HashiCorp's libraries to log/slog.
package raftlogger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"

	"github.com/hashicorp/go-hclog"
)

// usual lists the Raft log messages that are demoted to debug level. They repeat while a server is unreachable or there
// is no quorum, and when a server joins or returns. Package membership logs these conditions with a hint for the
// operator.
var usual = map[string]bool{
	"no known peers, aborting election":                      true,
	"heartbeat timeout reached, starting election":           true,
	"entering candidate state":                               true,
	"Election timeout reached, restarting election":          true,
	"pre-vote campaign failed, waiting for election timeout": true,
	"failed to make requestVote RPC":                         true,
	"failed to contact":                                      true,
	"failed to heartbeat to":                                 true,
	"failed to appendEntries to":                             true,
	"failed to pipeline appendEntries":                       true,
	"failed to start pipeline replication to":                true,
	"failed to get previous log":                             true,
	"appendEntries rejected, sending older logs":             true,
	"peer has newer term, stopping replication":              true,
	"skipping application of old log":                        true,

	// Logged in every election. Package cluster logs leadership changes and their causes itself.
	"failed to contact quorum of nodes, stepping down":  true,
	"pre-vote successful, starting election":            true,
	"rejecting pre-vote request since we have a leader": true,
	"duplicate requestVote for same term":               true,
	"election won":                                      true,
	"entering leader state":                             true,
	"entering follower state":                           true,
	"added peer, starting replication":                  true,
	"pipelining replication":                            true,
	"aborting pipeline replication":                     true,
}

// raftLogger adapts a slog.Logger to hclog.Logger. It demotes errors to warnings, because Raft handles them by retrying
// and they need no operator action. It demotes routine messages to debug level.
type raftLogger struct {
	hclog.Logger // no-op logger that supplies the methods the libraries do not use
	to           *slog.Logger
}

// New returns a logger that adds the component to each line.
func New(to *slog.Logger, name string) hclog.Logger {
	return &raftLogger{Logger: hclog.NewNullLogger(), to: to.With("component", name)}
}

func (l *raftLogger) log(level slog.Level, msg string, args []any) {
	if usual[msg] || slices.ContainsFunc(args, isHarmless) {
		level = slog.LevelDebug
	}
	if !l.to.Enabled(context.Background(), level) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			if format, ok := f[0].(string); ok {
				args[i] = fmt.Sprintf(format, f[1:]...)
			}
		}
	}
	l.to.Log(context.Background(), level, msg, args...)
}

// ErrHarmless marks an error that makes Raft abandon work that is not needed. Lines with such an error are logged at debug level.
var ErrHarmless = errors.New("no action is needed")

// isHarmless reports whether arg is marked as harmless, or is the error of a locally closed connection, which is normal during
// shutdown.
func isHarmless(arg any) bool {
	err, ok := arg.(error)
	return ok && (errors.Is(err, ErrHarmless) || errors.Is(err, net.ErrClosed))
}

// Trace logs below debug.
func (l *raftLogger) Trace(msg string, args ...any) { l.log(slog.LevelDebug-4, msg, args) }

// Debug logs at debug.
func (l *raftLogger) Debug(msg string, args ...any) { l.log(slog.LevelDebug, msg, args) }

// Info logs at info.
func (l *raftLogger) Info(msg string, args ...any) { l.log(slog.LevelInfo, msg, args) }

// Warn logs at warn.
func (l *raftLogger) Warn(msg string, args ...any) { l.log(slog.LevelWarn, msg, args) }

// Error logs at warn level, because Raft retries after the errors that it logs.
func (l *raftLogger) Error(msg string, args ...any) { l.log(slog.LevelWarn, msg, args) }

// With returns a logger that adds args to every record.
func (l *raftLogger) With(args ...any) hclog.Logger {
	return &raftLogger{Logger: l.Logger, to: l.to.With(args...)}
}

// Named returns l: slog has no names, and the component is on every line.
func (l *raftLogger) Named(string) hclog.Logger { return l }
