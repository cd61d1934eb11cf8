package work

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/internal/day"
)

func NewGroup(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "group",
		Short: "Manage consumer groups, which deliver events to workers",
		Long: `Manage consumer groups. A group delivers each matching event to one worker, in order per
key, and redelivers it until it is acknowledged or parked (dead-lettered). A worker is an
application that uses client.Work, or the command 'cairn work' or 'cairn group push'.`,
		Example: `  cairn group put mailer --type OrderPlaced
  cairn work mailer -- ./send.sh
  cairn group show mailer`,
	}
	return cli.AsParent(cmd, newGroupPut(a), newGroupList(a), newGroupShow(a), newGroupPause(a), newGroupResume(a), newGroupSeek(a), newGroupDelete(a),
		newGroupParked(a), newGroupRetry(a), newGroupDrop(a), newGroupPush(a))
}

var oneGroup = cli.ExactArgs(1, "the name of one group; 'cairn group list' lists them")

// onGroup returns a RunE function that calls f with the consumer group named by the first argument.
func onGroup(a *cli.App, f func(context.Context, *client.Client, string) error) func(*cobra.Command, []string) error {
	return a.Request(func(ctx context.Context, c *client.Client, args []string) error {
		return explainGroup(args[0], f(ctx, c, args[0]))
	})
}

// explainGroup replaces a not-found error with advice on listing and defining consumer groups.
func explainGroup(name string, err error) error {
	if client.IsNotFound(err) {
		return fmt.Errorf("there is no group %q; 'cairn group list' lists them, and 'cairn group put' defines one", name)
	}
	return err
}

func newGroupList(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List consumer groups and their backlogs",
		Long: `List all consumer groups with their counts of in-flight, waiting and parked events, and the
time of the oldest unacknowledged event. RETRYING counts the waiting events whose next attempt is
delayed; 'cairn group show' has their errors. A group is without a worker if none has taken its
deliverable events for a minute.`,
		Example: `  cairn group list
  cairn group list --output json | jq -r 'select(.parked > 0) | .name'`,
		Args: cli.NoArgs,
		RunE: a.Connected(func(ctx context.Context, c *client.Client, _ []string) error { return groupList(ctx, a, c) }),
	}
}

func groupList(ctx context.Context, a *cli.App, c *client.Client) error {
	t := a.NewTable("GROUP", "STATE", "UNDER WAY", "WAITING", "RETRYING", "PARKED", "OLDEST")
	var warned []client.Group
	err := cli.AddAll(t, c.Groups(ctx), func(g client.Group) {
		if len(g.Warnings) > 0 {
			warned = append(warned, g)
		}
		state := cli.Styled(stateOfGroup(&g), cli.Green)
		if g.Held || g.Paused {
			state.Style = cli.Yellow
		} else if g.Unattended {
			state.Style = cli.Red
		}
		retrying := cli.Styled(atMost(g.Delayed), cli.Plain)
		if g.Delayed > 0 {
			retrying.Style = cli.Yellow
		}
		parked := cli.Styled(atMost(g.Parked), cli.Plain)
		if g.Parked > 0 {
			parked.Style = cli.Red
		}
		t.Add(&g, cli.Styled(g.Name, cli.Cyan), state, atMost(g.UnderWay), atMost(g.Waiting), retrying, parked, cli.Styled(words.Time(g.Oldest), cli.Dim))
	})
	for i := range warned {
		a.PrintWarnings(warned[i].Name, warned[i].Warnings)
	}
	return err
}

func stateOfGroup(g *client.Group) string {
	switch {
	case g.Held:
		return "held since a restore"
	case g.Paused:
		return "paused"
	case g.Unattended:
		return "without a worker"
	}
	return "active"
}

// countedTo is the limit at which a node stops counting a consumer group's events.
const countedTo = 10_000

func atMost(n int) cli.Amount {
	if n >= countedTo {
		return cli.Amount(words.Thousands(countedTo) + "+")
	}
	return cli.Amount(words.Thousands(n))
}

func newGroupShow(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a consumer group's definition and state",
		Long: `Show a consumer group's definition, position and number of unacknowledged events. Events
that are waiting for a retry are listed with their retry time.`,
		Example: `  cairn group show mailer
  cairn group show mailer --output json | jq .waiting`,
		Args: oneGroup,
		RunE: onGroup(a, func(ctx context.Context, c *client.Client, name string) error {
			g, err := c.Group(ctx, name)
			if err != nil {
				return err
			}
			defer a.PrintWarnings(g.Name, g.Warnings)
			return a.Print(&g, "%s%s", groupText(&g), delaysText(&g))
		}),
	}
}

// shownDelays is the maximum number of delayed events listed in text output.
const shownDelays = 10

// delaysText lists the events whose redelivery is delayed.
func delaysText(g *client.Group) string {
	if g.Delayed == 0 {
		return ""
	}
	s := fmt.Sprintf("%s for a retry, after a failure or at a worker's request; 'cairn group retry %s --all' retries now:\n", words.Plural(g.Delayed, "event waits", "events wait"), words.Printable(g.Name))
	for i := range g.Delays {
		if i == shownDelays {
			return s + fmt.Sprintf("  and %s\n", words.Plural(g.Delayed-i, "another one", "others"))
		}
		d := &g.Delays[i]
		s += fmt.Sprintf("  %s position %d (%s) until %s", words.Printable(d.Type), d.Position, words.Printable(d.Stream), d.Until.UTC().Format(time.RFC3339))
		if d.Reason != "" {
			s += ": " + words.OneLine(d.Reason)
		}
		s += "\n"
	}
	return s
}

// groupText returns a human-readable description of a consumer group.
func groupText(g *client.Group) string {
	s := fmt.Sprintf("%s is %s: ", words.Printable(g.Name), stateOfGroup(g))
	if g.Held {
		s = fmt.Sprintf("%s delivers nothing until 'cairn resume', because the cluster was restored or recovered; ", words.Printable(g.Name))
	}
	s += fmt.Sprintf("%s in flight, %s waiting, %s parked", atMost(g.UnderWay), atMost(g.Waiting), atMost(g.Parked))
	if !g.Oldest.IsZero() {
		s += ", the oldest from " + words.Time(g.Oldest)
	}
	s += fmt.Sprintf("\nevents after position %d that match %s; delivered up to %d\n", g.After, words.Printable(string(g.Match)), g.Cursor)
	return s + optionsText(&g.GroupDefinition)
}

func newGroupPause(a *cli.App) *cobra.Command {
	return newGroupSwitch(a, &cobra.Command{
		Use:     "pause NAME",
		Short:   "Pause a consumer group",
		Long:    "Stop a consumer group from delivering events. Workers can still acknowledge, retry or park\nevents that are in flight.",
		Example: `  cairn group pause mailer`,
	}, (*client.Client).PauseGroup, "paused", "is paused until 'cairn group resume'")
}

func newGroupResume(a *cli.App) *cobra.Command {
	return newGroupSwitch(a, &cobra.Command{
		Use:     "resume NAME",
		Short:   "Resume a paused consumer group",
		Long:    "Resume a paused consumer group. After a restore, use 'cairn resume' to resume all groups.",
		Example: `  cairn group resume mailer`,
	}, (*client.Client).ResumeGroup, "resumed", "delivers events again")
}

// newGroupSwitch sets Args and RunE on a command that pauses or resumes a consumer group.
func newGroupSwitch(a *cli.App, cmd *cobra.Command, do func(*client.Client, context.Context, string) error, done, text string) *cobra.Command {
	cmd.Args = oneGroup
	cmd.RunE = onGroup(a, func(ctx context.Context, c *client.Client, name string) error {
		if err := do(c, ctx, name); err != nil {
			return err
		}
		return a.PrintDone(map[string]string{done: name}, "%s %s\n", words.Printable(name), text)
	})
	return cmd
}

func newGroupDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a consumer group",
		Long: `Delete a consumer group. Its workers stop. The events and the record of their processing
remain in the log. The output includes a command that recreates the group at the first
unacknowledged event. All later events are then redelivered, even acknowledged ones.`,
		Example: `  cairn group delete mailer`,
		Args:    oneGroup,
		RunE: onGroup(a, func(ctx context.Context, c *client.Client, name string) error {
			g, err := c.Group(ctx, name)
			if err != nil {
				return err
			}
			if err := c.DeleteGroup(ctx, name); err != nil {
				return err
			}
			back := undoDeleteGroup(&g)
			return a.PrintDone(map[string]string{"deleted": name, "undo": back}, "deleted group %s; to undo this, run:\n  %s\n", words.Printable(name), back)
		}),
	}
}

type seekFlags struct {
	after     cli.Position
	time      string
	fromStart bool
}

func newGroupSeek(a *cli.App) *cobra.Command {
	var f seekFlags
	cmd := &cobra.Command{
		Use:   "seek NAME",
		Short: "Move a consumer group to another position or time",
		Long: `Restart a consumer group's deliveries from a position or time. Acknowledged events after
that point are redelivered, and the list of parked events is cleared. The command waits
until the group has no events in flight.

Running workflows continue: the nodes wake those whose events the group skipped. A skipped
event that would have started a workflow does not start one.`,
		Example: `  cairn group seek mailer --after 812
  cairn group seek mailer --from-time 2026-01-31T09:30:00Z
  cairn group seek mailer --from-start`,
		Args: oneGroup,
		RunE: func(cmd *cobra.Command, args []string) error { return groupSeek(a, cmd, args, &f) },
	}
	flags := cmd.Flags()
	flags.Var(&f.after, "after", "start after this position: 812, or 812@LOG with the id of its log")
	flags.StringVar(&f.time, "from-time", "", "start with the events since this day, such as 2026-01-31, or time: 2026-01-31T09:30:00Z")
	flags.BoolVar(&f.fromStart, "from-start", false, "start with the first event")
	cli.RequireValues(flags, "after", "from-time")
	return cmd
}

func groupSeek(a *cli.App, cmd *cobra.Command, args []string, f *seekFlags) error {
	if cli.CountChanged(cmd, "after", "from-time", "from-start") != 1 {
		return cli.Usagef(cmd, "specify exactly one of --after, --from-time and --from-start")
	}
	var from time.Time
	if f.time != "" {
		var err error
		if from, err = cli.ParseTime(cmd, "from-time", f.time, day.Begin); err != nil {
			return err
		}
	}
	c, _, err := a.Connect(cmd.Context()) // no overall deadline, because workers may need longer than --timeout
	if err != nil {
		return err
	}
	defer c.Close()
	name, where := args[0], "after position "+strconv.FormatUint(f.after.Position, 10)
	if f.time != "" {
		where = "from " + from.UTC().Format(time.RFC3339) + " on"
		err = c.SeekGroupTime(cmd.Context(), name, from)
	} else {
		err = c.SeekGroup(cmd.Context(), name, client.Checkpoint{Log: f.after.Log, Position: f.after.Position})
	}
	if err != nil {
		return explainGroup(name, err)
	}
	return a.PrintDone(map[string]string{"moved": name}, "%s delivers the events %s\n", words.Printable(name), where)
}
