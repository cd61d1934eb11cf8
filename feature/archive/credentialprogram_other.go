//go:build !unix

package archive

import "os/exec"

func killWithChildren(*exec.Cmd) {}
