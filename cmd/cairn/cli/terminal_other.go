//go:build !unix

package cli

import "os"

// windowWidth returns 0, because the terminal's width is unknown on this platform.
func windowWidth(*os.File) int { return 0 }
