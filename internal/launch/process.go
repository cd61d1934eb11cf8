package launch

import (
	"os"
	"os/exec"
	"runtime"
	"time"
)

// Process is one run of a program. A nil *Process was never started: it does not run, and signals
// do nothing.
type Process struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed when cmd.Wait has returned
}

// Start starts a command, and waits for its end in the background. The caller must not call cmd.Wait.
func Start(cmd *exec.Cmd) (*Process, error) { return StartAfter(cmd, func() error { return nil }) }

// StartAfter is Start that first calls prepare on the thread that starts the command. prepare may
// change that thread, for example move it into a namespace, because nothing else runs on it afterwards.
func StartAfter(cmd *exec.Cmd, prepare func() error) (*Process, error) {
	endWithParent(cmd)
	p := &Process{cmd: cmd, ended: make(chan struct{})}
	started := make(chan error)
	go func() {
		// Linux ends the process with the thread that started it. So this goroutine keeps the thread
		// until the process has ended. It never unlocks it, so that the thread ends, too.
		runtime.LockOSThread()
		err := prepare()
		if err == nil {
			err = cmd.Start()
		}
		if started <- err; err == nil {
			_ = cmd.Wait() // Wait returns how it ended
			close(p.ended)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// PID returns the number that the process has or had.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Ended is closed when the process has ended, and all its output is written.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Wait waits for the end of the process, and returns how it ended.
func (p *Process) Wait() *os.ProcessState {
	<-p.ended
	return p.cmd.ProcessState
}

// Running reports whether the process has not ended. It may be paused.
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
		_ = p.cmd.Process.Signal(s) // an error says that it has ended
	}
}

// Stop sends all processes a signal at once, and waits until they have ended. It kills those that
// still run after patience.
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
