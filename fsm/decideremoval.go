package fsm

import (
	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/removed"
	eventlog "cairn/log"
)

// applyFrom is like apply, but also handles wipe permits for deletions. Those refer to deletion events by position, so it
// must read them from log.
func (s *state) applyFrom(log *eventlog.Log, e *event.Event) error {
	if removed.IsDeletionPermit(e) {
		return s.applyDeletionPermit(log, e)
	}
	return s.apply(e)
}

func (s *state) applyDeletionPermit(log *eventlog.Log, e *event.Event) error {
	next, err := s.Deletions.WithPermit(log, e)
	if err == nil {
		s.Deletions = next
	}
	return err
}

// acceptRemoval accepts an erasure or a wipe permit that has already been applied to the state. From then on no read on
// this node returns the affected payloads.
func (d *decider) acceptRemoval(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	// The log hides the payloads before the entry is published, so first tell the readers that check for changes.
	d.core.published.hiding.Store(new(d.state.Removals))
	d.core.image.log.Hide(d.state.IsPayloadHidden)
	out, err := d.accept(c, now, fold.DroppedExtracts(d.state.Removals, e))
	// Reset the row checksum at each wipe permit. An attacker who knows all other events could otherwise use it to confirm
	// a guess at a removed payload.
	if err == nil && !event.IsErasure(e) {
		d.state.rowSum = rowSum{At: e.Position, Known: true}
		d.rowSums.begin(d.state.rowSum)
	}
	return out, err
}
