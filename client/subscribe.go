package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cairn/client/internal/caught"
	"cairn/event"
)

// Checkpoint is the log position up to which a subscriber has processed events. The zero value is the start of the log.
// It includes the log ID because, after a restore from backup, the same position may refer to a different event.
type Checkpoint struct {
	Log      string // log ID; empty if not yet known
	Position uint64
}

// Batch is a group of events delivered to a [Subscriber] in one call.
type Batch struct {
	// Events holds the events in log order. It is empty if the checkpoint has only advanced past events that do not
	// match the filter.
	Events []event.Event
	// Checkpoint is where to continue after this batch.
	Checkpoint Checkpoint
}

// Subscriber processes the events of [Client.Subscribe], which never calls its methods concurrently.
//
// To process each event exactly once, store a batch's results and its checkpoint in one database transaction, as
// [ExactlyOnce] does. Otherwise use [AtLeastOnce].
type Subscriber interface {
	// Load returns the checkpoint of the last batch that was processed, or the zero Checkpoint. It is
	// called once, at the start.
	Load(ctx context.Context) (Checkpoint, error)
	// Take processes a batch, which it may retain. An error stops the subscription. After a crash, all events after the
	// checkpoint that Load returns are redelivered.
	Take(ctx context.Context, b Batch) error
}

// CheckpointStore persists a subscriber's checkpoint for [AtLeastOnce]. [CheckpointFile] implements it.
type CheckpointStore interface {
	// Load returns the checkpoint that was saved last, or the zero Checkpoint.
	Load(ctx context.Context) (Checkpoint, error)
	// Save replaces the checkpoint. It must not return until p has been persisted.
	Save(ctx context.Context, p Checkpoint) error
}

// AtLeastOnce returns a [Subscriber] that calls handle for each non-empty batch and then saves the checkpoint. A crash
// between the two redelivers the batch, so handle must be idempotent. Use [ReactionID] to make its appends idempotent.
func AtLeastOnce(store CheckpointStore, handle func(ctx context.Context, events []event.Event) error) Subscriber {
	return &atLeastOnce{store, handle}
}

type atLeastOnce struct {
	CheckpointStore
	handle func(context.Context, []event.Event) error
}

func (r *atLeastOnce) Take(ctx context.Context, b Batch) error {
	if len(b.Events) > 0 {
		if err := r.handle(ctx, b.Events); err != nil {
			return err
		}
	}
	if err := r.Save(ctx, b.Checkpoint); err != nil {
		return fmt.Errorf("save checkpoint: %w", err)
	}
	return nil
}

// SubscribeOptions configures the filtering and batching of [Client.Subscribe].
type SubscribeOptions struct {
	// Filter selects the events, as in [FollowOptions].
	Filter event.Filter
	// MaxEvents is the maximum number of events in a batch. Zero means 100.
	MaxEvents int
	// MaxWait is how long to wait for a batch to fill. If it is zero, a batch contains the events that arrived while
	// the previous batch was being processed.
	MaxWait time.Duration
	// Interrupted, if set, is called from a background goroutine when the connection is lost, before Subscribe
	// reconnects. If it panics, Subscribe returns an error.
	Interrupted func(err error)
	// FromNow makes a subscriber without a checkpoint skip the existing events. It first receives an empty batch with the
	// current position, so that a restart does not skip the events appended in between.
	FromNow bool
}

const defaultMaxEvents = 100

// Subscribe runs a catch-up subscription with checkpoints. It delivers batches of events to s, in order and without
// gaps, starting after the checkpoint from s.Load. It runs until ctx is done, s returns an error, or the cluster
// rejects the subscription. It then waits for its goroutines to exit and returns a non-nil error that wraps the cause.
//
// After a restore or recovery the cluster has a new log. Subscribe continues in the new log if it contains all events
// up to the checkpoint. Otherwise the error satisfies [IsLogChanged], and s may have processed events that no longer
// exist. Either rebuild from the zero Checkpoint, or undo the effects of all events after [Problem].CommonPosition and
// resume from there.
func (c *Client) Subscribe(ctx context.Context, s Subscriber, o SubscribeOptions) error {
	if o.MaxEvents < 0 || o.MaxWait < 0 {
		return errors.New("subscribe: neither MaxEvents nor MaxWait can be less than 0")
	}
	o.MaxEvents = cmp.Or(o.MaxEvents, defaultMaxEvents)
	from, err := s.Load(ctx)
	if err != nil {
		return fmt.Errorf("load checkpoint: %w", err)
	}
	if o.FromNow && from == (Checkpoint{}) {
		if from.Position, from.Log, err = c.Position(ctx); err == nil {
			err = s.Take(ctx, Batch{Checkpoint: from})
		}
		if err != nil {
			return fmt.Errorf("store the start position: %w", err)
		}
	}
	b := &batcher{o: o, at: from, arrived: make(chan arrival, o.MaxEvents)}
	following, stop := context.WithCancel(ctx)
	var followed error
	var joined sync.WaitGroup
	joined.Go(func() {
		defer close(b.arrived)
		caught.Run(func() error { return c.feed(following, from, b) }, func(err error) { followed = err })
	})
	taken := b.deliver(ctx, s)
	stop()
	joined.Wait()
	if taken != nil {
		return fmt.Errorf("after position %d: %w", b.at.Position, taken)
	}
	return explainChange(b.at, followed)
}

// explainChange adds recovery advice to a log-changed error. It returns other errors unchanged.
func explainChange(at Checkpoint, err error) error {
	p, ok := errors.AsType[*Problem](err)
	if !ok || p.Code != CodeLogChanged {
		return err
	}
	or := ""
	if p.CommonPosition > 0 {
		or = fmt.Sprintf(", or undo the effects of all events after position %d, the last that both logs have, and continue from there", p.CommonPosition)
	}
	return fmt.Errorf("the cluster no longer has log %s, of which all events up to position %d were processed, perhaps because it was restored from a backup: "+
		"delete the results and begin again from the zero checkpoint%s: %w", at.Log, at.Position, or, err)
}

// arrival is one item received from the subscription: an event, or just a checkpoint update.
type arrival struct {
	event event.Event // zero for a checkpoint-only update
	at    Checkpoint
}

// feed runs the subscription and sends its events to b.arrived. It always returns a non-nil error, the reason it
// stopped.
func (c *Client) feed(ctx context.Context, from Checkpoint, b *batcher) error {
	f := &subscription{c: c, position: from.Position, log: from.Log}
	last := from.Position
	send := func(a arrival) bool {
		last = a.at.Position
		select {
		case b.arrived <- a:
			return true
		case <-ctx.Done():
			return false
		}
	}
	f.o = FollowOptions{Filter: b.o.Filter, Interrupted: b.o.Interrupted, Progress: func(position uint64, log string) {
		if position > last {
			send(arrival{at: Checkpoint{Log: log, Position: position}})
		}
	}}
	f.yield = func(e event.Event, _ error) bool {
		return send(arrival{event: e, at: Checkpoint{Log: f.log, Position: e.Position}})
	}
	if err := f.run(ctx); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// batcher groups arrivals into batches. The goroutine that called Subscribe owns it, except for arrived, which feed
// sends to and closes.
type batcher struct {
	o       SubscribeOptions
	arrived chan arrival
	at      Checkpoint // checkpoint of the last processed batch
}

// deliver passes batches to s until arrived is closed, ctx is done, or s returns an error.
func (b *batcher) deliver(ctx context.Context, s Subscriber) error {
	for a := range b.arrived {
		batch := b.gather(ctx, a)
		if ctx.Err() != nil {
			return nil // feed returns the reason
		}
		if err := s.Take(ctx, batch); err != nil {
			return err
		}
		b.at = batch.Checkpoint
	}
	return nil
}

// gather builds a batch that starts with a, within the MaxEvents and MaxWait limits.
func (b *batcher) gather(ctx context.Context, a arrival) Batch {
	var batch Batch
	batch.add(a)
	if len(batch.Events) > 0 {
		batch.Events = slices.Grow(batch.Events, min(len(b.arrived), b.o.MaxEvents-1))
	}
	var late <-chan time.Time
	if b.o.MaxWait > 0 {
		timer := time.NewTimer(b.o.MaxWait)
		defer timer.Stop()
		late = timer.C
	}
	for len(batch.Events) < b.o.MaxEvents {
		var more bool
		if late == nil {
			select {
			case a, more = <-b.arrived:
			default:
			}
		} else {
			select {
			case a, more = <-b.arrived:
			case <-late:
			case <-ctx.Done():
			}
		}
		if !more {
			return batch
		}
		batch.add(a)
	}
	return batch
}

func (b *Batch) add(a arrival) {
	if a.event.Position > 0 {
		b.Events = append(b.Events, a.event)
	}
	b.Checkpoint = a.at
}
