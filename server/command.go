package server

import (
	"context"
	"fmt"
	"io"
	"os"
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
	tuneRuntime(&cmd.config)
	cmd.config.output = output
	cmd.config.DroppedLogLines = output.dropped.Load
	return serve(ctx, &cmd.config)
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
