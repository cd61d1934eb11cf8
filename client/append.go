package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cairn/event"
)

// Result describes a committed append: the positions of its events and the new versions of its streams.
type Result struct {
	First, Last uint64            // log positions of the first and last event
	Version     uint64            // stream version after the append, if all events belong to one stream
	Versions    map[string]uint64 // version of each stream after the append
	Time        time.Time
	Duplicate   bool     // an earlier attempt or call with the same event IDs had already appended the events
	Erased      bool     // the append is a duplicate and one of its events has since been erased, so its data was not compared
	Deleted     bool     // the append is a duplicate and one of its events has since been deleted; it was not written again
	IDs         []string // event IDs; nil if the server derived them from an idempotency key

	Timers          []TimerSet // the timers that the append set, in the order of the request
	CancelledTimers []string   // IDs of the pending timers that the append cancelled
}

// AppendOption configures [Client.Append], for example with an append condition or an idempotency key.
type AppendOption func(*appendOptions)

type appendOptions struct {
	condition event.Condition // Kind is zero if the append is unconditional
	key       string
	hasKey    bool
	log       string // ID of the log in which the expected version was read
	answers   []*Delivery
	err       error
}

func (o *appendOptions) require(c event.Condition) {
	if o.condition.Kind != 0 {
		o.err = errors.New("an append to a stream can have one precondition; use AppendMany for several")
	}
	o.condition = c
}

// ExpectVersion makes the append conditional on the stream being at version n (optimistic concurrency). Version 0
// requires that the stream does not exist.
func ExpectVersion(n uint64) AppendOption {
	return func(o *appendOptions) { o.require(atVersion("", n)) }
}

// atVersion returns the condition that a stream is at a version, where 0 means that it does not exist.
func atVersion(stream string, version uint64) event.Condition {
	if version == 0 {
		return event.Condition{Kind: event.StreamMissing, Stream: stream}
	}
	return event.Condition{Kind: event.StreamAtVersion, Stream: stream, Version: version}
}

// ReadIn specifies the ID of the log in which the expected version was read; pass [Page].Log. After a restore or
// recovery the cluster has a new log, in which the same version may refer to a different event. In that case Append
// returns an error that satisfies [IsLogChanged].
func ReadIn(log string) AppendOption { return func(o *appendOptions) { o.log = log } }

// Exists requires that the stream exists.
func Exists() AppendOption {
	return func(o *appendOptions) { o.require(event.Condition{Kind: event.StreamExists}) }
}

// Missing requires that the stream does not exist.
func Missing() AppendOption {
	return func(o *appendOptions) { o.require(event.Condition{Kind: event.StreamMissing}) }
}

// IdempotencyKey makes an append safe to repeat, even after the application restarts. Events without an ID get the IDs
// key/0, key/1 and so on, so the cluster stores them only once. If all events already have IDs, the key distinguishes a
// retry from an identical append by another client, as Key does in [event.Append].
func IdempotencyKey(key string) AppendOption {
	return func(o *appendOptions) { o.key, o.hasKey = key, true }
}

// Append atomically appends events to one stream. It returns once they are committed, that is, synced to disk by a
// quorum. Events without an ID are assigned one; the events slice is not modified. A new event must not name another
// stream, but an event that was read from one can be copied.
//
// Errors:
//   - [IsConflict]: the append condition failed, a guard rejected an event, or an event ID is already in use. Nothing
//     was written. Reload the state and handle the command again; [Decide] does this automatically for failed
//     conditions.
//   - [IsUnknown]: the append may have committed. Retry with the IDs in the [UnknownError] or with the same idempotency
//     key, and the cluster deduplicates the events.
//   - [IsUnavailable]: no node could serve the append within Config.RetryFor. Nothing was written.
//   - [IsLeaseLost], [IsAlreadySettled]: see [Settles]. Nothing was written.
//   - Any other *[Problem]: the append was rejected for the reason in Code and Detail. Nothing was written.
func (c *Client) Append(ctx context.Context, stream string, events []event.Event, options ...AppendOption) (Result, error) {
	var o appendOptions
	for _, option := range options {
		option(&o)
	}
	if o.err != nil {
		return Result{}, o.err
	}

	for i := range events {
		e := &events[i]
		isNew := e.Position == 0 // an event that was read from another stream may be copied
		if isNew && e.Stream != "" && e.Stream != stream {
			return Result{}, &Problem{Type: CodePrefix + CodeInvalidEvent, Code: CodeInvalidEvent, Status: http.StatusBadRequest, Event: i,
				Detail: fmt.Sprintf("event %d names stream %q, but the append is to %q; use AppendMany for several streams", i, e.Stream, stream)}
		}
	}
	if err := c.checkVersion(ctx, stream, &o); err != nil {
		return Result{}, err
	}

	call := appendCall{Append: event.Append{Events: events}, stream: stream, options: &o, log: o.log}
	for _, d := range o.answers {
		if _, err := c.history.logFor(d.Log, d.Fence, true /* write */); err != nil {
			return Result{}, err
		}
		call.Settles = append(call.Settles, d.Settlement())
	}
	switch {
	case !o.hasKey:
		if len(o.answers) == 1 {
			events = answering(o.answers[0], events)
		}
		call.Events, call.ids = withIDs(events)
	case haveIDs(events):
		call.Key = o.key
	}
	return c.append(ctx, &call)
}

// checkVersion returns an error if the expected version was read from an older log and the event at that version did
// not survive into the current log. The server cannot check this, because a write always carries the ID of the newest
// log that the client knows.
func (c *Client) checkVersion(ctx context.Context, stream string, o *appendOptions) error {
	newest := c.history.newest()
	isFromOtherLog := o.log != "" && newest != "" && o.log != newest
	if !isFromOtherLog || o.condition.Version == 0 {
		return nil
	}

	page, err := c.ReadStream(ctx, stream, ReadOptions{From: o.condition.Version, Descending: true, Limit: 1, Log: o.log})
	switch {
	case IsNotFound(err) || err == nil && (len(page.Events) == 0 || page.Events[0].Version < o.condition.Version):
		return nil // the stream has not reached the expected version, so the server will reject the append
	case err != nil:
		return err
	}
	return c.checkContinues(ctx, page.node, page.Log, o.log, page.Events[0].Position)
}

// AppendMany atomically appends the events of a to one or more streams, provided that all of a.Conditions are met. It
// does not modify a. In all other respects it behaves like [Client.Append].
func (c *Client) AppendMany(ctx context.Context, a event.Append) (Result, error) {
	return c.append(ctx, c.manyCall(a))
}

func (c *Client) manyCall(a event.Append) *appendCall {
	position := uint64(0)
	for i := range a.Conditions {
		position = max(position, a.Conditions[i].After)
	}
	delivery := c.underWay.answered(a.Settles)
	events, ids := withIDs(answering(delivery, a.Events))
	a.Events = events
	return &appendCall{Append: a, position: position, ids: ids}
}

// withIDs assigns an ID to every event that lacks one, and returns the events and their IDs. It copies the slice before
// modifying it.
func withIDs(events []event.Event) ([]event.Event, []string) {
	ids := make([]string, len(events))
	copied := false
	for i := range events {
		if events[i].ID == "" {
			if !copied {
				events = slices.Clone(events)
				copied = true
			}
			events[i].ID = event.NewID()
		}
		ids[i] = events[i].ID
	}
	return events, ids
}

// haveIDs reports whether every event has a caller-supplied ID.
func haveIDs(events []event.Event) bool {
	return !slices.ContainsFunc(events, func(e event.Event) bool { return e.ID == "" })
}

// resultForm is the JSON encoding of a Result. Status is present only in NDJSON responses.
type resultForm struct {
	Status          int               `json:"status"`
	FirstPosition   uint64            `json:"first_position"`
	LastPosition    uint64            `json:"last_position"`
	Version         uint64            `json:"version"`
	Versions        map[string]uint64 `json:"versions"`
	Time            string            `json:"time"`
	Duplicate       bool              `json:"duplicate"`
	Erased          bool              `json:"erased"`
	Deleted         bool              `json:"deleted"`
	Timers          []TimerSet        `json:"timers"`
	CancelledTimers []string          `json:"cancelled_timers"`
}

func (f *resultForm) result() (Result, error) {
	t, err := time.Parse(time.RFC3339Nano, f.Time)
	if err != nil {
		return Result{}, fmt.Errorf("time of an append: %w", err)
	}
	return Result{First: f.FirstPosition, Last: f.LastPosition, Version: f.Version, Versions: f.Versions,
		Time: t, Duplicate: f.Duplicate, Erased: f.Erased, Deleted: f.Deleted, Timers: f.Timers, CancelledTimers: f.CancelledTimers}, nil
}
