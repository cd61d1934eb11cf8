package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm/access"
	"cairn/fsm/group"
)

// effects counts the deliveries that imported events cause. It is not safe for concurrent use.
type effects struct {
	consumers []*consumer
	isBlind   bool // the token may not list all groups, so there may be more
	hasLive   bool // an event was not marked as history
}

// consumer is a consumer group, which may drive workflows.
type consumer struct {
	Group  string `json:"group"`
	Events int    `json:"events"`
	Starts int    `json:"starts,omitzero"` // events of the workflow's start type; included in Events

	definition group.Definition // it matches all names of renamed types
	workflow   *process.Group   // nil for an ordinary group
	startTypes []string
	isPaused   bool
}

// listEffects returns the cluster's consumer groups, with no events counted.
func listEffects(ctx context.Context, c *client.Client) (*effects, error) {
	x := &effects{}
	for g, err := range c.Groups(ctx) {
		switch {
		case cli.IsForbidden(err):
			return &effects{isBlind: true}, nil
		case client.IsNotFound(err): // the node predates consumer groups
			return x, nil
		case err != nil:
			return nil, fmt.Errorf("list the consumer groups: %w", err)
		}
		one, err := newConsumer(&g)
		if err != nil {
			return nil, err
		}
		x.consumers = append(x.consumers, one)
	}

	identity, err := c.WhoAmI(ctx) // a team's token lists only its own groups
	if err != nil {
		return nil, err
	}
	caller := access.Caller{Rights: identity.Rights}
	x.isBlind = identity.Required && !caller.MayReadAll() && !caller.MayWork("*")
	if len(x.consumers) == 0 {
		return x, nil
	}

	types, err := c.Types(ctx)
	if err != nil && !cli.IsForbidden(err) {
		return nil, err
	}
	for _, one := range x.consumers {
		match := &one.definition.Match
		match.Types = withAllNames(match.Types, types)
		one.startTypes = withAllNames(one.startTypes, types)
	}
	return x, nil
}

func newConsumer(g *client.Group) (*consumer, error) {
	c := &consumer{Group: g.Name, startTypes: []string{g.Begins}, isPaused: g.Paused || g.Held}
	c.definition.History = g.History != nil && *g.History
	if err := json.Unmarshal(g.Match, &c.definition.Match); err != nil {
		return nil, fmt.Errorf("definition of group %s: %w", g.Name, err)
	}
	c.workflow = process.GroupOf(g.Name, g.Key, c.definition.Match.Types)
	return c, nil
}

// withAllNames returns names and the other names of those that were renamed, in sorted order.
func withAllNames(names []string, types []client.TypeSchemas) []string {
	all := slices.Clone(names)
	for _, t := range types {
		if slices.Contains(names, t.Type) {
			all = append(all, t.Names...)
		}
	}
	slices.Sort(all)
	return all
}

func (c *consumer) runsWorkflows() bool { return c.workflow != nil && !c.isPaused }

// add counts an event that is, or would be, appended.
func (x *effects) add(e *event.Event) {
	x.hasLive = x.hasLive || !e.History
	for _, c := range x.consumers {
		if !c.definition.Delivers(e) {
			continue
		}
		c.Events++
		if c.workflow != nil && slices.Contains(c.startTypes, e.Type) && len(c.workflow.Tags(e)) == 1 {
			c.Starts++
		}
	}
}

// affected returns the groups that receive events.
func (x *effects) affected() []*consumer {
	return slices.DeleteFunc(slices.Clone(x.consumers), func(c *consumer) bool { return c.Events == 0 })
}

// print names each group that receives events, and says how to avoid that.
func (x *effects) print(f *Options) {
	verb := "receives"
	if f.DryRun {
		verb = "would receive"
	}
	var avoidable []string
	for _, c := range x.affected() {
		kind := "consumer group"
		if c.workflow != nil {
			kind = "workflow"
		}
		text := fmt.Sprintf("%s %s %s %s", kind, c.Group, verb, words.Counted(c.Events, "event"))
		if c.isPaused {
			text += " when it is resumed"
		}
		if c.Starts > 0 {
			text += ", which can start " + words.Counted(c.Starts, "workflow")
		}
		f.printf("%s", text)
		if !c.definition.History {
			avoidable = append(avoidable, c.Group)
		}
	}

	names := strings.Join(avoidable, ", ")
	switch {
	case names != "" && f.DryRun:
		f.printf("warning: the workers of %s would act on these events as if they had just happened. If they record the past, add --history", names)
	case names != "":
		f.printf("warning: the workers of %s act on these events, because they were imported without --history. 'cairn group pause' stops a group", names)
	}
	if x.isBlind && x.hasLive && f.DryRun {
		f.printf("this token cannot list all consumer groups, workflows and guards, so the dry run may miss some. If the events record the past, add --history")
	}
}
