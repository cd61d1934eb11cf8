package events

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

type expireFlags struct {
	removalFlags
	category, after string
	never           bool
}

func NewExpire(a *cli.App) *cobra.Command {
	var f expireFlags
	cmd := &cobra.Command{
		Use:   "expire [CATEGORY]",
		Short: "Delete inactive streams after a retention period",
		Long: `Set a retention rule that deletes each stream of a category, as 'cairn delete' does, a given
time after its last event. The category of session-7 is session. --never removes the rule.

The pattern '*.session-*' sets one rule for all tenants. It covers acme.session-7, and any
other stream with a tenant's ID and a dot before that category. A category's own rule takes
precedence.

A stream does not expire until consumer groups have processed its events, timers that append
to it have fired, and workflows that depend on it have finished. After a restore, expiry is
paused until 'cairn resume'.

Expiry guards against clock jumps. For example, if all nodes were down for a week, they run
for another day before they delete streams based on the new time.

Without a category, the command lists the rules, what is delaying expiry, and which
projections retain the data of deleted events.`,
		Example: `  cairn expire session --after 30d --dry-run
  cairn expire session --after 30d
  cairn expire '*.session-*' --after 30d
  cairn expire
  cairn expire session --never`,
		Args: cli.RangeArgs(0, 1, "one category, such as session for the stream session-7"),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0 && (f.after != "" || f.never || f.dryRun || f.yes):
				return cli.Usagef(cmd, "name the category, such as session for the stream session-7")
			case len(args) == 0:
				return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error { return listExpiry(ctx, a, c) })
			case f.never == (f.after != ""):
				return cli.Usagef(cmd, "set the retention period with --after, such as --after 30d, or remove the rule with --never")
			case f.never && f.dryRun:
				return cli.Usagef(cmd, "--never deletes nothing, so it takes no --dry-run")
			case f.never:
				return endExpiry(cmd.Context(), a, args[0])
			}
			f.category = args[0]
			return expire(cmd.Context(), a, &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.after, "after", "", "retention period after a stream's last event, such as 12h or 30d")
	flags.BoolVar(&f.never, "never", false, "remove the rule and keep the streams")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show how many streams would expire immediately")
	flags.BoolVar(&f.yes, "yes", false, "don't ask for confirmation")
	cli.RequireValues(flags, "after")
	return cmd
}

func expire(ctx context.Context, a *cli.App, f *expireFlags) error {
	question := "permanently delete these streams, and others as they expire?"
	_, agreed, err := agreeTo(ctx, a, f.removalFlags, question, func(ctx context.Context, c *client.Client) (client.ExpiryRule, error) {
		return c.PlanExpiry(ctx, f.category, f.after)
	}, printExpiring)
	if !agreed {
		return err
	}
	return a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		r, err := c.Expire(ctx, f.category, f.after)
		if err != nil {
			return err
		}
		return a.PrintDone(r, "each stream of category %s expires %s after its last event\n", words.Printable(r.Category), words.Printable(r.After))
	})
}

func endExpiry(ctx context.Context, a *cli.App, category string) error {
	return a.WithClient(ctx, func(ctx context.Context, c *client.Client) error {
		if err := c.EndExpiry(ctx, category); err != nil {
			return err
		}
		return a.PrintDone(map[string]string{"ended": category}, "the streams of category %s no longer expire\n", words.Printable(category))
	})
}

// printExpiring prints how many streams a rule would expire now, and reports whether there are any.
func printExpiring(w io.Writer, r *client.ExpiryRule) bool {
	defer printRetained(w, r.Retained) // it also concerns the streams that expire later
	if r.Streams == 0 && !r.More {
		fmt.Fprintf(w, "no stream of category %s is that old\n", words.Printable(r.Category))
		return false
	}
	fmt.Fprintf(w, "%s of category %s had no event for %s, and would expire immediately\n", expiringText(r), words.Printable(r.Category), words.Printable(r.After))
	if waits := waitingText(r); waits != "" {
		fmt.Fprintf(w, "of these, some wait: %s\n", waits)
	}
	return r.Streams > 0
}

func expiringText(r *client.ExpiryRule) string {
	text := words.Counted(r.Streams, "stream")
	if r.More {
		text = "at least " + text
	}
	return text
}

// waitingText describes what is delaying the deletion of expired streams. It returns "" if nothing is.
func waitingText(r *client.ExpiryRule) string {
	var all []string
	for _, w := range r.Waiting {
		reason := "for timers"
		if w.Group != "" {
			reason = "for group " + words.Printable(w.Group)
		}
		all = append(all, fmt.Sprintf("%s %s", words.Thousands(uint64(w.Streams)), reason))
	}
	return strings.Join(all, ", ")
}

func listExpiry(ctx context.Context, a *cli.App, c *client.Client) error {
	all, err := c.Expiry(ctx)
	if err != nil {
		return err
	}
	if !a.Text() {
		return a.PrintJSON(all)
	}
	t := a.NewTable("CATEGORY", "AFTER", "DUE", "WAITING")
	for i := range all.Rules {
		r := &all.Rules[i]
		t.Add(r, r.Category, r.After, expiringText(r), waitingText(r))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if len(all.Rules) == 0 {
		fmt.Fprintln(a.Stdout, "there are no expiry rules; to set one: cairn expire CATEGORY --after 30d")
	}
	if all.Held {
		fmt.Fprintln(a.Stdout, "the log was restored: no stream expires until 'cairn resume'")
	}
	for _, s := range all.Space {
		reason := cmp.Or(s.Reason, "needs whole events, or waits for a build") // nodes of release 0.10 send none
		fmt.Fprintf(a.Stdout, "projection %s holds the data of %s, because it %s\n", words.Printable(s.Projection), words.Counted(s.Deletions, "deletion"), words.Printable(reason))
	}
	return nil
}
