package memory

import (
	"context"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
)

// Delivery is an event leased to the worker.
type Delivery struct {
	Position uint64 `json:"position"`
	Fence    uint64 `json:"fence"`
	Attempt  int    `json:"attempt"`
	Key      string `json:"key,omitempty"`
}

// Problem describes a failed delivery that awaits a retry or is parked.
type Problem struct {
	Position uint64 `json:"position"`
	Key      string `json:"key,omitempty"`
	Reason   string `json:"reason"`
}

// queue simulates a consumer group with default settings.
type queue struct {
	work   []*work // unacknowledged events, in log order
	leases uint64
	forgot uint64 // last log position at the latest Seek, which discards the record of crashed workers
}

// work is the delivery state of one unacknowledged event.
type work struct {
	Delivery
	at      time.Time // earliest delivery time
	failed  bool
	reason  string
	leased  bool
	parked  bool
	lost    bool // a worker has crashed in a step
	expired bool // parked because its worker crashed
}

const (
	attempts      = 20
	shortestPause = time.Second
	longestPause  = 10 * time.Minute
	maxDoublings  = 10 // enough for shortestPause to exceed longestPause
)

func (q *queue) add(w *work) { q.work = append(q.work, w) }

func (q *queue) find(position uint64) int {
	return slices.IndexFunc(q.work, func(w *work) bool { return w.Position == position })
}

func (q *queue) remove(position uint64) {
	at := q.find(position)
	if at >= 0 {
		q.work = slices.Delete(q.work, at, at+1)
	}
}

// IsOpen implements [process.Queue], together with the following methods.
func (q *queue) IsOpen(e *event.Event) (bool, error) { return q.find(e.Position) >= 0, nil }

func (c *Cluster) Backlog(_ context.Context, tag string) (process.Backlog, error) {
	at := slices.IndexFunc(c.work, func(w *work) bool { return w.Key == tag })
	if at < 0 {
		return process.Backlog{Forgot: c.forgot, Done: uint64(len(c.Log))}, nil
	}
	w := c.work[at]
	if w.parked {
		return process.Backlog{Forgot: c.forgot, Done: w.Position, Parked: []uint64{w.Position}, Why: w.reason, Lost: w.expired}, nil
	}
	return process.Backlog{
		Forgot:  c.forgot,
		Done:    w.Position - 1,
		Leased:  w.leased,
		Fence:   w.Fence,
		Lost:    w.lost,
		Delayed: w.at.After(c.Clock),
	}, nil
}

func (c *Cluster) Release(_ context.Context, positions []uint64, drop bool) error {
	for _, position := range positions {
		at := c.find(position)
		switch {
		case at < 0:
		case drop:
			c.remove(position)
		default:
			c.work[at].release(c.Clock)
		}
	}
	return nil
}

func (w *work) release(now time.Time) {
	w.parked = false
	w.lost = false
	w.expired = false
	w.Attempt = 1
	w.at = now
}

// due leases an event that is due and is the first for its key. If there is none, it returns nil and the next due time,
// capped at end.
func (q *queue) due(now, end time.Time) (*Delivery, time.Time) {
	busy := map[string]bool{}
	for _, w := range q.work {
		switch {
		case w.Key != "" && busy[w.Key] || w.parked:
		case !w.at.After(now):
			q.leases++
			w.Fence = w.Position + q.leases
			w.leased = true
			return new(w.Delivery), now
		case w.at.Before(end):
			end = w.at
		}
		busy[w.Key] = true
	}
	return nil, end
}

// Settle records the result of a delivery. For a retry, in is the requested delay, and nil counts as a failed attempt.
func (c *Cluster) Settle(position uint64, how string, in *time.Duration, reason string) {
	at := c.find(position)
	if at < 0 {
		return
	}
	w := c.work[at]
	w.leased = false
	switch {
	case how == api.LeaveDone || how == api.LeaveSettled:
		c.remove(position)
		return
	case reason == Crashed:
		if in == nil {
			w.Attempt++
			w.lost = true
		}
		return
	case how == api.LeavePark:
		w.parked = true
	case in != nil:
		w.at = c.Clock.Add(*in)
	default:
		pause := shortestPause << min(w.Attempt-1, maxDoublings)
		w.at = c.Clock.Add(min(pause, longestPause))
		w.Attempt++
		w.parked = w.Attempt > attempts
	}
	w.failed = true
	w.reason = reason
}

// Retry makes all events deliverable immediately, including parked ones.
func (c *Cluster) Retry() {
	for _, w := range c.work {
		w.release(c.Clock)
	}
}

// Seek discards all pending deliveries, as if the group were moved to the end of the log.
func (c *Cluster) Seek() {
	c.work = nil
	c.forgot = uint64(len(c.Log)) + 1
}

// Expire parks the events whose workers crashed, as if they had run out of attempts.
func (c *Cluster) Expire() {
	for _, w := range c.work {
		if w.lost && !w.parked && !w.at.After(c.Clock) {
			w.parked = true
			w.expired = true
		}
	}
}

// Problems returns the failed deliveries that are still unacknowledged.
func (c *Cluster) Problems() (all []Problem) {
	for _, w := range c.work {
		if w.failed {
			all = append(all, Problem{w.Position, w.Key, w.reason})
		}
	}
	return all
}
