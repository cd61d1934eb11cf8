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

// Checkpoint is the place in the log up to which a subscriber has processed its events. The zero
// Checkpoint is the beginning. The position needs the id of its log: after a restore from a backup, the
// same position may be another event.
type Checkpoint struct {
	Log      string // id of the log; "" = not known yet
	Position uint64
}

// Batch is a number of events for a subscriber.
type Batch struct {
	// Events are in the order of the log. There may be none. Then only the checkpoint has moved, past
	// events that the filter does not choose.
	Events []event.Event
	// Checkpoint is where to continue after this batch.
	Checkpoint Checkpoint
}

// Subscriber processes the events of [Client.Subscribe], which never calls two of its methods at once.
//
// To process each event exactly once, store the results of a batch and its checkpoint in one database
// transaction. Otherwise use [AtLeastOnce].
type Subscriber interface {
	// Load returns the checkpoint of the last batch that was processed, or the zero Checkpoint. It is
	// called once, at the start.
	Load(ctx context.Context) (Checkpoint, error)
	// Take processes a batch, and may keep it. An error ends Subscribe. After a crash, all events after
	// the checkpoint that Load returns are delivered again.
	Take(ctx context.Context, b Batch) error
}

// CheckpointStore stores the checkpoint of a subscriber for [AtLeastOnce]. [CheckpointFile] is one.
type CheckpointStore interface {
	// Load returns the checkpoint that was saved last, or the zero Checkpoint.
	Load(ctx context.Context) (Checkpoint, error)
	// Save replaces the checkpoint. It returns when p is as durable as the store makes it.
	Save(ctx context.Context, p Checkpoint) error
}

// AtLeastOnce returns a Subscriber that calls handle for each batch with events, and then saves the
// checkpoint. After a crash in between, the events of the last batch are delivered again. So handle
// must be safe to repeat; appending events with a [ReactionID] is.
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

// SubscribeOptions say which events to deliver, and in which batches.
type SubscribeOptions struct {
	// Filter chooses the events, as in FollowOptions.
	Filter event.Filter
	// MaxEvents is the maximum number of events in a batch. 0 = 100.
	MaxEvents int
	// MaxWait is how long an event may wait for others that fill its batch. 0 = it does not wait: a
	// batch has the events that arrived while the one before it was processed.
	MaxWait time.Duration
	// Interrupted, if set, is called as in FollowOptions, but from another goroutine. If it panics, Subscribe returns an error.
	Interrupted func(err error)
}

const defaultMaxEvents = 100

// Subscribe delivers events to s, in order and without gaps, from the checkpoint of s on. It runs until
// ctx is done, s returns an error, or the cluster refuses. It always returns an error, which wraps that
// reason. All its goroutines have ended then.
//
// After a restore or a recovery, the cluster has another log. Subscribe continues in it if it has all
// events up to the checkpoint. Otherwise IsLogChanged holds for the error, and s may have processed
// events that the log no longer has. Then either delete the results and begin again from the zero
// Checkpoint, or undo the effects of all events after the CommonPosition of the *Problem and continue
// from there.
func (c *Client) Subscribe(ctx context.Context, s Subscriber, o SubscribeOptions) error {
	if o.MaxEvents < 0 || o.MaxWait < 0 {
		return errors.New("subscribe: neither MaxEvents nor MaxWait can be less than 0")
	}
	o.MaxEvents = cmp.Or(o.MaxEvents, defaultMaxEvents)
	from, err := s.Load(ctx)
	if err != nil {
		return fmt.Errorf("load checkpoint: %w", err)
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

// explainChange adds to the problem log-changed what its program can do. Other errors stay as they are.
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

// arrival is an event, or only a new checkpoint.
type arrival struct {
	event event.Event // position 0 = there is no event
	at    Checkpoint
}

// feed follows events and sends them to b.arrived. It returns why it ended, never nil.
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

// batcher makes batches of arrivals. The goroutine of Subscribe owns it, except for arrived, which
// feed sends to and closes.
type batcher struct {
	o       SubscribeOptions
	arrived chan arrival
	at      Checkpoint // everything up to here was processed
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

// gather makes a batch that begins with a.
func (b *batcher) gather(ctx context.Context, a arrival) Batch {
	var batch Batch
	if batch.add(a); len(batch.Events) > 0 {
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
