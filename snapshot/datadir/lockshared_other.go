//go:build !unix

package datadir

import (
	"fmt"
	"io"
)

func lockShared(path string) (io.Closer, error) {
	return nil, fmt.Errorf("%s cannot be written: copy the directory to a writable disk", path)
}
