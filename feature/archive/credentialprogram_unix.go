//go:build unix

package archive

import (
	"os"
	"os/exec"
	"syscall"
)

// killWithChildren makes the end of a command's context kill its children too, because each attempt would otherwise leave
// a hung one behind. It does nothing at a terminal, where a program in its own process group could not prompt for a password.
func killWithChildren(command *exec.Cmd) {
	if terminal, err := os.Open("/dev/tty"); err == nil {
		_ = terminal.Close() // nothing was written
		return
	}
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
}
