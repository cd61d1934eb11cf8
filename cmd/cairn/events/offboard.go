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
	"cairn/fsm/access"
)

// offboarding removes one tenant.
type offboarding struct {
	removalFlags
	erasure      client.ErasureRequest // its StreamPrefix is the tenant's
	ignoreLeases bool
}

// offboardPlan is the output of a dry run.
type offboardPlan struct {
	Revoked   []string              `json:"revoked"`                   // tokens and roles whose permissions all lie within the prefix
	Kept      []string              `json:"kept"`                      // those that also have other permissions
	Unchecked bool                  `json:"tokens_unchecked,omitzero"` // authentication is off, and the caller may not list tokens
	Erasure   client.ErasurePlan    `json:"erasure"`
	Deletion  client.PrefixDeletion `json:"deletion"`

	WorkflowStreams uint64   `json:"workflow_streams"` // number of workflow streams that are deleted too
	ExpiryRules     []string `json:"expiry_rules"`     // categories within the prefix whose rules are removed
	// SkipsWorkflows means that the cluster's upgrade is not complete, so workflow streams are erased but not deleted.
	SkipsWorkflows bool `json:"skips_workflow_streams,omitzero"`
}

// offboarded is the output of a completed run.
type offboarded struct {
	Revoked  []string              `json:"revoked"`
	Kept     []string              `json:"kept"`
	Erasure  *client.Erasure       `json:"erasure,omitzero"` // nil if the tenant never had data to erase
	Deletion client.PrefixDeletion `json:"deletion"`

	WorkflowStreams uint64   `json:"workflow_streams"`
	ExpiryRules     []string `json:"expiry_rules"`
}

// NewOffboard returns the command 'cairn offboard'.
func NewOffboard(a *cli.App) *cobra.Command {
	var o offboarding
	cmd := &cobra.Command{
		Use:   "offboard PREFIX",
		Short: "Permanently remove a tenant's tokens, data and streams",
		Long: `Remove the tenant whose streams begin with PREFIX, such as 'acme.'. See docs/tenants.md.
After one confirmation, the command

  1. revokes the tenant's tokens and roles, and others whose permissions all lie within the prefix,
  2. ends its workflows, without compensation,
  3. erases the data of its events, timers and workflows, which recomputes totals,
  4. deletes its streams and those of its workflows, and
  5. removes the expiry rules of its categories.

The tenant's workflows are those that its events started, and those whose tags have its prefix,
such as order:acme.7. Their histories, cancellation reasons and timeouts are erased. Events
and timers in other streams stay even if they have such a tag, because they may belong to
another tenant. The plan lists those tags. A pending timer that writes both to the tenant's
streams and to others is erased as a whole, so the others never get its events. The plan lists
those timers too.

This cannot be undone, so run 'cairn export --tenant' first if the tenant needs its data.
'cairn import --removed-anew --history' can import that file into this cluster again.
After the erasure, the command waits up to a minute for workers that have leased the tenant's
events. It exits with 1 if such a lease remains, or if another client wrote to the tenant's
streams in the meantime. Run it again in that case, or if it is interrupted. It requires the
admin permission.

An erasure covers up to five million events. For a larger tenant, first run
'cairn erase --prefix acme.task- --end-processes' for its largest categories.`,
		Example: `  cairn offboard acme. --dry-run
  cairn offboard acme. --reason 'contract 2026-17 ended'`,
		Args: cli.ExactArgs(1, "the prefix of the tenant's streams"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !access.IsTenantPrefix(args[0]) {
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
	flags.BoolVar(&o.ignoreLeases, "ignore-leases", false, "don't wait for workers that have leased the tenant's events")
	flags.BoolVar(&o.yes, "yes", false, "don't ask for confirmation")
	cli.MarkSettings(flags, "by")
	return cmd
}

func (o *offboarding) run(ctx context.Context, a *cli.App) error {
	plan, agreed, err := agreeTo(ctx, a, o.removalFlags, "permanently remove this tenant?", o.plan, o.printPlan)
	if !agreed {
		return err
	}

	done := offboarded{Revoked: plan.Revoked, Kept: plan.Kept, ExpiryRules: plan.ExpiryRules}
	err = toRemove(ctx, a, func(ctx context.Context, c *client.Client) error { return o.remove(ctx, c, &done, a.Stderr) })
	if err != nil {
		return &cli.PartialError{Done: "the tenant may be only partly removed", Err: err, Next: "run the same command again"}
	}

	text := "revoked " + words.Counted(len(done.Revoked), "token") + "\n"
	if e := done.Erasure; e != nil {
		text += erasedText(e, false) + "to see when they are gone from all files: cairn erase --status " + words.Printable(e.ID) + "\n"
	}
	text += "deleted " + streamsText(done.Deletion.Streams, done.WorkflowStreams) + "\n"
	if len(done.ExpiryRules) > 0 {
		text += "removed " + words.Counted(len(done.ExpiryRules), "expiry rule") + "\n"
	}
	return a.PrintDone(&done, "%s", text)
}

func streamsText(own, ofWorkflows uint64) string {
	if ofWorkflows == 0 {
		return words.Counted(own, "stream")
	}
	return words.Counted(own, "stream") + " and " + words.Counted(ofWorkflows, "workflow stream")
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
		if nested := access.NestedTenant(&t.Rights, prefix); nested != "" {
			return p, fmt.Errorf("%q includes the tenant %q of token %q, which would be erased too: if that is intended, offboard that tenant "+
				"or revoke its token first; otherwise use 'cairn erase --prefix' and 'cairn delete --prefix' with longer prefixes", prefix, nested, t.Name)
		}
		some, all := rightsWithin(&t.Rights, prefix)
		switch {
		case all:
			p.Revoked = append(p.Revoked, t.Name)
		case some:
			p.Kept = append(p.Kept, t.Name)
		}
	}

	cluster, err := c.Cluster(ctx)
	if err != nil {
		return p, err
	}
	o.erasure.Tenant = cluster.ClusterVersion >= event.ClusterVersionTenantTokens // older nodes reject the field
	p.SkipsWorkflows = !o.erasure.Tenant
	if p.Erasure, err = c.PlanErasure(ctx, o.erasure); err != nil {
		return p, err
	}

	rules, err := expiryRulesOf(ctx, c, prefix)
	if err != nil {
		return p, err
	}
	for _, rule := range rules {
		p.ExpiryRules = append(p.ExpiryRules, rule.Category)
	}

	if len(p.Revoked)+len(p.ExpiryRules)+p.Erasure.Events+p.Erasure.Erased == 0 {
		return p, fmt.Errorf("no stream, timer or token has the prefix %q: check it with 'cairn streams'", prefix)
	}
	dryRun := client.DeleteStreamsOptions{DryRun: true}
	if p.Deletion, err = c.DeleteStreams(ctx, prefix, dryRun); err != nil {
		return p, err
	}
	p.WorkflowStreams, err = o.deleteWorkflowStreams(ctx, c, &p.Erasure, dryRun)
	return p, err
}

// expiryRulesOf returns the expiry rules of a tenant's own categories.
func expiryRulesOf(ctx context.Context, c *client.Client, tenant string) ([]client.ExpiryRule, error) {
	rules, err := c.ExpiryRules(ctx)
	return slices.DeleteFunc(rules, func(r client.ExpiryRule) bool { return !strings.HasPrefix(r.Category, tenant) }), err
}

// deleteWorkflowStreams deletes the histories of the tenant's workflows, so that their tags can start workflows again. It
// returns the number of streams.
func (o *offboarding) deleteWorkflowStreams(ctx context.Context, c *client.Client, p *client.ErasurePlan, options client.DeleteStreamsOptions) (streams uint64, err error) {
	// A workflow goes before the one whose step started it, because a repeated offboarding finds it only through that step.
	for _, workflow := range slices.Backward(p.Unprefixed) {
		if workflow.Version == 0 {
			continue
		}
		if !options.DryRun {
			// Another tenant may have reused the tag if the version has changed.
			if _, err := c.Delete(ctx, workflow.Stream, client.DeleteOptions{Version: workflow.Version, By: options.By}); err != nil {
				return streams, fmt.Errorf("delete the workflow stream %s: %w", workflow.Stream, err)
			}
		}
		streams++
	}

	for _, name := range p.Workflows {
		deletion, err := c.DeleteStreams(ctx, name+"-"+o.erasure.StreamPrefix, options)
		if err != nil {
			return streams, fmt.Errorf("delete the streams of workflow %s: %w", name, err)
		}
		streams += deletion.Streams
	}
	return streams, nil
}

// rightsWithin reports whether some of a token's permissions are limited to a prefix, and whether all are. It ignores
// metrics and condition, which give no access to events. A token that is confined to the tenant counts as limited, even if
// it may read shared streams or work for the tenant's consumer groups.
func rightsWithin(r *event.Rights, prefix string) (some, all bool) {
	isOther := func(tenant string) bool { return !strings.HasPrefix(tenant, prefix) }
	if len(r.Tenants) > 0 && !slices.ContainsFunc(r.Tenants, isOther) {
		return true, true
	}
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

// remove stops the tenant's writers first. It deletes after it erases, because deleted events no longer lead to their workflows.
func (o *offboarding) remove(ctx context.Context, c *client.Client, done *offboarded, progress io.Writer) error {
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
	if !o.ignoreLeases {
		leasingGroups := func() ([]string, error) {
			plan, err := o.checkErased(ctx, c)
			return plan.LeasingGroups, err
		}
		if err := awaitLeases(ctx, leasingGroups, progress); err != nil {
			return err
		}
	}
	options := client.DeleteStreamsOptions{By: o.erasure.By}
	if done.Deletion, err = c.DeleteStreams(ctx, o.erasure.StreamPrefix, options); err != nil {
		return err
	}

	remaining, err := o.checkErased(ctx, c)
	if err != nil {
		return err
	}

	// The workflow streams go only now, because deleting one that has not ended would leave its timer and deliveries behind.
	if done.WorkflowStreams, err = o.deleteWorkflowStreams(ctx, c, &remaining, options); err != nil {
		return err
	}
	for _, category := range done.ExpiryRules {
		if err := c.EndExpiry(ctx, category); err != nil && !client.IsNotFound(err) {
			return fmt.Errorf("remove the expiry rule of %s: %w", category, err)
		}
	}
	return nil
}

// checkErased plans the erasure again, and returns an error if any of the tenant's data remains.
func (o *offboarding) checkErased(ctx context.Context, c *client.Client) (client.ErasurePlan, error) {
	remaining, err := c.PlanErasure(ctx, o.erasure)
	if err == nil && remaining.Events > 0 {
		err = fmt.Errorf("another client wrote %s in the meantime, so stop it first", words.Plural(remaining.Events, "event or timer", "events or timers"))
	}
	return remaining, err
}

// printPlan prints a plan. It always requires a confirmation, because the tenant's events may still be arriving.
func (o *offboarding) printPlan(w io.Writer, p *offboardPlan) bool {
	if p.Unchecked {
		fmt.Fprintln(w, "no token is revoked, because authentication is off; to include tokens, pass an admin token or --secret-file")
	}
	cli.PrintList(w, "tokens and roles that are revoked", p.Revoked)
	cli.PrintList(w, "tokens and roles that stay valid, because they also have permissions outside the prefix", p.Kept,
		"  if they belong to the tenant, revoke them first: see 'cairn token revoke'")
	printPlan(w, &p.Erasure, false)
	if e := &p.Erasure; e.Events+e.Erased > 0 && len(e.Mixed)+len(e.Related)+len(e.Tagged) > 0 {
		fmt.Fprintln(w, "what stays is outside the tenant's prefix; to erase it too, run 'cairn erase' with the flags above")
	}
	isShared := func(tag string) bool { return !access.IsTenantTag(o.erasure.StreamPrefix, tag) }
	if own := slices.DeleteFunc(slices.Clone(p.Erasure.Tagged), isShared); len(own) > 0 {
		fmt.Fprintln(w, "what stays with the tenant's tags may also belong to other tenants; this command shows what erasing it would affect:")
		fmt.Fprintf(w, "  cairn erase%s --dry-run\n", words.Printable(words.Flag("tag", own...)))
	}
	printStarted(w, p.Erasure.Started, true)
	fmt.Fprintf(w, "%s will be deleted\n", streamsText(p.Deletion.Streams, p.WorkflowStreams))
	cli.PrintList(w, "expiry rules that are removed", p.ExpiryRules)
	if p.SkipsWorkflows {
		fmt.Fprintf(w, "workflow streams are not deleted, and deleted ones are not erased, before cluster version %d: repeat this command after 'cairn cluster upgrade'\n",
			event.ClusterVersionTenantTokens)
		fmt.Fprintln(w, "a node of release 0.8 also reports no leases, so this command cannot wait for workers through it")
	}
	return true
}
