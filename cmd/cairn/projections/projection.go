package projections

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"fmt"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/fsm/projection/expr"
)

func NewProjection(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "projection",
		Short: "Define projections (read models) and read their rows",
		Long: `Define projections (read models) and read their rows.

A projection computes rows, each a JSON object, from events. One event can update several
rows, such as one per order line. A rule can remove a row, so that a list of open orders
contains only open ones. A projection can also have guards: invariants that are enforced at
append time by rejecting events that would violate them. See docs/projections.md.

Expressions support CEL's operators, has() and cel.bind(), and these functions:

  any value  type dyn string int double bool size
  numbers    math.abs math.round math.floor math.ceil math.trunc math.sign math.greatest
             math.least
  strings    contains startsWith endsWith matches indexOf lastIndexOf charAt substring
             replace split trim lowerAscii upperAscii reverse format
  lists      all exists exists_one map filter transformList transformMap sum sort sortBy
             distinct slice reverse join first last
  times      timestamp duration getFullYear getMonth getDate getDayOfMonth getDayOfWeek
             getDayOfYear getHours getMinutes getSeconds getMilliseconds
  optionals  hasValue value orValue or optMap optFlatMap optional.of optional.none
  listings   nocase (only in the --where of rows)

math.round rounds half away from zero. matches takes a literal RE2 pattern. format is
used as '%s owes %.2f'.format([state.name, state.balance]). first, last, state.?name and
list[?0] are optionals. getMonth and getDayOf… count from 0. A time zone is an offset, as in
event.time.getHours('+02:00'). In YAML, quote strings that look like numbers: '007'.`,
		Example: `  cairn projection apply -f account.yaml
  cairn projection status account
  cairn projection rows account --prefix account-4`,
	}
	return cli.AsParent(cmd, newProjectionApply(a), newProjectionTry(a), newProjectionTest(a), newProjectionList(a), newProjectionStatus(a), newProjectionDelete(a), newProjectionRows(a))
}

func newProjectionList(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List projections and their progress",
		Long:  "List all projections with their progress on the node that responds.",
		Example: `  cairn projection list
  cairn projection list --output json | jq -r .name`,
		Args: cli.NoArgs,
		RunE: a.Handler(projectionList),
	}
}

func projectionList(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	list, err := c.Projections(ctx)
	if err != nil {
		return err
	}
	t := a.NewTable("PROJECTION", "STATE", "GUARDS", "SINCE", "POSITION", "HEAD", "FAILED", "GENERATION", "NEXT")
	for i := range list {
		p := &list[i]
		next := ""
		if p.Next != nil {
			next = stateText(p.Next)
		} else if p.Withdrawn != nil {
			next = fmt.Sprintf("withdrawn, blocked by the event at position %d", p.Withdrawn.BlockedBy)
		}
		t.Add(p, cli.Styled(p.Name, cli.Cyan), cli.Styled(stateText(p)+livePauseText(p), stateStyle(p)), words.YesNo(p.Guarding), cli.OrDash(p.Since), p.Position, cli.Styled(p.Head, cli.Dim),
			failedCell(p.Rows.Failed), cli.Styled(p.Generation, cli.Dim), cli.Styled(next, cli.Yellow))
	}
	err = t.End()
	for i := range list {
		warnOfProjection(a, &list[i])
	}
	return err
}

// warnOfProjection prints the warnings of a projection's current and next generation (build).
func warnOfProjection(a *cli.App, p *client.Projection) {
	a.PrintWarnings(p.Name, p.Warnings)
	if p.Next != nil {
		a.PrintWarnings(p.Name+", next generation", p.Next.Warnings)
	}
}

// stateText describes the state and build progress of a projection generation.
func stateText(p *client.Projection) string {
	switch {
	case p.State == client.StateLive:
		return p.State
	case p.Blocked != nil:
		return fmt.Sprintf("blocked by the event at position %d", p.Blocked.Position)
	case slowestNode(p).Paused:
		return fmt.Sprintf("%s %d %%, %s", p.State, percent(slowestNode(p).Progress), pausedText(slowestNode(p).Node))
	}
	return fmt.Sprintf("%s %d %%", p.State, percent(p.Progress))
}

// livePauseText returns the suffix for a live generation that the responding node has paused, or "".
func livePauseText(p *client.Projection) string {
	if p.State != client.StateLive || !p.Paused {
		return ""
	}
	return ", " + pausedText("")
}

func stateStyle(p *client.Projection) string {
	if p.State == client.StateLive {
		return cli.Green
	}
	return cli.Yellow
}

func failedCell(n uint64) cli.Cell {
	if n > 0 {
		return cli.Styled(n, cli.Red)
	}
	return cli.Styled(n, cli.Plain)
}

func newProjectionStatus(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "status NAME",
		Short: "Show a projection's progress, stopped rows and definition",
		Long: `Show a projection as seen by the node that responds: the position at which it went live or
began guarding appends, the last position applied, the rows that stopped and why, its
definition, and any new generation (build) that will replace it. During a build, it also
shows the share done, the rate and the time left on the slowest voter.`,
		Example: `  cairn projection status account
  cairn projection status account --output json | jq .definition`,
		Args: oneProjection,
		RunE: a.Request(func(ctx context.Context, c *client.Client, args []string) error {
			p, err := c.ProjectionProgress(ctx, args[0])
			if err != nil {
				return cli.ExplainProjection(args[0], err)
			}
			defer warnOfProjection(a, &p)
			if !a.Text() {
				return a.PrintJSON(&p)
			}
			return showProjection(a, &p)
		}),
	}
}

var oneProjection = cli.ExactArgs(1, "the name of one projection; 'cairn projection list' lists them")

func showProjection(a *cli.App, p *client.Projection) error {
	fmt.Fprintf(a.Stdout, "%s, %s\n", words.Printable(p.Name), generationText(p))
	if p.Next != nil {
		fmt.Fprintf(a.Stdout, "to be replaced by %s\n", generationText(p.Next))
	}
	if build := runningBuild(p); build != nil {
		fmt.Fprintln(a.Stdout, buildLine(build))
	}
	showBlocked(a, p)
	if p.Engine == inDoubles && p.Next == nil {
		fmt.Fprintln(a.Stdout, "it calculates with floating-point numbers; apply the same definition again to switch to decimals")
	}
	definition, err := p.FullDefinition()
	if err != nil {
		return err
	}
	if err := definition.Indent(jsontext.WithIndent("  ")); err != nil {
		return fmt.Errorf("definition: %w", err)
	}
	if _, err := fmt.Fprintf(a.Stdout, "\n%s\n", words.PrintableLines(string(definition))); err != nil || p.Rows.Failed == 0 {
		return err
	}
	fmt.Fprintf(a.Stdout, "\n%s:\n", failedText(p.Rows))
	t := cli.NewTable(a.Stdout, "ROW", "POSITION", "REASON")
	t.Limit = 0
	hasUnkeyed := false
	for _, f := range p.Failures {
		hasUnkeyed = hasUnkeyed || f.Key == ""
		t.Row(cli.Styled(f.Key, cli.Cyan), f.Position, cli.Styled(expr.Way(f.Reason), cli.Red))
	}
	if err := t.Flush(); err != nil || !hasUnkeyed || !p.Guarding || p.Engine == inDoubles {
		return err
	}
	_, err = fmt.Fprintln(a.Stdout, "\nfor some events the row is unknown, and they could belong to any: all appends that need a guard of this projection are rejected")
	return err
}

// failedText describes how many rows have stopped and how many events have no computable row key.
func failedText(n client.RowCounts) string {
	stopped := words.Counted(n.Failed-n.Unkeyed, "row") + " stopped, each at an event that could not be applied"
	lost := words.Plural(n.Unkeyed, "event has", "events have") + " no known row"
	switch n.Unkeyed {
	case 0:
		return stopped
	case n.Failed:
		return lost
	}
	return stopped + ", and " + lost
}

// showBlocked prints why the latest generation of a projection cannot go live, if it is blocked, or was withdrawn or abandoned.
func showBlocked(a *cli.App, p *client.Projection) {
	p = cmp.Or(p.Next, p)
	if d := p.Abandoned; d != nil {
		fmt.Fprintf(a.Stdout, "the definition at position %d was abandoned: %s\n", d.Generation, words.Printable(d.Reason))
	}
	if b := p.Blocked; b != nil {
		fmt.Fprintf(a.Stdout, "generation %d does not go live: the event at position %d may belong to any row, so its guards would reject every append:\n  %s\n"+
			"change the definition so that the event has a key, or null if it belongs to no row\n", p.Generation, b.Position, words.Printable(b.Reason))
	}
	if w := p.Withdrawn; w != nil {
		fmt.Fprintf(a.Stdout, "the definition at position %d of $projections is not active: the event at position %d may belong to any row, so its guards would reject every append.\n"+
			"it was withdrawn to unblock an erasure or a schema change. Change it so that the event has a key, or null, and apply it; or reapply the current definition to keep that one\n", w.Generation, w.BlockedBy)
	}
}

// generationText describes a generation and its progress.
func generationText(p *client.Projection) string {
	s := fmt.Sprintf("generation %d: %s", p.Generation, stateText(p))
	if p.Since > 0 {
		s += fmt.Sprintf(" since position %d", p.Since)
	}
	if p.Guarding && p.State == client.StateLive {
		s += ", guarding appends since then"
	} else if p.Guarding {
		s += ", not guarding appends yet"
	}
	if p.State != client.StateLive && p.Blocked == nil {
		return s // during a build, the position trails the share done
	}
	return s + fmt.Sprintf("; applied up to %d of %d", p.Position, p.Head) + livePauseText(p)
}

func newProjectionDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a projection, with its rows and guards",
		Long: `Delete a projection with its rows. Its guards no longer apply. You can define it again
at any time, but its new rows don't include deleted events.`,
		Example: `  cairn projection delete account`,
		Args:    oneProjection,
		RunE: a.Request(func(ctx context.Context, c *client.Client, args []string) error {
			undo := ""
			if p, err := c.Projection(ctx, args[0]); err == nil { // skip the undo hint if the token may delete the projection but not read it
				definition, err := p.FullDefinition()
				if err != nil {
					return err
				}
				undo = undoDeleteProjection(definition)
			}
			if err := c.DeleteProjection(ctx, args[0]); err != nil {
				return cli.ExplainProjection(args[0], err)
			}
			return a.PrintDone(map[string]string{"deleted": args[0]}, "deleted %s with its rows; its guards no longer apply\n%s", words.Printable(args[0]), undo)
		}),
	}
}

// undoDeleteProjection returns instructions for recreating a deleted projection. The definition is a single line, so it
// cannot end the here-document early.
func undoDeleteProjection(definition jsontext.Value) string {
	return fmt.Sprintf("to recreate it, without deleted events:\n\n  cairn projection apply -f - <<'END'\n%s\nEND\n", words.Printable(string(definition)))
}
