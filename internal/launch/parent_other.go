//go:build !linux

package launch

import "os/exec"

// endWithParent does nothing, because only Linux offers that.
func endWithParent(*exec.Cmd) {}
