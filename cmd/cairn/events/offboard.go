package events

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// offboarding removes one tenant.
type offboarding struct {
	removalFlags
	erasure client.ErasureRequest // its StreamPrefix is the tenant's
}

// offboardPlan is the output of a dry run.
type offboardPlan struct {
	Revoked   []string              `json:"revoked"`                   // tokens and roles whose permissions all lie within the prefix
	Kept      []string              `json:"kept"`                      // those that also have other permissions
	Unchecked bool                  `json:"tokens_unchecked,omitzero"` // authentication is off, and the caller may not list tokens
	Erasure   client.ErasurePlan    `json:"erasure"`
	Deletion  client.PrefixDeletion `json:"deletion"`
}

// offboarded is the output of a completed run.
type offboarded struct {
	Revoked  []string              `json:"revoked"`
	Kept     []string              `json:"kept"`
	Erasure  *client.Erasure       `json:"erasure,omitzero"` // nil if the tenant never had data to erase
	Deletion client.PrefixDeletion `json:"deletion"`
}

// NewOffboard returns the command 'cairn offboard'.
func NewOffboard(a *cli.App) *cobra.Command {
	var o offboarding
	cmd := &cobra.Command{
		Use:   "offboard PREFIX",
		Short: "Permanently remove a tenant's tokens, data and streams",
		Long: `Remove the tenant whose streams begin with PREFIX, such as 'acme.'. See docs/tenants.md.
After one confirmation, the command

  1. revokes the tokens and roles whose permissions all lie within the prefix,
  2. ends the workflows that the tenant's events started, without compensation,
  3. erases the data of its events, timers and workflows, which recomputes totals, and
  4. deletes its streams.

This cannot be undone, so run 'cairn export --prefix' first if the tenant needs its data.
If the command is interrupted, run it again. It exits with 1 if another client wrote to the
tenant's streams in the meantime. It requires the admin permission.`,
		Example: `  cairn offboard acme. --dry-run
  cairn offboard acme. --reason 'contract 2026-17 ended'`,
		Args: cli.ExactArgs(1, "the prefix of the tenant's streams"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if strings.TrimRight(args[0], ".:/") == args[0] {
				return cli.Usagef(cmd, "the prefix must end with '.', ':' or '/', because 'acme' would include the tenant acme2; for other prefixes, use 'cairn erase --prefix' and 'cairn delete --prefix'")
			}
			if o.erasure.Reason == "" && !o.dryRun {
				return cli.Usagef(cmd, "--reason is required; it is stored permanently in the log")
			}
			o.erasure.StreamPrefix = args[0]
			o.erasure.EndProcesses = true
			o.erasure.By = requester(o.erasure.By)
			return o.run(cmd.Context(), a)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.erasure.Reason, "reason", "", "reason, stored permanently in the log; do not include personal data")
	flags.StringVar(&o.erasure.By, "by", "", "requester, stored permanently in the log (default: your user name)")
	flags.BoolVar(&o.dryRun, "dry-run", false, "only show what would be removed")
	flags.BoolVar(&o.yes, "yes", false, "don't ask for confirmation")
	cli.MarkSettings(flags, "by")
	return cmd
}

func (o *offboarding) run(ctx context.Context, a *cli.App) error {
	plan, agreed, err := agreeTo(ctx, a, o.removalFlags, "permanently remove this tenant?", o.plan, printOffboardPlan)
	if !agreed {
		return err
	}

	done := offboarded{Revoked: plan.Revoked, Kept: plan.Kept}
	err = toRemove(ctx, a, func(ctx context.Context, c *client.Client) error { return o.remove(ctx, c, &done) })
	if err != nil {
		return &cli.PartialError{Done: "the tenant may be only partly removed", Err: err, Next: "run the same command again"}
	}

	text := "revoked " + words.Counted(len(done.Revoked), "token") + "\n"
	if e := done.Erasure; e != nil {
		text += erasedText(e, false) + "to see when they are gone from all files: cairn erase --status " + words.Printable(e.ID) + "\n"
	}
	return a.PrintDone(&done, "%sdeleted %s\n", text, words.Counted(done.Deletion.Streams, "stream"))
}

func (o *offboarding) plan(ctx context.Context, c *client.Client) (p offboardPlan, err error) {
	prefix := o.erasure.StreamPrefix
	tokens, err := c.Tokens(ctx)
	// Listing tokens needs credentials even while authentication is off. If it is on, the next request fails too.
	problem, isProblem := errors.AsType[*client.Problem](err)
	p.Unchecked = isProblem && problem.Code == client.CodeUnauthenticated
	if err != nil && !p.Unchecked {
		return p, err
	}

	for _, t := range tokens {
		some, all := rightsWithin(&t.Rights, prefix)
		switch {
		case all:
			p.Revoked = append(p.Revoked, t.Name)
		case some:
			p.Kept = append(p.Kept, t.Name)
		}
	}

	if p.Erasure, err = c.PlanErasure(ctx, o.erasure); err != nil {
		return p, err
	}
	if len(p.Revoked)+p.Erasure.Events+p.Erasure.Erased == 0 {
		return p, fmt.Errorf("no stream, timer or token has the prefix %q: check it with 'cairn streams'", prefix)
	}
	p.Deletion, err = c.DeleteStreams(ctx, prefix, client.DeleteStreamsOptions{DryRun: true})
	return p, err
}

// rightsWithin reports whether some of a token's permissions are limited to a prefix, and whether all are. It ignores
// metrics and condition, which give no access to events.
func rightsWithin(r *event.Rights, prefix string) (some, all bool) {
	patterns := slices.Concat(r.Read, r.Append, r.Delete, r.Define, r.Work)
	for _, right := range r.Projections {
		_, keys, _ := strings.Cut(right, ":")
		patterns = append(patterns, keys)
	}
	all = !r.Admin && !r.Backup
	for _, pattern := range patterns {
		within := strings.HasPrefix(pattern, prefix)
		some = some || within
		all = all && within
	}
	return some, some && all
}

// remove stops the tenant's writers first. It deletes last, because deleted events no longer lead to their workflows.
func (o *offboarding) remove(ctx context.Context, c *client.Client, done *offboarded) error {
	for _, name := range done.Revoked {
		if err := c.RevokeToken(ctx, name); err != nil && !client.IsNotFound(err) {
			return fmt.Errorf("revoke %s: %w", name, err)
		}
	}

	erasure, err := c.Erase(ctx, o.erasure)
	if err == nil {
		done.Erasure = &erasure
	} else if !client.IsNotFound(err) {
		return err
	}
	if done.Deletion, err = c.DeleteStreams(ctx, o.erasure.StreamPrefix, client.DeleteStreamsOptions{By: o.erasure.By}); err != nil {
		return err
	}

	remaining, err := c.PlanErasure(ctx, o.erasure)
	if err != nil {
		return err
	}
	if remaining.Events > 0 {
		return fmt.Errorf("another client wrote %s in the meantime, so stop it first", words.Plural(remaining.Events, "event or timer", "events or timers"))
	}
	return nil
}

// printOffboardPlan prints a plan. It always requires a confirmation, because the tenant's events may still be arriving.
func printOffboardPlan(w io.Writer, p *offboardPlan) bool {
	if p.Unchecked {
		fmt.Fprintln(w, "no token is revoked, because authentication is off; to include tokens, pass an admin token or --secret-file")
	}
	cli.PrintList(w, "tokens and roles that are revoked", p.Revoked)
	cli.PrintList(w, "tokens and roles that stay valid, because they also have permissions outside the prefix", p.Kept,
		"  if they belong to the tenant, revoke them first: see 'cairn token revoke'")
	printPlan(w, &p.Erasure, false)
	printStarted(w, p.Erasure.Started, true)
	fmt.Fprintf(w, "%s will be deleted\n", words.Counted(p.Deletion.Streams, "stream"))
	return true
}
