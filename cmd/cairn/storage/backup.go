package storage

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/internal/parallel"
	eventlog "cairn/log"
	"cairn/snapshot"
)

func NewBackup(a *cli.App) *cobra.Command {
	var data string
	cmd := &cobra.Command{
		Use:   "backup DIRECTORY",
		Short: "Back up the cluster's log to a directory",
		Long: `Copy all events that are committed when the command starts into a directory. The cluster
keeps running. Later backups into the same directory are incremental: they verify every
segment and copy only what is new or corrupt. The command rejects a directory whose history
has diverged from the cluster's, which happens if a disk was rolled back.

An interrupted backup leaves the previous one intact, and the next backup resumes it.
'cairn restore' creates a node from a backup.

With '-' as the directory, the command writes a full backup to stdout as a tar file, for example
to get it out of a container. It first stores the backup in TMPDIR, which must have twice the
log's size free. 'cairn restore' and 'cairn check' accept the file.

--data backs up a stopped node, even from a damaged or read-only disk. It includes the events
in the node's Raft log. If the other nodes could still discard some of them, it requires a new
directory. If damage has destroyed events, the backup ends before the first gap and the exit
code is 4. 'cairn export --data' also saves the events after a gap.`,
		Example: `  cairn backup /backup/orders
  cairn backup /backup/orders --node 10.0.0.2:7070
  cairn backup - > orders.tar
  cairn backup /backup/orders --data /var/lib/cairn/node-1`,
		Args: cli.ExactArgs(1, "a directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if archive.IsBucket(args[0]) {
				return cli.Usagef(cmd, "backup writes into a directory; nodes that run with -archive %s keep a copy there", args[0])
			}
			if archive.IsRemote(args[0]) {
				return cli.Usagef(cmd, "backup writes into a local directory: mount %s and specify the mount point", words.Printable(args[0]))
			}
			if args[0] == "-" && cli.IsTerminal(a.Stdout) {
				return cli.Usagef(cmd, "a tar file cannot be written to a terminal: redirect stdout, and run 'kubectl exec' or 'docker exec' without -t")
			}
			if data == "" {
				if err := a.BecomeOperator(cmd, "", ""); err != nil {
					return err
				}
			}
			return runBackup(cmd.Context(), a, args[0], data)
		},
	}
	cli.OfflineDataFlag(cmd, &data)
	return cmd
}

// BackupResult is the result of a backup.
type BackupResult struct {
	Dir         string  `json:"folder"`
	Log         string  `json:"log"`
	Position    uint64  `json:"position"`
	New         uint64  `json:"new_events"`
	Segments    int     `json:"segments"`
	Copied      int     `json:"segments_copied"`
	CopiedBytes int64   `json:"bytes_copied"`
	Seconds     float64 `json:"seconds"`
}

func runBackup(ctx context.Context, a *cli.App, dir, data string) error {
	if dir != "-" {
		if err := archive.CheckMounted(dir); err != nil {
			return err
		}
	}
	if data == "" {
		nodes, err := fileNodes(ctx, a)
		if err != nil {
			return err
		}
		return explainUnlisted(backupFrom(ctx, a, dir, nodes, a.Timeout))
	}
	log, err := a.Salvage(ctx, data)
	if err != nil {
		return err
	}
	return errors.Join(backupStopped(ctx, a, dir, log), log.Close())
}

// explainUnlisted adds the next step if the nodes run, but cannot confirm which events are committed.
func explainUnlisted(err error) error {
	p, responded := errors.AsType[*client.Problem](err)
	unconfirmed := responded && (p.Code == client.CodeTimeout || p.Code == client.CodeNoLeader)
	if !unconfirmed || !errors.Is(err, backup.ErrNotListed) {
		return err
	}
	return fmt.Errorf("%s; see 'cairn cluster status'. If the cluster has lost its quorum, stop a node and back up its data directory with 'cairn backup --data'", cli.Explain(err))
}

func backupStopped(ctx context.Context, a *cli.App, dir string, log *offline.Salvaged) error {
	if err := checkUncommitted(dir, log); err != nil {
		return err
	}
	if log.Position > log.Applied {
		cli.PrintLastEntry(a.Stderr, &log.Extent)
	}
	cli.PrintLoss(a.Stderr, &log.Extent)
	switch {
	case log.Resurrects:
		return fmt.Errorf("no backup was written, because %w: save the events with 'cairn export --data'", offline.ErrResurrects)
	case log.Position == 0 && log.Incomplete():
		return errors.New("no backup was written, because the beginning of the log is lost: save the events with 'cairn export --data'")
	}
	if err := backupFrom(ctx, a, dir, []backup.Node{log.Valid}, 0); err != nil || !log.Incomplete() {
		return err
	}
	return cli.ErrIncomplete
}

// checkUncommitted refuses to add events that the cluster may still discard to an existing backup, because later backups could
// not continue it.
func checkUncommitted(dir string, log *offline.Salvaged) error {
	if log.Position == log.Applied || log.Alone || dir == "-" {
		return nil
	}
	existing, err := backup.Read(eventlog.Disk, dir)
	if errors.Is(err, backup.ErrNone) {
		return nil
	}
	if err != nil || existing.Position >= log.Position {
		return err
	}
	return fmt.Errorf("the backup in %s was not changed, because the node's events after position %d may never have been committed: "+
		"back up this node into a new directory", dir, max(log.Applied, existing.Position))
}

// keepOwner changes the owner of backup files written by root to the user who created the backup. Otherwise that user's
// next backup would fail.
func keepOwner(a *cli.App, dir string) {
	lock, written := backup.Paths(dir)
	if _, err := os.Stat(lock); err != nil {
		return
	}
	own := cli.ChownFunc(lock)
	if own == nil {
		return
	}
	for _, path := range written {
		if err := own(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			fmt.Fprintf(a.Stderr, "cairn: warning: the next backup may fail unless you chown %s to the owner of %s: %v\n", words.Printable(path), words.Printable(lock), err)
		}
	}
}

func backupFrom(ctx context.Context, a *cli.App, dir string, nodes []backup.Node, retryFor time.Duration) error {
	var done BackupResult
	var err error
	if dir == "-" {
		done, err = backupToStdout(ctx, a, nodes, retryFor)
	} else {
		done, err = backupToDir(ctx, a, dir, nodes, retryFor)
	}
	if err != nil {
		return err
	}
	if err := noteBackup(ctx, nodes); err != nil {
		fmt.Fprintf(a.Stderr, "the backup is complete, but no node could record that, so alerts may report it as stale: %v\n", err)
	}
	if dir == "-" {
		fmt.Fprintf(a.Stderr, "wrote log %s up to position %s; restore it with 'cairn restore -'\n", words.Printable(done.Log), words.Thousands(done.Position))
		return nil
	}
	return a.PrintDone(done, "%s holds log %s up to position %s: %s new, %s copied in %.1f s\nrestore it with 'cairn restore %s --data DIRECTORY'\n",
		words.Printable(dir), words.Printable(done.Log), words.Thousands(done.Position), words.Counted(done.New, "event"), words.Bytes(done.CopiedBytes), done.Seconds, words.Printable(words.ShellQuote(dir)))
}

func backupToDir(ctx context.Context, a *cli.App, dir string, nodes []backup.Node, retryFor time.Duration) (BackupResult, error) {
	begun := time.Now()
	var copied snapshot.Progress
	bar := cli.NewProgress(a.Stderr)
	stop := bar.Poll(100*time.Millisecond, func() cli.ProgressState {
		return cli.ProgressState{Progress: offline.Progress{
			Stage: "copying",
			Done:  uint64(copied.Fetched.Load()),
			Total: uint64(copied.Total.Load()),
			Unit:  "bytes",
		}}
	})
	s, err := backup.Run(ctx, backup.Options{
		FS:       eventlog.Disk,
		Dir:      dir,
		Nodes:    nodes,
		Now:      time.Now,
		Stopped:  retryFor == 0,
		Patience: retryFor,
		Final:    cli.IsForbidden,
		Progress: &copied,
	})
	stop()
	if !errors.Is(err, backup.ErrForeign) {
		defer keepOwner(a, dir) // even a failed backup leaves files that the next one must be able to write
	}
	if err != nil {
		return BackupResult{}, err
	}
	if retryFor > 0 { // the source is a running cluster, not a stopped node
		if err := storeHead(ctx, a, dir, s.Position); err != nil {
			return BackupResult{}, fmt.Errorf("the backup is complete, but has no signed tree head: %w", err)
		}
	}
	return BackupResult{
		Dir: dir, Log: s.Log, Position: s.Position, New: s.Position - s.EventsBefore, Segments: len(s.Segments),
		Copied: s.Copied, CopiedBytes: s.CopiedBytes, Seconds: math.Round(time.Since(begun).Seconds()*1000) / 1000,
	}, nil
}

// noteBackup reports a completed backup to one of the nodes, for monitoring. It ignores the 404 from older nodes that
// lack the route.
func noteBackup(ctx context.Context, nodes []backup.Node) error {
	var errs error
	for _, node := range nodes {
		running, ok := node.(interface{ NoteBackup(context.Context) error })
		if !ok {
			continue
		}
		err := running.NoteBackup(ctx)
		if err == nil || client.IsNotFound(err) {
			return nil
		}
		errs = errors.Join(errs, err)
	}
	return errs
}

// fileNodes returns the nodes to copy files from.
func fileNodes(ctx context.Context, a *cli.App) ([]backup.Node, error) {
	c, cluster, err := a.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	var addresses []string
	if !a.Pin {
		addresses = reachable(ctx, a, &cluster)
	}
	if len(addresses) == 0 { // the members can't be reached at the addresses that they advertise
		addresses = a.Resolved.Nodes
	}
	var nodes []backup.Node
	for _, address := range addresses {
		files, err := c.Files(address)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, files)
	}
	return nodes, nil
}

// memberTimeout is how long a backup waits for a member to respond before skipping it.
const memberTimeout = 2 * time.Second

// reachable returns the advertised addresses of the live members that respond. The leader is last, because it is the
// busiest.
func reachable(ctx context.Context, a *cli.App, cluster *client.Cluster) (addresses []string) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	responds := parallel.Map(cluster.Members, func(m client.Member) bool {
		if !m.Alive || m.HTTP == "" {
			return false
		}
		c, err := a.MemberClient(m.HTTP, -1)
		if err != nil {
			return false
		}
		defer c.Close()
		return cli.CheckLog(ctx, c, cluster.Log) == nil
	})
	for i, m := range cluster.Members {
		if responds[i] && m.ID != cluster.Leader {
			addresses = append(addresses, m.HTTP)
		}
	}
	if i := slices.IndexFunc(cluster.Members, func(m client.Member) bool { return m.ID == cluster.Leader }); i >= 0 && responds[i] {
		addresses = append(addresses, cluster.Members[i].HTTP)
	}
	return addresses
}
