//go:build unix

package archive

import (
	"os"
	"os/exec"
	"syscall"
)

// confine applies UseAccount to a command. It also makes the end of the command's context kill its children, because each
// attempt would otherwise leave a hung one behind. The user's own program is exempt from that at a terminal, where it could not
// prompt for a password from its own process group.
func confine(command *exec.Cmd) {
	if a := account.Load(); a != nil {
		user := &syscall.Credential{Uid: uint32(a.UID), Gid: uint32(a.GID)}
		command.SysProcAttr = &syscall.SysProcAttr{Credential: user, Setsid: true} // a new session cannot use root's terminal
		command.Env = a.Env
	} else if terminal, err := os.Open("/dev/tty"); err == nil {
		_ = terminal.Close() // nothing was written
		return
	} else {
		command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
}
