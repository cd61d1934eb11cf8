package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
)

// onProcess completes a command that tells one process something. Its flags fill in command.
func (a *app) onProcess(cmd *cobra.Command, command *api.ProcessCommand) *cobra.Command {
	cmd.Args = exactArgs(2, "the name of the processes and the tag of one, such as fulfil order:71; 'cairn process list' lists them")
	cmd.RunE = a.request(func(ctx context.Context, c *client.Client, args []string) error {
		command.Process = args[1]
		answer, err := c.TellProcess(ctx, args[0], cmd.Name(), *command)
		if client.IsNotFound(err) { // the route, or the group, which this explains
			answer.Process = command.Process
			answer.Done, err = tellEarlier(ctx, c, args[0], cmd.Name(), command)
		}
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeConditionFailed {
			return errors.New(oneLine(p.Detail)) // it is no conflict of an append, which has an exit code and advice of its own
		}
		if err != nil {
			return err
		}
		done := map[string]string{"process": answer.Process, "done": answer.Done}
		if answer.State != "" {
			done["state"] = answer.State
		}
		return a.printDone(done, "%s %s\n", printable(answer.Process), oneLine(answer.Done))
	})
	return cmd
}

func (a *app) newProcessWake() *cobra.Command {
	return a.onProcess(&cobra.Command{
		Use:   "wake NAME PROCESS",
		Short: "Wake a process: the time of its wait is up",
		Long: `Wake a process that sleeps. If it waits until a time, that time is up. If it waits for an
event without a limit, the function runs up to this wait again: a new version of the
program may do something else.`,
		Example: `  cairn process wake fulfil order:71`,
	}, &api.ProcessCommand{})
}

func (a *app) newProcessCancel() *cobra.Command {
	var command api.ProcessCommand
	cmd := a.onProcess(&cobra.Command{
		Use:   "cancel NAME PROCESS",
		Short: "Have a process fail, so that its steps are undone",
		Long: `Have a process fail for a reason, so that its steps are undone. No new step starts. A step
that a worker has begun comes to its end, and is undone, too. If that was the last one, the
process ends as usual. Workers from before release 0.4 take no notice of a cancellation.

A process that needs a person stays so, and nothing is undone until 'cairn process retry'.
'cairn process end' ends it at once, and undoes nothing.`,
		Example: `  cairn process cancel fulfil order:71 --reason 'the customer has called'`,
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if command.Reason == "" {
				return usagef(cmd, "give a reason with --reason; the process fails with it")
			}
			return nil
		},
	}, &command)
	cmd.Flags().StringVar(&command.Reason, "reason", "", "why; the process fails with this text")
	return cmd
}

func (a *app) newProcessEnd() *cobra.Command {
	var command api.ProcessCommand
	cmd := a.onProcess(&cobra.Command{
		Use:   "end NAME PROCESS",
		Short: "End a process for good, and undo nothing",
		Long: `End a process for good, wherever it is. The steps that it did are not undone. A step that
a worker is doing comes to its end, and its result is not stored.`,
		Example: `  cairn process end fulfil order:71 --reason 'the customer has called'`,
	}, &command)
	cmd.Flags().StringVar(&command.Reason, "reason", "", "why, for those who read its stream")
	return cmd
}

func (a *app) newProcessRetry() *cobra.Command {
	var command api.ProcessCommand
	result := ""
	cmd := a.onProcess(&cobra.Command{
		Use:   "retry NAME PROCESS",
		Short: "Have a process go on that needs a person, or waits after a failure",
		Long: `Have a process go on at once that needs a person, or waits after a failure. If nobody knows
whether a step has happened that can't be repeated, find out, and say so: with its result
(--result), or with --not-done, so that it is done again. A --result
leaves out the events that the step adds to other streams.

A step that may be repeated needs neither, for example if its event was refused and you have
corrected the program. If a deploy has added a step that looks like a mistake, --not-done
has it done, and a --result leaves it out.`,
		Example: `  cairn process retry fulfil order:71
  cairn process retry book flight:7 --result '"14A"'
  cairn process retry book flight:7 --not-done`,
		PreRunE: func(*cobra.Command, []string) error {
			switch command.Result = []byte(result); {
			case result == "":
				command.Result = nil
			case command.NotDone:
				return errors.New("a step was done with a --result, or it is --not-done")
			case !command.Result.IsValid():
				return fmt.Errorf("--result must be JSON, such as '\"14A\"' for a text, not %s", printable(result))
			}
			return nil
		},
	}, &command)
	cmd.Flags().StringVar(&result, "result", "", "the step has happened, with this result as JSON")
	cmd.Flags().BoolVar(&command.NotDone, "not-done", false, "the step has not happened")
	return cmd
}
