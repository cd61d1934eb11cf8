package projections

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// explanation is the first line of the JSON output of 'cairn why --event'. The events follow it.
type explanation struct {
	client.DecisionSummary
	States []stateBefore `json:"states"`
}

// stateBefore is the state of a stream or row just before an append.
type stateBefore struct {
	Projection  string         `json:"projection,omitzero"` // empty for a stream
	Key         string         `json:"key"`
	State       jsontext.Value `json:"state,omitzero"`
	Unavailable string         `json:"unavailable,omitzero"` // why there is no State
}

// whyEvent shows the state before an event's append, and what its author read.
func whyEvent(ctx context.Context, a *cli.App, c *client.Client, at cli.Position, raw bool) error {
	options := client.DecisionOptions{Log: at.Log, Raw: raw, Limit: 1000}
	page, err := c.EventDecision(ctx, at.Position, options)
	if err != nil {
		return err
	}

	summary := explanation{DecisionSummary: page.Summary}
	summary.States, err = statesBefore(ctx, c, at.Position, &page.Summary)
	if err != nil {
		return err
	}
	err = a.Print(summary, "%s", summary.text(at.Position))
	if err != nil || len(page.Events) == 0 {
		return err
	}

	w := a.NewEventWriter(false, "DATA")
	return cli.AddAll(w.Table, decidedOn(ctx, c, at.Position, options, page), w.Write)
}

// decidedOn yields the events of page and of the pages after it.
func decidedOn(ctx context.Context, c *client.Client, position uint64, o client.DecisionOptions, page client.DecisionPage) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		for {
			for _, e := range page.Events {
				if !yield(e, nil) {
					return
				}
			}
			if page.Next == 0 {
				return
			}
			o.Before = page.Next
			var err error
			page, err = c.EventDecision(ctx, position, o)
			if err != nil {
				yield(event.Event{}, err)
				return
			}
		}
	}
}

// statesBefore returns the states of an event's stream and of the rows that it changed.
func statesBefore(ctx context.Context, c *client.Client, position uint64, decision *client.DecisionSummary) ([]stateBefore, error) {
	if event.IsSystem(decision.Stream) {
		return nil, nil
	}
	effects, err := c.EventChanges(ctx, position)
	if err != nil {
		return nil, err
	}

	subjects := []subject{{key: decision.Stream}}
	for _, change := range effects.Changes {
		if change.Key != "" {
			subjects = append(subjects, subject{projection: change.Projection, key: change.Key})
		}
	}

	var states []stateBefore
	for _, s := range subjects {
		read, err := s.read(ctx, c, client.StateOptions{AtPosition: decision.AsOf})
		state := stateBefore{Projection: s.projection, Key: s.key, State: read.state}
		problem, isProblem := errors.AsType[*client.Problem](err)
		switch {
		case client.IsNotFound(err):
			state.Unavailable = "none"
		case isProblem && problem.Status < http.StatusInternalServerError: // such as a stream that is too long to merge
			state.Unavailable = problem.Detail
		case err != nil:
			return nil, err
		}
		states = append(states, state)
	}
	return states, nil
}

func (e *explanation) text(position uint64) string {
	var b strings.Builder
	line := func(format string, args ...any) { b.WriteString(words.Printable(fmt.Sprintf(format, args...)) + "\n") }
	line("State before the append of event %d (--at-position %d):", position, e.AsOf)
	for _, s := range e.States {
		name := "stream " + s.Key
		if s.Projection != "" {
			name = "row " + s.Key + " of " + s.Projection
		}
		line("  %s: %s%s", name, []byte(s.State), s.Unavailable)
	}

	for _, correction := range e.CompensatedBy {
		line("Compensated by event %d.", correction)
	}
	line("")
	if e.DecidedOn != nil {
		line("Decided on %s", e.DecidedOn)
	}
	for _, note := range e.Notes {
		line("%s", note)
	}
	switch {
	case e.Row != nil && e.Row.Exists:
		line("The row was %s", e.Row.State)
	case e.Row != nil:
		line("There was no row, so the state was %s", e.Row.State)
	case e.DecidedOn == nil:
		line("Earlier events of its stream are listed, if there are any.")
	case e.CountCapped:
		line("The selection had at least %s.", words.Counted(e.Count, "event"))
	case len(e.Missing) == 0 && !e.Redefined:
		line("The selection had %s.", words.Counted(e.Count, "event"))
	}
	return b.String()
}
