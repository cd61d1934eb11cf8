package server

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"cairn/internal/launch"
)

// DevSingle is like Dev, but runs a single node on free loopback ports and calls up with its URL. It is intended for
// tests, so any number of instances can run concurrently.
func DevSingle(ctx context.Context, version, dir string, stderr io.Writer, up func(url string)) error {
	if _, err := os.Stat(filepath.Join(dir, "node-2")); err == nil {
		return fmt.Errorf("%s has the data of several nodes, which a single node cannot use", dir)
	}
	ports := launch.SinglePorts()
	defer ports.Close()
	n, err := ports.Node("node-1", filepath.Join(dir, "node-1"))
	if err != nil {
		return err
	}
	return dev(ctx, version, []launch.Node{n}, os.Getenv, stderr, func(urls []string) { up(urls[0]) })
}
