package projections

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/internal/day"
	"cairn/internal/jsondiff"
)

func NewDiff(a *cli.App) *cobra.Command {
	var s subject
	var from, to string
	cmd := &cobra.Command{
		Use:   "diff STREAM|ROW",
		Short: "Compare a state at two points in time",
		Long: `Show which fields of a state differ between two points in time, with their old and new
values. The state is that of a stream (the merged data of its events) or, with
--projection, of a row. Fields are identified by JSON pointers (RFC 6901).

--from and --to take a date, a time, a stream version such as v3, or a log position such
as p812. A date means the start of the day for --from and the end of the day for --to.
By default, --from is before the first event and --to is now.`,
		Example: `  cairn diff account-42 --from 2026-01-01
  cairn diff account-42 --from v3 --to v7
  cairn diff account-42 --projection account --from p812 --output json`,
		PreRunE: s.parseArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			earlier, err := parseAsOf(cmd, "from", from, day.Begin)
			if err != nil {
				return err
			}
			later, err := parseAsOf(cmd, "to", to, day.End)
			if err != nil {
				return err
			}

			return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				d, err := compare(ctx, c, &s, earlier, later, from == "")
				if err != nil {
					return s.explain(err)
				}
				return printDiff(a, &s, d)
			})
		},
	}
	subjectFlag(cmd, &s)
	cmd.Flags().StringVar(&from, "from", "", "earlier time, version or position (default: before the first event)")
	cmd.Flags().StringVar(&to, "to", "", "later time, version or position (default: now)")
	a.FullFlag(cmd)
	return cmd
}

// parseAsOf parses a time, a version prefixed with 'v', or a position prefixed with 'p'. An empty string means now.
func parseAsOf(cmd *cobra.Command, flag, s string, edge day.Edge) (client.StateOptions, error) {
	var o client.StateOptions
	if s == "" {
		return o, nil
	}
	if at, err := cli.ParsePosition(s[1:]); err == nil && at.Position > 0 {
		o.Log = at.Log
		switch s[0] {
		case 'v':
			o.AtVersion = at.Position
			return o, nil
		case 'p':
			o.AtPosition = at.Position
			return o, nil
		}
	}
	var err error
	if o.AtTime, err = cli.ParseAsOfTime(cmd, flag, s, edge); err != nil {
		return o, cli.Usagef(cmd, "--%s: %q is not a date such as 2026-01-31, time such as 2026-01-31T09:30:00Z, version such as v3 or position such as p812", flag, s)
	}
	return o, nil
}

// difference holds two states and the changes between them.
type difference struct {
	from, to stateAt
	changes  []jsondiff.Change
}

// compare reads the state of s at two points in time and returns the changes. If fromNothing is set, the earlier state
// is empty.
func compare(ctx context.Context, c *client.Client, s *subject, from, to client.StateOptions, fromNothing bool) (difference, error) {
	var d difference
	var err error
	if d.to, err = s.readAt(ctx, c, to); err != nil {
		return d, err
	}
	if !fromNothing {
		d.from, err = s.readAt(ctx, c, from)
		didNotExistYet := from.AtVersion == 0 && client.IsNotFound(err)
		if err != nil && !didNotExistYet {
			return d, err
		}

		// Rows of different generations were computed by different definitions of the projection.
		before, after := d.from.generation, d.to.generation
		if before != 0 && after != 0 && before != after {
			return d, s.redefinedError()
		}
	}

	d.changes, err = jsondiff.Of(d.from.state, d.to.state)
	if d.from.state == nil && err == nil {
		// List each field as added, instead of reporting the whole state as one change.
		d.changes, err = jsondiff.Of([]byte(`{}`), d.to.state)
	}
	return d, err
}

// readAt reads the state of s as of o. If all events up to the requested version are erased, it returns an empty state
// and no error.
func (s *subject) readAt(ctx context.Context, c *client.Client, o client.StateOptions) (stateAt, error) {
	st, err := s.read(ctx, c, o)
	if o.AtVersion == 0 || !client.IsNotFound(err) {
		return st, err
	}
	if version, headErr := c.Head(ctx, s.key); headErr != nil || version < o.AtVersion {
		return st, err
	}
	// Read again, because the version may have been appended after the first read.
	st, err = s.read(ctx, c, o)
	if client.IsNotFound(err) {
		return stateAt{}, nil
	}
	return st, err
}

func printDiff(a *cli.App, s *subject, d difference) error {
	if !a.Text() {
		return a.PrintJSON(struct {
			Key     string            `json:"key"`
			From    sideForm          `json:"from"`
			To      sideForm          `json:"to"`
			Changes []jsondiff.Change `json:"changes"`
		}{s.key, sideForm{d.from.events, d.from.position}, sideForm{d.to.events, d.to.position}, d.changes})
	}
	if len(d.changes) == 0 {
		return a.PrintText("nothing changed in %s: %s, then %s", s.key, words.Counted(d.from.events, "event"), words.Counted(d.to.events, "event"))
	}

	const maxOldWidth = 48
	t := a.NewTable("MEMBER", "OLD", "NEW")
	for _, c := range d.changes {
		old := string(c.Old)
		if !a.Full {
			old = words.Truncate(old, maxOldWidth) // the table itself truncates only the last column
		}
		t.Row(cli.Styled(cmp.Or(c.Path, "(all)"), cli.Cyan), cli.Styled(old, cli.Red), cli.Styled(string(c.New), cli.Green))
	}
	return t.Flush()
}

// sideForm is one of the compared states as JSON.
type sideForm struct {
	Events   uint64 `json:"events"`
	Position uint64 `json:"position"`
}
