package removal

import (
	"context"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm"
)

// addWholeStreams adds the remaining events in the selected events' streams. It skips streams that also concern another
// data subject, because erasure is irreversible. Left.Mixed reports those streams.
func (p *planning) addWholeStreams(ctx context.Context, v *fsm.View, planner *Planner) error {
	alreadyWhole := p.target.whole
	for _, stream := range alreadyWhole {
		p.partial[stream] = true
	}
	for _, stream := range p.target.Streams {
		delete(p.partial, stream)
	}

	p.target.Streams = slices.Clone(p.target.Streams)
	p.target.whole = nil
	for _, stream := range slices.Sorted(maps.Keys(p.partial)) {
		shared, err := p.isShared(ctx, v, planner, stream)
		if err != nil {
			return err
		}
		if shared {
			continue
		}

		selection := fsm.Selection{Filter: event.Filter{Stream: stream}, Before: p.target.Before}
		if slices.Contains(alreadyWhole, stream) {
			selection.After = p.target.After
		}

		before := len(p.Positions)
		if err := p.addAll(ctx, v, selection); err != nil {
			return err
		}
		if len(p.Positions) > before {
			p.Whole = addName(p.Whole, stream)
		}
		p.target.Streams = append(p.target.Streams, stream) // also selects the stream's scheduled appends
		p.target.whole = append(p.target.whole, stream)     // lets the follow-up plan cover concurrent appends
	}
	return nil
}

// isShared reports whether a stream has an event about another data subject, or a timer will append one. Selected
// events count too, because an event that names two customers may be in the other customer's stream.
func (p *ErasePlan) isShared(ctx context.Context, v *fsm.View, planner *Planner, stream string) (shared bool, err error) {
	if planner.wakesWorkflows(stream) {
		return true, nil
	}
	isOthers := func(e event.Event) bool {
		return e.Stream == stream && (hasOtherTag(&e, p.target.Tags) || p.isOfOtherRow(&e))
	}
	events := fsm.Selection{Filter: event.Filter{Stream: stream}, Before: p.target.Before}
	err = v.Each(ctx, events, func(e *event.Event) (bool, error) {
		shared = isOthers(*e)
		return !shared, nil
	})
	if shared || err != nil {
		return shared, err
	}

	target := EraseTarget{Streams: []string{stream}, Before: p.target.Before}
	err = planner.eachTimer(ctx, v, &target, func(_ *event.Event, a *event.Append) {
		shared = shared || slices.ContainsFunc(a.Events, isOthers)
	})
	return shared, err
}

// wakesWorkflows reports whether stream holds the wake-up events (timeouts and operator commands) that a workflow's instances share.
func (planner *Planner) wakesWorkflows(stream string) bool {
	return WorkflowOf(planner.m, planner.m.Groups().Find(stream)) != nil
}

// hasOtherTag reports whether an event has another tag of the same kind as one of tags, such as customer:8 if tags has
// customer:7. An erased event counts too, because the other events of its stream may be about that customer.
func hasOtherTag(e *event.Event, tags []string) bool {
	return slices.ContainsFunc(tags, func(asked string) bool {
		kind, _, hasKind := strings.Cut(asked, ":")
		return hasKind && slices.ContainsFunc(e.Tags, func(tag string) bool {
			return strings.HasPrefix(tag, kind+":") && !slices.Contains(tags, tag)
		})
	})
}

// isOfOtherRow reports whether an event belongs to another row of the target's projection.
func (p *ErasePlan) isOfOtherRow(e *event.Event) bool {
	if p.keyedBy == nil || e.Erased || !p.keyedBy.Matches(e) {
		return false
	}
	return slices.ContainsFunc(p.catalog.KeysOf(p.keyedBy, e), func(key string) bool { return key != p.target.Row })
}
