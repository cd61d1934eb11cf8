package projections

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/internal/jsondiff"
)

func NewWhy(a *cli.App) *cobra.Command {
	var s subject
	var at cli.Position
	var raw bool
	cmd := &cobra.Command{
		Use:   "why [STREAM|ROW]",
		Short: "Show which events led to a state or to a decision",
		Long: `Show the events that led to a state, oldest first, each with its changes. The state is
that of a stream (the merged data of its events) or, with --projection, of a row.
Fields are identified by JSON pointers (RFC 6901).

With --event, show the state just before that event's append: its stream, and the rows
that it changed. If the author's client records decisions, also list the row or the
events that it read, newest first, and report those that were removed since. Otherwise
list the earlier events of the stream. JSON output has a summary, then one line per event.`,
		Example: `  cairn why account-42
  cairn why account-42 --projection account
  cairn why --event 812
  cairn why account-42 --output json | jq 'select(.changes[].path == "/owner")'`,
		PreRunE: func(cmd *cobra.Command, args []string) error {
			hasEvent := cmd.Flags().Changed("event")
			switch {
			case !hasEvent && raw:
				return cli.Usagef(cmd, "--raw requires --event")
			case !hasEvent:
				return s.parseArgs(cmd, args)
			case len(args) > 0 || s.projection != "":
				return cli.Usagef(cmd, "--event cannot be combined with a stream or a row")
			case at.Position == 0:
				return cli.Usagef(cmd, "--event must be 1 or more")
			}
			return nil
		},
		RunE: a.Connected(func(ctx context.Context, c *client.Client, _ []string) error {
			if at.Position > 0 {
				return whyEvent(ctx, a, c, at, raw)
			}
			return why(ctx, a, c, &s)
		}),
	}
	subjectFlag(cmd, &s)
	cmd.Flags().Var(&at, "event", "show what the event at this position was decided on")
	cmd.Flags().BoolVar(&raw, "raw", false, "with --event: list events as stored, without upcasting")
	a.FullFlag(cmd)
	return cmd
}

func why(ctx context.Context, a *cli.App, c *client.Client, s *subject) error {
	// Read the current state first, because the history does not show whether the row exists or has stopped.
	state, err := s.read(ctx, c, client.StateOptions{})
	if s.projection != "" && client.IsNotFound(err) {
		state = stateAt{through: math.MaxUint64} // a removed row still has a history
		err = nil
	}
	if err != nil {
		return s.explain(err)
	}

	w := a.NewEventWriter(s.projection == "", "CHANGED")
	steps := s.steps(ctx, c, &state)
	err = cli.AddAll(w.Table, steps, func(s step) { writeStep(w, s) })
	if err != nil || state.failed == nil {
		return s.explain(err)
	}
	fmt.Fprintf(a.Stderr, "cairn: the row stopped at position %d: %s\n", state.failed.Position, words.OneLine(state.failed.Reason))
	return nil
}

// step is an event with the changes that it made to a state.
type step struct {
	client.RowChange
	changes []jsondiff.Change
	erased  bool
	ended   bool // the event removed the row
}

// steps yields the events that produced state, each with its changes. It stops early if ctx is done.
func (s *subject) steps(ctx context.Context, c *client.Client, state *stateAt) iter.Seq2[step, error] {
	all := mergeEvents(ctx, c, s.key)
	if s.projection != "" {
		all = rowSteps(ctx, c, s.projection, s.key)
	}
	return func(yield func(step, error) bool) {
		for st, err := range all {
			if err == nil && st.Position > state.through {
				return // this event is newer than the state that was read
			}
			if err == nil && state.generation != 0 && st.Generation != state.generation {
				err = s.redefinedError()
			}
			if err == nil {
				err = ctx.Err() // check for cancellation per event, because a page can be large
			}
			if !yield(st, err) || err != nil {
				return
			}
		}
	}
}

// rowSteps yields the events of a projection row, each with its changes.
func rowSteps(ctx context.Context, c *client.Client, projection, key string) iter.Seq2[step, error] {
	return func(yield func(step, error) bool) {
		for row, err := range c.RowHistory(ctx, projection, key, client.HistoryOptions{}) {
			st := step{RowChange: row, ended: row.State == nil}
			if row.Before == nil {
				row.Before = []byte(`{}`)
			}
			if err == nil && !st.ended {
				st.changes, err = jsondiff.Of(row.Before, row.State)
			}
			if !yield(st, err) || err != nil {
				return
			}
		}
	}
}

// mergeEvents yields the events of a stream, each with its changes to the merged data of the events
// before it. Data that are not a JSON object change nothing.
func mergeEvents(ctx context.Context, c *client.Client, stream string) iter.Seq2[step, error] {
	return func(yield func(step, error) bool) {
		state := map[string]any{}
		for e, err := range c.AllOfStream(ctx, stream, client.ReadOptions{}) {
			st := step{RowChange: client.RowChange{Position: e.Position, Version: e.Version, Type: e.Type, Stream: e.Stream, Time: e.Time, By: e.By}, erased: e.Erased}
			if err == nil {
				st.changes, err = mergeData(state, &e)
			}
			if !yield(st, err) || err != nil {
				return
			}
		}
	}
}

// mergeData merges an event's data into a state (RFC 7396) and returns the changes. Numbers keep
// their text. The time needed depends on the size of the data, not of the state.
func mergeData(state map[string]any, e *event.Event) ([]jsondiff.Change, error) {
	data := bytes.TrimSpace(e.Data)
	if e.ContentType != "" || len(data) == 0 || data[0] != '{' {
		return nil, nil
	}
	var patch map[string]any
	if err := json.Unmarshal(data, &patch, json.WithUnmarshalers(rawNumbers)); err != nil {
		return nil, fmt.Errorf("event at position %d: %w", e.Position, err)
	}

	before, err := json.Marshal(affected(state, patch), json.Deterministic(true))
	if err != nil {
		return nil, err
	}
	merge(state, patch)
	after, err := json.Marshal(affected(state, patch), json.Deterministic(true))
	if err != nil {
		return nil, err
	}
	return jsondiff.Of(before, after)
}

// affected returns the part of a state that a patch can change.
func affected(state, patch map[string]any) map[string]any {
	part := make(map[string]any, len(patch))
	for name, v := range patch {
		old, exists := state[name]
		if !exists {
			continue
		}
		nestedPatch, isNestedPatch := v.(map[string]any)
		if members, ok := old.(map[string]any); ok && isNestedPatch {
			old = affected(members, nestedPatch)
		}
		part[name] = old
	}
	return part
}

// rawNumbers keeps numbers as text, without loss of precision.
var rawNumbers = json.UnmarshalFromFunc(func(dec *jsontext.Decoder, v *any) error {
	if dec.PeekKind() != '0' {
		return errors.ErrUnsupported
	}
	raw, err := dec.ReadValue()
	*v = raw.Clone()
	return err
})

// merge applies a JSON merge patch: null deletes a field, an object is merged, and any other value replaces the field.
func merge(state, patch map[string]any) {
	for name, v := range patch {
		switch v := v.(type) {
		case nil:
			delete(state, name)
		case map[string]any:
			inner, ok := state[name].(map[string]any)
			if !ok {
				inner = map[string]any{}
			}
			merge(inner, v)
			state[name] = inner
		default:
			state[name] = v
		}
	}
}

// writeStep writes a step as a row of the table or as JSON.
func writeStep(w *cli.EventWriter, s step) {
	if w.JSON {
		w.Add(struct {
			Position uint64            `json:"position"`
			Stream   string            `json:"stream"`
			Version  uint64            `json:"version"`
			Time     string            `json:"time"`
			Type     string            `json:"type"`
			By       string            `json:"by,omitzero"`
			Erased   bool              `json:"erased,omitzero"`
			Ended    bool              `json:"ended,omitzero"`
			Changes  []jsondiff.Change `json:"changes"`
		}{s.Position, s.Stream, s.Version, event.FormatTime(s.Time), s.Type, s.By, s.erased, s.ended, s.changes})
		return
	}
	changed := cli.Styled(jsondiff.Text(s.changes), cli.Plain)
	switch {
	case s.erased:
		changed = cli.Styled("<erased>", cli.Dim)
	case s.ended:
		changed = cli.Styled("the row was deleted", cli.Plain)
	case len(s.changes) == 0:
		changed = cli.Styled("nothing", cli.Dim)
	}
	e := event.Event{Position: s.Position, Version: s.Version, Stream: s.Stream, Time: s.Time, Type: s.Type + cli.ByText(s.By)}
	w.EventRow(&e, changed)
}
