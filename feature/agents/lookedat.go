package agents

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client"
	"cairn/event"
)

// readArguments are the arguments of append_events and settle_work that describe a lastRead.
type readArguments struct {
	LookedAt marker   `json:"looked_at"`
	Streams  []string `json:"streams"`
	Tags     []string `json:"tags"`
}

// lastRead is the selection on which an agent bases an append, as of its looked_at.
type lastRead struct {
	at       marker
	versions map[string]uint64 // of each selected stream
	tagged   event.Query       // zero if the agent named no tags
	hasBasis bool              // false if no stream was seen after position 0, and before cluster version 9
}

// readOf returns the read that the arguments of an append describe. It looks for tags only in the streams of the tenant, if
// there is one.
func (b *toolset) readOf(ctx context.Context, events []event.Event, tenant string, args *readArguments) (*lastRead, error) {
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

	for _, stream := range r.streams() {
		seen := r.streamSeen(stream)
		if seen.position == 0 { // AtPosition 0 would read the current state
			continue
		}
		page, err := b.streamPage(ctx, stream, client.ReadOptions{AtPosition: seen.position, Log: seen.log, Descending: true, Limit: 1})
		if err != nil {
			return nil, fmt.Errorf("looked_at: %w", err)
		}
		r.versions[stream] = page.Version
		r.hasBasis = page.Basis != "" || page.Stale
	}
	return r, nil
}

// streamSeen returns the position up to which the agent has seen a stream.
func (r *lastRead) streamSeen(stream string) logPosition {
	return logPosition{position: r.at.seenThrough(streamDigest(stream)), log: r.at.log}
}

// taggedSeen is like streamSeen for the tagged events. It requires that the agent named tags.
func (r *lastRead) taggedSeen() logPosition {
	return logPosition{position: r.at.seenThrough(tagsDigest(r.tagged.Items[0].Tags)), log: r.at.log}
}

// isBasis reports whether the cluster can tell if events were erased, deleted or upcast since a position.
func (r *lastRead) isBasis(seen logPosition) bool { return r.hasBasis && seen.position > 0 }

// digests identifies the streams and the tags of the selection in a marker.
func (r *lastRead) digests() (all []string) {
	for _, stream := range r.streams() {
		all = append(all, streamDigest(stream))
	}
	if !r.tagged.IsZero() {
		all = append(all, tagsDigest(r.tagged.Items[0].Tags))
	}
	return all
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
		switch version, seen := r.versions[stream], r.streamSeen(stream); {
		case r.isBasis(seen):
			all = append(all, event.Condition{Kind: event.UnchangedSince, Stream: stream, After: seen.position, Log: seen.log})
		case version > 0:
			all = append(all, event.Condition{Kind: event.StreamAtVersion, Stream: stream, Version: version, Log: r.at.log})
		default:
			all = append(all, event.Condition{Kind: event.StreamMissing, Stream: stream})
		}
	}
	if r.tagged.IsZero() {
		return all
	}
	seen := r.taggedSeen()
	kind := event.NoMatch
	if r.isBasis(seen) {
		kind = event.UnchangedSince
	}
	return append(all, event.Condition{Kind: kind, Query: r.tagged, After: seen.position, Log: seen.log})
}

// record stores the selection in the metadata of events, as event.MetaDecidedOn describes it.
func (r *lastRead) record(events []event.Event) error {
	selection := map[string]any{"streams": r.streams()}
	if !r.tagged.IsZero() {
		query := map[string]any{"items": []map[string][]string{{"tags": r.tagged.Items[0].Tags}}}
		if r.tagged.StreamPrefix != "" {
			query["stream_prefix"] = r.tagged.StreamPrefix
		}
		selection["query"] = query
	}
	meta, err := json.Marshal(map[string]any{event.MetaDecidedOn: selection}, json.Deterministic(true))
	for i := range events {
		events[i].Meta = meta
	}
	return err
}

// isRewritten reports whether selected events, including new ones, have changed since the read in a way that a list of new
// events cannot show.
func (b *toolset) isRewritten(ctx context.Context, r *lastRead) (bool, error) {
	since := func(seen logPosition) client.ReadOptions {
		return client.ReadOptions{Basis: seen.String(), Descending: true, Limit: 1}
	}
	for _, stream := range r.streams() {
		seen := r.streamSeen(stream)
		if !r.isBasis(seen) {
			continue
		}
		page, err := b.streamPage(ctx, stream, since(seen))
		if err != nil || page.Stale {
			return page.Stale, err
		}
	}
	if r.tagged.IsZero() || !r.isBasis(r.taggedSeen()) {
		return false, nil
	}
	page, err := b.c.Events(ctx, event.Filter{Query: r.tagged}, since(r.taggedSeen()))
	return page.Stale, err
}
