package dispatch

import (
	"encoding/json"
	"errors"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
	eventlog "cairn/log"
)

// Lease is a batch of events leased to one worker. Its expiry is stored per key, in group.Row.At.
type Lease struct {
	Fence uint64        // fencing token: the position of the event that granted the lease
	Time  int64         // when the lease was granted
	Left  time.Duration // remaining lease time when the leader responded
	Again bool          // granted to an earlier request with the same ID, so processing may have started
	event.Leased
}

// leaseOf returns the lease already granted for a request ID, or nil.
func leaseOf(m fsm.Reader, name, id string) (*Lease, error) {
	v := m.View(0)
	defer v.Close()
	stream := event.StreamGroupPrefix + name
	position, known, err := v.Lookup(id, stream)
	if err != nil || !known {
		return nil, err
	}
	e, err := v.Event(position)
	if errors.Is(err, eventlog.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	l := Lease{Fence: position, Time: e.Time}
	return &l, json.Unmarshal(e.Data, &l.Leased)
}

// Delivery is an event leased to a worker.
type Delivery struct {
	Position uint64
	ID       group.ID // ordering key
	Attempt  uint32   // attempt number; retries with a worker-specified delay do not count
	Begun    bool     // an earlier attempt may have started processing the event
}

// Deliveries returns the events that the worker still holds under l, in order within each key. This node must have
// applied the lease.
func Deliveries(m fsm.Reader, l *Lease, name string) (all []Delivery, err error) {
	g := m.Groups().Find(name)
	if g == nil || g.Begin != l.Begin {
		return nil, nil
	}

	v := m.View(0)
	defer v.Close()
	for i := range l.Keys {
		key := &l.Keys[i]
		id := group.IDOfLeased(key)
		row, err := group.RowOf(v.State(), g, id)
		if err != nil {
			return nil, err
		}
		if row == nil || row.Parked || row.Fence != l.Fence {
			continue
		}
		for index, position := range row.Open {
			if v.Deleted(position) {
				continue
			}
			begun := l.Again || position <= max(g.Unsure, min(row.Begun, l.From)) // events after the cursor (l.From) had never been delivered
			delivery := Delivery{Position: position, ID: id, Attempt: 1, Begun: begun}
			if index == 0 {
				delivery.Attempt = row.Attempts
			}
			all = append(all, delivery)
		}
	}
	return all, nil
}
