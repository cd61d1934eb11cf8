package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/feature/offline"
	eventlog "cairn/log"
)

// noArchive is the --archive value that disables use of an archive.
const noArchive = "none"

// errNoEvents means that a location is readable, but does not have the requested log.
var errNoEvents = errors.New("no events")

// archivedLog is an archive or a backup of the node's log.
type archivedLog struct {
	offline.Archived
	*backup.Manifest
	location string
}

// extend adds to the recovery any archived events that the node is missing.
func extend(ctx context.Context, a *cli.App, r *offline.Recovery, f *recoverFlags) error {
	location := cmp.Or(f.archive, r.Archive.Place, os.Getenv("CAIRN_ARCHIVE"))
	if location == "" {
		fmt.Fprintln(a.Stderr, "no archive is known: if the cluster has one, or a backup, name it with --archive, because it may have events that this node lacks")
	}
	if location == "" || location == noArchive {
		return nil
	}
	if err := setMissing(r.Archive.Settings); err != nil {
		return err
	}
	found, err := findArchived(ctx, a, location, r.LogID)
	if errors.Is(err, errNoEvents) && r.Alone != nil && !r.ArchiveWasAhead() && recoveredFrom(ctx, a, location, r.Ancestors()) {
		return nil
	}
	mayStart := r.Alone != nil && f.archive == "" && !r.ArchiveWasAhead() // nothing suggests that the node needs a recovery
	if err != nil && mayStart && ctx.Err() == nil {
		fmt.Fprintf(a.Stderr, "cairn: warning: the node could not be compared with its archive: %s\n", words.OneLine(err.Error()))
		return nil
	}
	if err != nil {
		return fmt.Errorf("nothing was changed, because the archive may have events that this node lacks: %w; specify another location with --archive, or recover without one: --archive none", err)
	}
	var archives []offline.Archived
	for _, one := range found {
		archives = append(archives, one.Archived)
	}
	err = r.Extend(ctx, archives...)
	if parted, ok := errors.AsType[*offline.PartedError](err); ok && parted.Several {
		return printCopies(a, found)
	} else if ok {
		printDiverged(a, r, parted, &found[0], f)
		return errors.New("nothing was changed: choose one of the two")
	}
	if damage, ok := errors.AsType[*eventlog.CorruptError](err); ok {
		return reportCorruptArchive(a, r, f, damage)
	}
	if err != nil || r.Alone == nil || r.Archived > 0 {
		return err
	}
	if r.ArchiveWasAhead() {
		return fmt.Errorf("nothing was changed, because the archive had events up to position %s, but %s adds none: specify a complete copy with --archive, or recover without them: --archive none",
			words.Thousands(r.Archive.AheadTo), words.Printable(location))
	}
	fmt.Fprintln(a.Stderr, "the archive adds no events")
	return nil
}

// reportCorruptArchive prints a warning if the user will be asked to confirm the recovery, and otherwise returns an error.
func reportCorruptArchive(a *cli.App, r *offline.Recovery, f *recoverFlags, damage error) error {
	const corrupt = "the archive is corrupt, and its later events can't be read"
	switch {
	case r.Alone != nil && r.Archived == 0:
		return fmt.Errorf("nothing was changed, because %s: %w; specify an intact copy with --archive", corrupt, damage)
	case f.yes:
		return fmt.Errorf("nothing was changed, because %s: %w; to continue with the readable events, run the command without --yes; to continue without the archive, add --archive none", corrupt, damage)
	}
	fmt.Fprintf(a.Stderr, "%s: %s\n", corrupt, words.Printable(damage.Error()))
	return nil
}

// recoveredFrom reports whether a log has inherited all events that location has of its parent. That is the case if a
// successful recovery is repeated before the new log was archived.
func recoveredFrom(ctx context.Context, a *cli.App, location string, ancestors []event.Ancestor) bool {
	if len(ancestors) == 0 {
		return false
	}
	parent := ancestors[len(ancestors)-1]
	found, err := findArchived(ctx, a, location, parent.Log)
	return err == nil && !slices.ContainsFunc(found, func(one archivedLog) bool { return one.Position > parent.Position })
}

// findArchived opens the archives or the backup of a log at location. There are several archives if a cloned machine
// has written to the same location. It also warns about descendant logs, which mean that the cluster was already
// restored or recovered without this node.
func findArchived(ctx context.Context, a *cli.App, location, log string) (found []archivedLog, err error) {
	logs, err := archive.Logs(ctx, location)
	if errors.Is(err, archive.ErrNone) { // the location is not an archive, so treat it as a backup
		logs, err = []archive.Summary{{History: event.History{Log: log}, Place: location}}, nil
	}
	if err != nil {
		return nil, err
	}
	for _, one := range logs {
		if slices.ContainsFunc(one.Ancestors, func(a event.Ancestor) bool { return a.Log == log }) {
			fmt.Fprintf(a.Stderr, "the cluster was restored or recovered before, as %s, with events up to position %s, from %s: to keep those events, restore that log instead of recovering this node\n",
				words.Printable(one.Place), words.Thousands(one.Position), event.FormatTime(one.Time.UnixNano()))
		}
		if one.Log != log {
			continue
		}
		opened, err := openArchived(ctx, one.Place, one.Name)
		if err != nil && !errors.Is(err, backup.ErrNone) && !errors.Is(err, archive.ErrNone) {
			return nil, err
		}
		if err == nil && opened.Log == log {
			found = append(found, opened)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s has %w of log %s", location, errNoEvents, log)
	}
	return found, nil
}

func openArchived(ctx context.Context, location, name string) (one archivedLog, err error) {
	var o backup.RestoreOptions
	if err := o.Find(ctx, location, name); err != nil {
		return one, err
	}
	one.location = location
	one.FS = o.FromFS
	one.Dir = o.From
	if one.Manifest, err = backup.Read(one.FS, one.Dir); err != nil {
		return one, err
	}
	one.Dir = one.FS.PathJoin(one.Dir, backup.LogDir)
	one.Archived.Segments = one.Manifest.Segments
	return one, nil
}

// printCopies lists archives that hold diverging histories of the node's log, and returns an error asking the user to
// choose one.
func printCopies(a *cli.App, found []archivedLog) error {
	t := cli.NewTable(a.Stderr, "LAST EVENT", "POSITION", "ARCHIVE")
	t.Limit = 0
	for _, one := range found {
		t.Row(one.Taken, cli.Amount(words.Thousands(one.Position)), one.location)
	}
	return errors.Join(t.Flush(), errors.New("nothing was changed: these archives have different events of the same log, because a copy of a machine used the same -archive; name the right one with --archive"))
}

// printDiverged describes how a node and its archive have diverged, and prints the commands to continue with either.
func printDiverged(a *cli.App, r *offline.Recovery, parted *offline.PartedError, other *archivedLog, f *recoverFlags) {
	dir, location := words.Printable(words.ShellQuote(f.dir)), words.Printable(words.ShellQuote(other.location))
	flags := words.Printable(words.Flag("secret-file", f.secretFile))
	if len(f.lost) > 0 {
		flags += " --lost " + words.Printable(strings.Join(f.lost, ","))
	}
	old := dir + "." + time.Now().Format("2006-01-02-150405")
	fmt.Fprintf(a.Stderr, `the node and its archive have different events after position %s. Either the other nodes continued without this one, a disk was rolled back, or a cloned machine used the same archive.
  %s: up to position %s, from %s
  %s: up to position %s, from %s
`, words.Thousands(parted.Common), words.Printable(r.NodeID), words.Thousands(r.Position), r.LastTime, location, words.Thousands(other.Position), other.Taken)
	if parted.Common >= r.Applied {
		fmt.Fprint(a.Stderr, "the node's events may never have been committed; the archive's events were\n")
	}
	fmt.Fprintf(a.Stderr, `to continue with the node's events:
  %[1]scairn recover --data %[2]s%[3]s --archive none
to continue with the archive's events:
  %[1]smv -T %[2]s %[4]s && %[1]scairn restore %[5]s --data %[2]s --id %[6]s --keep-tokens
then you can start this node, and add the events that exist only in the old directory:
  %[1]scairn export --data %[4]s --after %[7]d > rest.ndjson && cairn import rest.ndjson
`, sudo(), dir, flags, old, location, words.Printable(r.NodeID), parted.Common)
}
