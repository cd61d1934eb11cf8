package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/cluster/storage"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/internal/scratch"
	eventlog "cairn/log"
)

var errDamage = &cli.ReportedError{Err: errors.New("damage was found")}

func NewCheck(a *cli.App) *cobra.Command {
	var dir, log string
	cmd := &cobra.Command{
		Use:   "check [BACKUP]",
		Short: "Check a stopped node's data, or a backup, for corruption",
		Long: `Read and verify all data of a stopped node: every checksum and event digest, that no event
is missing up to the last savepoint (local checkpoint), that the state matches the log, and
that the latest snapshot and the Raft log are intact. The check changes nothing, and
works on a read-only disk. It suggests a remedy for each problem, and reports which events can
still be saved.

To verify projections, it rebuilds them in a temporary directory, which needs as much disk
space as they do. Set TMPDIR to choose the location.

Given a backup directory or an archive location, it checks that instead. It runs a trial
restore of the log that 'cairn restore' would select, and reports the position and time
reached. This needs temporary space for the state, and for the events only if a restore
would have to rewrite them. A tar file that 'cairn backup -' wrote is first unpacked there.

The exit code is 0 if the data is intact, 1 if it is corrupt, and 2 if the check could
not run.`,
		Example: `  cairn check
  cairn check --data /var/lib/cairn/node-1
  cairn check --data /var/lib/cairn/node-1 -o json
  cairn check /backup/orders
  cairn check s3://backups/orders`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 1 && (args[0] == "" || cmd.Flags().Changed("data")) {
				return cli.Usagef(cmd, "check takes the directory of one backup, or a node's data directory with --data")
			}
			if len(args) == 0 && log != "" {
				return cli.Usagef(cmd, "--log selects a log in an archive, but no archive location was given")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return checkBackup(cmd.Context(), a, args[0], log)
			}
			return check(a, cmd, dir)
		},
	}
	dataFlag(a, cmd, &dir)
	logFlag(cmd, &log)
	return cmd
}

func check(a *cli.App, cmd *cobra.Command, dir string) error {
	bar := cli.NewProgress(a.Stderr)
	c, err := offline.Check(cmd.Context(), offline.CheckOptions{
		FS: eventlog.Disk, Dir: dir, Progress: bar.Stage, VerifyEntry: storage.VerifyEntry,
	})
	bar.Clear()
	if err != nil {
		return &cli.NotCheckedError{Err: err}
	}
	if len(c.Findings) == 0 {
		return a.Print(&c, "node %s is intact: log %s up to position %s, %s of segments, state, snapshot and Raft's log (the position is that of the last savepoint)\n",
			words.Printable(c.NodeID), words.Printable(c.LogID), words.Thousands(c.Position), words.Counted(c.Bytes, "byte"))
	}
	log, err := a.Salvage(cmd.Context(), dir)
	if err == nil && log.ReplayErr != nil { // a recovery needs no temporary directory, so it may save more
		err = errors.Join(log.ReplayErr, log.Close())
	}
	if err != nil {
		c.Skipped = append(c.Skipped, "which events can be saved: "+err.Error())
	} else {
		c.Salvage = &log.Extent
		if err := log.Close(); err != nil {
			return err
		}
	}
	if a.Text() {
		err = printChecked(a, &c, dir)
	} else {
		err = a.PrintJSON(&c)
	}
	return cmp.Or(err, error(errDamage))
}

func printChecked(a *cli.App, c *offline.Checked, dir string) error {
	if err := printFindings(a, c.Findings); err != nil {
		return err
	}
	for _, what := range c.Skipped {
		fmt.Fprintf(a.Stdout, "not checked: %s\n", words.Printable(what))
	}
	if x := c.Salvage; x != nil {
		fmt.Fprintf(a.Stdout, "\nwithout other nodes, 'cairn recover' can keep the log up to position %s\n", words.Thousands(x.Position))
		cli.PrintLastEntry(a.Stdout, x)
		cli.PrintLoss(a.Stdout, x)
	}
	fmt.Fprintf(a.Stdout, "\n%s, up to position %s. Do this, in this order:\n", words.Counted(len(c.Findings), "finding"), words.Thousands(c.Position))
	for _, do := range c.Remedies() {
		fmt.Fprintf(a.Stdout, "  %s\n", strings.ReplaceAll(do, "DIRECTORY", words.Printable(words.ShellQuote(dir))))
	}
	return nil
}

func printFindings(a *cli.App, findings []offline.Finding) error {
	t := cli.NewTable(a.Stdout, "FILE", "OFFSET", "WHAT")
	t.Limit = 0
	for _, f := range findings {
		t.Row(cli.Styled(f.File, cli.Cyan), f.Offset, cli.Styled(f.What, cli.Red))
	}
	return t.Flush()
}

// rehearse runs a trial restore, in a temporary directory, of a log in the backup or archive at place.
func rehearse(ctx context.Context, a *cli.App, o *backup.RestoreOptions, place, log string) (*backup.Checked, error) {
	if err := useServiceStore(a, place); err != nil {
		return nil, err
	}
	if err := o.Find(ctx, place, log); err != nil {
		return nil, printLogs(a, err)
	}
	bar := cli.NewProgress(a.Stderr)
	defer bar.Clear()
	o.FS = eventlog.Disk
	o.Now = time.Now
	o.Progress = bar.Events
	var checked *backup.Checked
	err := scratch.With(func(dir string) (err error) {
		o.Data = dir
		checked, err = backup.Check(ctx, *o)
		return err
	})
	return checked, err
}

// checkNotes describes the position that a restore would reach and lists the logs that were not checked.
func checkNotes(c *backup.Checked) string {
	notes := "a restore would fail\n"
	if c.Restorable > 0 {
		notes = fmt.Sprintf("a restore reaches position %s (%s)\n", words.Thousands(c.Restorable), c.RestorableTime)
	}
	if c.StateUnused != "" && len(c.Findings) == 0 {
		notes += fmt.Sprintf("a restore rebuilds the state, because %s\n", words.Printable(c.StateUnused))
	}
	for _, place := range c.Others {
		notes += fmt.Sprintf("not checked: the other log %s\n", words.Printable(place))
	}
	return notes
}

func checkBackup(ctx context.Context, a *cli.App, dir, log string) error {
	var o backup.RestoreOptions
	var c *backup.Checked
	try := func(place string) (err error) {
		c, err = rehearse(ctx, a, &o, place, log)
		return err
	}
	var err error
	isTar := isFile(dir)
	if isTar {
		err = withTarFile(dir, try)
	} else {
		err = try(dir)
	}
	if err != nil {
		return &cli.NotCheckedError{Err: err}
	}
	if len(c.Findings) == 0 {
		return a.Print(c, "%s is intact: log %s up to position %s, taken %s, %s of segments\n%s",
			words.Printable(dir), words.Printable(c.Log), words.Thousands(c.Position), words.Printable(c.Taken), words.Counted(c.Bytes, "byte"), checkNotes(c))
	}
	if a.Text() {
		var findings []offline.Finding
		for _, f := range c.Findings {
			findings = append(findings, offline.Finding{File: f.File, Offset: f.Offset, What: f.What})
		}
		err = printFindings(a, findings)
	}
	do := fmt.Sprintf("'cairn backup %s' repairs the backup", words.Printable(words.ShellQuote(dir)))
	if isTar {
		do = "'cairn backup -' writes a new tar file"
	}
	if _, archived := o.FromFS.(*archive.Dir); archived {
		// Never advise deleting files: after a disk rollback, the archive holds the only copy of the lost events.
		do = "nodes with -archive store missing files again within ten minutes"
		if c.HasErasedPayloads() {
			do = "nodes with -archive replace these files when they next audit them. A restore does not bring the payloads back"
		} else if files := c.Files(); len(files) > 0 {
			do = "and 'cairn cluster status' does not report another history, move these files elsewhere (erasures do not reach them there): nodes with -archive store them again within ten minutes"
			for _, file := range files {
				do += "\n  " + words.Printable(file)
			}
		}
	}
	if err == nil {
		err = a.Print(c, "\n%s. If the cluster still has this log, %s\n%s", words.Counted(len(c.Findings), "finding"), do, checkNotes(c))
	}
	return cmp.Or(err, error(errDamage))
}
