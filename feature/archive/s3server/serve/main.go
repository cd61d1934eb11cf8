// Command serve runs the tests' object storage server, with the bucket "archive", until it receives a signal.
// bench/scale uses it.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"cairn/feature/archive/s3server"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "serve:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("got %q, but the arguments are DIRECTORY HOST:PORT", args)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := filepath.Abs(args[0])
	if err == nil {
		err = os.MkdirAll(filepath.Join(dir, "data", "archive"), 0o700) // each directory under data/ is a bucket
	}
	if err == nil {
		_, err = s3server.Start(dir, args[1])
	}
	if err == nil {
		<-ctx.Done()
	}
	return err
}
