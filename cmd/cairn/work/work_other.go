//go:build !unix

package work

import "os/exec"

// setProcessGroup does nothing: only Unix has groups of processes.
func setProcessGroup(*exec.Cmd) {}
