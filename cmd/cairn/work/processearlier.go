package work

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/go-json-experiment/json"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/process"
)

// tellEarlier performs a workflow command by appending events directly, because nodes up to release 0.4 have no routes
// for these commands. It returns a description of the effect on such nodes.
func tellEarlier(ctx context.Context, c *client.Client, name, to string, command *api.ProcessCommand) (string, error) {
	p, err := processesOf(ctx, c, name)
	if err != nil {
		return "", err
	}
	f, err := p.find(ctx, command.Process)
	if err != nil {
		return "", err
	}
	switch to {
	case api.CommandWake:
		return p.wake(ctx, f)
	case api.CommandCancel:
		return p.cancel(ctx, f, command.Reason)
	case api.CommandEnd:
		return p.end(ctx, f, command.Reason)
	}
	return p.decide(ctx, f, string(command.Result), command.NotDone)
}

// append appends an event to an instance's stream. It copies the tags of the previous event, so that an erasure by tag
// also finds the new one.
func (p *processes) append(ctx context.Context, f *processForm, e event.Event) error {
	last, err := lastOfStream(ctx, p.Client, f.Stream)
	if err != nil {
		return err
	}
	e.Tags = []string{f.Process}
	if last != nil {
		e.Tags = tagsOfProcess(last)
	}
	_, err = p.Append(ctx, f.Stream, []event.Event{e})
	return err
}

// tagsOfProcess returns the tags of e without the internal markers, leaving those shared by all events of the instance.
func tagsOfProcess(e *event.Event) []string {
	return slices.DeleteFunc(slices.Clone(e.Tags), func(tag string) bool { return tag == process.RowTag || tag == process.ToldTag })
}

func (p *processes) wake(ctx context.Context, f *processForm) (string, error) {
	woken := event.Event{Type: p.name + "." + process.TypeWoken, Data: []byte("null"), Tags: []string{f.Process}}
	done := "runs up to its wait again"
	switch {
	case f.Parked != nil:
		return "", fmt.Errorf("%s requires manual intervention and cannot be woken: %s; see 'cairn workflow retry --help'", words.Printable(f.Process), words.Printable(f.Parked.Reason))
	case f.processState == nil || f.Waiting == nil:
		return "", fmt.Errorf("%s is not waiting: %s", words.Printable(f.Process), f.now().Value)
	case f.Waiting.Until != nil:
		woken.ID, done = f.Waiting.ID, "goes on, as if the time of its wait were up"
	}
	_, err := p.Append(ctx, p.name, []event.Event{woken})
	return done, err
}

func (p *processes) cancel(ctx context.Context, f *processForm, reason string) (string, error) {
	data, err := json.Marshal(map[string]string{"cancel": reason})
	if err != nil {
		return "", err
	}
	woken := event.Event{Type: p.name + "." + process.TypeWoken, Data: data, Tags: []string{f.Process}}
	last, err := lastOfStream(ctx, p.Client, f.Stream)
	if err != nil {
		return "", err
	}
	if last != nil && slices.Contains(last.Tags, f.Process) {
		woken.Tags = tagsOfProcess(last) // an erasure by any of the instance's tags must also erase the reason
	}
	_, err = p.Append(ctx, p.name, []event.Event{woken})
	retry := fmt.Sprintf("cairn workflow retry %s %s", p.name, words.Printable(words.ShellQuote(f.Process)))
	switch {
	case f.Parked != nil:
		return fmt.Sprintf("is cancelled, but nothing is undone yet, because it needs a person: %s\nit fails at its next wait after: %s",
			words.OneLine(cmp.Or(f.Parked.Reason, "-")), retry), err
	case f.Delayed != nil:
		return fmt.Sprintf("is cancelled, and fails at its next wait; it goes on at %s, or after: %s", f.Delayed.Until.UTC().Format(time.RFC3339), retry), err
	case f.processState == nil || f.Waiting == nil:
		return "is cancelled, and fails at its next wait; if it has no other wait, it ends as usual", err
	}
	return "is cancelled: it fails, and its steps are undone. But if its wait is over already, it goes on up to the next one", err
}

func (p *processes) end(ctx context.Context, f *processForm, reason string) (string, error) {
	data := []byte("{}")
	if reason != "" {
		var err error
		if data, err = json.Marshal(map[string]string{"failure": reason}); err != nil {
			return "", err
		}
	}
	if err := p.append(ctx, f, event.Event{Type: p.name + ".Ended", Data: data}); err != nil {
		return "", err
	}
	if f.processState != nil && f.Waiting != nil && f.Waiting.Until != nil {
		if _, err := p.CancelTimer(ctx, f.Waiting.timer()); err != nil && !client.IsNotFound(err) {
			return "", fmt.Errorf("%s has ended, but its timer could not be cancelled, which is harmless: %w", words.Printable(f.Process), err)
		}
	}
	if parked := p.events[f.Process]; len(parked) > 0 {
		if _, err := p.DropParked(ctx, p.name, parked...); err != nil {
			return "", err
		}
	}
	return "has ended", nil
}

// isRepeatable reports whether the step in progress can safely run again with the same idempotency key.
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

// decide records the operator's verdict on a step whose outcome is unknown, if there is one, and resumes the instance.
func (p *processes) decide(ctx context.Context, f *processForm, result string, notDone bool) (string, error) {
	var unsure *stepOf
	if f.processState != nil && f.Parked != nil {
		unsure = f.Doing
	}
	switch decided := result != "" || notDone; {
	case len(p.events[f.Process]) == 0:
		return "", fmt.Errorf("%s has nothing to retry: %s", words.Printable(f.Process), f.now().Value)
	case decided && unsure == nil:
		return "", fmt.Errorf("%s has no step with an unknown outcome; omit --result and --not-done", words.Printable(f.Process))
	case !decided && unsure != nil:
		if repeatable, err := p.isRepeatable(ctx, f); err != nil || !repeatable {
			return "", cmp.Or(err, fmt.Errorf("the outcome of step %s is unknown: find out whether it ran, then pass its --result or --not-done", words.Printable(unsure.Step)))
		}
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
	_, err = p.RetryParked(ctx, p.name, p.events[f.Process]...)
	return "goes on", err
}
