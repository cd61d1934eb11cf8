package storage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/internal/day"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// ExitEndsEarly is the exit code of a restore that created a node, but is not known to have reached its target.
const ExitEndsEarly = cli.ExitIncomplete

type restoreFlags struct {
	backup.RestoreOptions
	at, erasures string
	log          string
	until        cli.Position
}

func NewRestore(a *cli.App) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore [BACKUP]",
		Short: "Create a new node from a backup or archive",
		Long: `Create the data directory of a new node from a backup, either in full or up to a position or
time (point-in-time recovery). An append is never restored partially. The command reports any
corruption in the backup. Corruption before the target stops the restore, and the error shows
how far you can restore.

If the backup is not known to reach the target, the command restores what is available, warns
on stderr, and exits with 4. A time in the future, such as the end of today, asks for all
events, so it exits with 0. In both cases the JSON output has "ends_early" set to true, and
"complete_until" is the time up to which the backup is known to be complete.

BACKUP can also be an archive that nodes maintain with -archive: a directory or
s3://BUCKET/PREFIX. If it contains several logs, the command selects the one that was live at
the target time, or most recently. If that is ambiguous, for example because a clone used the
same archive, it lists the logs so that you can choose one with --log.

Log segments and an archive's state snapshot are normally copied unchanged. With --erasures,
or if events before the target were erased or deleted after it, all events are rewritten, which
takes several times as long. A long restore prints a time estimate first. If it is
interrupted, run the same command again: files that were copied unchanged are reused.

For the systemd service's data directory, the node name, archive and credentials are read from
/etc/cairn/node.env, so BACKUP can be omitted. Its endpoint and credentials also apply when you
restore that archive elsewhere. In a node's container, they are read from the environment.

BACKUP can be a tar file that 'cairn backup -' wrote, or '-' to read that from stdin. It is
temporarily unpacked in TMPDIR, which needs that much space in addition.

Streams that were deleted after the target are restored if the backup still contains their
data. Otherwise they stay deleted, and all other projection rows keep their historical values.
That may be impossible if a projection has changed since. The command then fails, unless you
use --without-lost to accept rows that omit the lost events.

All erasures in the backup are applied, even those after the target, as are the erasures of
archived logs that replaced the restored one. For data erased after the backup was taken, pass
the cluster's newer erasures with --erasures. They apply up to the position where their log
diverged from the backup's. Erasures from before cluster version 4 do not record their log ID:
specify it with --erasures-log.

The node forms a new cluster with a new log ID. Subscribers to the old log resume in the new
one, or get an error if they have seen events that it lacks. Start the node, then start the
others with empty directories and -join so that they replicate its data.

The old log's tokens are invalidated unless you use --keep-tokens. Use it for disaster
recovery, but not for a test copy. Tokens revoked after the target stay revoked if the backup
records the revocation. If the old log required tokens, so does the new one: create them with
the secret that the new nodes are started with.`,
		Example: `  cairn restore --data /var/lib/cairn --keep-tokens  # the service's archive
  cairn restore /backup/orders --data /var/lib/cairn/node-1
  cairn restore s3://backups/orders --data /var/lib/cairn/node-1
  cairn restore /backup/orders --data ./data --at 2026-05-04T12:00:00Z
  cairn restore /backup/orders --data ./data --at-position 41000
  cairn read '$erasures' | cairn restore /backup/orders --data ./data --erasures -`,
		Args: cli.RangeArgs(0, 1, "a directory with a backup"),
		RunE: func(cmd *cobra.Command, args []string) error { return restoreTo(a, cmd, args, &f) },
	}
	dataFlag(a, cmd, &f.Data)
	cmd.Flags().Var(&f.until, "at-position", "restore events up to this position")
	cmd.Flags().StringVar(&f.at, "at", "", "restore events up to the end of this day, such as 2026-01-31, or up to 2026-01-31T09:30:00Z")
	cmd.Flags().BoolVar(&f.KeepTokens, "keep-tokens", false, "keep the tokens of the old log valid")
	cmd.Flags().BoolVar(&f.WithoutLost, "without-lost", false, "restore even if projection rows will lose the contribution of deleted events")
	cmd.Flags().StringVar(&f.NodeID, "id", "", "name of the new node (env CAIRN_ID; default: generated)")
	cmd.Flags().StringVar(&f.Raft, "raft", "127.0.0.1:7071", "Raft address for other nodes; can be changed later")
	cmd.Flags().StringVar(&f.erasures, "erasures", "", "file with newer events of the stream $erasures, '-' is stdin")
	cmd.Flags().StringVar(&f.ErasuresLog, "erasures-log", "", "ID of the log that --erasures came from, if the file does not record it")
	logFlag(cmd, &f.log)
	cli.RequireValues(cmd.Flags(), "at", "id", "raft", "erasures", "erasures-log")
	return cmd
}

// logFlag registers --log, which selects one of the logs in an archive.
func logFlag(cmd *cobra.Command, name *string) {
	cmd.Flags().StringVar(name, "log", "", "directory name of the log to use if the archive has several")
	cli.RequireValues(cmd.Flags(), "log")
}

// restoreTo builds the restore options from the flags and the service's settings, and runs the restore.
func restoreTo(a *cli.App, cmd *cobra.Command, args []string, f *restoreFlags) error {
	service, err := asService(a, f.Data)
	if err != nil {
		return err
	}
	f.From = cmp.Or(strings.Join(args, ""), os.Getenv("CAIRN_ARCHIVE"))
	if f.From == "" {
		return cli.Usagef(cmd, "restore takes a directory with a backup")
	}
	f.NodeID = cmp.Or(f.NodeID, os.Getenv("CAIRN_ID"))
	f.Position, f.PositionLog = f.until.Position, f.until.Log
	if cmd.Flags().Changed("at-position") && f.Position == 0 {
		return cli.Usagef(cmd, "--at-position must be 1 or more")
	}
	if f.at != "" {
		if f.Time, err = cli.ParseAsOfTime(cmd, "at", f.at, day.End); err != nil {
			return err
		}
	}
	if f.From == "-" && f.erasures == "-" {
		return cli.Usagef(cmd, "stdin cannot supply both the backup and --erasures: pass one of them as a file")
	}
	if f.erasures != "" {
		if f.Erasures, err = readErasures(a, f.erasures); err != nil {
			return err
		}
	} else if f.ErasuresLog != "" {
		return cli.Usagef(cmd, "--erasures-log requires --erasures")
	}
	restoreFrom := func(place string) error {
		f.From = place
		return restore(cmd.Context(), a, f.RestoreOptions, f.log, service)
	}
	switch {
	case isFile(f.From):
		return withTarFile(f.From, restoreFrom)
	case f.From != "-":
		return restoreFrom(f.From)
	case cli.IsTerminal(a.Stdin):
		return cli.Usagef(cmd, "a tar file cannot be read from a terminal: redirect stdin, and run 'kubectl exec' or 'docker exec' without -t")
	}
	return withTar(a.Stdin, "stdin", "pass the whole output of 'cairn backup -', and run 'kubectl exec' or 'docker exec' with -i", restoreFrom)
}

func restore(ctx context.Context, a *cli.App, o backup.RestoreOptions, log string, service bool) error {
	bar := cli.NewProgress(a.Stderr)
	o.FS, o.Now = eventlog.Disk, time.Now
	bar.LineInterval = progressLines
	o.Progress = bar.Events
	o.Announce = func(p backup.Plan) {
		if text := planText(p); text != "" {
			bar.Printf("%s", text)
		}
	}
	place := o.From
	// No backup reaches a future time, so scripts use one to ask for all events.
	wantsAll := o.Position == 0 && o.Time.After(o.Now())
	var err error
	if o.Data, err = datadir.Abs(o.Data); err != nil {
		return err
	}
	o.Own = cli.ChownFunc(o.Data)
	if err := useServiceStore(a, place); err != nil {
		return err
	}
	if err := o.Find(ctx, place, log); err != nil {
		return printLogs(a, err)
	}
	if selected, original := o.Unconfirmed(); original != "" && log == "" && o.PositionLog == "" {
		fmt.Fprintf(a.Stderr, "cairn: warning: this restores log %s, which continues another log and was never adopted. If that was a test copy, "+
			"restore its original instead, with '--log %s'\n", words.Printable(selected), words.Printable(original))
	}
	r, err := backup.Restore(ctx, o)
	bar.Clear()
	if _, ok := errors.AsType[*backup.InterruptedError](err); ok {
		fmt.Fprintf(a.Stderr, "cairn: the copied files remain in %s: run the same command again to resume\n", words.Printable(o.Data))
	}
	if errors.Is(err, backup.ErrUnnamedErasures) {
		return fmt.Errorf("%w with --erasures-log; 'cairn cluster' shows the id of a cluster's log", err)
	}
	if uncovered, ok := errors.AsType[*backup.UncoveredError](err); ok && (uncovered.WipedBy != "" || uncovered.LacksExtract) {
		return fmt.Errorf("%w, or continue without that data: --without-lost", err)
	} else if ok {
		return fmt.Errorf("%w: restore to a later point, or use --without-lost if rows may lack these events", err)
	}
	if err != nil {
		return err
	}
	if r.EndsEarly {
		defer fmt.Fprintf(a.Stderr, "cairn: warning: the backup is not known to reach what you asked for. It is complete up to position %s and %s. "+
			"If the old nodes have later events, 'cairn export --data DIRECTORY --after %d' reads them\n", words.Thousands(r.Position), r.CompleteUntil, r.Position)
	}
	start, join := "with 'cairn-node -data "+words.Printable(words.ShellQuote(o.Data))+"'", ", with -join"
	if service { // its settings already include -join
		start, join = "with 'sudo systemctl start cairn-node'", ""
	} else if inMaintenance() {
		start, join = endMaintenance, ""
	}
	err = a.PrintDone(r, "%s is node %s of the new log %s, with all events up to position %s (%s)\n%s"+
		"start it %s, then others, with empty directories%s\n%s"+
		"consumer groups and timers are paused until 'cairn resume'\n",
		words.Printable(o.Data), words.Printable(r.NodeID), words.Printable(r.Log), words.Thousands(r.Position), r.LastTime, restoreNotes(r, &o), start, join, archiveNote(service || inMaintenance(), place, r.Log, &o))
	if err == nil && r.EndsEarly && !wantsAll {
		return cli.ErrIncomplete
	}
	return err
}

// progressLines is the interval between progress lines of a restore when stderr is not a terminal.
const progressLines = 30 * time.Second

// planText describes the estimated duration and work of a restore. It returns "" for a fresh restore that should take
// less than two seconds.
func planText(p backup.Plan) string {
	took := p.Duration()
	if took < 2*time.Second && p.Kept == 0 {
		return ""
	}
	var work []string
	if p.Fetched > 0 {
		work = append(work, "read "+words.Bytes(p.Fetched))
	}
	if p.Rewritten > 0 {
		work = append(work, "rewrite up to "+words.Counted(p.Rewritten, "event"))
	}
	work = append(work, "compute the state of "+words.Counted(p.Computed, "event"))
	about := words.Counted(max(uint64(took.Round(time.Second)/time.Second), 1), "second")
	if took >= 2*time.Hour {
		about = words.Counted(uint64(took.Round(time.Hour)/time.Hour), "hour")
	} else if took >= 2*time.Minute {
		about = words.Counted(uint64(took.Round(time.Minute)/time.Minute), "minute")
	}
	text := fmt.Sprintf("this takes roughly %s, or longer on a slow network: %s", about, strings.Join(work, ", "))
	if p.Kept > 0 {
		text += fmt.Sprintf("; an earlier attempt already copied %s", words.Bytes(p.Kept))
	}
	return text
}

// archiveNote explains how the new log takes over the archive at place. It returns "" for a plain backup.
func archiveNote(service bool, place, log string, o *backup.RestoreOptions) string {
	from, archived := o.FromFS.(*archive.Dir)
	if !archived {
		return ""
	}
	if place = strings.TrimRight(place, "/"); filepath.Base(place) == filepath.Base(from.Path()) { // place is one log's directory, so use its parent
		place = cmp.Or(strings.TrimRight(strings.TrimSuffix(place, filepath.Base(place)), "/"), ".")
	}
	if service { // its settings already name the archive
		return adoptNote(place, log)
	}
	return fmt.Sprintf("if this replaces the old cluster, give all nodes '-archive %s'\n", words.Printable(words.ShellQuote(place))) + adoptNote(place, log)
}

// printLogs lists the logs of an archive if err reports that the user must choose one. It returns other errors
// unchanged.
func printLogs(a *cli.App, err error) error {
	several, ok := errors.AsType[*archive.SeveralError](err)
	if !ok {
		return err
	}
	t := cli.NewTable(a.Stderr, "BEGAN", "LAST EVENT", "LAST ALIVE", "POSITION", "RESTORED FROM", "CHOOSE IT WITH")
	t.Limit = 0
	for _, log := range several.Logs {
		from := "-"
		if n := len(log.Ancestors); n > 0 {
			from = fmt.Sprintf("%d@%s", log.Ancestors[n-1].Position, log.Ancestors[n-1].Log)
		}
		t.Row(words.Time(log.Began), words.Time(log.Time), words.Time(log.Alive), cli.Amount(words.Thousands(log.Position)), from, "--log "+log.Name)
	}
	return errors.Join(t.Flush(), chooseLogError{several})
}

// chooseLogError refers to the table that printLogs has printed.
type chooseLogError struct{ several *archive.SeveralError }

func (e chooseLogError) Error() string {
	return fmt.Sprintf("%s: %s. Choose a log with --log", e.several.Place, e.several.Reason)
}

func (e chooseLogError) Unwrap() error { return e.several }

// restoreNotes describes the caveats of a completed restore, such as missing events or erased data that has reappeared.
func restoreNotes(r *backup.Restored, o *backup.RestoreOptions) string {
	notes := ""
	if r.Left > 0 {
		notes += words.Plural(r.Left, "event of the backup is later and was", "events of the backup are later and were") + " left out\n"
	}
	if r.CompleteUntil != "" {
		notes += fmt.Sprintf("the backup of log %s is complete up to %s: if the cluster acknowledged events after that, they are missing\n", words.Printable(r.From), r.CompleteUntil)
	}
	if r.HistoryLost {
		notes += "clients can't resume from their positions, because the event that began the backup's log is corrupt\n"
	}
	for _, f := range r.Damaged {
		notes += fmt.Sprintf("corrupt, but not needed for this restore: %s at offset %d: %s\n", words.Printable(f.File), f.Offset, words.Printable(f.What))
	}
	if r.Foreign > 0 {
		notes += fmt.Sprintf("%s in --erasures are of another log, which diverged from this one earlier: the events at these positions are not erased\n", words.Counted(r.Foreign, "position"))
	}
	if r.Deleted > 0 {
		notes += fmt.Sprintf("still deleted: %s, or their first versions. They were deleted after the target, but the backup no longer has their data\n", words.Counted(r.Deleted, "stream"))
	}
	if r.Lost > 0 {
		notes += fmt.Sprintf("lost: the data of %s. The rows of projections lack them\n", words.Counted(r.Lost, "event"))
	}
	if _, archived := o.FromFS.(*archive.Dir); !archived { // unlike a backup, an archive receives all erasures and deletions promptly
		notes += "streams that were deleted after the backup was taken are back"
		if len(o.Erasures) == 0 {
			notes += ", and so is erased data: if there is any, restore again with --erasures"
		}
		notes += "\n"
	}
	if r.StateUnused != "" {
		notes += fmt.Sprintf("the state was computed, and the node builds the rows of projections after its start, because %s\n", words.Printable(r.StateUnused))
	}
	for _, place := range r.Rivals {
		notes += fmt.Sprintf("%s may be a copy, so its erasures and revocations were not applied. If it is not a copy, restore again with --erasures, and revoke these tokens\n", words.Printable(place))
	}
	if r.Unseen != "" {
		notes += fmt.Sprintf("erasures and revocations in later logs may not have been applied, because those logs can't be read: %s\n", words.Printable(r.Unseen))
	}
	if r.Revoked > 0 {
		notes += fmt.Sprintf("still revoked: %s, although that happened later\n", words.Counted(r.Revoked, "token"))
	}
	if o.KeepTokens && len(r.Damaged) > 0 {
		notes += "a corrupt file may contain token revocations: check 'cairn token list'\n"
	}
	if r.VoidTokens {
		notes += "the tokens of the old log are void: create new ones, or restore again with --keep-tokens\n"
	}
	return notes
}

// readErasures reads events of the $erasures stream from a file in the output format of 'cairn read'.
func readErasures(a *cli.App, file string) ([]event.Event, error) {
	b, err := a.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var all []event.Event
	for i, line := range bytes.Split(b, []byte("\n")) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		e, err := event.DecodeEvent(line)
		if err == nil && e.Stream != event.StreamErasures {
			err = fmt.Errorf("it is an event of stream %q, not of %s", e.Stream, event.StreamErasures)
		}
		if err == nil && event.IsErasure(&e) {
			_, err = event.DecodeErasure(&e)
		}
		if err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", file, i+1, err)
		}
		all = append(all, e)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s: contains no erasure", file)
	}
	return all, nil
}
