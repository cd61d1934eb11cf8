//go:build unix

package cli

import (
	"os"

	"golang.org/x/sys/unix"
)

// windowWidth returns the number of columns of a terminal, 0 = not known.
func windowWidth(f *os.File) int {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Col)
}
