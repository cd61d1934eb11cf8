package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/internal/day"
)

func (a *app) newGroup() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "group",
		Short: "Define groups, which hand events out to workers, and look after them",
		Long: `Manage groups. A group hands each event that it selects to one worker, in order, until a
worker is done with it. Workers are programs that use client.Work, 'cairn work' and
'cairn group push'.`,
		Example: `  cairn group put mailer --type OrderPlaced
  cairn work mailer -- ./send.sh
  cairn group show mailer`,
	}
	group(cmd)
	cmd.AddCommand(a.newGroupPut(), a.newGroupList(), a.newGroupShow(), a.newGroupPause(), a.newGroupResume(), a.newGroupSeek(), a.newGroupDelete(),
		a.newGroupParked(), a.newGroupRetry(), a.newGroupDrop(), a.newGroupPush())
	return cmd
}

var oneGroup = exactArgs(1, "the name of one group; 'cairn group list' lists them")

// onGroup returns what a command does that calls f with the group that its argument names.
func (a *app) onGroup(f func(context.Context, *client.Client, string) error) func(*cobra.Command, []string) error {
	return a.request(func(ctx context.Context, c *client.Client, args []string) error {
		return explainGroup(args[0], f(ctx, c, args[0]))
	})
}

// explainGroup explains an error about a group.
func explainGroup(name string, err error) error {
	if client.IsNotFound(err) {
		return fmt.Errorf("there is no group %q; 'cairn group list' lists them, and 'cairn group put' defines one", name)
	}
	return err
}

func (a *app) newGroupList() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List all groups and how many events wait",
		Long: `List all groups with the numbers of events that workers have, that wait to be handed out,
and that are parked, and the time of the oldest event that is not done.`,
		Example: `  cairn group list
  cairn group list --output json | jq -r 'select(.parked > 0) | .name'`,
		Args: noArgs,
		RunE: a.request(a.groupList),
	}
}

func (a *app) groupList(ctx context.Context, c *client.Client, _ []string) error {
	t := a.newTable("GROUP", "STATE", "UNDER WAY", "WAITING", "PARKED", "OLDEST")
	var warned []client.Group
	err := addAll(t, c.Groups(ctx), func(g client.Group) {
		if len(g.Warnings) > 0 {
			warned = append(warned, g)
		}
		state := cell{stateOfGroup(&g), green}
		if g.Held || g.Paused {
			state.style = yellow
		}
		parked := cell{atMost(g.Parked), plain}
		if g.Parked > 0 {
			parked.style = red
		}
		t.add(&g, cell{g.Name, cyan}, state, atMost(g.UnderWay), atMost(g.Waiting), parked, cell{oldestOf(&g), dim})
	})
	for i := range warned {
		a.warnOf(warned[i].Name, warned[i].Warnings)
	}
	return err
}

func stateOfGroup(g *client.Group) string {
	switch {
	case g.Held:
		return "held since a restore"
	case g.Paused:
		return "paused"
	}
	return "active"
}

// countedTo is how far a node counts the events of a group.
const countedTo = 10_000

func atMost(n int) amount {
	if n >= countedTo {
		return amount(thousands(countedTo) + "+")
	}
	return amount(thousands(n))
}

func oldestOf(g *client.Group) string {
	if g.Oldest.IsZero() {
		return "-"
	}
	return g.Oldest.UTC().Format(time.RFC3339)
}

func (a *app) newGroupShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show the definition and the state of a group",
		Long: `Show how a group is defined, how far it is, and how many of its events are not done. Events
that a worker gave back are listed with the time until which they wait.`,
		Example: `  cairn group show mailer
  cairn group show mailer --output json | jq .waiting`,
		Args: oneGroup,
		RunE: a.onGroup(func(ctx context.Context, c *client.Client, name string) error {
			g, err := c.Group(ctx, name)
			if err != nil {
				return err
			}
			defer a.warnOf(g.Name, g.Warnings)
			return a.print(&g, "%s%s", groupText(&g), delaysText(&g))
		}),
	}
}

// shownDelays is how many delayed events people see.
const shownDelays = 10

// delaysText lists for people the events that wait until a time.
func delaysText(g *client.Group) string {
	if g.Delayed == 0 {
		return ""
	}
	s := fmt.Sprintf("%s until a time, after a failure or because a worker said so; 'cairn group retry %s --all' ends the pause:\n", plural(g.Delayed, "event waits", "events wait"), printable(g.Name))
	for i := range g.Delays {
		if i == shownDelays {
			return s + fmt.Sprintf("  and %s\n", plural(g.Delayed-i, "another one", "others"))
		}
		d := &g.Delays[i]
		s += fmt.Sprintf("  %s position %d (%s) until %s", printable(d.Type), d.Position, printable(d.Stream), d.Until.UTC().Format(time.RFC3339))
		if d.Reason != "" {
			s += ": " + oneLine(d.Reason)
		}
		s += "\n"
	}
	return s
}

// groupText describes a group for people.
func groupText(g *client.Group) string {
	s := fmt.Sprintf("%s is %s: ", printable(g.Name), stateOfGroup(g))
	if g.Held {
		s = fmt.Sprintf("%s hands nothing out, because the cluster was restored or recovered: 'cairn resume' ends that; ", printable(g.Name))
	}
	s += fmt.Sprintf("%s under way, %s waiting, %s parked", atMost(g.UnderWay), atMost(g.Waiting), atMost(g.Parked))
	if !g.Oldest.IsZero() {
		s += ", the oldest from " + oldestOf(g)
	}
	s += fmt.Sprintf("\nevents after position %d that match %s; handed out up to %d\n", g.After, printable(string(g.Match)), g.Cursor)
	return s + optionsText(&g.GroupDefinition)
}

func (a *app) newGroupPause() *cobra.Command {
	return a.newGroupSwitch(&cobra.Command{
		Use:     "pause NAME",
		Short:   "Stop a group from handing out events",
		Long:    "Stop a group from handing out events. Workers can still settle those that they have.",
		Example: `  cairn group pause mailer`,
	}, (*client.Client).PauseGroup, "paused", "is paused; 'cairn group resume' ends that")
}

func (a *app) newGroupResume() *cobra.Command {
	return a.newGroupSwitch(&cobra.Command{
		Use:     "resume NAME",
		Short:   "End the pause of a group",
		Long:    "End the pause of a group. After a restore, 'cairn resume' lets all groups go on.",
		Example: `  cairn group resume mailer`,
	}, (*client.Client).ResumeGroup, "resumed", "hands out events again")
}

// newGroupSwitch completes a command that pauses or resumes a group.
func (a *app) newGroupSwitch(cmd *cobra.Command, do func(*client.Client, context.Context, string) error, done, text string) *cobra.Command {
	cmd.Args = oneGroup
	cmd.RunE = a.onGroup(func(ctx context.Context, c *client.Client, name string) error {
		if err := do(c, ctx, name); err != nil {
			return err
		}
		return a.printDone(map[string]string{done: name}, "%s %s\n", printable(name), text)
	})
	return cmd
}

func (a *app) newGroupDelete() *cobra.Command {
	return &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a group",
		Long: `Delete a group. Its workers end. The events stay, and so does the record of what workers
did with them. The command prints how to define the group again, so that it goes on with
the first event that was not done. Later ones come again, also those that were done.`,
		Example: `  cairn group delete mailer`,
		Args:    oneGroup,
		RunE: a.onGroup(func(ctx context.Context, c *client.Client, name string) error {
			g, err := c.Group(ctx, name)
			if err != nil {
				return err
			}
			if err := c.DeleteGroup(ctx, name); err != nil {
				return err
			}
			back := undoDeleteGroup(&g)
			return a.printDone(map[string]string{"deleted": name, "undo": back}, "deleted group %s; to take that back, type:\n  %s\n", printable(name), back)
		}),
	}
}

// seekFlags are the flags of `cairn group seek`.
type seekFlags struct {
	after     logPosition
	time      string
	fromStart bool
}

func (a *app) newGroupSeek() *cobra.Command {
	var f seekFlags
	cmd := &cobra.Command{
		Use:   "seek NAME",
		Short: "Have a group begin anew at another position or time",
		Long: `Have a group hand out events anew, from a position or time on. Events from there on that
were done come again, and parked events are forgotten. The command waits until no worker
has events of the group.

Processes that have begun go on: nodes wake those whose events the group has passed. An
event that was to begin a process and is passed begins none.`,
		Example: `  cairn group seek mailer --after 812
  cairn group seek mailer --from-time 2026-01-31T09:30:00Z
  cairn group seek mailer --from-start`,
		Args: oneGroup,
		RunE: func(cmd *cobra.Command, args []string) error { return a.groupSeek(cmd, args, &f) },
	}
	flags := cmd.Flags()
	flags.Var(&f.after, "after", "start after this position: 812, or 812@LOG with the id of its log")
	flags.StringVar(&f.time, "from-time", "", "start with the events since this day, such as 2026-01-31, or time: 2026-01-31T09:30:00Z")
	flags.BoolVar(&f.fromStart, "from-start", false, "start with the first event")
	requireValues(flags, "after", "from-time")
	return cmd
}

func (a *app) groupSeek(cmd *cobra.Command, args []string, f *seekFlags) error {
	if countChanged(cmd, "after", "from-time", "from-start") != 1 {
		return usagef(cmd, "give one of --after, --from-time and --from-start")
	}
	var from time.Time
	if f.time != "" {
		at, err := parseMoment(cmd, "from-time", f.time, day.Begin)
		if err != nil {
			return err
		}
		from = at
	}
	c, _, err := a.connect(cmd.Context()) // workers may need longer than --timeout
	if err != nil {
		return err
	}
	defer c.Close()
	name, where := args[0], "after position "+strconv.FormatUint(f.after.position, 10)
	if f.time != "" {
		where = "from " + from.UTC().Format(time.RFC3339) + " on"
		err = c.SeekGroupTime(cmd.Context(), name, from)
	} else {
		err = c.SeekGroup(cmd.Context(), name, client.Checkpoint{Log: f.after.log, Position: f.after.position})
	}
	if err != nil {
		return explainGroup(name, err)
	}
	return a.printDone(map[string]string{"moved": name}, "%s hands out the events %s\n", printable(name), where)
}
