package fsm

import (
	"fmt"

	"github.com/hashicorp/raft"

	"cairn/event"
	eventlog "cairn/log"
)

// Recover gives the log the new ID in r and appends r as its next event. It is used on a stopped node that is to
// continue without the rest of its cluster. l is the Raft entry that the event replaces; only its index and term are
// used, and no other node may ever apply it. now is the caller's wall-clock time.
func (m *Machine) Recover(l *raft.Log, now int64, r event.LogRestored) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	if err := m.Err(); err != nil {
		return err
	}
	if l.Index <= m.decider.state.index {
		return fmt.Errorf("recover the log at index %d: index %d is applied", l.Index, m.decider.state.index)
	}
	id, err := toLogID(r.LogID)
	if err != nil {
		return err
	}
	c, err := event.SystemCommand(event.StreamLog, event.TypeLogRestored, r)
	if err != nil {
		return err
	}
	if err := m.decider.recover(l, max(now, m.decider.state.time), id, &c); err != nil {
		return m.fail(fmt.Errorf("recover the log at index %d: %w", l.Index, err))
	}
	m.published.advance(&m.decider.state)
	return nil
}

func (d *decider) recover(l *raft.Log, now int64, id eventlog.LogID, c *event.Command) error {
	if err := d.core.image.log.Succeed(id); err != nil {
		return err
	}
	d.state.checkpointCost = 0                                                               // the checkpoint of deletions has the old ID
	d.state.superseded.unsummarized += summaryEvents + d.state.Erasures.Count()/summaryShare // so has the summary
	d.begin(l, now)
	if err := d.state.apply(&c.Append.Events[0]); err != nil {
		return err
	}
	if _, err := d.accept(c, now, nil); err != nil {
		return err
	}
	return d.end(l, now)
}
