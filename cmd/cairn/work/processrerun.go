package work

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

// rerunFlags are the flags of 'cairn workflow rerun'.
type rerunFlags struct {
	period         finishedFlags
	matching       string
	undoes, repeat []string

	allowUnrecorded bool
}

func newProcessRerun(a *cli.App) *cobra.Command {
	var f rerunFlags
	cmd := &cobra.Command{
		Use:   "rerun NAME [WORKFLOW]",
		Short: "Run failed workflows again",
		Long: `Run a failed workflow again with the same tag and start event. Its stream keeps the earlier
history. Completed steps keep their results and do not run again. The step that failed runs
again with the same idempotency key, and a wait that timed out starts again, unless a
completed step followed them.

If compensations ran, declare what each one undoes with --undoes. Those steps run again with
new idempotency keys. --repeat does the same for a step without a compensation, such as a
check, or a charge whose provider remembers the rejection. Both flags also accept the type of
an event that a wait received, and the workflow then waits for another one.

If a step was recorded more often than its compensation ran, --repeat must name it too. A step
that failed counts, because it may have had its effect. Nothing is rerun if the flags contain
a name that none of the selected workflows has recorded, because it may be misspelled. Add
--allow-unrecorded to a command that you have checked, such as one in a runbook.

--matching, --since and --until select several failed workflows instead of one. A workflow
that cannot be rerun is reported, and does not hold up the others.`,
		Example: `  cairn workflow rerun refund ticket:7
  cairn workflow rerun fulfil order:71 --undoes StockReleased=StockReserved
  cairn workflow rerun refund --matching 'over the limit' --since 2026-01-31`,
		Args: func(cmd *cobra.Command, args []string) error {
			if f.selectsMany() {
				return cli.ExactArgs(1, "only a workflow name, because the flags select the instances")(cmd, args)
			}
			return cli.ExactArgs(2, "a workflow name and an instance tag, such as fulfil order:71, or a name with --matching, --since or --until")(cmd, args)
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.undoes, "undoes", nil, "COMPENSATION=STEP declares what a compensation undoes, and COMPENSATION= that it undoes nothing; repeatable")
	flags.StringArrayVar(&f.repeat, "repeat", nil, "step that runs again with a new idempotency key although it was not compensated; repeatable")
	flags.BoolVar(&f.allowUnrecorded, "allow-unrecorded", false, "accept names in --undoes and --repeat that no selected workflow has recorded")
	flags.StringVar(&f.matching, "matching", "", "select the workflows whose failure contains this text")
	flags.StringVar(&f.period.since, "since", "", "select the workflows that failed since this day, such as 2026-01-31, or time")
	flags.StringVar(&f.period.until, "until", "", "select the workflows that failed up to the end of this day, or before this time")
	cli.RequireValues(flags, "undoes", "repeat", "matching", "since", "until")

	var command api.ProcessCommand
	rerunOne := a.Request(func(ctx context.Context, c *client.Client, args []string) error {
		if err := checkNames(ctx, c, args[0], &command, args[1:]); err != nil {
			return err
		}
		command.Process = args[1]
		return tellProcess(ctx, a, c, args[0], api.CommandRerun, &command)
	})
	rerunMany := a.Connected(func(ctx context.Context, c *client.Client, args []string) error {
		tags, err := f.selectFailed(ctx, cmd, c, args[0])
		if err != nil {
			return err
		}
		if err := checkNames(ctx, c, args[0], &command, tags); err != nil {
			return err
		}
		return tellProcesses(ctx, a, c, args[0], api.CommandRerun, &command, tags)
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		command, err = f.command(cmd)
		switch {
		case err != nil:
			return err
		case f.selectsMany():
			return rerunMany(cmd, args)
		}
		return rerunOne(cmd, args)
	}
	return cmd
}

func (f *rerunFlags) selectsMany() bool {
	return f.matching != "" || f.period.since != "" || f.period.until != ""
}

// command returns the declarations of the flags.
func (f *rerunFlags) command(cmd *cobra.Command) (api.ProcessCommand, error) {
	command := api.ProcessCommand{Repeat: f.repeat, Undoes: map[string][]string{}, AllowUnrecorded: f.allowUnrecorded}
	for _, declaration := range f.undoes {
		compensation, step, ok := strings.Cut(declaration, "=")
		if !ok || compensation == "" {
			return command, cli.Usagef(cmd, "--undoes must have the form COMPENSATION=STEP, such as DepositRefunded=DepositCharged, not %s", words.Printable(declaration))
		}
		undone := command.Undoes[compensation]
		if step != "" {
			undone = append(undone, step)
		}
		command.Undoes[compensation] = undone
	}
	return command, nil
}

// checkNames returns an error if command declares a name that none of the workflows has recorded. A misspelled name would otherwise keep
// the result of a step that was undone. Once every name is confirmed, it lets command apply to workflows that have recorded only some.
func checkNames(ctx context.Context, c *client.Client, name string, command *api.ProcessCommand, tags []string) error {
	if command.AllowUnrecorded || len(command.Undoes)+len(command.Repeat) == 0 {
		return nil
	}
	check := *command
	check.CheckNames = true
	var unrecorded []string // nil until a workflow has answered
	for _, tag := range tags {
		check.Process = tag
		answer, err := c.TellProcess(ctx, name, api.CommandRerun, check)
		problem, isProblem := errors.AsType[*client.Problem](err)
		switch {
		case client.IsNotFound(err), isProblem && problem.Code == client.CodeConditionFailed:
			continue // the rerun itself reports why this workflow cannot be rerun
		case err != nil:
			return err
		case answer.Unrecorded == nil:
			return fmt.Errorf("the node did not check the names for %s", words.Printable(tag))
		case unrecorded == nil:
			unrecorded = *answer.Unrecorded
		default:
			unrecorded = slices.DeleteFunc(unrecorded, func(name string) bool { return !slices.Contains(*answer.Unrecorded, name) })
		}
		if len(unrecorded) == 0 {
			command.AllowUnrecorded = true
			return nil
		}
	}
	if unrecorded == nil {
		return nil
	}
	return fmt.Errorf("nothing was rerun, because no selected workflow has recorded %s; correct the spelling, or add --allow-unrecorded if it is right",
		words.Printable(strings.Join(unrecorded, " or ")))
}

// selectFailed returns the tags of the selected workflows that have not been rerun since they failed, oldest first.
func (f *rerunFlags) selectFailed(ctx context.Context, cmd *cobra.Command, c *client.Client, name string) (tags []string, err error) {
	o, err := f.period.options(cmd)
	if err != nil {
		return nil, err
	}
	o.Outcome = api.ProcessFailed
	for p, err := range c.FinishedProcesses(ctx, name, o) {
		if err != nil {
			return nil, err
		}
		if !p.Rerun && strings.Contains(p.Reason, f.matching) {
			tags = append(tags, p.Process)
		}
	}
	if len(tags) == 0 {
		return nil, fmt.Errorf("no failed workflow matches; 'cairn workflow list %s --outcome failed' lists them", name)
	}
	slices.Reverse(tags)
	return tags, nil
}
