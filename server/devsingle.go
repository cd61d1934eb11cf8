package server

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"cairn/internal/launch"
)

// DevSingle runs one node in this process, on free ports of loopback, until ctx ends. When it is ready
// it calls up with its URL. It is for tests: any number of them can run at once. The rest is as with Dev.
func DevSingle(ctx context.Context, version, dir string, stderr io.Writer, up func(url string)) error {
	if _, err := os.Stat(filepath.Join(dir, "node-2")); err == nil {
		return fmt.Errorf("%s has the data of several nodes, which one alone can't continue", dir)
	}
	ports := launch.SinglePorts()
	defer ports.Close()
	n, err := ports.Node("node-1", filepath.Join(dir, "node-1"))
	if err != nil {
		return err
	}
	return dev(ctx, version, []launch.Node{n}, stderr, func(urls []string) { up(urls[0]) })
}
