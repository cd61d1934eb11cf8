//go:build !unix

package work

import "os/exec"

// setProcessGroup does nothing, because only Unix has process groups.
func setProcessGroup(*exec.Cmd) {}
