package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"cairn/server"
)

// devProgram runs a program against a dedicated single node. The node stops only after the program exits, so that tests
// can still read and append after Ctrl-C, which the terminal sends to both.
func (a *app) devProgram(ctx context.Context, dir string, args []string) error {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGHUP) // forward these, because they may be sent to this process only
	defer signal.Stop(signals)
	var ended error
	err := server.DevSingle(ctx, version, dir, a.stderr, func(url string) {
		defer stop()
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Env = append(os.Environ(), "CAIRN_NODE="+url)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, a.stdout, a.stderr
		ended = runSignalled(cmd, signals)
	})
	if exit, ok := errors.AsType[*exec.ExitError](ended); ok {
		ended = &reportedError{nodeError(max(1, exit.ExitCode()))} // ExitCode is -1 if a signal killed the program
	}
	return errors.Join(ended, err)
}

// runSignalled runs a program and passes signals on to it.
func runSignalled(cmd *exec.Cmd, signals <-chan os.Signal) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for {
		select {
		case err := <-done:
			return err
		case s := <-signals:
			_ = cmd.Process.Signal(s) // an error means that the program has already exited
		}
	}
}
