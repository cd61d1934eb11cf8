//go:build !linux

package launch

import "os/exec"

// endWithParent does nothing, because the parent-death signal is used only on Linux.
func endWithParent(*exec.Cmd) {}
