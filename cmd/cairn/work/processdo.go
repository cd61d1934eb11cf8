package work

import (
	"cmp"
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
	rules "cairn/feature/process"
)

// onProcess sets Args and RunE so that cmd sends command to one workflow instance, or to all that --matching or --recorded selects.
// The flags of cmd fill in command.
func onProcess(a *cli.App, cmd *cobra.Command, command *api.ProcessCommand) *cobra.Command {
	var matching, recorded string
	if cmd.Name() != api.CommandWake && cmd.Name() != api.CommandStart {
		cmd.Flags().StringVar(&matching, "matching", "", "instead of one workflow, select all that are parked or retried for a reason that contains this text")
		cli.RequireValues(cmd.Flags(), "matching")
	}
	if cmd.Name() == api.CommandRetry {
		cmd.Flags().StringVar(&recorded, "recorded", "", "instead of one workflow, select all unfinished ones that have recorded this marker, step, wait or compensation")
		cli.RequireValues(cmd.Flags(), "recorded")
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		onlyDeclares := len(command.Removed)+len(command.Inserted) > 0 && !command.NotDone && !cmd.Flags().Changed("result")
		switch {
		case recorded != "" && (matching != "" || !onlyDeclares):
			return cli.Usagef(cmd, "--recorded requires --removed or --inserted, and excludes --matching, --result and --not-done")
		case recorded != "":
			return cli.ExactArgs(1, "only a workflow name, because --recorded selects the instances")(cmd, args)
		case matching != "":
			return cli.ExactArgs(1, "only a workflow name, because --matching selects the instances")(cmd, args)
		}
		return cli.ExactArgs(2, "a workflow name and an instance tag, such as fulfil order:71; 'cairn workflow list' lists them")(cmd, args)
	}
	tellOne := a.Request(func(ctx context.Context, c *client.Client, args []string) error {
		command.Process = args[1]
		return tellProcess(ctx, a, c, args[0], cmd.Name(), command)
	})
	tellMatching := a.Connected(func(ctx context.Context, c *client.Client, args []string) error {
		find := matchingProcesses
		if recorded != "" {
			find = recordingProcesses
		}
		tags, err := find(ctx, c, args[0], cmp.Or(recorded, matching))
		if err != nil {
			return err
		}
		return tellProcesses(ctx, a, c, args[0], cmd.Name(), command, tags)
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if matching != "" || recorded != "" {
			return tellMatching(cmd, args)
		}
		return tellOne(cmd, args)
	}
	return cmd
}

// matchingProcesses returns the sorted tags of the instances that are parked or retried for a reason that contains text.
func matchingProcesses(ctx context.Context, c *client.Client, name, text string) ([]string, error) {
	p, err := processesOf(ctx, c, name)
	if err != nil {
		return nil, err
	}
	var tags []string
	for tag := range p.events {
		reason := cmp.Or(p.parked[tag].Reason, p.delays[tag].Reason)
		if strings.HasPrefix(tag, p.key) && strings.Contains(reason, text) {
			tags = append(tags, tag)
		}
	}
	if len(tags) == 0 {
		return nil, fmt.Errorf("no workflow is parked or retried for a reason that contains %q; 'cairn workflow list %s' shows the reasons", text, name)
	}
	slices.Sort(tags)
	return tags, nil
}

// tellProcesses sends a command to several instances. One in the wrong state does not hold up the others.
func tellProcesses(ctx context.Context, a *cli.App, c *client.Client, name, to string, command *api.ProcessCommand, tags []string) error {
	var rejections []error
	for _, tag := range tags {
		command.Process = tag
		err := tellProcess(ctx, a, c, name, to, command)
		if err != nil && !errors.As(err, new(*rules.Unfit)) {
			return err
		}
		rejections = append(rejections, err)
	}
	return errors.Join(rejections...)
}

// tellProcess sends a command to one instance, and prints the response.
func tellProcess(ctx context.Context, a *cli.App, c *client.Client, name, to string, command *api.ProcessCommand) error {
	answer, err := c.TellProcess(ctx, name, to, *command)
	if client.IsNotFound(err) { // the node predates the route, or the group is missing; tellEarlier handles both
		answer.Process = command.Process
		answer.Done, err = tellEarlier(ctx, c, name, to, command)
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeConditionFailed {
		return &rules.Unfit{Reason: words.OneLine(p.Detail)} // drop the problem type to avoid the exit code and advice for append conflicts
	}
	if err != nil {
		return err
	}
	done := map[string]string{"process": answer.Process, "done": answer.Done}
	if answer.State != "" {
		done["state"] = answer.State
	}
	return a.PrintDone(done, "%s %s\n", words.Printable(answer.Process), words.OneLine(answer.Done))
}

func newProcessStart(a *cli.App) *cobra.Command {
	return onProcess(a, &cobra.Command{
		Use:   "start NAME WORKFLOW",
		Short: "Start a workflow whose start event was skipped",
		Long: `Start a workflow whose start event no worker has handled, for example because it predates the
definition, was dropped, or was skipped by a seek. The workflow begins with the oldest start
event that has its tag, runs all its steps, and receives the events since then. A timeout that
is a duration counts from when the workflow reaches the wait.

A workflow that has run does not start again, even if its history was deleted.`,
		Example: `  cairn workflow start fulfil order:71`,
	}, &api.ProcessCommand{})
}

func newProcessWake(a *cli.App) *cobra.Command {
	return onProcess(a, &cobra.Command{
		Use:   "wake NAME WORKFLOW",
		Short: "Wake a waiting workflow as if its deadline had passed",
		Long: `Wake a waiting workflow. If the wait has a deadline, it times out now. If the workflow waits
for an event without a deadline, its function is replayed up to that wait, which lets a new
version of the application take a different path.`,
		Example: `  cairn workflow wake fulfil order:71`,
	}, &api.ProcessCommand{})
}

func newProcessCancel(a *cli.App) *cobra.Command {
	var command api.ProcessCommand
	cmd := onProcess(a, &cobra.Command{
		Use:   "cancel NAME [WORKFLOW]",
		Short: "Cancel a workflow and compensate its completed steps",
		Long: `Fail a workflow with the given reason, so that its steps are compensated (undone). No new
step starts. A step in progress finishes and is also compensated, but if it was the last
step, the workflow completes normally. Workers older than release 0.4 ignore cancellations.

A parked workflow stays parked, and compensation does not start until 'cairn workflow retry'.
'cairn workflow end' terminates it immediately, without compensation.`,
		Example: `  cairn workflow cancel fulfil order:71 --reason 'the customer has called'`,
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if command.Reason == "" {
				return cli.Usagef(cmd, "--reason is required; it becomes the workflow's failure message")
			}
			return nil
		},
	}, &command)
	cmd.Flags().StringVar(&command.Reason, "reason", "", "reason, used as the workflow's failure message")
	return cmd
}

func newProcessEnd(a *cli.App) *cobra.Command {
	var command api.ProcessCommand
	cmd := onProcess(a, &cobra.Command{
		Use:   "end NAME [WORKFLOW]",
		Short: "Terminate a workflow without compensation",
		Long: `Permanently terminate a workflow in any state. Its completed steps are not compensated. A step
in progress runs to completion, but its result is not stored.`,
		Example: `  cairn workflow end fulfil order:71 --reason 'the customer has called'`,
	}, &command)
	cmd.Flags().StringVar(&command.Reason, "reason", "", "reason, recorded in the workflow's stream")
	return cmd
}

func newProcessRetry(a *cli.App) *cobra.Command {
	var command api.ProcessCommand
	result := ""
	cmd := onProcess(a, &cobra.Command{
		Use:   "retry NAME [WORKFLOW]",
		Short: "Resume a workflow that is parked or waiting for a retry",
		Long: `Immediately resume a workflow that is parked or waiting for a retry. If the outcome of a
non-repeatable step is unknown, first find out whether it ran. If it did, pass its result with
--result; the events that the step would append to other streams are then omitted. If it did
not, pass --not-done to run it again.

A repeatable step needs neither flag, for example if its event was rejected and you have
since fixed the application. If a deployment added a step that was flagged as a likely
mistake, --not-done runs the step and --result skips it.

If the code does not match a workflow's history, start a worker with matching code before you
retry, or declare the change with the names in the reason. --removed lets the code skip a
recorded step, wait, marker, event or compensation, even if that discards a rejection. --inserted
lets a new step or wait run first. Both apply only to the history recorded so far. They are
also accepted for a workflow that still waits: it is replayed now, and its wait keeps its deadline.

A workflow that has failed cannot be resumed. 'cairn workflow rerun' runs it again.`,
		Example: `  cairn workflow retry fulfil order:71
  cairn workflow retry book flight:7 --result '"14A"'
  cairn workflow retry book flight:7 --not-done
  cairn workflow retry refund --matching 'answered by Approved' --removed approval
  cairn workflow retry fulfil --recorded bonus --removed bonus --removed BonusPaid`,
		PreRunE: func(*cobra.Command, []string) error {
			switch command.Result = []byte(result); {
			case result == "":
				command.Result = nil
			case command.NotDone:
				return errors.New("specify --result or --not-done, not both")
			case !command.Result.IsValid():
				return fmt.Errorf("--result must be JSON, such as '\"14A\"' for a string, not %s", words.Printable(result))
			}
			return nil
		},
	}, &command)
	cmd.Flags().StringVar(&result, "result", "", "record that the step ran, with this JSON result")
	cmd.Flags().BoolVar(&command.NotDone, "not-done", false, "record that the step did not run, so that it is retried")
	cmd.Flags().StringArrayVar(&command.Removed, "removed", nil, "recorded step, wait, marker, event or compensation that the code may skip; repeatable")
	cmd.Flags().StringArrayVar(&command.Inserted, "inserted", nil, "new step or wait that may run before the history is replayed; repeatable")
	cli.RequireValues(cmd.Flags(), "removed", "inserted")
	return cmd
}
