package work

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/process"
)

// tellEarlier performs a workflow command by appending events directly, because nodes up to release 0.4 have no routes
// for these commands. It returns a description of the effect on such nodes.
func tellEarlier(ctx context.Context, c *client.Client, name, action string, command *api.ProcessCommand) (string, error) {
	p, err := processesOf(ctx, c, name)
	if err != nil {
		return "", err
	}
	if action == api.CommandRerun {
		return "", errors.New("these nodes cannot rerun workflows: upgrade them to release 0.9")
	}
	if action == api.CommandStart {
		return "", errors.New("these nodes cannot start skipped workflows: upgrade them to release 0.10")
	}
	instance, err := p.find(ctx, command.Process)
	if err != nil {
		return "", err
	}

	switch action {
	case api.CommandWake:
		return p.wake(ctx, instance)
	case api.CommandCancel:
		return p.cancel(ctx, instance, command.Reason)
	case api.CommandEnd:
		return p.end(ctx, instance, command.Reason)
	}
	return p.decide(ctx, instance, string(command.Result), command.NotDone)
}

// append appends an event to an instance's stream. It copies the tags of the previous event, so that an erasure by tag
// also finds the new one.
func (p *processes) append(ctx context.Context, instance *processForm, e event.Event) error {
	last, err := lastOfStream(ctx, p.Client, instance.Stream)
	if err != nil {
		return err
	}
	e.Tags = []string{instance.Process}
	if last != nil {
		e.Tags = tagsOfProcess(last)
	}
	_, err = p.Append(ctx, instance.Stream, []event.Event{e})
	return err
}

// tagsOfProcess returns the tags of e without the internal markers, leaving those shared by all events of the instance.
func tagsOfProcess(e *event.Event) []string {
	return slices.DeleteFunc(slices.Clone(e.Tags), func(tag string) bool { return tag == process.RowTag || tag == process.ToldTag })
}

func (p *processes) wake(ctx context.Context, instance *processForm) (string, error) {
	woken := event.Event{Type: p.name + "." + process.TypeWoken, Data: []byte("null"), Tags: []string{instance.Process}}
	effect := "runs up to its wait again"
	switch {
	case instance.Parked != nil:
		return "", fmt.Errorf("%s requires manual intervention and cannot be woken: %s; see 'cairn workflow retry --help'", words.Printable(instance.Process), words.Printable(instance.Parked.Reason))
	case instance.processState == nil || instance.Waiting == nil:
		return "", fmt.Errorf("%s is not waiting: %s", words.Printable(instance.Process), instance.now().Value)
	case instance.Waiting.Until != nil:
		woken.ID = instance.Waiting.ID
		effect = "goes on, as if the time of its wait were up"
	}
	_, err := p.Append(ctx, p.name, []event.Event{woken})
	return effect, err
}

func (p *processes) cancel(ctx context.Context, instance *processForm, reason string) (string, error) {
	data, err := json.Marshal(map[string]string{"cancel": reason})
	if err != nil {
		return "", err
	}
	woken := event.Event{Type: p.name + "." + process.TypeWoken, Data: data, Tags: []string{instance.Process}}
	last, err := lastOfStream(ctx, p.Client, instance.Stream)
	if err != nil {
		return "", err
	}
	if last != nil && slices.Contains(last.Tags, instance.Process) {
		woken.Tags = tagsOfProcess(last) // an erasure by any of the instance's tags must also erase the reason
	}
	_, err = p.Append(ctx, p.name, []event.Event{woken})

	retry := fmt.Sprintf("cairn workflow retry %s %s", p.name, words.Printable(words.ShellQuote(instance.Process)))
	switch {
	case instance.Parked != nil:
		return fmt.Sprintf("is cancelled, but nothing is undone yet, because it needs a person: %s\nit fails at its next wait after: %s",
			words.OneLine(cmp.Or(instance.Parked.Reason, "-")), retry), err
	case instance.Delayed != nil:
		return fmt.Sprintf("is cancelled, and fails at its next wait; it goes on at %s, or after: %s", instance.Delayed.Until.UTC().Format(time.RFC3339), retry), err
	case instance.processState == nil || instance.Waiting == nil:
		return "is cancelled, and fails at its next wait; if it has no other wait, it ends as usual", err
	}
	return "is cancelled: it fails, and its steps are undone. But if its wait is over already, it goes on up to the next one", err
}

func (p *processes) end(ctx context.Context, instance *processForm, reason string) (string, error) {
	data := []byte("{}")
	if reason != "" {
		var err error
		if data, err = json.Marshal(map[string]string{"failure": reason}); err != nil {
			return "", err
		}
	}
	if err := p.append(ctx, instance, event.Event{Type: p.name + ".Ended", Data: data}); err != nil {
		return "", err
	}

	if instance.processState != nil && instance.Waiting != nil && instance.Waiting.Until != nil {
		if _, err := p.CancelTimer(ctx, instance.Waiting.timer()); err != nil && !client.IsNotFound(err) {
			return "", fmt.Errorf("%s has ended, but its timer could not be cancelled, which is harmless: %w", words.Printable(instance.Process), err)
		}
	}
	if parked := p.events[instance.Process]; len(parked) > 0 {
		if _, err := p.DropParked(ctx, p.name, parked...); err != nil {
			return "", err
		}
	}
	return "has ended", nil
}

// isRepeatable reports whether the step in progress can safely run again with the same idempotency key.
func (p *processes) isRepeatable(ctx context.Context, instance *processForm) (bool, error) {
	for e, err := range p.AllOfStream(ctx, instance.Stream, client.ReadOptions{Descending: true}) {
		if err != nil {
			return false, err
		}
		var step stepOf
		if e.Type == p.name+".Started" && json.Unmarshal(e.Data, &step) == nil && step.ID == instance.Doing.ID {
			var meta struct {
				Repeatable bool `json:"repeatable"`
			}
			return json.Unmarshal(e.Meta, &meta) == nil && meta.Repeatable, nil
		}
	}
	return false, nil
}

// decide records the operator's verdict on a step whose outcome is unknown, if there is one, and resumes the instance.
func (p *processes) decide(ctx context.Context, instance *processForm, result string, notDone bool) (string, error) {
	var unknownStep *stepOf
	if instance.processState != nil && instance.Parked != nil {
		unknownStep = instance.Doing
	}
	decided := result != "" || notDone
	switch {
	case len(p.events[instance.Process]) == 0:
		return "", fmt.Errorf("%s has nothing to retry: %s", words.Printable(instance.Process), instance.now().Value)
	case decided && unknownStep == nil:
		return "", fmt.Errorf("%s has no step with an unknown outcome; omit --result and --not-done", words.Printable(instance.Process))
	case !decided && unknownStep != nil:
		repeatable, err := p.isRepeatable(ctx, instance)
		if err != nil {
			return "", err
		}
		if !repeatable {
			return "", fmt.Errorf("the outcome of step %s is unknown: find out whether it ran, then pass its --result or --not-done", words.Printable(unknownStep.Step))
		}
	}

	var err error
	switch {
	case notDone:
		data, _ := json.Marshal(map[string]string{"id": unknownStep.ID})
		err = p.append(ctx, instance, event.Event{Type: p.name + ".NotDone", Data: data})
	case result != "":
		err = p.append(ctx, instance, event.Event{Type: unknownStep.Step, ID: unknownStep.ID, Data: []byte(result)})
	}
	if err != nil {
		return "", err
	}
	_, err = p.RetryParked(ctx, p.name, p.events[instance.Process]...)
	return "goes on", err
}
