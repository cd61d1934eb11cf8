package storage

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/offline"
	eventlog "cairn/log"
)

func NewRepair(a *cli.App) *cobra.Command {
	var dir string
	var from []string
	cmd := &cobra.Command{
		Use:   "repair",
		Short: "Replace a stopped node's corrupt segments with copies from another node",
		Long: `Read all segments of a stopped node, and copy corrupt or missing ones from a running node of
the cluster. Each copy is verified before it replaces the corrupt file.

A running node repairs its sealed segments automatically. Use this command for a node that
fails to start.`,
		Example: `  cairn repair --from 10.0.0.2:7070
  cairn repair --data /var/lib/cairn/node-1 --from 10.0.0.2:7070,10.0.0.3:7070`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return repair(a, cmd, dir, from) },
	}
	dataFlag(a, cmd, &dir)
	cmd.Flags().StringSliceVar(&from, "from", nil, "address of a node to copy from; repeatable")
	cli.RequireValues(cmd.Flags(), "from")
	return cmd
}

func repair(a *cli.App, cmd *cobra.Command, dir string, from []string) error {
	if len(from) == 0 {
		return cli.Usagef(cmd, "specify the address of a running node of the cluster with --from")
	}
	o := offline.RepairOptions{FS: eventlog.Disk, Dir: dir}
	a.Flags.From = from
	t, err := a.Target()
	if err != nil {
		return err
	}
	c, err := client.New(client.Config{Nodes: t.Nodes, CA: t.CA, Token: t.Token})
	if err != nil {
		return cli.Usagef(cmd, "--from: %s", strings.TrimPrefix(err.Error(), "client: "))
	}
	defer c.Close()
	for _, url := range from {
		files, err := c.Files(url)
		if err != nil {
			return cli.Usagef(cmd, "--from: %s", strings.TrimPrefix(err.Error(), "client: "))
		}
		o.From = append(o.From, files)
	}
	if err := cli.ActAsOwner(dir); err != nil {
		return err
	}
	if err := repairMetadata(a, dir); err != nil {
		return err
	}
	bar := cli.NewProgress(a.Stderr)
	o.Progress = bar.Stage
	r, err := offline.Repair(cmd.Context(), o)
	bar.Clear()
	if err != nil {
		return err
	}
	copied := ""
	for _, name := range r.Segments {
		copied += "copied " + words.Printable(name) + "\n"
	}
	return a.PrintDone(r, "%sthe log is intact up to position %s: %s repaired; 'cairn check' checks the rest\n",
		copied, words.Thousands(r.Position), words.Counted(len(r.Segments), "segment"))
}

// repairMetadata restores small files as a start would, and reports them.
func repairMetadata(a *cli.App, dir string) error {
	return offline.RepairMetadata(eventlog.Disk, dir, func(path, cause string) {
		fmt.Fprintf(a.Stderr, "restored %s: %s\n", words.Printable(path), words.Printable(cause))
	})
}
