package launch

import (
	"os/exec"
	"syscall"
)

// endWithParent makes the kernel kill the command when the thread that started it exits.
func endWithParent(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
}
