package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"cairn/cmd/cairn/cli"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/internal/abspath"
	eventlog "cairn/log"
	"cairn/server"
	"cairn/snapshot/datadir"
)

// Runner runs a command line of this program in this process.
type Runner func(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) error

// resolveSource returns the value of --from in a form that does not depend on the working directory.
func resolveSource(from string) (string, error) {
	switch {
	case from == "" || from == "-":
		return from, nil
	case archive.IsRemote(from) || archive.IsBucket(from):
		return strings.TrimRight(from, "/"), nil
	}
	return abspath.Of(from)
}

// copier creates a node's data from a source with the commands import, backup and restore. Each kind of source passes
// through a restore, because that gives the log a new ID, pauses work, voids tokens and leaves out the peers.
//
//	export ──import──▶ data directory ──backup──▶ backup, tar file or archive ──restore──▶ copy
type copier struct {
	app     *cli.App
	run     Runner
	staging string // the directory for all results
}

func (c copier) imported() string { return filepath.Join(c.staging, "imported") }
func (c copier) backedUp() string { return filepath.Join(c.staging, "backup") }
func (c copier) restored() string { return filepath.Join(c.staging, "restored") }

// copy creates the directory c.restored. After an interruption, it reuses only what the restore has fetched.
func (c copier) copy(ctx context.Context, source string) error {
	if err := errors.Join(os.RemoveAll(c.imported()), os.RemoveAll(c.backedUp())); err != nil {
		return err
	}
	switch {
	case source == "-":
		return c.fromFile(ctx, c.app.Stdin, "-")
	case !filepath.IsAbs(source): // a URL
		return c.fromBackup(ctx, nil, source)
	case datadir.Holds(eventlog.Disk, source):
		return c.fromNode(ctx, source)
	}

	file, err := os.Open(source)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return c.fromBackup(ctx, nil, source)
	case !info.Mode().IsRegular(): // a pipe cannot be opened again
		return c.fromFile(ctx, file, "-")
	}
	return c.fromFile(ctx, file, source)
}

// The magic number of a tar file, and its offset.
const (
	tarMagic   = "ustar"
	tarMagicAt = 257
)

// fromFile copies a tar file or an export. name is the path of in, or "-" if it can be read only once.
func (c copier) fromFile(ctx context.Context, in io.Reader, name string) error {
	buffered := bufio.NewReader(in)
	head, err := buffered.Peek(tarMagicAt + len(tarMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	// A tar header is padded with zeros, which an export cannot contain, so an event's text is never taken for the magic.
	if text := string(head); strings.HasSuffix(text, tarMagic) && strings.Contains(text, "\x00") {
		return c.fromBackup(ctx, buffered, "-")
	}
	if err := c.command(ctx, buffered, "import", name, "--data", c.imported()); err != nil {
		return err
	}
	// An export has no consumer groups. Those that 'cairn apply' adds to the copy must not process its history unasked.
	if err := server.MarkWork(ctx, c.app.Version, c.imported()); err != nil {
		return err
	}
	return c.fromNode(ctx, c.imported())
}

// fromNode copies the data directory of a stopped node.
func (c copier) fromNode(ctx context.Context, dir string) error {
	err := c.command(ctx, nil, "backup", c.backedUp(), "--data", dir)
	if errors.Is(err, cli.ErrIncomplete) {
		return errors.New("the data directory is damaged: to open the events before the first gap, save them with 'cairn backup BACKUP --data DIRECTORY', and pass that backup to --from")
	}
	if err != nil {
		return err
	}
	if err := os.RemoveAll(c.imported()); err != nil { // so that at most two copies take up space
		return err
	}
	return c.fromBackup(ctx, nil, c.backedUp())
}

// fromBackup restores a backup or an archive. If place is "-", in supplies a tar file.
func (c copier) fromBackup(ctx context.Context, in io.Reader, place string) error {
	err := c.command(ctx, in, "restore", place, "--data", c.restored(), "--id", "dev-copy")
	if several, ok := errors.AsType[*archive.SeveralError](err); ok { // the restore has listed the logs
		return fmt.Errorf("%s. Choose a log with --from %s/LOG, where LOG is the name after --log", several.Reason, quoted(several.Place))
	}
	switch {
	case errors.Is(err, datadir.ErrTaken): // an interrupted run had already completed the restore
		return nil
	case errors.As(err, new(*backup.UncoveredError)) || errors.As(err, new(*eventlog.CorruptError)):
		return fmt.Errorf("%w. To use the options of 'cairn restore', run it first, and pass its --data directory to --from", err)
	}
	return err
}

// command runs a command. It discards the standard output, which explains how to start a production node.
func (c copier) command(ctx context.Context, stdin io.Reader, args ...string) error {
	return c.run(ctx, args, stdin, io.Discard, c.app.Stderr)
}
