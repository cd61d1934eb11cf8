//go:build unix

package work

import (
	"os/exec"
	"syscall"
)

// setProcessGroup runs a program in its own process group, so that Ctrl-C reaches only cairn, which lets the program
// finish. On cancellation, the whole group gets SIGTERM.
func setProcessGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
}
