package fsm

import (
	"context"
	"maps"
	"slices"
	"strings"

	"cairn/event"
)

// addWholeStreams adds the other events of the streams of the selected events. It leaves out a stream that is shared with
// somebody else, because nobody can undo an erasure. Such a stream is among Left.Mixed then.
func (p *planning) addWholeStreams(ctx context.Context, v *View, row *OfRow) error {
	for _, stream := range p.target.Streams {
		delete(p.partial, stream)
	}
	p.target.Streams = slices.Clone(p.target.Streams)
	for _, stream := range slices.Sorted(maps.Keys(p.partial)) {
		of := Selection{Filter: event.Filter{Stream: stream}, Before: p.target.Before}
		shared := false
		err := v.Each(ctx, of, func(e *event.Event) (bool, error) {
			shared = !p.seen[e.Position] && (p.hasOtherTag(e) || p.isOfOtherRow(e, row))
			return !shared, nil
		})
		if err != nil {
			return err
		}
		if shared {
			continue
		}
		before := len(p.Positions)
		if err := p.addAll(ctx, v, of); err != nil {
			return err
		}
		if len(p.Positions) > before {
			p.Whole = addName(p.Whole, stream)
		}
		p.target.Streams = append(p.target.Streams, stream) // for its timers, and for events that come meanwhile
	}
	return nil
}

// hasOtherTag reports whether an event that is not selected has a tag of the same kind as one of the target: customer:8, if the
// target has customer:7. That counts also if its data are erased, because the stream's other events may be that customer's.
func (p *planning) hasOtherTag(e *event.Event) bool {
	return slices.ContainsFunc(p.target.Tags, func(asked string) bool {
		kind, _, named := strings.Cut(asked, ":")
		return named && slices.ContainsFunc(e.Tags, func(tag string) bool {
			return strings.HasPrefix(tag, kind+":") && !slices.Contains(p.target.Tags, tag)
		})
	})
}

// isOfOtherRow reports whether an event belongs to another row of the projection than that of the target; nil = it has no row.
func (p *planning) isOfOtherRow(e *event.Event, row *OfRow) bool {
	if row == nil || e.Erased || !row.gen.Matches(e) {
		return false
	}
	return slices.ContainsFunc(p.catalog.KeysOf(row.gen, e), func(key string) bool { return key != row.key })
}
