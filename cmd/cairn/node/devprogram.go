package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"

	"cairn/cmd/cairn/cli"
	"cairn/snapshot"
)

// serveFunc runs a node until ctx is done. When the node is ready, it calls up with the environment variables that select it.
type serveFunc func(ctx context.Context, up func(variables ...string)) error

// devProgram runs a program against a dedicated single node. The node stops only after the program exits, so that tests
// can still read and append after Ctrl-C, which the terminal sends to both.
func devProgram(ctx context.Context, a *cli.App, args []string, serve serveFunc) error {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGHUP) // forward these, because they may be sent to this process only
	defer signal.Stop(signals)
	var ended error
	err := serve(ctx, func(variables ...string) {
		defer stop()
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Env = append(os.Environ(), variables...)
		cmd.Stdin = os.Stdin
		cmd.Stdout = a.Stdout
		cmd.Stderr = a.Stderr
		ended = runSignalled(cmd, signals)
	})
	if exit, ok := errors.AsType[*exec.ExitError](ended); ok {
		if hasCrashed(exit) {
			fmt.Fprintf(a.Stderr, "cairn: %s has ended with %v\n", args[0], exit)
		}
		ended = &cli.ReportedError{Err: cli.ExitCodeError(max(1, exit.ExitCode()))} // ExitCode is -1 if a signal killed the program
	}
	return errors.Join(ended, err)
}

// hasCrashed reports whether a program was killed by a signal other than an ordinary request to stop.
func hasCrashed(exit *exec.ExitError) bool {
	status, ok := exit.Sys().(syscall.WaitStatus)
	requests := []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE}
	return ok && status.Signaled() && !slices.Contains(requests, status.Signal())
}

// runSignalled runs a program and passes signals on to it. If the program then exits, its remaining descendants receive the
// signal too, because a shell, such as that of 'npm start', does not forward it. The program has no process group of its own,
// because that would cut it off from the terminal's input and Ctrl-C.
func runSignalled(cmd *exec.Cmd, signals <-chan os.Signal) error {
	// The node's files stay inaccessible while the umask is changed, because its data directory is private.
	if err := snapshot.WithUserUmask(cmd.Start); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	var last os.Signal
	var descendants []*os.Process
	for {
		select {
		case err := <-done:
			for _, p := range descendants {
				_ = p.Signal(last) // an error means that the program has stopped it
			}
			return err
		case s := <-signals:
			last = s
			// Orphans get another parent, so they cannot be found later.
			descendants = append(descendants, descendantsOf(cmd.Process.Pid)...)
			_ = cmd.Process.Signal(s) // an error means that the program has already exited
		}
	}
}
