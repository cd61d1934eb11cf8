package process

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
)

// startSkipped starts a workflow whose start event the consumer group has not delivered. It stores the Begun event that a worker
// would have stored, so the steps get the same idempotency keys.
func startSkipped(c *command) error {
	switch {
	case c.version > 0:
		return c.refuse("cannot be started, because stream %s has events that are not a workflow's", Quote(c.Stream(c.tag)))
	case c.StartType == "":
		return c.refuse("cannot be started, because the cluster has not recorded the start type: start a worker, or run 'cairn workflow define'")
	}
	start, err := c.findStart()
	if err != nil {
		return err
	}

	c.state = api.ProcessNotBegun
	c.lastTags = start.Tags
	c.add(c.Own(TypeBegun), "", encode(begunData{After: start.Position}))
	c.appends[0].Meta = encode(notes{Skipped: true})
	c.addWoken("", []byte("null"))
	for i := range c.appends {
		c.appends[i].CausationID = start.ID
		c.appends[i].CorrelationID = cmp.Or(start.CorrelationID, start.ID)
	}
	c.done = fmt.Sprintf("starts with the %s at position %d", c.StartType, start.Position)
	return nil
}

// findStart returns the envelope of the start event that awaits a worker, or else of the oldest one. It ignores the events that
// precede the end of a deleted history, because their steps may have run.
func (c *command) findStart() (start *event.Event, err error) {
	deleted, err := c.log.LastDeleted(c.ctx, c.Stream(c.tag))
	if err != nil {
		return nil, err
	}
	isCancelled := false
	err = c.log.Matching(c.ctx, c.tag, deleted, func(e *event.Event) (bool, error) {
		isCancelled = isCancelled || c.IsCancellation(e)
		isStart := c.isAmong(e.Type, c.StartType) && len(c.Tags(e)) == 1 && !e.Erased
		if isStart && (start == nil || e.Position == c.began) {
			start = &event.Event{Position: e.Position, ID: strings.Clone(e.ID), CorrelationID: strings.Clone(e.CorrelationID), Tags: slices.Clone(e.Tags)}
		}
		return true, nil
	})
	switch {
	case err != nil:
		return nil, err
	case start == nil && deleted > 0:
		return nil, c.refuse("has already run, and its history was deleted: append a new %s to run it again", c.StartType)
	case start == nil:
		return nil, c.refuse("has no start event: it needs an event of type %s that is not erased or deleted, and has no other %s: tag", c.StartType, c.Key)
	case isCancelled:
		return nil, c.refuse("cannot be started, because it was cancelled")
	}
	return start, nil
}

// eachIncoming visits the incoming events after h.through. A workflow that an operator has started also receives the events that the
// group skipped until then. Otherwise an order would time out although its payment was skipped along with it.
func (h *history) eachIncoming(ctx context.Context, log Reader, visit func(*event.Event) (bool, error)) error {
	if h.through < h.skippedThrough {
		err := log.Matching(ctx, h.tag, h.through, func(e *event.Event) (bool, error) {
			if e.Position > h.skippedThrough {
				return false, nil
			}
			return visit(e)
		})
		if err != nil {
			return err
		}
		h.through = h.skippedThrough
	}
	return log.Heard(ctx, h.tag, h.through, visit)
}
