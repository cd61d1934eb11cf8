package projections

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/internal/day"
)

// asOfFlags are the flags for reading a state as of an earlier time.
type asOfFlags struct {
	time     string
	version  uint64
	position cli.Position
}

func (f *asOfFlags) register(cmd *cobra.Command, withVersion bool) {
	flags := cmd.Flags()
	flags.StringVar(&f.time, "at", "", "as of the end of this day, such as 2026-01-31, or of a time: 2026-01-31T09:30:00Z")
	if withVersion {
		flags.Uint64Var(&f.version, "at-version", 0, "as of this version of the stream")
	}
	flags.Var(&f.position, "at-position", "as of this position of the log")
	cli.RequireValues(flags, "at")
}

func (f *asOfFlags) options(cmd *cobra.Command) (client.StateOptions, error) {
	o := client.StateOptions{AtVersion: f.version, AtPosition: f.position.Position, Log: f.position.Log}
	if n := cli.CountChanged(cmd, "at", "at-version", "at-position"); n > 1 {
		return o, cli.Usagef(cmd, "specify one time, version or position, not %d", n)
	}
	for _, name := range []string{"at-version", "at-position"} {
		if cmd.Flags().Changed(name) && f.version+f.position.Position == 0 {
			return o, cli.Usagef(cmd, "--%s must be 1 or more", name)
		}
	}
	if f.time != "" {
		var err error
		if o.AtTime, err = cli.ParseAsOfTime(cmd, "at", f.time, day.End); err != nil {
			return o, err
		}
	}
	return o, nil
}

// subject identifies the projection row or stream whose state a command reads.
type subject struct {
	projection string // if empty, key is a stream name instead of a row key
	key        string
}

func subjectFlag(cmd *cobra.Command, s *subject) {
	cmd.Flags().StringVarP(&s.projection, "projection", "p", "", "read a row of this projection instead of a stream")
}

// parseArgs reads the arguments of a command about one subject.
func (s *subject) parseArgs(cmd *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" {
		return cli.Usagef(cmd, "%s takes one stream, or one row with --projection, not %d", cmd.Name(), len(args))
	}
	s.key = args[0]
	if s.projection == "" {
		if err := event.CheckStreamName(s.key); err != nil {
			return cli.Usagef(cmd, "%v", err)
		}
	}
	return nil
}

// noProjection ends the detail of the problem for a missing projection, which has the same code as that for a missing row.
const noProjection = "no such projection"

// explain adds advice to an error from reading s.
func (s *subject) explain(err error) error {
	var p *client.Problem
	switch {
	case s.projection == "":
		return cli.ExplainStream(err)
	case !errors.As(err, &p):
		return err
	case client.IsNotFound(err) && !strings.HasSuffix(p.Detail, noProjection):
		return fmt.Errorf("%s; 'cairn projection rows %s' lists the rows", cli.ProblemDetail(p), s.projection)
	}
	return cli.ExplainProjection(s.projection, err)
}

// stateAt is the state of a stream or row at one point in time.
type stateAt struct {
	state    jsontext.Value // nil if no state existed at that point
	events   uint64
	position uint64 // position of the last event applied
	through  uint64 // the state reflects all events up to this position, except erased ones
	failed   *client.RowFailure
	form     any // value to print as JSON output
	final    bool
	// generation identifies the projection build that the row came from. It is zero for a stream.
	generation uint64
}

func (s *subject) read(ctx context.Context, c *client.Client, o client.StateOptions) (stateAt, error) {
	if s.projection == "" {
		st, err := c.StreamState(ctx, s.key, o)
		if err != nil {
			return stateAt{}, err
		}
		return stateAt{
			state:    st.State,
			events:   st.Events,
			position: st.Position,
			through:  st.AsOf,
			form:     streamForm{StreamState: st},
			final:    st.Final,
		}, nil
	}
	row, err := c.Row(ctx, s.projection, s.key, o)
	if err != nil {
		return stateAt{}, err
	}
	form := formOf(&row)
	form.Replayed, form.Final = &row.Replayed, &row.Final
	return stateAt{
		state:      row.State,
		events:     row.Events,
		position:   row.Position,
		through:    row.Position,
		failed:     row.Failed,
		form:       form,
		final:      row.Final,
		generation: row.Generation,
	}, nil
}

// redefinedError returns the error used when a projection's definition changes between two reads.
func (s *subject) redefinedError() error {
	return fmt.Errorf("the definition of projection %s changed while its states were read: run the command again", s.projection)
}

// streamForm is the state of a stream as JSON.
type streamForm struct {
	client.StreamState
	Origins *client.Origins `json:"origins,omitzero"` // shadows the embedded field to omit it, because the CLI never requests origins
}

func NewState(a *cli.App) *cobra.Command {
	var s subject
	var at asOfFlags
	cmd := &cobra.Command{
		Use:   "state STREAM|ROW",
		Short: "Show the state of a stream or row, now or at an earlier time",
		Long: `Show the state of a stream: the data of its events, merged in order with JSON Merge Patch
(RFC 7396). Data that is not an object is ignored. With --projection, show a projection row.

You can request the state as of an earlier time, version or position. The state at a given
time is not final while new events could still receive that timestamp.`,
		Example: `  cairn state account-42
  cairn state account-42 --at 2025-12-31
  cairn state account-42 --projection account --at-version 3`,
		PreRunE: s.parseArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o, err := at.options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return state(ctx, a, c, &s, o)
			})
		},
	}
	subjectFlag(cmd, &s)
	a.SchemaFlag(cmd)
	at.register(cmd, true)
	return cmd
}

func state(ctx context.Context, a *cli.App, c *client.Client, s *subject, o client.StateOptions) error {
	st, err := s.read(ctx, c, o)
	if err != nil {
		return s.explain(err)
	}
	if !a.Text() {
		return a.PrintJSON(st.form)
	}
	indented := st.state.Clone()
	if err := indented.Indent(jsontext.WithIndent("  ")); err != nil {
		return fmt.Errorf("state: %w", err)
	}
	after := fmt.Sprintf("%s after %s, the last at position %d", words.Printable(s.key), words.Counted(st.events, "event"), st.position)
	if !st.final {
		after += "; not final, events of that time may follow"
	}
	if st.failed != nil {
		after += fmt.Sprintf("; stopped at position %d: %s", st.failed.Position, words.Printable(st.failed.Reason))
	}
	_, err = fmt.Fprintf(a.Stdout, "%s\n%s\n", after, words.PrintableLines(string(indented)))
	return err
}
