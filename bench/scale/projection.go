package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/bench/measure"
)

const (
	buildPoll = 100 * time.Millisecond
	// counting has a row for each stream of the load.
	counting = `{"match":{"types":["ItemAdded"]},"key":"event.stream","init":{"n":0},"when":{"ItemAdded":"{'n': state.n + 1}"}}`
)

// measureProjection defines a projection without guards, which is built from the first event on, and deletes it when that is done
// or -build-time has passed.
func (b *bench) measureProjection(ctx context.Context) ([]line, error) {
	rate := 0.0
	_, err := b.besideAppends(ctx, func() (err error) {
		rate, err = b.build(ctx)
		return err
	})
	return []line{{"building a projection during 500 appends/s", measure.Count(rate) + " events/s"}}, err
}

// build returns the build rate of a new projection, in events per second.
func (b *bench) build(ctx context.Context) (rate float64, err error) {
	end, err := b.position(ctx)
	if err != nil {
		return 0, err
	}
	path := fmt.Sprintf("/v1/projections/measured-%d", end)
	defer func() {
		_, left := request(context.WithoutCancel(ctx), b.c.leader, "DELETE", path, nil, 204)
		err = errors.Join(err, left)
	}()
	begun := time.Now()
	if _, err := request(ctx, b.c.leader, "PUT", path, []byte(counting), 202); err != nil {
		return 0, err
	}
	for {
		var projection struct {
			Position, Head int
			Progress       float64
		}
		if err := getJSON(ctx, b.c.leader, path+"?failures=false", &projection); err != nil {
			return 0, err
		}
		if took := time.Since(begun); projection.Position >= end || b.s.buildTime > 0 && took > b.s.buildTime {
			return projection.Progress * float64(projection.Head) / took.Seconds(), nil // Position advances only in large steps
		}
		if err := measure.Sleep(ctx, buildPoll); err != nil {
			return 0, err
		}
	}
}
