package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/backup"
	"cairn/internal/scratch"
	"cairn/internal/space"
	eventlog "cairn/log"
)

// backupToStdout writes a backup as a tar file. It uses a temporary directory, because a backup verifies its segments
// and may replace them before it is complete.
func backupToStdout(ctx context.Context, a *cli.App, nodes []backup.Node, retryFor time.Duration) (done BackupResult, err error) {
	signal.Ignore(syscall.SIGPIPE) // the directory must be removed even if the reader exits
	err = scratch.With(func(dir string) error {
		if err := checkSpace(ctx, dir, nodes); err != nil {
			return err
		}
		done, err = backupToDir(ctx, a, dir, nodes, retryFor)
		if err != nil {
			return err
		}
		// After a signal, the process exits without waiting for a blocked write.
		stop := context.AfterFunc(ctx, func() { _ = os.RemoveAll(dir) })
		defer stop()
		return backup.WriteTar(a.Stdout, dir)
	})
	return done, err
}

// isFile reports whether the location of a backup is a file or a pipe, as opposed to a directory, a URL or stdin.
func isFile(place string) bool {
	info, err := os.Stat(place)
	return place != "-" && err == nil && !info.IsDir()
}

// withTarFile is withTar for a named file.
func withTarFile(file string, use func(dir string) error) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	return withTar(in, words.Printable(file), "a file must contain the whole output of 'cairn backup -', uncompressed", use)
}

// withTar unpacks the output of 'cairn backup -' into a temporary directory, which exists until use returns. The error for
// an invalid input includes its name and the advice.
func withTar(in io.Reader, name, advice string, use func(dir string) error) error {
	return scratch.With(func(dir string) error {
		err := backup.ReadTar(in, dir)
		if space.IsFull(err) {
			return fmt.Errorf("the backup does not fit into TMPDIR, which can name another disk: %w", err)
		}
		if err != nil {
			return fmt.Errorf("read the backup from %s: %w; %s", name, err, advice)
		}
		return use(dir)
	})
}

// checkSpace refuses a temporary copy that would take more than half of the free space, because in a container the
// node may use the same disk.
func checkSpace(ctx context.Context, dir string, nodes []backup.Node) error {
	disk, err := eventlog.Disk.GetDiskUsage(dir)
	if err != nil {
		return err
	}
	var failures error
	for _, node := range nodes {
		log, err := node.Log(ctx)
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		var size int64
		for _, segment := range log.Segments {
			size += segment.Size
		}
		if free := int64(disk.AvailBytes); size > free/2 {
			return fmt.Errorf("a temporary copy of the log (%s) would take more than half of the %s that are free in %s: set TMPDIR, or back up into a directory on another machine",
				words.Bytes(size), words.Bytes(free), os.TempDir())
		}
		return nil
	}
	return failures
}
