// Package dispatch assigns consumer group events to workers, and reports each group's backlog.
//
// The leader searches for deliverable events and proposes leases for them. Apply validates the leases using the rules
// in package group, so a lagging leader does no harm.
//
// Package work dispatches events, and package httpapi reports the state of groups. All functions are safe for
// concurrent use.
package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Leader is the interface through which Dispatch proposes leases.
type Leader interface {
	// ProposeSystem proposes a command and returns once this node has applied it.
	ProposeSystem(context.Context, event.Command) (event.Outcome, error)
	// LogTime returns the timestamp that an entry proposed now would get.
	LogTime() int64
}

// maxConflicts limits how often Dispatch retries because the group changed during its search.
const maxConflicts = 8

// These errors indicate that the search must be repeated.
var (
	errChanged = errors.New("the group has changed")
	errMore    = errors.New("there is more to search")
)

// Dispatch leases a consumer group's deliverable events to workers. The result has one element per request, which is
// nil if no events were available. Each request must have an ID. After an error a lease may still have been granted,
// and a retry with the same ID returns it. Calls for one group should be serialized, because concurrent calls compete
// for the same events.
func Dispatch(ctx context.Context, m *fsm.Machine, leader Leader, g *group.Group, requests []Request) ([]*Lease, error) {
	leases := make([]*Lease, len(requests))
	if g.Paused(leader.LogTime()) || m.Groups().StoppedByRestore() {
		return leases, nil
	}
	for conflicts := 0; conflicts < maxConflicts; {
		err := dispatchOnce(ctx, m, leader, g, requests, leases)
		if err == nil {
			break
		}
		if errors.Is(err, errChanged) {
			conflicts++
		} else if !errors.Is(err, errMore) {
			return nil, err
		}
		if ctx.Err() != nil { // the next search resumes from here
			break
		}
	}

	for i, r := range requests {
		first := firstWith(requests, r.ID)
		if first < i && leases[first] != nil {
			same := *leases[first]
			same.Again = true
			leases[i] = &same
		}
	}
	for _, l := range leases {
		if l != nil {
			l.Left = max(0, g.LeaseTime()-time.Duration(leader.LogTime()-l.Time))
		}
	}
	return leases, nil
}

// firstWith returns the index of the first request with the given ID. Duplicates occur when a worker reconnects while
// its first request is still waiting, and both get the same lease.
func firstWith(requests []Request, id string) int {
	return slices.IndexFunc(requests, func(r Request) bool { return r.ID == id })
}

// dispatchOnce runs one search for the requests that have no lease yet, and proposes the result.
func dispatchOnce(ctx context.Context, m *fsm.Machine, leader Leader, g *group.Group, requests []Request, leases []*Lease) error {
	var unserved []Request
	var places []int // for each unserved request, its index in requests
	for i, r := range requests {
		if firstWith(requests, r.ID) < i {
			continue
		}
		var err error
		leases[i], err = leaseOf(m, g.Name, r.ID)
		if err != nil {
			return err
		}
		if leases[i] == nil {
			unserved = append(unserved, r)
			places = append(places, i)
		} else {
			leases[i].Again = true
		}
	}
	if len(unserved) == 0 {
		return nil
	}

	now := leader.LogTime()
	found, err := Find(ctx, m, g, unserved, now, now+1)
	switch {
	case err != nil:
		return fmt.Errorf("search for events of group %s: %w", g.Name, err)
	case found.Command == nil && found.More:
		return errMore
	case found.Command == nil:
		return nil
	}

	outcome, err := leader.ProposeSystem(ctx, *found.Command)
	switch {
	case err != nil:
		return err
	case outcome.Code != event.Accepted:
		return errChanged
	case len(found.Served) == 0: // the command only advanced the cursor or cleared events
		return errMore
	}
	for i, at := range found.Served {
		leases[places[at]] = &Lease{Fence: outcome.First + uint64(i), Time: outcome.Time, Leased: found.Leases[i]}
	}
	return nil
}
