package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cairn/event"
)

// Decider defines a decision for [Decide]: which events it depends on, and which events it appends. S
// is the state that the events are folded into. It holds what the decision needs.
type Decider[S any] struct {
	// Streams and Query choose the events that the decision depends on: all events of the streams,
	// and all events that match the query. Set at least one of them. A stream need not exist. The
	// limit is 64 conditions: one for each stream, and one for the query. If Query names a category or streams,
	// a token needs the right to read only these.
	Streams []string
	Query   event.Query

	// Begin returns the state before the first event. nil = the zero S.
	Begin func() S
	// Fold applies an event to the state. Decide calls it once for each chosen event, in the order of
	// their positions, however often it has to read. Only if one of Streams is deleted meanwhile, it begins anew, with a
	// new state. An error ends Decide.
	Fold func(state *S, e *event.Event) error
	// Decide returns the events to append; none = there is nothing to do. An error ends [Decide],
	// which returns it unchanged. It may be called several times, so it must have no side effects.
	// Events without a stream go to Streams[0], if there is one.
	Decide func(state *S) ([]event.Event, error)

	// FailOnErased ends Decide with an *[ErasedError] at an event whose data were erased. Without it, Fold gets
	// such an event, with Erased set and null as its data. It could then take a missing amount for 0.
	FailOnErased bool

	// Settles is a delivery that the decision answers: see [Settles]. If there is nothing to append, it is
	// not settled. nil = none
	Settles *Delivery

	// Tries is how many decisions may fail because other events were appended meanwhile. 0 = 30, and more
	// until Config.RetryFor is over.
	Tries int
}

const defaultTries = 30

// ErasedError says that a decision with FailOnErased depends on an event whose data were erased. Nothing was written.
type ErasedError struct {
	Stream            string
	Version, Position uint64
}

func (e *ErasedError) Error() string {
	return fmt.Sprintf("the decision depends on event %d of %s, whose data were erased", e.Version, e.Stream)
}

// Decision is the result of [Decide].
type Decision[S any] struct {
	State    S             // on which the decision is based
	Events   []event.Event // the appended events, with their ids; none = there was nothing to do
	Result   Result        // of the append; zero without events
	Position uint64        // as of which State was read
	Tries    int           // how often the decision was made
}

// Decide makes a decision that depends on events, and appends its result only if no such event was
// added meanwhile. It reads the chosen events, folds them into a state, calls d.Decide, and appends
// what that returns. If another program was faster, Decide reads the new events and decides again. So
// what it appends is always based on all events that there were. This is optimistic concurrency
// control.
//
// Decisions of one client that compete for a stream, or for the same query, take turns in the order in
// which they came. If one takes longer than Config.MaxBackoff, the others go on without it.
//
// Events without an id get a new one. Programs may also choose ids that only one of them can get, such
// as invoice-7: if another program has appended the same event meanwhile, Decide reads it and decides
// again. If the outcome of an append is unknown, Decide repeats it until it is known.
//
// Errors:
//   - Errors of d.Fold and d.Decide, unchanged.
//   - *ErasedError: see d.FailOnErased.
//   - IsConflict: after d.Tries decisions, each time an event was added meanwhile. Or a guard refuses
//     the events, or an id is taken.
//   - IsUnknown: ctx ended, or Config.RetryFor was over, before the outcome of an append was known.
//   - IsLeaseLost, IsAlreadySettled: d.Settles no longer counts.
//   - The errors of reads, and other refusals of the append.
//
// Any number of goroutines may call Decide at once, with the same Decider if its functions allow that.
func Decide[S any](ctx context.Context, c *Client, d Decider[S]) (Decision[S], error) {
	if len(d.Streams) == 0 && d.Query.IsZero() {
		return Decision[S]{}, errors.New("decide: nothing to read; name streams or a query")
	}
	r := &deciding[S]{Decider: d, c: c}
	if d.Tries == 0 {
		r.Tries, r.patience = defaultTries, time.Now().Add(c.cfg.RetryFor)
	}
	defer func() { c.turns.leave(r.places) }()
	r.begin()
	err := r.run(ctx)
	return r.made, err
}

// deciding is one call of Decide.
type deciding[S any] struct {
	Decider[S]
	c        *Client
	patience time.Time // until then there are more tries than Tries
	made     Decision[S]
	model    *model
	changed  bool   // the state is not the one of the last decision
	restarts int    // with a new state
	places   places // in queues of turns; none = it has been in none
}

// begin begins with a new state.
func (d *deciding[S]) begin() {
	d.model = &model{c: d.c, query: d.Query}
	for _, name := range d.Streams {
		d.model.streams = append(d.model.streams, event.StreamVersion{Stream: name})
	}
	d.made.State, d.changed = *new(S), true
	if d.Begin != nil {
		d.made.State = d.Begin()
	}
}

func (d *deciding[S]) run(ctx context.Context) error {
	var events []event.Event
	for conflicts := 0; ; {
		begun := time.Now()
		err := d.read(ctx)
		if err == nil && d.changed {
			d.made.Tries++
			events, err = d.Decide(&d.made.State)
			events, d.changed = withStream(events, d.Streams), false
		}
		if err != nil || len(events) == 0 {
			return err
		}
		if len(d.places) == 0 && d.mayTryAgain() {
			if key := d.c.turns.contested(d.Streams, d.Query, events); key != "" { // it must not overtake those that wait
				if _, err = d.c.turns.take(ctx, key, &d.places); err != nil {
					return err
				}
				continue
			}
		}
		err = d.append(ctx, events)
		if IsUnknown(err) || codeOf(err) != CodeConditionFailed {
			return err
		}
		if !d.mayTryAgain() {
			return fmt.Errorf("other events were added during each of %d tries: %w", d.made.Tries, err)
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

// read folds the new events into the state.
func (d *deciding[S]) read(ctx context.Context) error {
	for {
		err := d.model.read(ctx, func(e *event.Event) error {
			if d.FailOnErased && e.Erased {
				return &ErasedError{Stream: e.Stream, Version: e.Version, Position: e.Position}
			}
			d.changed = true
			return d.Fold(&d.made.State, e)
		})
		if err == nil {
			d.made.Position = d.model.position
		}
		if !IsDeleted(err) || d.restarts >= d.Tries {
			return err
		}
		d.restarts++ // the state has events of a stream that was deleted since
		d.begin()
	}
}

// append appends the events of a decision, if no chosen event was added since the last read.
func (d *deciding[S]) append(ctx context.Context, events []event.Event) (err error) {
	a := event.Append{Conditions: d.model.conditions()}
	if d.Settles != nil {
		a.Settles = []event.Settlement{d.Settles.Settlement()}
	}
	if haveIDs(events) { // another program may append exactly the same
		a.Key = event.NewID()
	}
	a.Events, _ = withIDs(answering(d.Settles, events))
	if d.made.Result, err = d.c.appendKnown(ctx, a, d.model.log, d.model.position); err == nil {
		d.made.Events = a.Events
	}
	return err
}

// crowd is for how many tries of other programs a decision pauses at most.
const crowd = 16

// contend waits before the next try, after one that took so long and ended in a conflict. First it waits for its turn
// among the decisions of this client. A decision that loses again although it has the turn competes with other
// programs. Then it pauses for a random time, so that they spread out. The pause shrinks with each conflict: if it
// grew, newer decisions would win for ever.
func (d *deciding[S]) contend(ctx context.Context, conflict error, conflicts int, took time.Duration) error {
	key := queryKey(d.Query)
	if p, ok := errors.AsType[*Problem](conflict); ok && slices.Contains(d.Streams, p.Stream) {
		key = p.Stream
	}
	if waited, err := d.c.turns.take(ctx, key, &d.places); err != nil || waited || conflicts == 1 {
		return cmp.Or(err, ctx.Err())
	}
	most := took * time.Duration(max(crowd/conflicts, 1))
	return sleep(ctx, rand.N(min(most, d.c.cfg.MaxBackoff)+1))
}

// withStream returns a copy of events, in which those without a stream have the first of streams.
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

// appendKnown appends with conditions that were read in a log up to a position. While the outcome is
// unknown, it repeats the append, until ctx is done or Config.RetryFor is over.
func (c *Client) appendKnown(ctx context.Context, a event.Append, log string, position uint64) (Result, error) {
	patience := c.cfg.RetryFor
	if patience < 0 { // this limits each append to one attempt, but not the decision
		patience = defaultRetryFor
	}
	begun, pause := time.Now(), c.cfg.MinBackoff
	var unknown *UnknownError
	for {
		r, err := c.appendMany(ctx, a, log, position)
		if err == nil {
			return r, nil
		}
		var latest *UnknownError
		switch {
		case errors.As(err, &latest):
			unknown = latest
		case unknown == nil || refusedForGood(err):
			return Result{}, err
		default: // this error says more than the one of the first attempt
			unknown = &UnknownError{IDs: unknown.IDs, Err: err}
		}
		// An earlier attempt may still arrive. Only an answer to the same append tells its outcome.
		if time.Since(begun) >= patience || sleep(ctx, pause+rand.N(pause+1)) != nil {
			return Result{}, unknown
		}
		pause = min(2*pause, c.cfg.MaxBackoff)
	}
}

// refusedForGood reports whether err, the refusal of a repeated append, also holds for earlier attempts
// that may still arrive. It does if the condition can never hold again, another append has the id, or a
// delivery is lost.
func refusedForGood(err error) bool {
	var p *Problem
	if !errors.As(err, &p) {
		return false
	}
	switch p.Code {
	case CodeIDReused, CodeLeaseLost, CodeAlreadySettled:
		return true
	}
	return p.Code == CodeConditionFailed && !p.mayHoldLater()
}
