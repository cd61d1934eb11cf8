package importer

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// A file that is older than an erasure still has the erased data, so importing its removed events again undoes that erasure. The log
// does not record whether an erasure withdrew an import or was a person's request. An import therefore lists the erasures that it
// undoes, and --undo-erasure limits it to some.

// unknownErasure is the ID under which the erasures that the importer cannot identify are listed.
const unknownErasure = "unknown"

// erasure is one request, which the log may have recorded in several parts.
type erasure struct {
	id          string
	position    uint64 // of its first part; the maximum if the token may not read it
	description string
}

// erasureIndex finds the erasure of an event. It reads '$erasures' on first use, and is not safe for concurrent use.
type erasureIndex struct {
	byID   map[string]*erasure // nil until loaded
	events []erasedEvent       // by position, and then oldest erasure first
}

type erasedEvent struct {
	position uint64
	erasure  *erasure
}

func (x *erasureIndex) load(ctx context.Context, c *client.Client) error {
	byID := map[string]*erasure{}
	var events []erasedEvent
	for e, err := range c.AllOfStream(ctx, event.StreamErasures, client.ReadOptions{Raw: true}) {
		if client.IsNotFound(err) || cli.IsForbidden(err) { // reads by ID still name the erasures of deleted events
			break
		}
		if err != nil {
			return fmt.Errorf("read the erasures: %w", err)
		}
		if !event.IsErasure(&e) {
			continue
		}
		part, err := event.DecodeErasure(&e)
		if err != nil {
			return err
		}
		if byID[part.Erasure] == nil {
			byID[part.Erasure] = &erasure{id: part.Erasure, position: e.Position, description: describeErasure(part, e.Time)}
		}
		for _, position := range part.Positions {
			events = append(events, erasedEvent{position, byID[part.Erasure]})
		}
	}
	slices.SortFunc(events, func(a, b erasedEvent) int {
		return cmp.Or(cmp.Compare(a.position, b.position), cmp.Compare(a.erasure.position, b.erasure.position))
	})
	x.byID = byID
	x.events = events
	return nil
}

func describeErasure(p *event.PayloadsErased, at int64) string {
	text := words.Time(time.Unix(0, at))
	if p.By != "" {
		text += " by " + p.By
	}
	selectors := words.Flag("prefix", p.StreamPrefix) + words.Flag("stream", p.Stream) + words.Flag("stream", p.Streams...) +
		words.Flag("tag", p.Tag) + words.Flag("tag", p.Tags...)
	if selectors != "" {
		text += " with" + selectors
	}
	return words.OneLine(fmt.Sprintf("%s, reason %q", text, p.Reason))
}

// of returns the erasure of the removed event that r matches, or nil if that event was only deleted.
func (x *erasureIndex) of(ctx context.Context, existing *existingEvents, r *comparedEvent) (*erasure, error) {
	if x.byID == nil {
		if err := x.load(ctx, existing.c); err != nil {
			return nil, err
		}
	}
	position := r.position
	if position == 0 && r.attempt == 1 && existing.mayContain(r.origin.Log) { // release 0.9 reports no position for a deleted event
		position = r.origin.Position
	}
	i, isListed := slices.BinarySearchFunc(x.events, position, func(e erasedEvent, position uint64) int { return cmp.Compare(e.position, position) })
	mayBeListed := position == 0 && len(x.events) > 0
	switch {
	case isListed:
		return x.events[i].erasure, nil
	case !r.erased && r.erasureID == "" && !mayBeListed:
		return nil, nil
	}
	id := cmp.Or(r.erasureID, unknownErasure)
	if x.byID[id] == nil {
		x.byID[id] = &erasure{id: id, position: math.MaxUint64, description: "details need an admin's token and nodes of release 0.10"}
	}
	return x.byID[id], nil
}

// undoneErasures collects the erasures that an import undoes. It is not safe for concurrent use.
type undoneErasures struct {
	flags *Options
	all   []*erasure // in the order of their first lines
	lines map[*erasure]*lineList
}

// add records the next compared events of the file.
func (u *undoneErasures) add(batch []*comparedEvent) {
	for _, r := range batch {
		if r.erasure == nil || !r.isNew || r.line < u.flags.From {
			continue
		}
		if u.lines[r.erasure] == nil {
			u.lines[r.erasure] = &lineList{}
			u.all = append(u.all, r.erasure)
		}
		u.lines[r.erasure].add(r.line)
	}
}

// print lists the erasures.
func (u *undoneErasures) print() {
	for _, e := range u.all {
		lines := u.lines[e]
		u.flags.printf("the import undoes erasure %s (%s) for %s: %s", words.Printable(e.id), e.description, words.Counted(lines.n, "line"), lines.names)
	}
	for _, id := range u.flags.UndoErasures {
		if !slices.ContainsFunc(u.all, func(e *erasure) bool { return e.id == id }) {
			u.flags.printf("warning: --undo-erasure %s restores no line: the ID is wrong, or an earlier import has undone that erasure", words.Printable(id))
		}
	}
	if len(u.all) > 0 && len(u.flags.UndoErasures) == 0 {
		u.flags.printf("warning: an erasure that a person has requested must remain: limit the import with --undo-erasure ID, or repeat that erasure afterwards")
	}
}

// undoes reports whether the flags allow importing the events of an erasure again.
func (f *Options) undoes(e *erasure) bool {
	return len(f.UndoErasures) == 0 || slices.Contains(f.UndoErasures, e.id)
}
