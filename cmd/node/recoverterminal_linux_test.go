package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

// onTerminal runs a command on a pseudo-terminal with line as input, and returns its output.
func onTerminal(t *testing.T, cmd *exec.Cmd, line string) (screen string, err error) {
	t.Helper()
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer user.Close()
	n, err := unix.IoctlGetInt(int(user.Fd()), unix.TIOCGPTN)
	if err = errors.Join(err, unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		t.Fatal(err)
	}
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	if _, err := io.WriteString(user, line+"\n"); err != nil {
		t.Fatal(err)
	}
	err = errors.Join(cmd.Run(), tty.Close())
	var seen bytes.Buffer
	_, _ = io.Copy(&seen, user) // always fails once the terminal's other end is closed
	return seen.String(), err
}
