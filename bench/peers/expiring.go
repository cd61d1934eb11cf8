package main

import (
	"context"
	"errors"
	"time"

	"cairn/bench/local"
	"cairn/event"
)

// startExpiry creates perSecond streams per second in a category that expires after one second. It returns once the
// first of them have been deleted. stop waits for the last ones, so that they do not slow the next store's turn.
func (a *agedCairn) startExpiry(ctx context.Context, perSecond int) (stop func() error, err error) {
	if _, err := a.client.Expire(ctx, "session", "1s"); err != nil {
		return nil, err
	}
	var last string
	create := func() error {
		events := make([]event.Event, max(perSecond/10, 1))
		for i := range events {
			last = "session-" + event.NewID()
			events[i] = event.Event{Stream: last, Type: "Opened"}
		}
		_, err := a.client.AppendMany(ctx, event.Append{Events: events})
		return err
	}
	if err := create(); err != nil {
		return nil, err
	}
	first := last
	stopped := make(chan struct{})
	done := make(chan error, 1)
	go func() {
		var err error
		defer func() { done <- err }()
		for ticks := time.Tick(100 * time.Millisecond); err == nil; {
			select {
			case <-ticks:
				err = create()
			case <-stopped:
				return
			}
		}
	}()
	stop = func() error {
		close(stopped)
		if err := <-done; err != nil {
			return err
		}
		return a.awaitExpired(ctx, last)
	}
	if err := a.awaitExpired(ctx, first); err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, nil
}

func (a *agedCairn) awaitExpired(ctx context.Context, stream string) error {
	return local.Await(ctx, startLimit, a.nodes, func(ctx context.Context) error {
		version, err := a.client.Head(ctx, stream)
		if version > 0 {
			return errors.New(stream + " has not expired")
		}
		return err
	})
}
