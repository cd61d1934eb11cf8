package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
)

func (a *app) newProcess() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "process",
		Short: "Look after processes, which are functions that survive crashes",
		Long: `See what processes did and wait for, and wake, end or retry one. Processes are functions of
programs that use package process of the Go client, or 'process' of the clients for
TypeScript and Python.`,
		Example: `  cairn process list fulfil
  cairn process retry fulfil order:71`,
	}
	group(cmd)
	cmd.AddCommand(a.newProcessList(), a.newProcessWake(), a.newProcessEnd(), a.newProcessRetry(), a.newProcessDefine(), newProcessTest())
	return cmd
}

func (a *app) newProcessDefine() *cobra.Command {
	var d process.Definition
	cmd := &cobra.Command{
		Use:   "define NAME",
		Short: "Define the group of processes and their list, or add types to it",
		Long: `Define the group that wakes processes, and the projection that lists them. If the group is
there, add the types that it lacks. Workers with a token that may do so need no command.`,
		Example: `  cairn process define fulfil --key order --begins OrderPlaced --hears PaymentReceived`,
		Args:    exactArgs(1, "the name of the processes"),
	}
	flags := cmd.Flags()
	flags.StringVar(&d.Key, "key", "", "the beginning of their tags: order for order:71")
	flags.StringVar(&d.Begins, "begins", "", "type of the event that begins a process")
	flags.StringArrayVar(&d.Hears, "hears", nil, "type that a process can wait for; repeatable")
	requireValues(flags, "key", "begins", "hears")
	cmd.RunE = a.request(func(ctx context.Context, c *client.Client, args []string) error {
		d.Name = args[0]
		if err := d.Define(ctx, c); err != nil {
			return err
		}
		return a.printDone(map[string]string{"defined": d.Name}, "%s is defined; 'cairn process list %[1]s' lists its processes\n", printable(d.Name))
	})
	return cmd
}

// processes are those of one definition.
type processes struct {
	*client.Client
	name   string
	key    string                        // what their tags begin with, with the ':'
	parked map[string]client.ParkedEvent // by tag: the first event that waits for a person
	delays map[string]client.DelayedEvent
	events map[string][]uint64 // positions of all of both, by tag
}

// processForm is a process as JSON. The members of its state are described in internal/flow/DESIGN.md.
type processForm struct {
	Process string `json:"process,omitzero"` // its tag; "" = the parked event belongs to none
	Stream  string `json:"stream,omitzero"`
	*processState
	Parked  *client.ParkedEvent  `json:"parked,omitzero"`
	Delayed *client.DelayedEvent `json:"delayed,omitzero"`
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
}

type stepOf struct {
	ID   string `json:"id"`
	Step string `json:"step"`
}

// processesOf reads what a group of processes has to do.
func processesOf(ctx context.Context, c *client.Client, name string) (*processes, error) {
	g, err := c.Group(ctx, name)
	if client.IsNotFound(err) {
		return nil, fmt.Errorf("there are no processes %s: their first worker defines them, or 'cairn process define'", printable(name))
	}
	if err != nil {
		return nil, err
	}
	key, isTag := strings.CutPrefix(g.Key, "tag:")
	if !isTag || !strings.Contains(string(g.Match), `"`+name+`.Woken"`) {
		return nil, fmt.Errorf("group %s hands out no processes", name)
	}
	if _, err := c.Projection(ctx, name); client.IsNotFound(err) {
		return nil, fmt.Errorf("there is no projection %s, which lists these processes: 'cairn process define' defines it", name)
	}
	p := &processes{Client: c, name: name, key: key + ":", parked: map[string]client.ParkedEvent{}, delays: map[string]client.DelayedEvent{}, events: map[string][]uint64{}}
	for d, err := range c.Delayed(ctx, name) {
		if err != nil {
			return nil, err
		}
		p.delays[d.Key] = d // others of its key wait for it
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

// form returns a process with its row; nil = it has none.
func (p *processes) form(tag string, row *client.Row) (*processForm, error) {
	f := &processForm{Process: tag, Stream: p.stream(tag)}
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
		return nil, fmt.Errorf("projection %s is not the list of these processes: delete it, and type 'cairn process define'", p.name)
	}
	return f, nil
}

// find returns a process that has not ended, or whose first event waits for a person.
func (p *processes) find(ctx context.Context, tag string) (*processForm, error) {
	if !strings.HasPrefix(tag, p.key) {
		return nil, fmt.Errorf("processes of %s have tags such as %s71, not %s", p.name, p.key, printable(tag))
	}
	row, err := p.Row(ctx, p.name, p.stream(tag), client.StateOptions{})
	switch {
	case err == nil:
		return p.form(tag, &row)
	case !client.IsNotFound(err):
		return nil, explainProjection(p.name, err)
	case len(p.events[tag]) > 0:
		return p.form(tag, nil)
	}
	if last, err := p.last(ctx, p.stream(tag)); err != nil || last != nil && last.Type != p.name+".Ended" { // its data were erased
		f, _ := p.form(tag, nil)
		return f, err
	}
	return nil, fmt.Errorf("%s has no process that has not ended; 'cairn read %s' shows what it did", printable(tag), shellQuote(p.stream(tag)))
}

// last returns the last event of a stream, or nil.
func (p *processes) last(ctx context.Context, stream string) (*event.Event, error) {
	for e, err := range p.AllOfStream(ctx, stream, client.ReadOptions{Descending: true, Limit: 1}) {
		if err == nil {
			return &e, nil
		}
		if !client.IsNotFound(err) {
			return nil, err
		}
	}
	return nil, nil
}

func (a *app) newProcessList() *cobra.Command {
	onlyParked := false
	cmd := &cobra.Command{
		Use:   "list NAME",
		Short: "List the processes that have not ended, and what they wait for",
		Long: `List the processes that have not ended: since when each is so, its last steps, and what it
waits for. Those that need a person come first, with the reason. 'cairn read' shows all
that one did, also after its end: cairn read fulfil-71 for the process of order:71.`,
		Example: `  cairn process list fulfil
  cairn process list fulfil --parked
  cairn process list fulfil --output json | jq -r 'select(.waiting.until < "2026-02") | .process'`,
		Args: exactArgs(1, "the name of the processes; 'cairn group list' lists groups, and some are of processes"),
	}
	cmd.Flags().BoolVar(&onlyParked, "parked", false, "only processes that need a person")
	a.fullFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, _, err := a.connect(cmd.Context()) // there may be very many
		if err != nil {
			return err
		}
		defer c.Close()
		p, err := processesOf(cmd.Context(), c, args[0])
		if err != nil {
			return err
		}
		t := a.newTable("PROCESS", "SINCE", "STEPS", "LAST STEPS", "NOW")
		return addAll(t, p.all(cmd.Context(), onlyParked), t.addProcess)
	}
	return cmd
}

// all iterates over the processes that have not ended. Those that need a person come first.
func (p *processes) all(ctx context.Context, onlyParked bool) iter.Seq2[*processForm, error] {
	return func(yield func(*processForm, error) bool) {
		for _, tag := range slices.Sorted(maps.Keys(p.parked)) {
			f, err := &processForm{Parked: new(p.parked[tag])}, error(nil)
			if tag != "" { // otherwise the event belongs to no process
				f, err = p.find(ctx, tag)
			}
			if !yield(f, err) {
				return
			}
			delete(p.delays, tag)
		}
		if onlyParked {
			return
		}
		for row, err := range p.Rows(ctx, p.name, client.RowsOptions{}) {
			if err != nil {
				yield(nil, explainProjection(p.name, err))
				return
			}
			tag := p.key + strings.TrimPrefix(row.Key, p.name+"-")
			if _, listed := p.parked[tag]; listed {
				continue
			}
			if !yield(p.form(tag, &row)) {
				return
			}
			delete(p.delays, tag)
		}
		delete(p.delays, "") // the event belongs to no process
		for _, tag := range slices.Sorted(maps.Keys(p.delays)) {
			last, err := p.last(ctx, p.stream(tag))
			if last != nil && last.Type == p.name+".Ended" {
				continue
			}
			f, _ := p.form(tag, nil) // its first step has failed, so it has no row yet
			if !yield(f, err) {
				return
			}
		}
	}
}

// shownSteps is how many of the last steps people see.
const shownSteps = 3

func (t *table) addProcess(f *processForm) {
	since, steps, did := "-", 0, "-"
	if s := f.processState; s != nil {
		since, steps = s.Since.UTC().Format(time.RFC3339), s.Steps
		if len(s.Did) > 0 {
			did = strings.Join(s.Did[max(0, len(s.Did)-shownSteps):], ", ")
		}
	}
	t.add(f, cell{cmp.Or(f.Process, "-"), cyan}, cell{since, dim}, steps, did, f.now())
}

// now says what a process does.
func (f *processForm) now() cell {
	s := f.processState
	switch {
	case f.Parked != nil:
		return cell{"needs a person: " + oneLine(cmp.Or(f.Parked.Reason, "-")), red}
	case f.Delayed != nil:
		return cell{fmt.Sprintf("tried again at %s: %s", f.Delayed.Until.UTC().Format(time.RFC3339), oneLine(cmp.Or(f.Delayed.Reason, "-"))), yellow}
	case s == nil || s.Waiting == nil:
		return cell{"under way", green}
	}
	text := "waits"
	if len(s.Waiting.For) > 0 {
		text += " for " + strings.Join(s.Waiting.For, " or ")
	}
	if s.Waiting.Until != nil {
		text += " until " + s.Waiting.Until.UTC().Format(time.RFC3339)
	}
	return cell{text, plain}
}
