package fsm

import (
	"encoding/json"
	"fmt"
	"slices"

	"cairn/event"
)

// This file validates '$log' and '$members' events and applies them to the state.

// bodyOf decodes the data of an event.
func bodyOf[B any](e *event.Event) (*B, error) {
	body := new(B)
	if err := json.Unmarshal(e.Data, body); err != nil {
		return nil, fmt.Errorf("%s of %s: %w", e.Type, e.Stream, err)
	}
	return body, nil
}

// decideBirth applies the event that creates the log, at position 1. Any later creation event is a duplicate.
func (d *decider) decideBirth(c *event.Command, now int64) (event.Outcome, error) {
	if d.state.logID != "" {
		return event.Outcome{Code: event.Duplicate, First: 1, Last: 1}, nil
	}
	if err := d.state.create(&c.Append.Events[0]); err != nil {
		return event.Outcome{}, err
	}
	id, err := toLogID(d.state.logID)
	if err == nil {
		err = d.core.image.log.Create(id, d.state.segmentSize)
	}
	if err != nil {
		return event.Outcome{}, fmt.Errorf("create the log: %w", err)
	}
	d.core.published.setMembers(d.state.membership)
	if err := d.core.opts.OnBirth(d.state.logID); err != nil {
		return event.Outcome{}, fmt.Errorf("record the log id: %w", err)
	}
	return d.accept(c, now, nil)
}

func (s *state) create(e *event.Event) error {
	body, err := bodyOf[event.LogCreated](e)
	if err != nil {
		return err
	}
	s.logID = body.LogID
	s.segmentSize = body.SegmentSize
	s.version = body.ClusterVersion
	return supports(s.version)
}

// supports returns an error if this binary does not support a cluster version, because it could not interpret the
// entries that follow.
func supports(version uint32) error {
	if version == 0 || version > SupportedVersion {
		return fmt.Errorf("the log has cluster version %d, but this binary only supports versions up to %d: start a newer cairn-node",
			version, SupportedVersion)
	}
	return nil
}

func (d *decider) decideVersion(c *event.Command, now int64) (event.Outcome, error) {
	body, err := bodyOf[event.ClusterVersion](&c.Append.Events[0])
	if err != nil {
		return event.Outcome{}, err
	}
	return d.changeMembership(c, now, body.Version <= d.state.version, (*state).setVersion)
}

func (s *state) setVersion(e *event.Event) error {
	body, err := bodyOf[event.ClusterVersion](e)
	if err != nil {
		return err
	}
	s.version = body.Version
	return supports(s.version)
}

// decideRemoval accepts an event that removes a member from the cluster.
func (d *decider) decideRemoval(c *event.Command, now int64) (event.Outcome, error) {
	body, err := bodyOf[event.MemberRemoved](&c.Append.Events[0])
	if err != nil {
		return event.Outcome{}, err
	}
	return d.changeMembership(c, now, slices.Contains(d.state.removed, body.NodeID), (*state).remove)
}

func (s *state) remove(e *event.Event) error {
	body, err := bodyOf[event.MemberRemoved](e)
	if err != nil {
		return err
	}
	at, _ := slices.BinarySearch(s.removed, body.NodeID)
	s.removed = slices.Insert(slices.Clone(s.removed), at, body.NodeID)
	return nil
}

func (d *decider) decideSize(c *event.Command, now int64) (event.Outcome, error) {
	body, err := bodyOf[event.ClusterSize](&c.Append.Events[0])
	if err != nil {
		return event.Outcome{}, err
	}
	if body.Size < 1 {
		return refused("a cluster needs at least one voter"), nil
	}
	return d.changeMembership(c, now, body.Size == d.state.size, (*state).setSize)
}

func (s *state) setSize(e *event.Event) error {
	body, err := bodyOf[event.ClusterSize](e)
	if err == nil {
		s.size = body.Size
	}
	return err
}

// changeMembership accepts an event that changes the cluster version, the cluster size or the removed members. If known
// is true, the event would change nothing and is reported as a duplicate.
func (d *decider) changeMembership(c *event.Command, now int64, known bool, apply func(*state, *event.Event) error) (event.Outcome, error) {
	if known {
		return event.Outcome{Code: event.Duplicate}, nil
	}
	if err := apply(&d.state, &c.Append.Events[0]); err != nil {
		return event.Outcome{}, err
	}
	d.core.published.setMembers(d.state.membership)
	return d.accept(c, now, nil)
}

func (d *decider) decideBackup(c *event.Command, now int64) (event.Outcome, error) {
	if _, err := bodyOf[event.BackupMade](&c.Append.Events[0]); err != nil {
		return event.Outcome{}, err
	}
	return d.accept(c, now, nil)
}
