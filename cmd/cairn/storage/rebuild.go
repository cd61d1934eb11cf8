package storage

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/offline"
	eventlog "cairn/log"
)

func NewRebuild(a *cli.App) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "rebuild",
		Short: "Rebuild a stopped node's state from its log",
		Long: `Rebuild everything that a stopped node derives from its log: the index, the set of used event
IDs and the Merkle tree. The log must be intact, which 'cairn check' verifies.

The new state replaces the old one only when it is complete, so a crash leaves the old state
in place. The disk must have space for both.`,
		Example: `  cairn rebuild
  cairn rebuild --data /var/lib/cairn/node-1`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return rebuild(a, cmd, dir) },
	}
	dataFlag(a, cmd, &dir)
	return cmd
}

func rebuild(a *cli.App, cmd *cobra.Command, dir string) error {
	if err := cli.ActAsOwner(dir); err != nil {
		return err
	}
	if err := repairMetadata(a, dir); err != nil {
		return err
	}
	bar := cli.NewProgress(a.Stderr)
	r, err := offline.Rebuild(cmd.Context(), offline.RebuildOptions{FS: eventlog.Disk, Dir: dir, Progress: bar.Stage})
	bar.Clear()
	if _, damaged := errors.AsType[*eventlog.CorruptError](err); damaged {
		return fmt.Errorf("%w; get the segment from another node with 'cairn repair --data %s --from URL', then rebuild", err, dir)
	}
	if err != nil {
		return err
	}
	if r.Position == 0 {
		return a.PrintDone(r, "this node has no savepoint yet: its state is empty\n")
	}
	return a.PrintDone(r, "rebuilt the state up to position %s of log %s; start the node\n", words.Thousands(r.Position), words.Printable(r.LogID))
}
