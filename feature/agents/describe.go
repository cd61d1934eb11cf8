package agents

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client"
	"cairn/event"
)

const (
	// maxSample is the number of recent events that describe_log samples for types and tags.
	maxSample = 300
	// maxExample is how many bytes of data an example shows.
	maxExample = 150
	// maxNames is how many names a list shows.
	maxNames = 40
	// maxRare limits the extra example events that describe_log fetches for types missing from the sample.
	maxRare = 20
	// maxSampledPatterns limits the stream patterns of a restricted token that describe_log samples.
	maxSampledPatterns = 8
)

type describeArguments struct {
	About string `json:"about"`
}

// describeLog implements the describe_log tool, which orients an agent in an unfamiliar log. It lists the agent's
// permissions, the projections and groups, the largest categories and types, and examples of events.
func (b *toolset) describeLog(ctx context.Context, a describeArguments) (*answer, error) {
	if a.About != "" {
		return b.about(ctx, a.About)
	}
	me, err := b.c.WhoAmI(ctx)
	if err != nil {
		return nil, err
	}

	out := new(answer)
	out.rights(&me, b.here.Rights.Append)
	examples, err := b.sample(ctx, &me)
	if err != nil {
		return nil, err
	}
	b.projections(ctx, out)
	b.groups(ctx, out)
	b.typesWithSchemas(ctx, out)
	if len(examples) == 0 {
		out.printf("There are no events that you may read yet.")
		return out, nil
	}

	b.largest(ctx, out, "category", "Stream categories (the name before the first -), with the number of their events:")
	types := b.largest(ctx, out, "type", "Types, with the number of their events:")
	examples = append(examples, b.rare(ctx, types, examples)...)
	shown := make(map[string]bool)
	for i := range examples {
		e := &examples[i]
		if !shown[e.Type] && len(shown) < maxNames { // e will be shown as the example of its type
			shown[e.Type] = true
			if err := b.withMeta(ctx, e); err != nil {
				return nil, err
			}
		}
	}
	out.sampled(examples)
	return out, nil
}

// largest lists the categories or types with the most events, omitting system names. Only callers that may read all
// streams can list types.
func (b *toolset) largest(ctx context.Context, out *answer, kind, title string) []client.Name {
	names, err := b.c.Largest(ctx, kind, 2*maxNames)
	if err != nil {
		return nil
	}
	var list strings.Builder
	for _, n := range names {
		if event.IsSystem(n.Name) {
			continue
		}
		if list.Len() > maxListed {
			list.WriteString("…") // stop between entries, because a truncated count would mislead
			break
		}
		fmt.Fprintf(&list, "%s %d, ", word(n.Name), n.Events)
	}
	if list.Len() > 0 {
		out.printf("%s", title)
		out.quote(strings.TrimSuffix(list.String(), ", "))
	}
	return names
}

// rare returns the latest event of each type that is missing from seen. One busy application may have written the
// entire sample.
func (b *toolset) rare(ctx context.Context, types []client.Name, seen []event.Event) []event.Event {
	var all []event.Event
	for _, t := range types {
		if len(all) == maxRare {
			break
		}
		if event.IsSystem(t.Name) || slices.ContainsFunc(seen, func(e event.Event) bool { return e.Type == t.Name }) {
			continue
		}
		w := selectEvents("", []string{t.Name}, nil, "")
		if p, err := b.page(ctx, w.filter, client.ReadOptions{Descending: true, Preview: maxExample, Limit: 1}); err == nil {
			all = append(all, p.Events...)
		}
	}
	return all
}

// rights adds the caller's permissions. appendable holds the stream patterns to which these tools may append.
func (a *answer) rights(me *client.Identity, appendable []string) {
	list := func(names []string) string {
		return cmp.Or(plain(cut(strings.Join(names, " "), maxListed)), "nothing")
	}
	if !me.Required || me.Rights.Admin {
		a.printf("You may read everything.")
	} else {
		a.printf("Your token: %s. You may read: %s", word(me.Name), list(me.Rights.Read))
		if !slices.Contains(me.Rights.Read, "*") && len(me.Rights.Read) > 0 {
			a.printf("Pass one of these as stream to find_events.")
		}
		if len(appendable) > 0 {
			a.printf("The token may append to: %s", list(me.Rights.Append))
			a.printf("It may work for the groups: %s", list(slices.Concat(me.Rights.Work, me.Rights.Define)))
		}
	}
	if len(appendable) > 0 {
		a.printf("Here you may append to: %s", list(appendable))
	} else {
		a.printf("Here you can only read.")
	}
}

// sample returns recent events that the caller may read. For a restricted token it samples the first readable stream
// patterns.
func (b *toolset) sample(ctx context.Context, me *client.Identity) ([]event.Event, error) {
	streams := []string{""}
	if me.Required && !me.Rights.Admin && !slices.Contains(me.Rights.Read, "*") {
		streams = me.Rights.Read
	}
	streams = streams[:min(len(streams), maxSampledPatterns)]

	var all []event.Event
	for _, stream := range streams {
		w := selectEvents(stream, nil, nil, "")
		o := client.ReadOptions{
			Descending: true,
			Preview:    maxExample,
			Limit:      maxSample / len(streams),
		}
		p, err := b.page(ctx, w.filter, o)
		if err != nil && !client.IsNotFound(err) {
			return nil, err
		}
		all = append(all, p.Events...)
	}
	return all, nil
}

// sampled adds one example of each tag kind and event type. events is ordered newest first.
func (a *answer) sampled(events []event.Event) {
	examples := make(map[string]*event.Event) // by type
	tags := make(map[string]string)           // by kind, such as "order" for order:71
	var order []string
	for i := range events {
		e := &events[i]
		if examples[e.Type] == nil {
			examples[e.Type] = e
			order = append(order, e.Type)
		}
		for _, tag := range e.Tags {
			kind, _, _ := strings.Cut(tag, ":")
			tags[kind] = tag
		}
	}

	if len(tags) > 0 {
		a.printf("Tags, one of each kind:")
		names := slices.Sorted(maps.Values(tags))
		for i := range names {
			names[i] = word(names[i])
		}
		a.quote(cut(strings.Join(names, " "), maxListed))
	}

	a.printf("The newest event of each type: position time stream@version type [tags] data")
	for i, name := range order {
		data, left := listable(examples[name], maxExample)
		if left > 0 {
			data += " …"
		}
		if i == maxNames || !a.quote(head(examples[name])+data) {
			a.printf("There are %d more types.", len(order)-i)
			return
		}
	}
}

// projections lists the projections. It ignores errors: a caller that may not list projections may still read some.
func (b *toolset) projections(ctx context.Context, out *answer) {
	all, err := b.c.Projections(ctx)
	if err != nil || len(all) == 0 {
		return
	}
	names := make([]string, len(all))
	for i := range all {
		names[i] = word(all[i].Name)
	}
	out.printf("Projections, for read_state:")
	out.quote(cut(strings.Join(names, " "), maxListed))
}

// typesWithSchemas lists the types that have an active schema, so that an agent also finds those without an event yet. Like
// projections, it ignores errors.
func (b *toolset) typesWithSchemas(ctx context.Context, out *answer) {
	types, err := b.c.Types(ctx)
	if err != nil {
		return
	}
	var names []string
	for _, t := range types {
		if t.Newest > 0 {
			names = append(names, word(t.Type))
		}
	}
	if len(names) > 0 {
		out.printf("Types with a schema, which describe_log shows with about:")
		out.quote(cut(strings.Join(names, " "), maxListed))
	}
}

// groups lists the consumer groups and their backlogs, omitting workflow groups.
func (b *toolset) groups(ctx context.Context, out *answer) {
	var lines []string
	for g, err := range b.c.Groups(ctx) {
		if err != nil || len(lines) == maxNames {
			break
		}
		if wakesProcesses(&g) {
			continue
		}
		lines = append(lines, fmt.Sprintf("%s: %d waiting, %d in flight", word(g.Name), g.Waiting, g.UnderWay))
	}
	if len(lines) > 0 {
		out.printf("Groups, for take_work:")
		out.quote(cut(strings.Join(lines, "; "), maxListed))
	}
}

// about describes the event type, projection and consumer group with the given name, where they exist.
func (b *toolset) about(ctx context.Context, name string) (*answer, error) {
	out := new(answer)
	if types, err := b.c.Types(ctx); err == nil {
		for _, t := range types {
			if t.Type != name && !slices.Contains(t.Names, name) {
				continue
			}
			if err := b.describeSchema(ctx, out, &t, name); err != nil {
				return nil, err
			}
		}
	}

	if p, err := b.c.Projection(ctx, name); err == nil {
		definition, err := p.FullDefinition()
		if err != nil {
			return nil, err
		}
		out.printf("Projection, which is %s:", p.State)
		out.quoteText("", string(definition), 0, maxAnswer/2)
	}
	if g, err := b.c.Group(ctx, name); err == nil {
		out.printf("Group: %d waiting, %d in flight, %d parked. It delivers events that match:", g.Waiting, g.UnderWay, g.Parked)
		out.quoteText("", string(g.Match), 0, maxAnswer/4)
		if wakesProcesses(&g) {
			out.printf("It drives workflows (processes), which run in applications. Its work is not for agents.")
		}
	}

	w := selectEvents("", []string{name}, nil, "")
	w.wanted = event.Filter{} // the node selects the events, and may present them under another name of the type
	if n, err := b.newest(ctx, &w, logPosition{}); err == nil && len(n.lines) > 0 {
		out.printf("The newest events of the type:")
		out.newest(&n)
	}
	if out.b.Len() == 0 {
		out.printf("There is no type, projection or group %s that you may see.", word(name))
	}
	return out, nil
}

// describeSchema adds the schema of t, which the agent has asked for by the given name. These tools pin no version, so it is
// the version of clients without a pin. A later one may have other units.
func (b *toolset) describeSchema(ctx context.Context, out *answer, t *client.TypeSchemas, name string) error {
	version := cmp.Or(t.Unnamed, t.Newest)
	if version == 0 { // the type's first schema is not active yet
		return nil
	}
	schema, err := b.c.Schema(ctx, t.Type, version)
	if err != nil {
		return err
	}

	subject := "the type"
	if t.Type != name {
		subject = word(t.Type) + ", another name of the type"
	}
	if t.ReadAs == "" || t.ReadAs == t.Type {
		out.printf("Schema %d of %s. You read and append its events in this version:", version, subject)
	} else {
		out.printf("Schema %d of %s. You read its events under the name %s:", version, subject, word(t.ReadAs))
	}
	out.quoteText("", string(schema), 0, maxAnswer/2)
	return nil
}
