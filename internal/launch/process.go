package launch

import (
	"os"
	"os/exec"
	"runtime"
	"time"
)

// Process is a child process. A nil *Process represents one that was never started: Running returns false and Signal
// does nothing.
type Process struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed when cmd.Wait has returned
}

// Start starts cmd and reaps it in the background. The caller must not call cmd.Wait.
func Start(cmd *exec.Cmd) (*Process, error) { return StartAfter(cmd, func() error { return nil }) }

// StartAfter is like Start, but first calls prepare on the OS thread that starts cmd. prepare may modify that thread,
// for example by moving it into a namespace, because the thread is never reused.
func StartAfter(cmd *exec.Cmd, prepare func() error) (*Process, error) {
	endWithParent(cmd)
	p := &Process{cmd: cmd, ended: make(chan struct{})}
	started := make(chan error)
	go func() {
		// Linux kills the child when the thread that started it exits, so hold the thread until the child has exited.
		// The thread is never unlocked, so that the runtime discards it afterwards.
		runtime.LockOSThread()
		err := prepare()
		if err == nil {
			err = cmd.Start()
		}
		started <- err
		if err == nil {
			_ = cmd.Wait() // Process.Wait reports the exit status
			close(p.ended)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// PID returns the process ID, even after the process has exited.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Ended returns a channel that is closed once the process has exited and all its output has been written.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Wait waits for the process to exit and returns its exit status.
func (p *Process) Wait() *os.ProcessState {
	<-p.ended
	return p.cmd.ProcessState
}

// Running reports whether the process has not yet exited. A suspended process counts as running.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// Signal sends a signal to the process, if it runs.
func (p *Process) Signal(s os.Signal) {
	if p != nil {
		_ = p.cmd.Process.Signal(s) // an error means that the process has already exited
	}
}

// Stop sends s to all processes and waits for them to exit. It kills any that are still running after patience.
func Stop(s os.Signal, patience time.Duration, all ...*Process) {
	signal := func(s os.Signal) {
		for _, p := range all {
			p.Signal(s)
		}
	}
	signal(s)
	late := time.AfterFunc(patience, func() { signal(os.Kill) })
	defer late.Stop()
	for _, p := range all {
		if p != nil {
			p.Wait()
		}
	}
}
