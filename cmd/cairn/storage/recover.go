package storage

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/cluster/wire"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/offline"
	"cairn/internal/nodeid"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// allLost is the value of --lost that stands for peers whose IDs are unknown.
const allLost = "all"

type recoverFlags struct {
	dir, secretFile string
	archive         string   // archive location, noArchive, or "" for the location that the node recorded
	service         bool     // dir is the data directory of the systemd service
	lost            []string // IDs of the nodes declared lost with --lost
	yes, acceptLoss bool
}

func NewRecover(a *cli.App) *cobra.Command {
	var f recoverFlags
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Start a new cluster from one node after quorum is permanently lost",
		Long: `Recover from one node's data if no majority of the voters has intact data, which includes a
damaged single node. The stopped node becomes the only member of a new cluster. Other nodes
join it with empty data directories.

The command needs only the segments. It verifies them, and adds the readable Raft entries,
including those that the node did not know to be committed. If the node ran with -archive,
missing events are read from the archive. If several data directories survive, recover the
one with the highest term and, among those, the highest index. The command prints both
before it asks for confirmation.

An intact single node is recovered only if its archive has later events, or had some when the
node last ran. In that case, --archive none continues without them.

If damage has destroyed events, the command names the gaps and changes nothing. With
--accept-loss, the new log ends before the first gap, the old files are kept in a
subdirectory .old-N for 'cairn export --data', and the exit code is 4.

If the archive has diverged from the node because disks were rolled back, nothing is changed.
The command shows both histories and the commands to continue with either.

The log gets a new ID, and an event records the position up to which it is known to match the
old log. Returning nodes of the old cluster cannot join it, but a majority of them would
continue the old log, so keep them stopped or empty their disks. Tokens remain valid. Consumer
groups and timers are paused until 'cairn resume'. If you recover several nodes, they reject
appends as soon as they discover each other, except for the earliest log that a majority has
joined.

This command also promotes a standby when the voters' region is lost. Remove -standby from its
settings before you restart it.

The command changes nothing while another node of the old cluster is alive. If the cluster has
a secret, provide it so that the other nodes can be probed. For the systemd service's data
directory, the secret and archive credentials are read from /etc/cairn/node.env. If damage has
destroyed the list of members, no node can be probed, and the command requires --lost all.`,
		Example: `  cairn recover --data /var/lib/cairn
  cairn recover --data ./data --secret-file ./secret --yes
  cairn recover --data ./data --archive s3://backups/orders
  cairn recover --data ./data --lost node-2  # another program uses its address now`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runRecover(a, cmd, &f) },
	}
	dataFlag(a, cmd, &f.dir)
	cmd.Flags().BoolVar(&f.yes, "yes", false, "don't ask for confirmation")
	cmd.Flags().BoolVar(&f.acceptLoss, "accept-loss", false, "recover a damaged node although the new log may lack some of its events")
	cmd.Flags().StringVar(&f.secretFile, "secret-file", "", "file with the cluster's secret (env CAIRN_SECRET_FILE)")
	cmd.Flags().StringSliceVar(&f.lost, "lost", nil, "ID of a node to treat as lost even if something responds at its address; repeatable")
	cmd.Flags().StringVar(&f.archive, "archive", "", "archive or backup to read missing events from, or none (default: the node's archive)")
	cli.RequireValues(cmd.Flags(), "secret-file", "lost", "archive")
	cli.MarkSettings(cmd.Flags(), "secret-file")
	return cmd
}

func runRecover(a *cli.App, cmd *cobra.Command, f *recoverFlags) error {
	ctx := cmd.Context()
	var err error
	if f.service, err = asService(a, f.dir); err != nil {
		return err
	}
	if err := useServiceStore(a, f.archive); err != nil {
		return err
	}
	var secret []byte
	if file := cmp.Or(f.secretFile, os.Getenv("CAIRN_SECRET_FILE")); file != "" {
		if secret, err = wire.ReadSecret(file); err != nil {
			return cli.Usagef(cmd, "--secret-file: %v", err)
		}
	}
	if err := cli.ActAsOwner(f.dir); err != nil { // drop privileges only after reading the secret, which root may own
		return err
	}
	printMovedAside(a, f.dir) // first, because a node that was stopped during a rejoin has nothing else to recover
	others, err := newProber(secret, f.lost)
	if err != nil {
		return err
	}
	defer others.close()
	bar := cli.NewProgress(a.Stderr)
	r, err := offline.BeginRecovery(ctx, offline.RecoverOptions{
		FS: eventlog.Disk, Dir: f.dir, Now: time.Now, Progress: bar.Stage, Ask: others.ask,
		EvenAlone: true, // the archive may have later events
	})
	bar.Clear()
	if err != nil {
		return err
	}
	err = extend(ctx, a, r, f)
	bar.Clear()
	abandonsArchive := f.archive == noArchive && r.ArchiveWasAhead() // the node would still refuse to serve the old log
	if err == nil && r.Alone != nil && r.Archived == 0 && !abandonsArchive {
		if err := r.Close(); err != nil {
			return err
		}
		return printAlone(a, r.Alone)
	}
	if err == nil {
		where := "data directory " + words.Printable(f.dir)
		fmt.Fprintf(a.Stderr, "On %s:\n", where)
		printRecovery(a, r)
		err = checkConsent(r, f)
		if err == nil && !f.yes {
			err = a.Confirm(where, "make this node a new cluster, with a new log?")
		}
	}
	var done offline.Recovered
	if err == nil {
		done, err = r.Finish(ctx)
		bar.Clear()
	}
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	start := "as before"
	if f.service {
		start = "with 'sudo systemctl start cairn-node'"
	} else if inMaintenance() {
		start = endMaintenance
	}
	if r.NonVoter {
		start = strings.TrimPrefix(start+", but without -standby if it had that", "as before, but ")
	}
	if f.archive != "" && f.archive != r.Archive.Place { // the flag may name a backup, a moved archive or none
		r.Archive.Place = "ARCHIVE"
	}
	err = a.PrintDone(done, "node %s is now a new cluster with the new log %s\n"+
		"start it %s, then others with empty directories\n%sconsumer groups and timers are paused until 'cairn resume'\n",
		words.Printable(done.NodeID), words.Printable(done.LogID), start, adoptNote(r.Archive.Place, done.LogID))
	if err != nil || !done.Incomplete() {
		return err
	}
	fmt.Fprintf(a.Stderr, "the old files are kept; save the events that the new log lacks with 'cairn export --data %s --after %d'\n",
		words.Printable(words.ShellQuote(done.Kept)), done.Position)
	return cli.ErrIncomplete
}

// printMovedAside names the node's earlier data, which the recovery does not read.
func printMovedAside(a *cli.App, dir string) {
	for _, old := range datadir.MovedAsideOf(eventlog.Disk, dir) {
		fmt.Fprintf(a.Stderr, "earlier data of this node is in %s and may have events that no other directory has: keep it, "+
			"and read them with 'cairn export --data %s' (docs/recovery.md#no-healthy-majority)\n", words.Printable(old), words.Printable(words.ShellQuote(old)))
	}
}

// printAlone reports that the node needs no recovery.
func printAlone(a *cli.App, alone *offline.AloneError) error {
	return a.Print(map[string]string{"node": alone.NodeID, "log": alone.LogID}, "%s\n", words.Printable(alone.Error()))
}

// checkConsent rejects a recovery that may lose events or split the cluster, unless the operator has accepted that.
func checkConsent(r *offline.Recovery, f *recoverFlags) error {
	const better = "put intact copies from other nodes or backups in place of the segments that 'cairn check' names " +
		"(a node with a lower term or index may lack events and erasures, although it reports no gap)"
	switch {
	case r.Resurrects:
		return fmt.Errorf("nothing was changed, because %w: %s; otherwise save the events with 'cairn export --data', and import them into a new cluster",
			offline.ErrResurrects, better)
	case r.PeersUnknown && !slices.Contains(f.lost, allLost):
		return errors.New("nothing was changed, because other nodes may be alive: if they have a leader, move this directory aside and start the node empty, " +
			"so that it rejoins; if there are none, or all are stopped or lost, add --lost " + allLost)
	case r.Incomplete() && !f.acceptLoss:
		return fmt.Errorf("nothing was changed, because the new log may lack acknowledged events: %s; otherwise add --accept-loss", better)
	}
	return nil
}

// printRecovery prints which events the new cluster will have, and which may be missing.
func printRecovery(a *cli.App, r *offline.Recovery) {
	fmt.Fprintf(a.Stderr, "node %s has log %s up to position %s, from %s\n", words.Printable(r.NodeID), words.Printable(r.LogID), words.Thousands(r.Position-r.Archived), r.NodeTime)
	if r.Archived > 0 {
		fmt.Fprintf(a.Stderr, "the archive adds %s, up to position %s, from %s\n", words.Counted(r.Archived, "event"), words.Thousands(r.Position), r.LastTime)
	}
	cli.PrintLastEntry(a.Stderr, &r.Extent)
	cli.PrintLoss(a.Stderr, &r.Extent)
	if r.NonVoter {
		fmt.Fprintln(a.Stderr, "this node was a non-voter, so appends did not wait for it: the voters probably had more events")
	}
	if r.PeersUnknown {
		fmt.Fprintln(a.Stderr, "this node has lost its list of members, so its peers could not be asked whether they are alive")
	}
	if len(r.Others) == 0 {
		return
	}
	var others []string
	for _, s := range r.Others {
		others = append(others, fmt.Sprintf("%s (%s)", nodeid.Of(string(s.ID)), s.Address))
	}
	fmt.Fprintf(a.Stderr, "not reachable: %s\npermanently lost: events that these nodes may have acknowledged after %s\n", words.Printable(strings.Join(others, ", ")), r.LastTime)
}
