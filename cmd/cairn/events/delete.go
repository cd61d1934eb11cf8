package events

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

type deleteFlags struct {
	removalFlags
	stream string
	prefix string
	before uint64
	by     string
}

func NewDelete(a *cli.App) *cobra.Command {
	var f deleteFlags
	cmd := &cobra.Command{
		Use:   "delete [STREAM]",
		Short: "Permanently delete a stream or its earliest events",
		Long: `Delete a stream or, with --before, its earliest events. From then on no node returns them.
Only a restore can recover them, and only while a backup still contains their data.

A deleted stream behaves like a new one, except that its version numbers continue. Rows
keyed by the stream are removed. Totals across streams keep the contribution of the deleted
events, even after a rebuild.

To remove personal data but keep the events, use 'cairn erase'.

--prefix deletes all streams whose names begin with it, in batches. Repeat the command if it
is interrupted. To remove a tenant completely, use 'cairn offboard'.

Event IDs remain in use, so a late retry of an append writes nothing. Projections that are
defined or changed later never see the events. A client that resumes reading from a deleted
version gets the error 410 deleted, and should reread the stream from the start.

The data is removed from disk later, except for the fields that totals read. If a projection
reads event.data as a whole, all of it is retained while that projection exists.
'cairn expire' lists such projections.`,
		Example: `  cairn delete session-7 --dry-run
  cairn delete session-7 --yes --by Nora
  cairn delete thread-3 --before 41
  cairn delete --prefix acme.session- --dry-run`,
		Args: func(cmd *cobra.Command, args []string) error {
			if f.prefix == "" {
				return cli.ExactArgs(1, "the name of a stream")(cmd, args)
			}
			if len(args) > 0 || cmd.Flags().Changed("before") {
				return cli.Usagef(cmd, "--prefix cannot be combined with a stream or --before")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("before") && f.before == 0 {
				return cli.Usagef(cmd, "--before needs a version, 1 or more")
			}
			if f.prefix != "" {
				return deletePrefix(cmd.Context(), a, &f)
			}
			f.stream = args[0]
			return runDelete(cmd.Context(), a, &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.prefix, "prefix", "", "delete all streams whose names have this prefix")
	flags.Uint64Var(&f.before, "before", 0, "delete only the versions before this one")
	flags.StringVar(&f.by, "by", "", "requester, stored permanently in the log; the web UI shows it next to the token name")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be deleted")
	flags.BoolVar(&f.yes, "yes", false, "don't ask for confirmation")
	cli.RequireValues(flags, "prefix")
	return cmd
}

func runDelete(ctx context.Context, a *cli.App, f *deleteFlags) error {
	o := client.DeleteOptions{Before: f.before, By: f.by}
	plan, agreed, err := agreeTo(ctx, a, f.removalFlags, "permanently delete these events?", func(ctx context.Context, c *client.Client) (client.DeletionPlan, error) {
		return c.PlanDeletion(ctx, f.stream, o)
	}, printDeletion)
	if !agreed {
		return err
	}
	if !f.yes && plan.Events > 0 {
		o.Version = plan.Version // fail if events were appended after the plan that the user confirmed
	}
	return toRemove(ctx, a, func(ctx context.Context, c *client.Client) error {
		d, err := c.Delete(ctx, f.stream, o)
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeConditionFailed {
			return fmt.Errorf("stream %s has received new events and is now at version %s: nothing was deleted; review it and try again", words.Printable(f.stream), words.Thousands(p.Actual))
		}
		if err != nil {
			return err
		}
		now := "the stream is now empty"
		if d.First > 0 {
			now = "the stream begins with version " + words.Thousands(d.First)
		}
		return a.PrintDone(d, "deleted: no node returns the events any more, and %s\n", now)
	})
}

// printDeletion prints a deletion plan and reports whether there is anything left to delete.
func printDeletion(w io.Writer, p *client.DeletionPlan) bool {
	if p.Events == 0 && p.Timers == 0 {
		fmt.Fprintf(w, "there is nothing left to delete: these events of stream %s are deleted already\n", words.Printable(p.Stream))
		return false
	}
	fmt.Fprintf(w, "%s of stream %s, with %s of data\n", words.Counted(p.Events, "event"), words.Printable(p.Stream), words.Bytes(p.Bytes))
	printDeletionEffects(w, p)
	return true
}

func printDeletionEffects(w io.Writer, p *client.DeletionPlan) {
	if p.Timers > 0 {
		fmt.Fprintf(w, "the events in %s\n", words.Counted(p.Timers, "finished timer"))
	}
	cli.PrintList(w, "projections that lose the stream's row", p.Ending)
	cli.PrintList(w, "projections that keep their totals", p.Keeping)
	printRetained(w, p.Retained)
	cli.PrintList(w, "consumer groups that have not handled all of these events", p.Groups,
		"  these events will not be delivered; to avoid that, let the groups finish first: see 'cairn group show'")
	printNeeding(w, p.Processes)
}

// printRetained lists the fields that outlive a deletion or expiry.
func printRetained(w io.Writer, all []api.RetainedFields) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w, "fields that stay on disk for projections, with all their nested values:")
	for _, r := range all {
		fields := strings.Join(r.Fields, ", ")
		if r.WholeEvents {
			fields = "whole events"
		}
		fmt.Fprintf(w, "  %s: %s\n", words.Printable(r.Projection), words.Printable(fields))
	}
	fmt.Fprintln(w, "  to remove personal data in these fields, use 'cairn erase'")
}

func deletePrefix(ctx context.Context, a *cli.App, f *deleteFlags) error {
	done, agreed, err := agreeTo(ctx, a, f.removalFlags, "permanently delete these streams?", func(ctx context.Context, c *client.Client) (client.PrefixDeletion, error) {
		return c.DeleteStreams(ctx, f.prefix, client.DeleteStreamsOptions{DryRun: true})
	}, printPrefixDeletion)
	if !agreed {
		return err
	}
	planned := done.Streams
	if planned > 0 || done.Timers > 0 { // an empty plan was not confirmed
		err = toRemove(ctx, a, func(ctx context.Context, c *client.Client) (err error) {
			done, err = c.DeleteStreams(ctx, f.prefix, client.DeleteStreamsOptions{By: f.by})
			return err
		})
	}
	if err != nil {
		return err
	}
	if done.Streams < planned {
		defer fmt.Fprintf(a.Stderr, "cairn: the plan had %s. An attempt whose response was lost, or another caller, had already deleted the others\n",
			words.Counted(planned, "stream"))
	}
	return a.PrintDone(done, "deleted %s with %s\n", words.Counted(done.Streams, "stream"), words.Counted(done.Events, "event"))
}

// printPrefixDeletion is like printDeletion, for --prefix.
func printPrefixDeletion(w io.Writer, p *client.PrefixDeletion) bool {
	if p.Streams == 0 && p.Timers == 0 {
		fmt.Fprintf(w, "there is nothing to delete: no stream begins with %q\n", p.Prefix)
		return false
	}
	fmt.Fprintf(w, "%s of %s with the prefix %q, with %s of data\n", words.Counted(p.Events, "event"), words.Counted(p.Streams, "stream"), p.Prefix, words.Bytes(p.Bytes))
	printDeletionEffects(w, &client.DeletionPlan{Keeping: p.Keeping, Ending: p.Ending, Groups: p.Groups, Timers: p.Timers, Processes: p.Processes, Retained: p.Retained})
	return true
}

// printNeeding lists the unfinished workflows that depend on data that a deletion or erasure would remove.
func printNeeding(w io.Writer, all *client.NeedingProcesses) {
	if all == nil {
		return
	}
	fmt.Fprintf(w, "%s not ended, and may be unable to continue afterwards; to avoid that, let them finish first, or see 'cairn workflow cancel' and 'cairn workflow end'\n",
		words.Plural(all.Count, "workflow that needs this has", "workflows that need this have"))
	for _, p := range all.First {
		var loses []string
		if p.Events {
			loses = append(loses, "events")
		}
		if p.Timer {
			loses = append(loses, "the timer of its wait, which then never times out")
		}
		fmt.Fprintf(w, "  %s %s loses %s\n", words.Printable(p.Name), words.Printable(p.Process), strings.Join(loses, ", and "))
	}
	if more := all.Count - len(all.First); more > 0 && len(all.First) > 0 {
		fmt.Fprintf(w, "  and %s more\n", words.Thousands(more))
	}
	fmt.Fprintln(w, "  deleting a workflow's whole stream ends it without compensation; 'cairn workflow list' shows other workflows that cannot continue")
}
