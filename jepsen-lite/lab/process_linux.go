package lab

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"cairn/internal/launch"
)

// Exit describes how a process exited.
type Exit struct {
	Node     int
	Code     int            // exit status, -1 if a signal ended it
	Signal   syscall.Signal // the fatal signal, or 0
	Asked    bool           // requested by Kill, Stop or Close
	Stopped  bool           // by Stop; the exit status should be 0
	At       time.Time
	LastLine string // of its output
}

// String returns the exit status or the signal.
func (e Exit) String() string {
	if e.Code < 0 {
		return "signal: " + e.Signal.String()
	}
	return fmt.Sprintf("exit status %d", e.Code)
}

// process is one start of a node.
type process struct {
	run     *launch.Process
	log     *os.File
	asked   bool // guarded by Node.mu
	stopped bool // guarded by Node.mu

	ended chan struct{} // closed when exit is set
	exit  Exit
}

func (p *process) alive() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// awaitStop waits until a process has stopped after SIGSTOP.
func (p *process) awaitStop(timeout time.Duration) error {
	for deadline := time.Now().Add(timeout); ; time.Sleep(time.Millisecond) {
		// With WSTOPPED alone, the end of the process is still reported to await. WNOWAIT lets a second Pause succeed.
		var state unix.Siginfo
		err := unix.Waitid(unix.P_PID, p.run.PID(), &state, unix.WSTOPPED|unix.WNOHANG|unix.WNOWAIT, nil)
		switch {
		case err == nil && state.Signo != 0:
			return nil
		case err != nil && !errors.Is(err, unix.EINTR):
			return fmt.Errorf("it ended instead: %w", err)
		case time.Now().After(deadline):
			return fmt.Errorf("it still runs after %v", timeout)
		}
	}
}

// wait waits for the process's end and closes its log.
func (p *process) wait(node int) Exit {
	state := p.run.Wait()
	exit := Exit{Node: node, Code: state.ExitCode(), LastLine: lastLine(p.log)}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		exit.Signal = status.Signal()
	}
	note(p.log, "end: %v", exit)
	_ = p.log.Close()
	return exit
}

// noteMark begins the lines that the lab writes into a node's log.
const noteMark = "=== lab "

// note writes a line of the lab into a node's log. It is only for readers of the log, so errors are
// ignored.
func note(log *os.File, format string, args ...any) {
	_, _ = fmt.Fprintf(log, "%s%s %s\n", noteMark, time.Now().UTC().Format(time.RFC3339Nano), fmt.Sprintf(format, args...))
}

// lastLine returns the last line that the node itself has written since its start, or "".
func lastLine(log *os.File) string {
	const most = 8 << 10
	size, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return ""
	}
	tail := make([]byte, min(size, most))
	if _, err := log.ReadAt(tail, size-int64(len(tail))); err != nil {
		return ""
	}
	trimmed := bytes.TrimRight(tail, "\n")
	start := bytes.LastIndexByte(trimmed, '\n') + 1
	line := string(tail[start:])
	if strings.HasPrefix(line, noteMark) {
		return ""
	}
	return strings.TrimRight(line, "\n")
}
