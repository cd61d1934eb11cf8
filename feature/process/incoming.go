package process

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/eventtype"
)

// incoming identifies an event that a wait can consume. A backlog can be long, so the payload stays in the log until then.
type incoming struct {
	position uint64
	time     int64
	typ      eventtype.ID
	wakes    string       // the ID of a Woken event; empty for other types
	whole    *event.Event // the event with its payload; nil until history.load reads it
}

// incomingSize is the approximate memory of an incoming, excluding its strings.
const incomingSize = 80

// hear adds the new incoming events to h.
func (h *history) hear(ctx context.Context, log Reader) error {
	afterStart := false // an event of the start type precedes e
	return h.eachIncoming(ctx, log, func(e *event.Event) (bool, error) {
		if e.Position < h.after && h.last == 0 && !afterStart && h.cancelsAhead(e) {
			h.cancelled = h.cancellationOf(e)
		}
		h.through = e.Position
		afterStart = afterStart || h.isAmong(e.Type, h.begun.Type)
		if len(h.Tags(e)) != 1 || e.Position <= h.after && !hasPosition(h.early, e.Position) {
			return true, nil
		}

		in := incoming{position: e.Position, time: e.Time, typ: h.Identity(strings.Clone(e.Type))}
		size := incomingSize + len(e.Type)
		if e.Type == h.Own(TypeWoken) {
			in.wakes = strings.Clone(e.ID)
			size += len(e.ID) + len(e.Meta)
			h.takeWoken(e)
		}
		if strings.HasPrefix(e.ID, lostPrefix) {
			h.lost = e.Position
		}

		h.heard = append(h.heard, in)
		h.size += size
		h.cancelled = cmp.Or(h.cancelled, h.cancellationOf(e))
		return true, log.Hold(size)
	})
}

// takeWoken applies the metadata of a Woken event to h.
func (h *history) takeWoken(e *event.Event) {
	meta := notesOf(e)
	if meta.DryRun != nil {
		meta.DryRun.position = e.Position
		h.dryRuns = append(h.dryRuns, meta.DryRun)
	}
	if meta.DryRun == nil && len(meta.Removed)+len(meta.Inserted) > 0 { // an operator's declaration supersedes requests and verdicts
		h.dryRuns = nil
	}
	for _, name := range meta.Removed {
		h.removed[name] = e.Position
	}
	for _, call := range meta.Inserted {
		h.inserted[call] = e.Position
	}
}

// cancelsAhead reports whether e cancelled the workflow before its start event was appended.
//
// During a deploy, workers may disagree on which event type starts the workflow. A node thus cannot be sure whether a pending event
// will start it, and accepts a cancellation if any event with the tag is pending. The real start event may arrive only afterwards.
func (g *Group) cancelsAhead(e *event.Event) bool {
	told := notesOf(e).Told
	return told != nil && told.State == api.ProcessNotBegun && g.IsCancellation(e)
}

// load reads the full event from the log into in.whole. It leaves that nil if the event was deleted or no longer matches the group.
func (h *history) load(ctx context.Context, log Reader, in *incoming) error {
	if in == nil || in.whole != nil {
		return nil
	}
	e, deleted, err := log.Event(ctx, in.position)
	if err != nil {
		return err
	}
	if e == nil || (deleted && in.wakes == "") {
		return nil
	}

	in.whole = e
	h.size += e.JSONSize()
	return log.Hold(e.JSONSize())
}

// heardAt returns the incoming event at position, or nil.
func (h *history) heardAt(position uint64) *incoming {
	at, found := slices.BinarySearchFunc(h.heard, position, func(in incoming, position uint64) int { return cmp.Compare(in.position, position) })
	if !found {
		return nil
	}
	return &h.heard[at]
}

// returned returns the event that the wait o consumed, or nil if there is none or it is no longer available.
func (h *history) returned(o *outcome) *event.Event {
	in := h.heardAt(o.Heard)
	if in != nil {
		return in.whole
	}
	return nil
}

func hasPosition(ascending []uint64, position uint64) bool {
	_, found := slices.BinarySearch(ascending, position)
	return found
}
