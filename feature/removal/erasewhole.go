package removal

import (
	"context"
	"maps"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm"
)

// addWholeStreams selects the remaining events in the streams of the selected events. It skips streams that also concern
// another person, because erasure is irreversible. Residue.MixedStreams reports those streams.
func (builder *erasePlanBuilder) addWholeStreams(ctx context.Context, v *fsm.View, planner *Planner) error {
	// The candidates are the streams of the selected events and those that an earlier plan erased whole, except the streams
	// that the target selects by name anyway.
	alreadyWhole := builder.expandedTarget.chosenWholeStreams
	for _, stream := range alreadyWhole {
		builder.touchedStreams[stream] = true
	}
	for _, stream := range builder.expandedTarget.Streams {
		delete(builder.touchedStreams, stream)
	}

	builder.expandedTarget.Streams = slices.Clone(builder.expandedTarget.Streams)
	builder.expandedTarget.chosenWholeStreams = nil
	for _, stream := range slices.Sorted(maps.Keys(builder.touchedStreams)) {
		shared, err := builder.isSharedStream(ctx, v, planner, stream)
		if err != nil {
			return err
		}
		if shared {
			continue
		}

		selection := fsm.Selection{Filter: event.Filter{Stream: stream}, Before: builder.expandedTarget.BeforePosition}
		if slices.Contains(alreadyWhole, stream) { // the earlier plan has covered the older events
			selection.After = builder.expandedTarget.AfterPosition
		}

		countBefore := len(builder.Positions)
		if err := builder.addSelection(ctx, v, selection); err != nil {
			return err
		}
		if len(builder.Positions) > countBefore {
			builder.ExtendedStreams = addName(builder.ExtendedStreams, stream)
		}
		builder.expandedTarget.Streams = append(builder.expandedTarget.Streams, stream)                       // also selects the stream's scheduled appends
		builder.expandedTarget.chosenWholeStreams = append(builder.expandedTarget.chosenWholeStreams, stream) // lets the follow-up plan cover concurrent appends
	}
	return nil
}

// isSharedStream reports whether a stream has an event about another data subject, or a timer will append one. Selected
// events count too, because an event that names two customers may be in the other customer's stream.
func (p *ErasePlan) isSharedStream(ctx context.Context, v *fsm.View, planner *Planner, stream string) (shared bool, err error) {
	if planner.isWakeupStream(stream) {
		return true, nil
	}
	concernsOtherPerson := func(e event.Event) bool {
		return e.Stream == stream && (hasOtherTagOfSameKind(&e, p.expandedTarget.Tags) || p.isOfOtherRow(&e))
	}
	events := fsm.Selection{Filter: event.Filter{Stream: stream}, Before: p.expandedTarget.BeforePosition}
	err = v.Each(ctx, events, func(e *event.Event) (bool, error) {
		shared = concernsOtherPerson(*e)
		return !shared, nil
	})
	if shared || err != nil {
		return shared, err
	}

	target := EraseTarget{Streams: []string{stream}, BeforePosition: p.expandedTarget.BeforePosition}
	err = planner.eachTimer(ctx, v, &target, func(_ *event.Event, scheduled *event.Append) {
		shared = shared || slices.ContainsFunc(scheduled.Events, concernsOtherPerson)
	})
	return shared, err
}

// isWakeupStream reports whether stream holds the wake-up events (timeouts and operator commands) that a workflow's instances share.
func (planner *Planner) isWakeupStream(stream string) bool {
	return WorkflowOf(planner.machine, planner.machine.Groups().Find(stream)) != nil
}

// hasOtherTagOfSameKind reports whether an event has another tag of the same kind as one of tags, such as customer:8 if tags has
// customer:7. An erased event counts too, because the other events of its stream may be about that customer.
func hasOtherTagOfSameKind(e *event.Event, tags []string) bool {
	return slices.ContainsFunc(tags, func(asked string) bool {
		kind, _, hasKind := strings.Cut(asked, ":")
		return hasKind && slices.ContainsFunc(e.Tags, func(tag string) bool {
			return strings.HasPrefix(tag, kind+":") && !slices.Contains(tags, tag)
		})
	})
}

// isOfOtherRow reports whether an event belongs to another row of the target's projection.
func (p *ErasePlan) isOfOtherRow(e *event.Event) bool {
	if p.rowGeneration == nil || e.Erased || !p.rowGeneration.Matches(e) {
		return false
	}
	return slices.ContainsFunc(p.catalog.KeysOf(p.rowGeneration, e), func(key string) bool { return key != p.expandedTarget.Row })
}
