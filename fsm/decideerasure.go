package fsm

import (
	"encoding/json"
	"fmt"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/removed"
)

// decideErasure validates and applies an '$erasures' event. That is either an erasure, which hides payloads, or a wipe
// permit, which allows nodes to remove the payloads of earlier erasures from their files. It runs in Apply, so every node
// must reach the same outcome.
func (d *decider) decideErasure(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position, e.Time = d.next(), now
	if refusal, err := d.checkErasure(e); refusal != "" || err != nil {
		return refused(refusal), err
	}
	if originalPosition, isDuplicate := d.findDuplicateErasure(e); isDuplicate {
		return event.Outcome{Code: event.Duplicate, First: originalPosition, Last: originalPosition}, nil
	}
	if err := d.evictErased(e); err != nil { // from the stream cache
		return event.Outcome{}, err
	}
	if err := d.state.withErasure(e); err != nil {
		return event.Outcome{}, err
	}
	return d.acceptRemoval(c, now)
}

// checkErasure returns why an erasure is not valid, or "". A wipe permit is always valid.
func (d *decider) checkErasure(e *event.Event) (refusal string, err error) {
	if !event.IsErasure(e) {
		return "", nil
	}
	body, err := event.DecodeErasure(e)
	if err != nil {
		return "", err
	}
	if err := body.Check(); err != nil {
		return err.Error(), nil
	}
	if lastErased := body.Positions[len(body.Positions)-1]; lastErased > body.Through || body.Through >= e.Position {
		return fmt.Sprintf("position %d is after the position up to which the erasure was planned", lastErased), nil
	}
	if logID := body.Log; logID != "" && logID != d.state.logID && d.state.version >= event.ClusterVersionNamedErasures {
		return fmt.Sprintf("the erasure was planned for log %s, but this is log %s", logID, d.state.logID), nil
	}
	return "", nil
}

// findDuplicateErasure reports whether earlier events have the same effect as the erasure or wipe permit e, and returns the
// position of the last of them.
func (d *decider) findDuplicateErasure(e *event.Event) (originalPosition uint64, isDuplicate bool) {
	erasures := d.state.Erasures
	if !event.IsErasure(e) { // e is a wipe permit, which is stored as "erasures-released"
		var body event.ErasuresReleased
		permittedPosition, permitPosition := erasures.LastPermit()
		return permitPosition, json.Unmarshal(e.Data, &body) == nil && body.Through <= permittedPosition
	}
	body, err := event.DecodeErasure(e)
	if err != nil {
		return 0, false
	}
	for _, position := range body.Positions {
		erasurePosition, erased := erasures.FirstErasure(position)
		if !erased {
			return 0, false
		}
		originalPosition = max(originalPosition, erasurePosition)
	}
	return originalPosition, true
}

// Erasures returns the erased events as of the last applied entry.
func (c *core) Erasures() *removed.Erasures { return c.published.get().Erasures }

// acceptRemoval accepts an erasure or a wipe permit that has already been applied to the state. From then on no read on
// this node returns the affected payloads.
func (d *decider) acceptRemoval(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	// The log hides the payloads before the entry is published, so first tell the readers that check for changes.
	d.core.published.hiding.Store(new(d.state.Removals))
	d.core.image.log.Hide(d.state.IsPayloadHidden)
	out, err := d.acceptChangingExtracts(c, now, fold.DroppedExtracts(d.state.Removals, e))
	// Reset the row checksum at each wipe permit. An attacker who knows all other events could otherwise use it to confirm
	// a guess at a removed payload.
	if err == nil && !event.IsErasure(e) {
		d.state.rowSum = rowSum{At: e.Position, Known: true, OmitsCadence: d.state.Deletions.AnyWipeable()}
		d.rowSums.begin(d.state.rowSum)
	}
	return out, err
}
