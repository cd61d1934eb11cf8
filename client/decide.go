package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"cairn/event"
)

// Decider describes how [Decide] handles a command: which events to load, how to fold them into a state of type S, and
// which events to append. S is the aggregate or decision model, and needs to hold only what the decision depends on.
type Decider[S any] struct {
	// Streams and Query define the consistency boundary: the decision depends on all events in Streams and all events
	// that match Query (a dynamic consistency boundary, DCB). Set at least one of them. The streams need not exist yet.
	// Each stream and the query add one append condition, up to a limit of 64. If Query is restricted to a category or
	// to streams, the token needs read permission only for those.
	Streams []string
	Query   event.Query

	// Begin returns the initial state. If it is nil, the initial state is the zero value of S.
	Begin func() S
	// Fold applies an event to the state. It is called once for each selected event, in log order, even across retries.
	// Folding restarts from the initial state after a concurrent erasure, deletion or schema change, and after an error
	// in a local read (see Linearizable). Any other error aborts [Decide].
	Fold func(state *S, e *event.Event) error
	// Aggregate replaces Begin and Fold, and caches the state between calls.
	Aggregate *Aggregate[S]
	// Row replaces all fields above. The state is a row of a projection that is keyed by stream, or the projection's init
	// if there is no such row, decoded with encoding/json. That stream is the consistency boundary.
	Row RowKey

	// Decide returns the events to append, or no events if there is nothing to do. Return an error to reject the
	// command; [Decide] passes it on unchanged. The function is called again after each conflict, so it must have no
	// side effects and must not modify the state, into which a retry folds the new events.
	// Events without a stream are appended to Streams[0], if there is one.
	Decide func(state *S) ([]event.Event, error)
	// DecideWithTimers replaces Decide in a command that also sets or cancels timers, atomically with its events.
	DecideWithTimers func(state *S) (Writes, error)

	// FailOnErased makes [Decide] return an *[ErasedError] when it reads an event whose payload was erased. By default
	// Fold receives such events with Erased set and null data, and could mistake a missing amount for zero.
	FailOnErased bool

	// Settles, if non-nil, is a consumer group delivery to acknowledge atomically with the append; see [Settles]. The
	// delivery is not acknowledged if there are no events to append.
	Settles *Delivery

	// Tries is the maximum number of attempts when concurrent appends cause conflicts. Zero means at least 30 attempts,
	// and more until Config.RetryFor has elapsed.
	Tries int

	// Linearizable makes every read linearizable. By default Decide saves a quorum round by first reading a node's local
	// state, so the callbacks may first see a state that lacks recent writes of other clients, but nothing that this
	// client has written or read. The outcome is never based on such a state. Row, Settles and a single try imply Linearizable.
	Linearizable bool
}

const defaultTries = 30

// ErasedError reports that a [Decider] with FailOnErased read an event whose payload was erased. Nothing was written.
type ErasedError struct {
	Stream            string
	Version, Position uint64
}

func (e *ErasedError) Error() string {
	return fmt.Sprintf("the decision depends on event %d of %s, whose data were erased", e.Version, e.Stream)
}

// Decision is the result of [Decide].
type Decision[S any] struct {
	State    S             // state on which the decision was based, before the new events
	Events   []event.Event // appended events, with IDs but no positions, versions or times (see Result); empty if there was nothing to do
	Result   Result        // result of the append, including its timers; zero if nothing was appended
	Position uint64        // log position at which State was read, before the append; see MinPosition
	Tries    int           // number of calls to Decider.Decide
}

// MinPosition returns a log position that includes the state and the new events, also if there are none. Pass it as the
// MinPosition of a read, in any client, to read your writes.
func (d Decision[S]) MinPosition() uint64 { return max(d.Position, d.Result.Last) }

// Decide handles a command with optimistic concurrency control. It reads the events that d selects, folds them into a
// state, calls d.Decide, and appends the returned events on the condition that no selected event has been appended,
// erased, deleted or upcast since the read. On a conflict it updates the state and calls d.Decide again. A call commits
// at most once, and only on the state that precedes its append in the log.
//
// Calls on the same client that contend for a stream or query are queued in arrival order. If one call holds up the
// queue for longer than Config.MaxBackoff, the others proceed without it.
//
// Events without an ID are assigned one. You may also use IDs that clients compete for, such as invoice-7: if another
// client appends the same event first, Decide reads it and decides again. If the outcome of an append is unknown,
// Decide retries the append to find out.
//
// A decision that repeats an earlier append with the same IDs writes nothing and sets Result.Duplicate, so a handler can
// acknowledge a redelivered message. If Result.Deleted or Result.Erased is also set, the original was removed, and its
// payload may not have been compared.
//
// Errors:
//   - Errors from d.Fold and d.Decide are returned unchanged.
//   - *[ErasedError]: see d.FailOnErased.
//   - *[RowStoppedError]: d.Row is no longer updated.
//   - [IsConflict]: all d.Tries attempts conflicted with concurrent changes, a guard rejected the events, or an event
//     ID is already in use.
//   - [IsUnknown]: ctx was done or Config.RetryFor elapsed before the outcome of an append was known.
//   - [IsLeaseLost], [IsAlreadySettled]: d.Settles can no longer be acknowledged.
//   - Any error from a read, and any other rejection of the append.
//
// Decide is safe for concurrent use. Goroutines may share a Decider if its functions are safe for concurrent use too.
func Decide[S any](ctx context.Context, c *Client, d Decider[S]) (Decision[S], error) {
	r, err := newDeciding(c, d)
	if err != nil {
		return Decision[S]{}, err
	}
	defer func() { c.turns.leave(r.places) }()
	linearizable := d.Linearizable || d.Row != RowKey{} || d.Settles != nil || d.Tries == 1
	r.model.local = !linearizable && c.hasBasis.Load() && !c.history.isFloorLost()
	err = r.run(c.withoutSession(ctx))
	return r.made, err
}

// deciding holds the state of one call to Decide.
type deciding[S any] struct {
	Decider[S]
	c        *Client
	patience time.Time // until this time, conflicts are retried even beyond Tries
	made     Decision[S]
	model    model
	key      stateKey // key in the cache of Aggregate
	changed  bool     // the state has changed since the last call to Decider.Decide
	places   places   // this call's entries in the client's contention queues; empty if it has never queued
}

func newDeciding[S any](c *Client, d Decider[S]) (*deciding[S], error) {
	selects := len(d.Streams) > 0 || !d.Query.IsZero()
	folds := d.Begin != nil || d.Fold != nil
	hasRow := d.Row != (RowKey{})
	switch {
	case hasRow && (selects || folds || d.Aggregate != nil || d.FailOnErased):
		return nil, errors.New("decide: Row cannot be combined with Streams, Query, Begin, Fold, Aggregate or FailOnErased")
	case hasRow:
		d.Streams = []string{d.Row.Key}
	case !selects:
		return nil, errors.New("decide: nothing to read; name streams or a query")
	case folds && d.Aggregate != nil:
		return nil, errors.New("decide: Aggregate cannot be combined with Begin or Fold")
	}

	r := &deciding[S]{Decider: d, c: c, model: model{c: c, query: d.Query}, changed: true}
	if d.Tries == 0 {
		r.Tries = defaultTries
		r.patience = time.Now().Add(c.cfg.RetryFor)
	}
	r.resume()
	return r, nil
}

// run decides and appends. Only the conditions of an append validate a local read, so any outcome for which the cluster
// has not evaluated them is confirmed by a linearizable read, and decided again if that changes the state.
func (d *deciding[S]) run(ctx context.Context) error {
	var writes Writes
	var refusal error // why the command is rejected in the current state
	for conflicts := 0; ; {
		begun := time.Now()
		err := d.read(ctx)
		if err != nil {
			return err
		}

		if d.changed {
			d.made.Tries++
			state := &d.made.State
			if d.Aggregate != nil { // the next read caches the state, so a modification would affect later calls
				state = new(d.Aggregate.cfg.Clone(*state))
			}
			writes, refusal = d.Writes(state)
			d.changed = false
		}

		nothingToAppend := refusal != nil || len(writes.Events) == 0
		// Events with the caller's IDs may duplicate an earlier append, which succeeds regardless of the conditions.
		if d.model.local && (nothingToAppend || haveIDs(writes.Events)) {
			d.model.local = false
			continue
		}
		if nothingToAppend {
			return refusal
		}

		if len(d.places) == 0 && d.mayTryAgain() {
			if key := d.c.turns.contested(d.Streams, d.Query, writes.Events); key != "" { // queue behind calls that are already waiting
				if _, err = d.c.turns.take(ctx, key, &d.places); err != nil {
					return err
				}
				continue
			}
		}

		err = d.append(ctx, writes)
		if err == nil || IsUnknown(err) || IsUnavailable(err) {
			return err
		}
		if d.model.local {
			d.model.local = false
			if p, ok := errors.AsType[*Problem](err); !ok || p.Status != http.StatusConflict { // the conditions were not evaluated
				refusal = err
				continue
			}
		}

		if codeOf(err) != CodeConditionFailed {
			return err
		}
		if !d.mayTryAgain() {
			return fmt.Errorf("the selected events changed during each of %d tries: %w", d.made.Tries, err)
		}
		d.changed = true
		conflicts++
		if err := d.contend(ctx, err, conflicts, time.Since(begun)); err != nil {
			return err
		}
	}
}

func (d *deciding[S]) mayTryAgain() bool {
	return d.made.Tries < d.Tries || time.Now().Before(d.patience)
}

// append commits the writes of a decision, on the condition that the state has not changed since the last read.
func (d *deciding[S]) append(ctx context.Context, writes Writes) error {
	writes = writes.answering(d.Settles)
	events, err := d.Record(d.c, writes.Events)
	if err != nil {
		return err
	}
	a := d.model.appendCall()
	a.log = d.model.log
	a.position = d.model.position
	if d.Settles != nil {
		a.Settles = []event.Settlement{d.Settles.Settlement()}
	}
	if haveIDs(events) { // use a unique key, so that another client's identical append is not mistaken for a retry of this one
		a.Key = event.NewID()
	}
	events, a.ids = withIDs(events)
	a.Events = events
	a.changeTimers(writes.Timers, writes.CancelTimers)

	result, err := d.c.append(ctx, a)
	if err != nil {
		return err
	}
	d.made.Result = result
	d.made.Events = events
	return nil
}

// crowd bounds the backoff after a conflict, as a multiple of the duration of one attempt.
const crowd = 16

// contend waits before retrying an attempt that ran for took and ended in a conflict. It first queues behind this
// client's other decisions on the same stream or query. A decision that conflicts again at the head of the queue is
// competing with other clients, so it backs off for a random time. The backoff shrinks with each conflict, because a
// growing backoff would let newer decisions starve older ones.
func (d *deciding[S]) contend(ctx context.Context, conflict error, conflicts int, took time.Duration) error {
	key := queryKey(d.Query)
	if p, ok := errors.AsType[*Problem](conflict); ok && slices.Contains(d.Streams, p.Stream) {
		key = p.Stream
	} else if d.Query.IsZero() {
		key = d.Streams[0]
	}

	waited, err := d.c.turns.take(ctx, key, &d.places)
	if err != nil || waited || conflicts == 1 {
		return cmp.Or(err, ctx.Err())
	}
	maxPause := took * time.Duration(max(crowd/conflicts, 1))
	return sleep(ctx, rand.N(min(maxPause, d.c.cfg.MaxBackoff)+1))
}

// withStream returns a copy of events in which events without a stream are assigned to streams[0].
func withStream(events []event.Event, streams []string) []event.Event {
	if len(streams) == 0 {
		return events
	}
	named := make([]event.Event, len(events))
	for i, e := range events {
		if e.Stream == "" {
			e.Stream = streams[0]
		}
		named[i] = e
	}
	return named
}
