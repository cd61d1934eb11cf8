package projections

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/definitions"
	"cairn/cmd/cairn/release"
	"cairn/cmd/cairn/words"
	"cairn/internal/jsondiff"
)

// ExitChanges is the exit code of `cairn apply --exit-code` if the cluster differs from the folder.
const ExitChanges = 4

// releaseFlags are the flags of `cairn apply`.
type releaseFlags struct {
	dir                   string
	dryRun, exitCode, yes bool
	abandon               bool
	consent               release.Consent
}

func NewApply(a *cli.App) *cobra.Command {
	var f releaseFlags
	cmd := &cobra.Command{
		Use:   "apply -f DIR",
		Short: "Release a folder of schemas, projections, groups and workflows",
		Long: `Compare a folder of YAML or JSON definitions with the cluster, print a plan, and apply it
after confirmation. Hidden files and *.test.yaml are ignored.

  cairn.yaml                "edition: 2027", which selects the rules below
  schemas/TYPE/NUMBER.yaml  as for 'cairn schema put'
  projections/*.yaml        as for 'cairn projection apply'
  groups/*.yaml             as for 'cairn group put'
  processes/*.yaml          name, key, begins and hears, as for 'cairn workflow define'

All schemas and projections take effect at one position. Workflows and groups follow. The
command waits until all are active, indefinitely unless you set --timeout.

If a type has several versions, each projection states its own, as in "schemas: {Paid: 1}".
Omitted group settings take their defaults. The plan shows how the rows change. Stopping a row,
changing a value that a guard or a waiting workflow reads, or abandoning the events that wait
for a group or a workflow needs --accept. To roll back, apply the previous folder.

Without an edition, the cluster infers omitted versions and keeps omitted settings, and these
findings are only warnings, except for a projection that was released under the edition.

A node simulates the release, and nothing is written if it rejects a step. If the build finds
a fault later, the nodes abandon the release, which then has changed nothing. After Ctrl-C the
build continues: run the command again to resume, or discard the release with --abandon.

Definitions that exist only in the cluster are listed as unmanaged, and are never deleted. The
plan warns if one of them has guards. An edit that a release does not apply, such as an
existing group's start, is listed as kept.`,
		Example: `  cairn apply -f definitions --dry-run --exit-code
  cairn apply -f definitions --context prod --yes`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return applyFolder(a, cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.dir, "file", "f", "", "folder with the definitions")
	flags.BoolVar(&f.dryRun, "dry-run", false, "print the plan and change nothing")
	flags.BoolVar(&f.exitCode, "exit-code", false, "with --dry-run, exit with 4 if there are changes")
	flags.BoolVar(&f.yes, "yes", false, "don't ask for confirmation")
	flags.StringSliceVar(&f.consent.Accept, "accept", nil, "accept how the rows or waiting events of the projection or group with this `name` change; repeatable")
	flags.StringSliceVar(&f.consent.DropDeleted, "drop-deleted", nil, "let a change drop deleted events from the totals of this `projection`; repeatable")
	flags.BoolVar(&f.consent.StopRows, "stop-rows", false, "accept schemas that cannot convert some events; without an edition, also stopped rows and changed verdicts of guards")
	flags.BoolVar(&f.abandon, "abandon", false, "discard the release that is being built, instead of applying a folder")
	cli.RequireValues(flags, "file")
	cmd.AddCommand(newApplyEdition(a))
	return cmd
}

func applyFolder(a *cli.App, cmd *cobra.Command, f *releaseFlags) error {
	if f.abandon {
		return abandonRelease(a, cmd, f)
	}
	if f.dir == "" {
		return cli.Usagef(cmd, "name a folder with --file")
	}
	if info, err := os.Stat(f.dir); err == nil && !info.IsDir() {
		return cli.Usagef(cmd, "%s is a file, and apply takes a folder: name the folder with all definitions, or apply one projection with 'cairn projection apply -f %[1]s'",
			words.Printable(words.ShellQuote(f.dir)))
	}
	if f.exitCode && !f.dryRun {
		return cli.Usagef(cmd, "--exit-code requires --dry-run")
	}
	set, err := definitions.Load(a.ReadDocuments, f.dir)
	if err != nil {
		return err
	}
	for _, file := range set.Ignored {
		a.PrintWarnings(file, []string{"ignored, because its name does not end with .yaml, .yml or .json"})
	}
	if err := set.CheckNames(a.Stderr, a.PrintWarnings); err != nil {
		return err
	}
	ctx := cmd.Context()
	c, cluster, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	var plan *release.Plan
	makePlan := func() (err error) {
		plan, err = release.NewPlan(ctx, c, cluster.ClusterVersion, set, f.consent)
		if err != nil {
			return err
		}
		return compareRows(ctx, a, plan, f.dryRun && set.Edition > 0)
	}
	if cmd.Flags().Changed("timeout") { // the client retries for that long
		err = makePlan()
	} else {
		err = release.InTurn(ctx, func(reason string) { printWaiting(a, reason) }, makePlan)
	}
	if err != nil {
		return err
	}
	if f.dryRun || plan.Err() != nil || plan.Pending() == 0 {
		return printReleasePlan(a, plan, typesOf(ctx, c), f.exitCode)
	}
	fmt.Fprint(a.Stderr, releaseText(a.Resolved.Label(), plan, typesOf(ctx, c)))
	if !f.yes {
		if err := a.Confirm(a.Resolved.Label(), "apply "+words.Counted(plan.Pending(), "step")+"?"); err != nil {
			return err
		}
	}
	if cmd.Flags().Changed("timeout") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.Timeout)
		defer cancel()
	}
	return runRelease(ctx, a, c, plan, f.yes)
}

func abandonRelease(a *cli.App, cmd *cobra.Command, f *releaseFlags) error {
	if f.dir != "" || f.dryRun {
		return cli.Usagef(cmd, "--abandon cannot be combined with --file or --dry-run")
	}
	ctx := cmd.Context()
	c, _, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	status, err := c.PendingRelease(ctx)
	if err != nil {
		return err
	}
	if !f.yes {
		if err := a.Confirm(a.Resolved.Label(), fmt.Sprintf("abandon release %d?", status.ID)); err != nil {
			return err
		}
	}
	if err := c.AbandonRelease(ctx, status.ID); err != nil {
		return err
	}
	status.State = api.StateAbandoned
	return a.PrintDone(status, "release %d is abandoned; it has changed nothing\n", status.ID)
}

// releaseForm is the JSON output of `cairn apply`.
type releaseForm struct {
	Steps   []*release.Step `json:"steps"`
	Stopped []*stoppedRows  `json:"stopped,omitempty"`
}

// printReleasePlan prints a plan that will not be applied, and returns the error that determines the exit code.
func printReleasePlan(a *cli.App, plan *release.Plan, types typeLookup, exitCode bool) error {
	if err := errors.Join(plan.Err(), a.Print(releaseForm{Steps: plan.Steps}, "%s", releaseText(a.Resolved.Label(), plan, types))); err != nil {
		return err
	}
	if exitCode && plan.Differs() {
		return &cli.ReportedError{Err: cli.ExitCodeError(ExitChanges)}
	}
	return nil
}

func printWaiting(a *cli.App, reason string) {
	fmt.Fprintf(a.Stderr, "waiting: %s\n", words.Printable(reason))
}

func runRelease(ctx context.Context, a *cli.App, c *client.Client, plan *release.Plan, yes bool) error {
	total := plan.Pending()
	stopProgress := func() {}
	showProgress := func() {
		stopProgress = watchAllBuilds(ctx, a.Stderr, c)
	}
	before := func(s *release.Step, unseen bool) error {
		stopProgress()
		stopProgress = func() {}
		fmt.Fprintf(a.Stderr, "applying %s\n", words.Printable(s.String()))
		if unseen {
			fmt.Fprint(a.Stderr, releaseDetails(plan, s, typesOf(ctx, c)))
			if !yes && a.Confirm(a.Resolved.Label(), "continue despite these findings?") != nil {
				return errors.New("not confirmed")
			}
		}
		showProgress()
		return nil
	}
	waiting := func(reason string) {
		stopProgress()
		printWaiting(a, reason)
		showProgress()
	}
	err := plan.Apply(ctx, release.Progress{Before: before, Waiting: waiting})
	stopProgress()
	result := releaseForm{plan.Steps, reportStoppedBy(ctx, a, c, plan)}
	if err == nil {
		return a.PrintDone(result, "applied %s; the cluster is up to date\n", words.Counted(total, "step"))
	}
	done := 0
	for _, s := range plan.Steps {
		if s.Done {
			done++
		}
	}
	err = errors.Join(err, a.Print(result, ""))
	if errors.Is(err, client.ErrReleaseAbandoned) {
		return err
	}
	problem, _ := errors.AsType[*client.Problem](err)
	isRefused := client.IsBadDefinition(err) || problem != nil && problem.Code == client.CodeDropsDeleted
	if isRefused && done == 0 {
		return fmt.Errorf("nothing was changed, because the release is rejected: %s", cli.Explain(err))
	}
	return fmt.Errorf("applied %d of %s (%s); run the command again to resume", done, words.Counted(total, "step"), cli.Explain(err))
}

func releaseText(cluster string, plan *release.Plan, types typeLookup) string {
	var b, steps strings.Builder
	unchanged := 0
	for _, s := range plan.Steps {
		details := releaseDetails(plan, s, types)
		if s.Action == release.Unchanged && details == "" {
			unchanged++
			continue
		}
		fmt.Fprintf(&steps, "%-9s  %s\n%s", s.Action, words.Printable(s.String()), details)
	}

	fmt.Fprintf(&b, "On %s:\n", cluster)
	if unchanged > 0 {
		fmt.Fprintf(&b, "%-9s  %s\n", release.Unchanged, words.Counted(unchanged, "definition"))
	}
	b.WriteString(steps.String())
	if plan.Err() == nil {
		fmt.Fprintf(&b, "%s to apply\n", words.Counted(plan.Pending(), "step"))
	}
	return b.String()
}

// releaseDetails returns the differences and findings of a step as indented lines.
func releaseDetails(plan *release.Plan, s *release.Step, types typeLookup) string {
	var b, indented strings.Builder
	for i := range s.Changes {
		fmt.Fprintln(&b, jsondiff.Text(s.Changes[i:i+1]))
	}
	if s.Reason != "" {
		fmt.Fprintln(&b, s.Reason)
	}
	for _, note := range s.Notes {
		fmt.Fprintln(&b, note)
	}
	if s.Trial != nil {
		printTrial(&b, s.Name, s.Trial)
	}
	if s.Rows != nil {
		printComparison(&b, s.Rows)
	}
	if s.ChangesRules() {
		for _, changed := range changedValues(plan, s.Name) {
			fmt.Fprintf(&b, "computes different values from position %s on: %s\n", words.Thousands(changed.Position), words.Printable(changed.Reason))
		}
	}
	if s.SchemaTrial != nil {
		printSchemaTrial(&b, withoutRedefined(plan, *s.SchemaTrial), types)
	}
	if s.Provisional {
		fmt.Fprintln(&b, "depends on earlier steps, and is checked again after them")
	}
	for line := range strings.Lines(words.PrintableLines(b.String())) {
		fmt.Fprintf(&indented, "%13s%s", "", line)
	}
	return indented.String()
}

// changedValues returns the different values that the trials of the plan's schemas have found in a projection.
func changedValues(plan *release.Plan, projection string) (all []api.ChangedValues) {
	for _, s := range plan.Steps {
		if s.SchemaTrial != nil {
			all = append(all, s.SchemaTrial.Changed...)
		}
	}
	return slices.DeleteFunc(all, func(changed api.ChangedValues) bool { return changed.Projection != projection })
}

// withoutRedefined returns trial without the different values of projections whose rules the plan changes. Their own steps show those.
func withoutRedefined(plan *release.Plan, trial client.SchemaTrial) *client.SchemaTrial {
	trial.Changed = slices.DeleteFunc(slices.Clone(trial.Changed), func(changed api.ChangedValues) bool {
		return slices.ContainsFunc(plan.Steps, func(s *release.Step) bool { return s.Name == changed.Projection && s.ChangesRules() })
	})
	return &trial
}
