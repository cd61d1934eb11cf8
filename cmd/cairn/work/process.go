package work

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/api"
	"cairn/client/process"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/definitions"
	"cairn/cmd/cairn/words"
	"cairn/event"
	rules "cairn/feature/process"
)

func NewProcess(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "workflow",
		Aliases: []string{"process"},
		Short:   "Manage durable workflows",
		Long: `List durable workflows, and start, wake, cancel, terminate, retry or rerun them. A workflow is an
application function that resumes after a crash, like a saga or process manager. Write one
with package process of the Go client, or 'process' in the TypeScript and Python clients.`,
		Example: `  cairn workflow list fulfil
  cairn workflow retry fulfil order:71`,
	}
	return cli.AsParent(cmd, newProcessList(a), newProcessStart(a), newProcessWake(a), newProcessCancel(a), newProcessEnd(a), newProcessRetry(a), newProcessRerun(a), newProcessDefine(a), newProcessTest())
}

func newProcessDefine(a *cli.App) *cobra.Command {
	var d process.Definition
	cmd := &cobra.Command{
		Use:   "define NAME",
		Short: "Define a workflow's consumer group and projection, or add event types",
		Long: `Define the consumer group that drives a workflow's instances and the projection that lists
them. If the group exists, add any missing event types. Workers do this automatically if
their token permits it.`,
		Example: `  cairn workflow define fulfil --key order --begins OrderPlaced --hears PaymentReceived`,
		Args:    cli.ExactArgs(1, "the name of a workflow definition"),
	}
	flags := cmd.Flags()
	flags.StringVar(&d.Key, "key", "", "tag prefix that identifies an instance: order for order:71")
	flags.StringVar(&d.Begins, "begins", "", "event type that starts a workflow")
	flags.StringArrayVar(&d.Hears, "hears", nil, "event type that a workflow can wait for; repeatable")
	cli.RequireValues(flags, "key", "begins", "hears")
	cmd.RunE = a.Request(func(ctx context.Context, c *client.Client, args []string) error {
		d.Name = args[0]
		a.PrintWarnings(d.Name, definitions.ProcessKeyWarnings(d.Key))
		if err := d.Define(ctx, c); err != nil {
			return err
		}
		return a.PrintDone(map[string]string{"defined": d.Name}, "%s is defined; 'cairn workflow list %[1]s' lists its workflows\n", words.Printable(d.Name))
	})
	return cmd
}

// processes gives access to the instances of one workflow definition.
type processes struct {
	*client.Client
	group  *client.Group
	name   string
	key    string                        // prefix of the instance tags, including the ':'
	parked map[string]client.ParkedEvent // first parked event of each instance, by tag
	delays map[string]client.DelayedEvent
	events map[string][]uint64 // positions of all parked and delayed events, by tag

	cancelled map[string]*api.ProcessCancellation // cancellations by tag; loaded only for listings
	arrivals  map[arrival]uint64                  // position of the latest such event; loaded only for the listing of one definition
}

// processForm is the JSON output for a workflow instance. feature/process/DESIGN.md describes the state fields.
type processForm struct {
	Name    string `json:"name"`             // name of the workflow definition
	Process string `json:"process,omitzero"` // instance tag; empty for a parked event without an instance
	Stream  string `json:"stream,omitzero"`
	*processState
	Parked  *client.ParkedEvent  `json:"parked,omitzero"`
	Delayed *client.DelayedEvent `json:"delayed,omitzero"`

	// The remaining fields are set only in listings.
	Cancelled *api.ProcessCancellation `json:"cancelled,omitzero"`
	NoGroup   bool                     `json:"no_group,omitzero"`   // the consumer group was deleted or no longer drives workflows
	Overdue   bool                     `json:"overdue,omitzero"`    // the deadline of the current wait has passed
	LostTimer bool                     `json:"lost_timer,omitzero"` // the timer of the current wait was erased
	Received  string                   `json:"received,omitzero"`   // type of an awaited event that no worker has handled yet
}

type processState struct {
	Begun   time.Time `json:"begun"`
	Since   time.Time `json:"since"`
	Steps   int       `json:"steps"`
	Did     []string  `json:"did"`
	Failure string    `json:"failure,omitzero"`
	Waiting *waitOf   `json:"waiting,omitzero"`
	Doing   *stepOf   `json:"doing,omitzero"`
}

type waitOf struct {
	ID    string     `json:"id"`
	For   []string   `json:"for"`
	Until *time.Time `json:"until,omitzero"`

	Row *api.ProcessRow `json:"row,omitzero"`
}

// timer returns the ID of the timer that enforces the wait's deadline.
func (w *waitOf) timer() string { return w.ID + "/0" }

type stepOf struct {
	ID   string `json:"id"`
	Step string `json:"step"`
}

// processesOf checks that the named workflow definition exists and loads its parked and delayed events.
func processesOf(ctx context.Context, c *client.Client, name string) (*processes, error) {
	g, err := c.Group(ctx, name)
	if client.IsNotFound(err) {
		return nil, fmt.Errorf("there are no workflows %s: start a worker or run 'cairn workflow define' to define them", words.Printable(name))
	}
	if err != nil {
		return nil, err
	}
	if !isOfProcesses(&g) {
		return nil, fmt.Errorf("group %s is not a workflow group", name)
	}
	if _, err := c.Projection(ctx, name); client.IsNotFound(err) {
		return nil, errNoList(name)
	}
	return readProcesses(ctx, c, &g)
}

func errNoList(name string) error {
	return fmt.Errorf("there is no projection %s, which lists these workflows: 'cairn workflow define' defines it", name)
}

// isOfProcesses reports whether a consumer group drives workflows.
func isOfProcesses(g *client.Group) bool {
	var match struct {
		Types []string `json:"types"`
	}
	return json.Unmarshal(g.Match, &match) == nil && rules.GroupOf(g.Name, g.Key, match.Types) != nil
}

// readProcesses loads the parked and delayed events of a workflow's consumer group.
func readProcesses(ctx context.Context, c *client.Client, g *client.Group) (*processes, error) {
	name := g.Name
	p := &processes{
		Client: c,
		group:  g,
		name:   name,
		key:    strings.TrimPrefix(g.Key, "tag:") + ":",
		parked: map[string]client.ParkedEvent{},
		delays: map[string]client.DelayedEvent{},
		events: map[string][]uint64{},
	}
	for d, err := range c.Delayed(ctx, name) {
		if err != nil {
			return nil, err
		}
		p.delays[d.Key] = d // one entry per key is enough, because a delayed event blocks later ones
		p.events[d.Key] = append(p.events[d.Key], d.Position)
	}
	for e, err := range c.Parked(ctx, name) {
		if err != nil {
			return nil, err
		}
		if _, known := p.parked[e.Key]; !known {
			p.parked[e.Key] = e
		}
		p.events[e.Key] = append(p.events[e.Key], e.Position)
	}
	return p, nil
}

func (p *processes) stream(tag string) string { return p.name + "-" + strings.TrimPrefix(tag, p.key) }

// form builds the output for an instance from its projection row, which is nil if it has none.
func (p *processes) form(tag string, row *client.Row) (*processForm, error) {
	f := &processForm{Name: p.name, Process: tag, Stream: p.stream(tag), Cancelled: p.cancelled[tag]}
	if e, parked := p.parked[tag]; parked {
		f.Parked = &e
	}
	if e, delayed := p.delays[tag]; delayed {
		f.Delayed = &e
	}
	if row == nil {
		return f, nil
	}
	f.processState = &processState{}
	if err := json.Unmarshal(row.State, f.processState); err != nil || f.Since.IsZero() && row.Failed == nil {
		return nil, fmt.Errorf("projection %s is not the list of these workflows: delete it, and run 'cairn workflow define'", p.name)
	}
	return f, nil
}

// find returns the instance with the given tag if it has not ended or its first event is parked.
func (p *processes) find(ctx context.Context, tag string) (*processForm, error) {
	if !strings.HasPrefix(tag, p.key) {
		return nil, fmt.Errorf("workflows of %s have tags such as %s71, not %s", p.name, p.key, words.Printable(tag))
	}
	row, err := p.Row(ctx, p.name, p.stream(tag), client.StateOptions{})
	switch {
	case err == nil:
		return p.form(tag, &row)
	case !client.IsNotFound(err):
		return nil, cli.ExplainProjection(p.name, err)
	case len(p.events[tag]) > 0 || p.cancelled[tag] != nil:
		return p.form(tag, nil)
	}
	last, err := lastOfStream(ctx, p.Client, p.stream(tag))
	if err != nil || last != nil && last.Type != p.name+".Ended" { // an unfinished instance has no row if its data was erased
		f, _ := p.form(tag, nil)
		return f, err
	}
	return nil, fmt.Errorf("%s has no active workflow; 'cairn read %s' shows its history", words.Printable(tag), words.ShellQuote(p.stream(tag)))
}

// lastOfStream returns the last event of a stream, or nil.
func lastOfStream(ctx context.Context, c *client.Client, stream string) (*event.Event, error) {
	for e, err := range c.AllOfStream(ctx, stream, client.ReadOptions{Descending: true, Limit: 1}) {
		if err == nil {
			return &e, nil
		}
		if !client.IsNotFound(err) {
			return nil, err
		}
	}
	return nil, nil
}
