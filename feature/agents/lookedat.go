package agents

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"

	"cairn/client"
	"cairn/event"
)

// lastRead is the selection on which an agent bases an append, as of its looked_at.
type lastRead struct {
	at       logPosition
	versions map[string]uint64 // of each selected stream
	tagged   event.Query       // zero if the agent named no tags
	hasBasis bool              // false at position 0, and before cluster version 9
}

// readOf returns the read that the arguments of append_events describe. It looks for tags only in the streams of the tenant, if
// there is one.
func (b *toolset) readOf(ctx context.Context, events []event.Event, tenant string, args *appendArguments) (*lastRead, error) {
	r := &lastRead{at: args.LookedAt, versions: map[string]uint64{}}
	if r.at.log == "" {
		var err error
		if _, r.at.log, err = b.c.Position(ctx); err != nil {
			return nil, err
		}
	}
	if len(args.Tags) > 0 {
		r.tagged = event.Query{StreamPrefix: tenant, Items: []event.QueryItem{{Tags: args.Tags}}}
	}
	for _, stream := range args.Streams {
		if err := event.CheckStreamName(stream); err != nil || strings.HasSuffix(stream, "*") {
			return nil, argumentErrorf("streams: %s is not the name of one stream", word(stream))
		}
		r.versions[stream] = 0
	}
	for i := range events {
		r.versions[events[i].Stream] = 0
	}
	if r.at.position == 0 { // AtPosition 0 would read the current state
		return r, nil
	}

	for _, stream := range r.streams() {
		page, err := b.streamPage(ctx, stream, client.ReadOptions{AtPosition: r.at.position, Log: r.at.log, Descending: true, Limit: 1})
		if err != nil {
			return nil, fmt.Errorf("looked_at: %w", err)
		}
		r.versions[stream] = page.Version
		r.hasBasis = page.Basis != "" || page.Stale
	}
	return r, nil
}

// streamPage reads one page of a stream, which is empty if the stream does not exist.
func (b *toolset) streamPage(ctx context.Context, stream string, o client.ReadOptions) (client.Page, error) {
	page, err := b.c.ReadStream(ctx, stream, o)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeNotFound {
		return client.Page{Basis: p.Basis, Stale: p.Stale}, nil
	}
	return page, err
}

func (r *lastRead) streams() []string { return slices.Sorted(maps.Keys(r.versions)) }

// conditions returns the conditions that the selection is unchanged. Without a basis, they detect only new events.
func (r *lastRead) conditions() (all []event.Condition) {
	for _, stream := range r.streams() {
		switch version := r.versions[stream]; {
		case r.hasBasis:
			all = append(all, event.Condition{Kind: event.UnchangedSince, Stream: stream, After: r.at.position, Log: r.at.log})
		case version > 0:
			all = append(all, event.Condition{Kind: event.StreamAtVersion, Stream: stream, Version: version, Log: r.at.log})
		default:
			all = append(all, event.Condition{Kind: event.StreamMissing, Stream: stream})
		}
	}
	if r.tagged.IsZero() {
		return all
	}
	kind := event.NoMatch
	if r.hasBasis {
		kind = event.UnchangedSince
	}
	return append(all, event.Condition{Kind: kind, Query: r.tagged, After: r.at.position, Log: r.at.log})
}

// record returns metadata with the selection, as event.MetaDecidedOn describes it.
func (r *lastRead) record() ([]byte, error) {
	selection := map[string]any{"streams": r.streams()}
	if !r.tagged.IsZero() {
		query := map[string]any{"items": []map[string][]string{{"tags": r.tagged.Items[0].Tags}}}
		if r.tagged.StreamPrefix != "" {
			query["stream_prefix"] = r.tagged.StreamPrefix
		}
		selection["query"] = query
	}
	return json.Marshal(map[string]any{event.MetaDecidedOn: selection}, json.Deterministic(true))
}

// isRewritten reports whether selected events, including new ones, have changed since the read in a way that a list of new
// events cannot show.
func (b *toolset) isRewritten(ctx context.Context, r *lastRead) (bool, error) {
	if !r.hasBasis {
		return false, nil
	}
	options := client.ReadOptions{Basis: r.at.String(), Descending: true, Limit: 1}
	for _, stream := range r.streams() {
		page, err := b.streamPage(ctx, stream, options)
		if err != nil || page.Stale {
			return page.Stale, err
		}
	}
	if r.tagged.IsZero() {
		return false, nil
	}
	page, err := b.c.Events(ctx, event.Filter{Query: r.tagged}, options)
	return page.Stale, err
}
