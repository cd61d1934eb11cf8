package storage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/archive"
)

// NewAdoptArchive returns the command that lets a restored or copied cluster modify its original's archive.
func NewAdoptArchive(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "adopt-archive ARCHIVE/LOG-ID",
		Short: "Confirm that a restored or copied cluster has replaced the original",
		Long: `Allow a restored or recovered cluster to erase data in the archives of earlier logs, and
nodes that run from copied data directories to upload. Stop the original first, and never run
this for a test copy. The command writes to the archive directory of the cluster's current log.

The adopted log replaces the earlier ones, so that a check or a restore needs no --log. If an
earlier log was still running after the restore, the command waits up to two minutes to confirm
that it has stopped. On a node, run it with sudo to use the service's credentials.`,
		Example: `  cairn cluster adopt-archive /mnt/archive/0190a5b6-7c00-7000-8000-0000000000b2`,
		Args:    cli.ExactArgs(1, "the archive directory of a log"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := useServiceStore(a, args[0]); err != nil {
				return err
			}
			written, err := adopt(cmd.Context(), a, args[0])
			if errors.As(err, new(*archive.RunningError)) || errors.As(err, new(*archive.OlderLogError)) { // the adoption was recorded
				fmt.Fprintf(a.Stderr, "cairn: warning: %s\n", words.Printable(err.Error()))
				err = nil
			}
			if own := cli.ChownFunc(args[0]); own != nil && !archive.IsBucket(args[0]) { // the nodes must be able to read root's files
				for _, path := range written {
					err = errors.Join(err, own(path))
				}
			}
			if err != nil {
				return err
			}
			return a.PrintDone(map[string]string{"adopted": args[0]}, "adopted %s: nodes that are waiting for this continue within a minute\n", words.Printable(args[0]))
		},
	}
}

// adopt is archive.AdoptPlace, with an explanation if that takes long.
func adopt(ctx context.Context, a *cli.App, place string) (written []string, err error) {
	const patience = 5 * time.Second
	done := make(chan struct{})
	go func() {
		defer close(done)
		written, err = archive.AdoptPlace(ctx, place)
	}()
	select {
	case <-done:
	case <-time.After(patience):
		fmt.Fprintln(a.Stderr, "cairn: waiting up to two minutes to confirm that this log is archived, and that the earlier ones have stopped")
		<-done
	}
	return written, err
}

// adoptNote names the command with which a new log adopts the archive at place. It returns "" if there is no archive.
func adoptNote(place, log string) string {
	if place == "" {
		return ""
	}
	return fmt.Sprintf("once the new cluster has replaced the old one, run '%scairn cluster adopt-archive %s', so that erasures reach the old log\n",
		sudo(), words.Printable(words.ShellQuote(strings.TrimRight(place, "/")+"/"+log)))
}
