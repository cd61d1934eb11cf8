//go:build !unix

package archive

import "os/exec"

func confine(*exec.Cmd) {}
