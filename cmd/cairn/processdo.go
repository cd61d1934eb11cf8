package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/event"
	"cairn/internal/flow"
)

// onProcess completes a command that does something with one process.
func (a *app) onProcess(cmd *cobra.Command, do func(ctx context.Context, p *processes, f *processForm) (done string, err error)) *cobra.Command {
	cmd.Args = exactArgs(2, "the name of the processes and the tag of one, such as fulfil order:71; 'cairn process list' lists them")
	cmd.RunE = a.request(func(ctx context.Context, c *client.Client, args []string) error {
		p, err := processesOf(ctx, c, args[0])
		if err != nil {
			return err
		}
		f, err := p.find(ctx, args[1])
		if err != nil {
			return err
		}
		done, err := do(ctx, p, f)
		if err != nil {
			return err
		}
		return a.printDone(map[string]string{"process": f.Process, "done": done}, "%s %s\n", printable(f.Process), done)
	})
	return cmd
}

// append appends an event to the stream of a process. It has the tags of the others, so that an erasure by tag finds it.
func (p *processes) append(ctx context.Context, f *processForm, e event.Event) error {
	last, err := lastOfStream(ctx, p.Client, f.Stream)
	if err != nil || last == nil {
		return err
	}
	e.Tags = tagsOfProcess(last)
	_, err = p.Append(ctx, f.Stream, []event.Event{e})
	return err
}

// tagsOfProcess returns the tags that an event of a process has in common with the others.
func tagsOfProcess(e *event.Event) []string {
	return slices.DeleteFunc(slices.Clone(e.Tags), func(tag string) bool { return tag == flow.RowTag })
}

func (a *app) newProcessWake() *cobra.Command {
	return a.onProcess(&cobra.Command{
		Use:   "wake NAME PROCESS",
		Short: "Wake a process: the time of its wait is up",
		Long: `Wake a process that sleeps. If it waits until a time, that time is up. If it waits for an
event without a limit, the function runs up to this wait again: a new version of the
program may do something else.`,
		Example: `  cairn process wake fulfil order:71`,
	}, func(ctx context.Context, p *processes, f *processForm) (string, error) {
		woken := event.Event{Type: p.name + ".Woken", Data: []byte("null"), Tags: []string{f.Process}}
		done := "runs up to its wait again"
		switch {
		case f.Parked != nil:
			return "", fmt.Errorf("%s needs a person, and doesn't sleep: %s; see 'cairn process retry --help'", printable(f.Process), printable(f.Parked.Reason))
		case f.processState == nil || f.Waiting == nil:
			return "", fmt.Errorf("%s doesn't sleep: %s", printable(f.Process), f.now().value)
		case f.Waiting.Until != nil:
			woken.ID, done = f.Waiting.ID, "goes on, as if the time of its wait were up"
		}
		_, err := p.Append(ctx, p.name, []event.Event{woken})
		return done, err
	})
}

func (a *app) newProcessCancel() *cobra.Command {
	reason := ""
	cmd := a.onProcess(&cobra.Command{
		Use:   "cancel NAME PROCESS",
		Short: "Have a process fail at its next wait, so that its steps are undone",
		Long: `Have a process fail for a reason, so that its steps are undone. One that sleeps fails at
once. One that is under way fails at its next wait; if it has no other wait, it ends as
usual. Workers of earlier releases take no notice of a cancellation.

A process that is parked stays so, and nothing is undone yet. It fails at its next wait
after 'cairn process retry'. 'cairn process end' ends it at once, and undoes nothing.`,
		Example: `  cairn process cancel fulfil order:71 --reason 'the customer has called'`,
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if reason == "" {
				return usagef(cmd, "give a reason with --reason; the process fails with it")
			}
			return nil
		},
	}, func(ctx context.Context, p *processes, f *processForm) (string, error) {
		data, err := json.Marshal(map[string]string{"cancel": reason})
		if err != nil {
			return "", err
		}
		woken := event.Event{Type: p.name + ".Woken", Data: data, Tags: []string{f.Process}}
		last, err := lastOfStream(ctx, p.Client, f.Stream)
		if err != nil {
			return "", err
		}
		if last != nil && slices.Contains(last.Tags, f.Process) {
			woken.Tags = tagsOfProcess(last) // so that an erasure by any of them finds the reason
		}
		_, err = p.Append(ctx, p.name, []event.Event{woken})
		retry := fmt.Sprintf("cairn process retry %s %s", p.name, printable(shellQuote(f.Process)))
		switch {
		case f.Parked != nil:
			return fmt.Sprintf("is cancelled, but nothing is undone yet, because it needs a person: %s\nit fails at its next wait after: %s",
				oneLine(cmp.Or(f.Parked.Reason, "-")), retry), err
		case f.Delayed != nil:
			return fmt.Sprintf("is cancelled, and fails at its next wait; it goes on at %s, or after: %s", f.Delayed.Until.UTC().Format(time.RFC3339), retry), err
		case f.processState == nil || f.Waiting == nil:
			return "is cancelled, and fails at its next wait; if it has no other wait, it ends as usual", err
		}
		return "is cancelled: it fails, and its steps are undone", err
	})
	cmd.Flags().StringVar(&reason, "reason", "", "why; the process fails with this text")
	return cmd
}

func (a *app) newProcessEnd() *cobra.Command {
	reason := ""
	cmd := a.onProcess(&cobra.Command{
		Use:   "end NAME PROCESS",
		Short: "End a process for good, and undo nothing",
		Long: `End a process for good, wherever it is. The steps that it did are not undone. A step that
a worker is doing comes to its end, and its result is not stored.`,
		Example: `  cairn process end fulfil order:71 --reason 'the customer has called'`,
	}, func(ctx context.Context, p *processes, f *processForm) (string, error) {
		data := []byte("{}")
		if reason != "" {
			var err error
			if data, err = json.Marshal(map[string]string{"failure": reason}); err != nil {
				return "", err
			}
		}
		if err := p.append(ctx, f, event.Event{Type: p.name + ".Ended", Data: data}); err != nil { // or it has not begun
			return "", err
		}
		if f.processState != nil && f.Waiting != nil && f.Waiting.Until != nil {
			if _, err := p.CancelTimer(ctx, f.Waiting.timer()); err != nil && !client.IsNotFound(err) {
				return "", fmt.Errorf("%s has ended, but its timer goes on, which does no harm: %w", printable(f.Process), err)
			}
		}
		if parked := p.events[f.Process]; len(parked) > 0 {
			if _, err := p.DropParked(ctx, p.name, parked...); err != nil {
				return "", err
			}
		}
		return "has ended", nil
	})
	cmd.Flags().StringVar(&reason, "reason", "", "why, for those who read its stream")
	return cmd
}

// retry has a process go on at once that failed, or waits for a person.
func (p *processes) retry(ctx context.Context, f *processForm) error {
	positions := p.events[f.Process]
	if len(positions) == 0 {
		return nil
	}
	_, err := p.RetryParked(ctx, p.name, positions...)
	return err
}

// isRepeatable reports whether the step that a process has begun may be done again with the same key.
func (p *processes) isRepeatable(ctx context.Context, f *processForm) (bool, error) {
	for e, err := range p.AllOfStream(ctx, f.Stream, client.ReadOptions{Descending: true}) {
		if err != nil {
			return false, err
		}
		var step stepOf
		if e.Type == p.name+".Started" && json.Unmarshal(e.Data, &step) == nil && step.ID == f.Doing.ID {
			var meta struct {
				Repeatable bool `json:"repeatable"`
			}
			return json.Unmarshal(e.Meta, &meta) == nil && meta.Repeatable, nil
		}
	}
	return false, nil
}

func (a *app) newProcessRetry() *cobra.Command {
	result, notDone := "", false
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
	}, func(ctx context.Context, p *processes, f *processForm) (string, error) {
		var unsure *stepOf
		if f.processState != nil && f.Parked != nil {
			unsure = f.Doing
		}
		switch decided := result != "" || notDone; {
		case result != "" && notDone:
			return "", errors.New("a step was done with a --result, or it is --not-done")
		case len(p.events[f.Process]) == 0:
			return "", fmt.Errorf("%s has nothing to be tried again: %s", printable(f.Process), f.now().value)
		case decided && unsure == nil:
			return "", fmt.Errorf("%s has no step of which nobody knows whether it has happened", printable(f.Process))
		case !decided && unsure != nil:
			if repeatable, err := p.isRepeatable(ctx, f); err != nil || !repeatable {
				return "", cmp.Or(err, fmt.Errorf("nobody knows whether %s has happened: find out, and give its --result, or --not-done", printable(unsure.Step)))
			}
		}
		if result != "" && !jsontext.Value(result).IsValid() {
			return "", fmt.Errorf("--result must be JSON, such as '\"14A\"' for a text, not %s", printable(result))
		}
		var err error
		switch {
		case notDone:
			data, _ := json.Marshal(map[string]string{"id": unsure.ID})
			err = p.append(ctx, f, event.Event{Type: p.name + ".NotDone", Data: data})
		case result != "":
			err = p.append(ctx, f, event.Event{Type: unsure.Step, ID: unsure.ID, Data: []byte(result)})
		}
		if err != nil {
			return "", err
		}
		return "goes on", p.retry(ctx, f)
	})
	cmd.Flags().StringVar(&result, "result", "", "the step has happened, with this result as JSON")
	cmd.Flags().BoolVar(&notDone, "not-done", false, "the step has not happened")
	return cmd
}
