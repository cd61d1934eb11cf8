package events

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm/access"
)

// eventSeq yields events in log order, and ends after an error.
type eventSeq = iter.Seq2[event.Event, error]

// addsSchemas reports whether the export needs the schemas, although its prefix excludes their stream.
func (x *exporter) addsSchemas() bool {
	return x.full && x.filter.StreamPrefix != "" && !event.IsSystem(x.filter.StreamPrefix)
}

// withPrefix returns the events that a full export of a prefix consists of: those that match the filter, the schemas
// and, for a tenant, its workflows. It reads them all at one position, so that no event lacks its schema.
func (x *exporter) withPrefix(ctx context.Context, c *client.Client, o client.ReadOptions, seesSchemas bool) (eventSeq, error) {
	position, log, err := c.Position(ctx)
	if err != nil {
		return nil, err
	}
	o.AtPosition = position
	if o.Log == "" {
		o.Log = log
	}

	sources := []eventSeq{c.AllEvents(ctx, x.filter, o)}
	if seesSchemas {
		sources = append(sources, schemaEvents(ctx, c, o))
	}
	if x.tenant == "" {
		return merged(sources...), nil
	}
	if err := x.printExpiryRules(ctx, c); err != nil {
		return nil, err
	}
	workflows, err := x.workflowEvents(ctx, c, o)
	return merged(append(sources, workflows...)...), err
}

// schemaEvents returns the events of '$types', which does not exist before the first schema.
func schemaEvents(ctx context.Context, c *client.Client, o client.ReadOptions) eventSeq {
	o.After = 0 // a stream is read by version, so the exporter skips the earlier positions
	return func(yield func(event.Event, error) bool) {
		for e, err := range c.AllOfStream(ctx, event.StreamTypes, o) {
			if client.IsNotFound(err) || !yield(e, err) {
				return
			}
		}
	}
}

// workflowEvents returns the events of the tenant's workflows, from their own streams and from the stream that all instances
// of a definition share. The event types name the definitions, including deleted ones.
func (x *exporter) workflowEvents(ctx context.Context, c *client.Client, o client.ReadOptions) (sources []eventSeq, err error) {
	x.definedKeys = map[string][]definedKey{}
	for typ, err := range c.Names(ctx, "type", "", client.ReadOptions{AtPosition: o.AtPosition, Log: o.Log}) {
		if cli.IsForbidden(err) {
			fmt.Fprintln(x.a.Stderr, "cairn: warning: the export omits the tenant's workflows, because they need a token that may read all streams")
			return nil, nil
		}
		if err != nil {
			return nil, err
		}

		source, err := x.workflowSource(ctx, c, typ.Name, o)
		if err != nil {
			return nil, err
		}
		if source != nil {
			sources = append(sources, x.ofTenant(source))
		}
	}

	unprefixed, err := x.unprefixedWorkflows(ctx, c)
	for workflows := range slices.Chunk(unprefixed, workflowsPerQuery) {
		events, err := x.unprefixedEvents(ctx, c, workflows, o)
		if err != nil {
			return nil, err
		}
		sources = append(sources, events...)
	}
	return sources, err
}

// workflowsPerQuery keeps a query within event.MaxQueryTerms, at up to four terms for each workflow.
const workflowsPerQuery = event.MaxQueryTerms / 4

// cannotPlan has the codes with which an older node or cluster refuses to plan a tenant's erasure, and the code for a tenant
// that is too large for one erasure.
var cannotPlan = []string{api.CodeInvalidRequest, api.CodeNotFound, api.CodeMethodNotAllowed, api.CodeTooLarge}

// unprefixedWorkflows returns the workflows that the tenant's events started although their tags lack its prefix. It takes them
// from the plan of an offboarding, so that both commands select the same ones. Only a node can follow deleted start events.
func (x *exporter) unprefixedWorkflows(ctx context.Context, c *client.Client) ([]api.UnprefixedWorkflow, error) {
	plan, err := c.PlanErasure(ctx, client.ErasureRequest{StreamPrefix: x.tenant, EndProcesses: true, Tenant: true})
	problem, isProblem := errors.AsType[*client.Problem](err)
	reason := ""
	switch {
	case cli.IsForbidden(err):
		reason = "finding them needs the admin permission"
	case isProblem && slices.Contains(cannotPlan, problem.Code):
		reason = "the node cannot plan the tenant's erasure: " + cli.ProblemDetail(problem)
	default:
		return plan.Unprefixed, err
	}
	fmt.Fprintln(x.a.Stderr, "cairn: warning: the export omits any workflows whose tags lack the tenant's prefix, because "+words.Printable(reason))
	return nil, nil
}

// unprefixedEvents returns the histories of workflows, and the events that have woken them since their start.
func (x *exporter) unprefixedEvents(
	ctx context.Context, c *client.Client, workflows []api.UnprefixedWorkflow, o client.ReadOptions,
) ([]eventSeq, error) {
	aliases, err := aliasesOf(ctx, c, workflows, client.ReadOptions{AtPosition: o.AtPosition, Log: o.Log})
	if err != nil {
		return nil, err
	}
	var histories event.Query
	for _, w := range workflows {
		histories.Streams = append(histories.Streams, w.Stream)
	}
	sources := []eventSeq{c.AllOfQuery(ctx, histories, o)}
	for recipients := range slices.Chunk(slices.Concat(workflows, aliases), workflowsPerQuery) {
		sources = append(sources, x.unprefixedWakeups(ctx, c, recipients, o))
	}
	return sources, nil
}

// aliasesOf returns the workflows under each tag that they may have had before their definitions got other keys. An alias
// starts at its workflow's first Begun event, as process.Aliases requires.
func aliasesOf(
	ctx context.Context, c *client.Client, workflows []api.UnprefixedWorkflow, at client.ReadOptions,
) (aliases []api.UnprefixedWorkflow, err error) {
	var streams, types []string
	remaining := map[string]api.UnprefixedWorkflow{} // by stream
	for _, w := range workflows {
		remaining[w.Stream] = w
		streams = append(streams, w.Stream)
		if typ := w.Name + "." + process.TypeBegun; !slices.Contains(types, typ) {
			types = append(types, typ)
		}
	}
	for begun, err := range c.AllOfQuery(ctx, event.Query{Streams: streams, Items: []event.QueryItem{{Types: types}}}, at) {
		if err != nil {
			return nil, err
		}
		w, isFirst := remaining[begun.Stream]
		if !isFirst {
			continue
		}
		delete(remaining, begun.Stream)
		for _, tag := range process.Aliases(&begun, w.Process) {
			aliases = append(aliases, api.UnprefixedWorkflow{Name: w.Name, Process: tag, Start: max(w.Start, begun.Position)})
		}
	}
	return aliases, nil
}

// unprefixedWakeups returns the events that have woken workflows since their start.
func (x *exporter) unprefixedWakeups(ctx context.Context, c *client.Client, workflows []api.UnprefixedWorkflow, o client.ReadOptions) eventSeq {
	var wakes event.Query
	for _, w := range workflows {
		wakes.Items = append(wakes.Items, event.QueryItem{Types: []string{w.Name + "." + process.TypeWoken}, Tags: []string{w.Process}})
		if !slices.Contains(wakes.Streams, w.Name) {
			wakes.Streams = append(wakes.Streams, w.Name)
		}
	}
	return only(c.AllOfQuery(ctx, wakes, o), func(e *event.Event) bool {
		return slices.ContainsFunc(workflows, func(w api.UnprefixedWorkflow) bool {
			return e.Stream == w.Name && e.Position > w.Start && x.isWakeupFor(e, w.Process)
		})
	})
}

// isWakeupFor reports whether a wake-up is for the tenant's workflow with this tag. If the wake-up does not record its
// recipient, for example because it is erased, none of its tags may identify another tenant's workflow. If the key of
// its time is unknown, any tag of an erased wake-up could do that.
func (x *exporter) isWakeupFor(e *event.Event, workflow string) bool {
	key, isCertain := keyAt(x.definedKeys[e.Stream], e)
	isForeign := func(tag string) bool {
		mayIdentify := key != "" && strings.HasPrefix(tag, key)
		if e.Erased && !isCertain {
			mayIdentify = tag != process.ToldTag && tag != process.RowTag
		}
		return mayIdentify && !access.IsTenantTag(x.tenant, tag) && !process.SameID(tag, workflow)
	}
	if process.WokenInstance(e) == "" && slices.ContainsFunc(e.Tags, isForeign) {
		return false
	}
	return slices.Contains(e.Tags, workflow) && !process.WakesOther(e, workflow)
}

// workflowSource returns the events of the workflow streams that an event type leads to, or nil if there are none. Any tenant
// can append a type that merely resembles a workflow's.
func (x *exporter) workflowSource(ctx context.Context, c *client.Client, typ string, o client.ReadOptions) (eventSeq, error) {
	if name, ok := strings.CutSuffix(typ, "."+process.TypeBegun); ok && event.CheckName(name) == nil {
		prefix := name + "-" + x.tenant
		if first, err := firstStream(ctx, c, prefix); first == "" {
			return nil, err
		}
		return c.AllEvents(ctx, event.Filter{StreamPrefix: prefix}, o), nil
	}
	if name, ok := strings.CutSuffix(typ, "."+process.TypeWoken); ok && event.CheckName(name) == nil {
		if first, err := firstStream(ctx, c, name); first != name {
			return nil, err
		}
		return x.wakeEvents(ctx, c, name, o)
	}
	return nil, nil
}

// maxWakeTags limits the tags by which wakeEvents queries, because each query holds a page in memory while they are merged.
const maxWakeTags = 4096

// wakeEvents returns the events that have woken the tenant's instances of a workflow. It queries them by the tenant's tags,
// because all tenants share their stream.
func (x *exporter) wakeEvents(ctx context.Context, c *client.Client, name string, o client.ReadOptions) (eventSeq, error) {
	at := client.ReadOptions{AtPosition: o.AtPosition, Log: o.Log}
	// The caller filters the events by tenant anyway.
	ofAllTenants := c.AllOfQuery(ctx, event.Query{Streams: []string{name}, Items: []event.QueryItem{{Types: []string{name + "." + process.TypeWoken}}}}, o)
	keys, err := x.workflowKeys(ctx, c, name, at)
	if cli.IsForbidden(err) { // the token may not read '$groups'
		return ofAllTenants, nil
	}
	if err != nil {
		return nil, err
	}
	var items []event.QueryItem
	for _, key := range keys {
		for tag, err := range c.Names(ctx, "tag", key+x.tenant, at) {
			if err != nil {
				return nil, err
			}
			if len(items) == maxWakeTags {
				return ofAllTenants, nil
			}
			items = append(items, event.QueryItem{Types: []string{name + "." + process.TypeWoken}, Tags: []string{tag.Name}})
		}
	}

	var sources []eventSeq
	for chunk := range slices.Chunk(items, workflowsPerQuery) {
		sources = append(sources, c.AllOfQuery(ctx, event.Query{Streams: []string{name}, Items: chunk}, o))
	}
	return merged(sources...), nil
}

// workflowKeys returns the beginnings of the tags that identify a workflow's instances, such as "order:". They come from
// all definitions that the workflow has had. An import copies no definitions, so the tenant's histories and the first and last
// wake-ups supply further keys.
func (x *exporter) workflowKeys(ctx context.Context, c *client.Client, name string, at client.ReadOptions) ([]string, error) {
	defined, err := definedKeys(ctx, c, name, at)
	if err != nil {
		return nil, err
	}
	x.definedKeys[name] = defined
	var keys []string
	for _, d := range defined {
		if !slices.Contains(keys, d.key) {
			keys = append(keys, d.key)
		}
	}

	starts := event.Query{StreamPrefix: name + "-" + x.tenant, Items: []event.QueryItem{{Types: []string{name + "." + process.TypeBegun}}}}
	wakes := event.Query{Streams: []string{name}, Items: []event.QueryItem{{Types: []string{name + "." + process.TypeWoken}}}}
	first := at
	first.Limit = 1
	last := first
	last.Descending = true

	for _, events := range []eventSeq{c.AllOfQuery(ctx, starts, at), c.AllOfQuery(ctx, wakes, first), c.AllOfQuery(ctx, wakes, last)} {
		for e, err := range events {
			if err != nil {
				return nil, err
			}
			for _, tag := range e.Tags {
				if key := tag[:strings.IndexByte(tag, ':')+1]; !slices.Contains(keys, key) {
					keys = append(keys, key)
				}
			}
		}
	}
	return keys, nil
}

// definedKey is the beginning of the tags by which a consumer group has ordered events since one of its definitions.
type definedKey struct {
	key      string
	position uint64
	time     int64
}

// keyAt returns the key that applied when e was first appended. An imported event keeps its time, which may precede all
// definitions. The result is then the first key, if any, and isCertain is false.
func keyAt(keys []definedKey, e *event.Event) (key string, isCertain bool) {
	for _, d := range slices.Backward(keys) {
		key = d.key
		if d.position < e.Position && d.time <= e.Time {
			return key, true
		}
	}
	return key, false
}

// definedKeys returns the keys of the consumer groups with a name in log order, including those of deleted groups.
func definedKeys(ctx context.Context, c *client.Client, name string, at client.ReadOptions) (keys []definedKey, err error) {
	for e, err := range c.AllOfStream(ctx, event.StreamGroups, at) {
		if client.IsNotFound(err) { // no group was ever defined
			break
		}
		if err != nil {
			return nil, err
		}
		if e.Type != event.TypeGroupDefined {
			continue
		}
		var defined struct {
			Name       string
			Definition struct{ Key string }
		}
		if err := json.Unmarshal(e.Data, &defined); err != nil {
			return nil, fmt.Errorf("decode the group definition at position %d: %w", e.Position, err)
		}
		key, isTag := strings.CutPrefix(defined.Definition.Key, "tag:")
		if defined.Name == name && isTag {
			keys = append(keys, definedKey{key: key + ":", position: e.Position, time: e.Time})
		}
	}
	return keys, nil
}

// firstStream returns the first stream name with a prefix, or "".
func firstStream(ctx context.Context, c *client.Client, prefix string) (string, error) {
	for stream, err := range c.Streams(ctx, prefix, "", client.ReadOptions{Limit: 1}) {
		return stream.Stream, err
	}
	return "", nil
}

// printExpiryRules prints the commands that recreate the tenant's expiry rules. They are not part of the export, because an
// import keeps the events' times, so restored rules could delete streams at once.
func (x *exporter) printExpiryRules(ctx context.Context, c *client.Client) error {
	rules, err := expiryRulesOf(ctx, c, x.tenant)
	if cli.IsForbidden(err) {
		fmt.Fprintln(x.a.Stderr, "cairn: warning: the tenant's expiry rules, if any, are not listed, because that needs the admin permission")
		return nil
	}
	if err != nil || len(rules) == 0 {
		return err
	}
	fmt.Fprintln(x.a.Stderr, "cairn: an import does not restore the tenant's expiry rules; these commands recreate them:")
	for _, rule := range rules {
		fmt.Fprintln(x.a.Stderr, words.Printable("  cairn expire "+words.ShellQuote(rule.Category)+words.Flag("after", rule.After)))
	}
	return nil
}

// ofTenant returns the events that have one of the tenant's tags. A stream's name is not enough, because another tenant can
// imitate a workflow in its own streams. Of a wake-up's tags, only that of its workflow counts.
func (x *exporter) ofTenant(events eventSeq) eventSeq {
	return only(events, func(e *event.Event) bool {
		isWakeup := e.Type == e.Stream+"."+process.TypeWoken
		return slices.ContainsFunc(e.Tags, func(tag string) bool {
			return access.IsTenantTag(x.tenant, tag) && (!isWakeup || x.isWakeupFor(e, tag))
		})
	})
}

// only returns the events that satisfy keep, and any error.
func only(events eventSeq, keep func(*event.Event) bool) eventSeq {
	return func(yield func(event.Event, error) bool) {
		for e, err := range events {
			if (err != nil || keep(&e)) && !yield(e, err) {
				return
			}
		}
	}
}

// merged returns the events of all sources in log order. An event that several sources have appears once.
func merged(sources ...eventSeq) eventSeq {
	type head struct {
		event event.Event // zero before the first call of next
		next  func() (event.Event, error, bool)
	}
	return func(yield func(event.Event, error) bool) {
		heads := make([]head, len(sources))
		for i, source := range sources {
			next, stop := iter.Pull2(source)
			defer stop()
			heads[i].next = next
		}

		for last := uint64(0); ; {
			var first *event.Event
			for i := range heads {
				h := &heads[i]
				if h.next != nil && h.event.Position <= last {
					e, err, ok := h.next()
					if err != nil {
						yield(e, err)
						return
					}
					h.event = e
					if !ok {
						h.next = nil
					}
				}
				if h.next != nil && (first == nil || h.event.Position < first.Position) {
					first = &h.event
				}
			}
			if first == nil || !yield(*first, nil) {
				return
			}
			last = first.Position
		}
	}
}
