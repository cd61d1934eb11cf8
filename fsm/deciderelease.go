package fsm

import (
	"encoding/json"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/group"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// maxConvertedBytes limits the payloads that Apply converts for one activation. It decides outcomes, so a change needs a
// new cluster version.
const maxConvertedBytes = 8 << 20

// checkConverts validates the activation of a release, whose schemas must convert all stored and scheduled events. The
// proposing node has checked those up to position built, and checkConverts checks the later ones. It returns the reason
// for a rejection, or "". The leader's next check then finds the event, and abandons the release, or reaches a later position.
func (d *decider) checkConverts(activation *event.Event, built uint64) (refusal string, err error) {
	c := d.state.catalog
	if activation.Type != event.TypeReleaseLive || !c.MustConvert() {
		return "", nil
	}
	types := c.ConvertedTypes()
	size := 0
	found, err := d.anyAfter(built, func(e *event.Event) (bool, error) {
		needed, err := d.needsConversion(types, e)
		if !needed || err != nil {
			return false, err
		}
		if e.Erased { // wiped for a removal that this node has not applied yet
			return false, errMissingPayload(e.Position, "checked a release")
		}
		size += len(e.Data) + len(e.Meta)
		switch {
		case size > maxConvertedBytes:
			return true, nil
		case isTimerAppend(e):
			return timerMissesUpcast(c, e)
		}
		return c.Tolerance().RejectsStored(c.Types(), c.Coming(), e), nil
	})
	switch {
	case !found || err != nil:
		return "", err
	case size > maxConvertedBytes:
		return fmt.Sprintf("more than %d bytes were appended or scheduled since the release was checked", maxConvertedBytes), nil
	}
	return "an event was appended or scheduled since that the release cannot convert", nil
}

// needsConversion reports whether e has one of the types or belongs to a pending timer, and has not been removed. The result
// must not depend on the payload, because nodes wipe payloads at different times.
func (d *decider) needsConversion(types []string, e *event.Event) (bool, error) {
	switch {
	case e.ErasedCopy, d.state.IsPayloadHidden(e.Position), d.state.Deletions.Deleted(e.Position):
		return false, nil
	case isTimerAppend(e):
		due, _, err := group.TimerState(d.core.image.index, e.Position-1)
		return due != 0, err
	}
	return slices.Contains(types, e.Type), nil
}

func isTimerAppend(e *event.Event) bool {
	return e.Stream == event.StreamTimers && e.Type == event.TypeTimerAppend
}

// timerMissesUpcast reports whether a timer-append event schedules an event that the pending schemas of c cannot convert.
func timerMissesUpcast(c *projection.Catalog, e *event.Event) (bool, error) {
	scheduled, err := event.DecodeCommand(e.Data)
	if err != nil {
		return false, fmt.Errorf("the append of the timer at position %d: %w", e.Position-1, err)
	}
	return slices.ContainsFunc(scheduled.Append.Events, func(e event.Event) bool {
		return c.Tolerance().RejectsScheduled(c.Types(), c.Coming(), e)
	}), nil
}

// checkTakenOver validates the rows of the generations with guards that an activation makes live. changes are those of the
// current entry. It returns the reason for a rejection, or "". The leader's next check then judges the stopped row.
func (d *decider) checkTakenOver(activation *event.Event, all []*projection.Generation, changes []index.Pair) (refusal string, err error) {
	blocked, err := d.firstBlocked(all, changes)
	if err != nil {
		return "", err
	}
	if blocked != nil {
		return fmt.Sprintf("projection %s has an event that may belong to any row, so its guards would refuse every append", blocked.Name), nil
	}
	if len(all) == 0 || d.state.version < event.ClusterVersionSingleReleases {
		return "", nil
	}

	var body event.CheckedRows
	if err := json.Unmarshal(activation.Data, &body); err != nil {
		return "", err
	}
	for _, g := range all {
		checkedPosition, isChecked := body.CheckedThrough[g.Name]
		if !isChecked {
			continue
		}
		// A build continues past this entry only if the entry was rejected. A replay must then reject it too, although a later
		// deletion may have removed the stopped row.
		cursor, err := fold.StoredCursor(d.core.image.index, g)
		if err != nil {
			return "", err
		}
		wasRejected := !g.SharesRecords() && cursor > d.state.position
		position, err := fold.FindFailure(d.core.image.index, g, checkedPosition, func(fold.Failure) (bool, error) { return true, nil })
		if err != nil {
			return "", err
		}
		if wasRejected || position > 0 || fold.AddsFailure(g, changes) {
			return fmt.Sprintf("an event was appended since that stops a row of projection %s", g.Name), nil
		}
	}
	return "", nil
}
