package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
)

// expireFlags are the flags of `cairn expire`.
type expireFlags struct {
	removalFlags
	category, after string
	never           bool
}

func (a *app) newExpire() *cobra.Command {
	var f expireFlags
	cmd := &cobra.Command{
		Use:   "expire [CATEGORY]",
		Short: "Delete streams some time after their last event",
		Long: `Delete each stream of a category some time after its last event, as 'cairn delete' does.
The category of session-7 is session. The rule holds until --never ends it.

A stream waits until groups are done with its events, for timers that will append to it, and
until the processes have ended that need it. After a restore, rules wait for 'cairn resume'.

Cairn doesn't trust a clock that jumps. For example, if all nodes were off for a week, they
run for another day before they delete by the new time.

Without a category the command lists the rules, what streams wait for, and which
projections keep the data of deleted events.`,
		Example: `  cairn expire session --after 30d --dry-run
  cairn expire session --after 30d
  cairn expire
  cairn expire session --never`,
		Args: rangeArgs(0, 1, "one category, such as session for the stream session-7"),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) == 0 && (f.after != "" || f.never || f.dryRun || f.yes):
				return usagef(cmd, "name the category, such as session for the stream session-7")
			case len(args) == 0:
				return a.withClient(cmd.Context(), a.listExpiry)
			case f.never == (f.after != ""):
				return usagef(cmd, "say when the streams end with --after, such as --after 30d, or end the rule with --never")
			case f.never && f.dryRun:
				return usagef(cmd, "--never deletes nothing, so it takes no --dry-run")
			}
			f.category = args[0]
			if f.never {
				return a.endExpiry(cmd.Context(), f.category)
			}
			return a.expire(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.after, "after", "", "how long after its last event a stream ends, such as 12h or 30d")
	flags.BoolVar(&f.never, "never", false, "end the rule: the streams stay")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show how many streams would end at once")
	flags.BoolVar(&f.yes, "yes", false, "don't ask for confirmation")
	requireValues(flags, "after")
	return cmd
}

func (a *app) expire(ctx context.Context, f *expireFlags) error {
	question := "delete these for good, and others when their time is over?"
	_, agreed, err := agreeTo(ctx, a, f.removalFlags, question, func(ctx context.Context, c *client.Client) (client.ExpiryRule, error) {
		return c.PlanExpiry(ctx, f.category, f.after)
	}, printExpiring)
	if !agreed {
		return err
	}
	return a.withClient(ctx, func(ctx context.Context, c *client.Client) error {
		r, err := c.Expire(ctx, f.category, f.after)
		if err != nil {
			return err
		}
		return a.printDone(r, "each stream of category %s ends %s after its last event\n", printable(r.Category), printable(r.After))
	})
}

func (a *app) endExpiry(ctx context.Context, category string) error {
	return a.withClient(ctx, func(ctx context.Context, c *client.Client) error {
		if err := c.EndExpiry(ctx, category); err != nil {
			return err
		}
		return a.printDone(map[string]string{"ended": category}, "the streams of category %s stay\n", printable(category))
	})
}

// printExpiring says how many streams a rule ends now, and reports whether there are any.
func printExpiring(w io.Writer, r *client.ExpiryRule) bool {
	if r.Streams == 0 && !r.More {
		fmt.Fprintf(w, "no stream of category %s is that old\n", printable(r.Category))
		return false
	}
	fmt.Fprintf(w, "%s of category %s had no event for %s, and would end at once\n", expiringText(r), printable(r.Category), printable(r.After))
	if waits := waitingText(r); waits != "" {
		fmt.Fprintf(w, "of these, some wait: %s\n", waits)
	}
	return r.Streams > 0
}

func expiringText(r *client.ExpiryRule) string {
	text := counted(r.Streams, "stream")
	if r.More {
		text = "at least " + text
	}
	return text
}

// waitingText says what streams that are due wait for, "" if none does.
func waitingText(r *client.ExpiryRule) string {
	var all []string
	for _, w := range r.Waiting {
		reason := "for timers"
		if w.Group != "" {
			reason = "for group " + printable(w.Group)
		}
		all = append(all, fmt.Sprintf("%s %s", thousands(uint64(w.Streams)), reason))
	}
	return strings.Join(all, ", ")
}

func (a *app) listExpiry(ctx context.Context, c *client.Client) error {
	all, err := c.Expiry(ctx)
	if err != nil {
		return err
	}
	if !a.text() {
		return a.printJSON(all)
	}
	t := a.newTable("CATEGORY", "AFTER", "DUE", "WAITING")
	for i := range all.Rules {
		r := &all.Rules[i]
		t.add(r, r.Category, r.After, expiringText(r), waitingText(r))
	}
	if err := t.flush(); err != nil {
		return err
	}
	if len(all.Rules) == 0 {
		fmt.Fprintln(a.stdout, "no rule ends streams; to set one: cairn expire CATEGORY --after 30d")
	}
	if all.Held {
		fmt.Fprintln(a.stdout, "the log was restored: no stream ends until 'cairn resume'")
	}
	for _, s := range all.Space {
		fmt.Fprintf(a.stdout, "projection %s holds the data of %s, because it reads nearly all of it, or is being built\n", printable(s.Projection), counted(s.Deletions, "deletion"))
	}
	return nil
}
