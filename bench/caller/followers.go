package main

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"cairn/bench/turn"
	"cairn/client"
	"cairn/event"
)

// appendPause is the time between the last follower's getting an event and the next append. So each event is alone, and no later
// one tells a node that it is committed.
const appendPause = 5 * time.Millisecond

// arrival says that a follower has got an event, or has failed.
type arrival struct {
	at       time.Time
	onLeader bool
	err      error
}

// followers follow new streams. Follower i uses node i and stream i, counted round and round.
type followers struct {
	order    *turn.Order
	writer   cairn
	arrivals chan arrival // has room for an event and a failure of each follower
}

// prepareFollowers returns when all followers wait for new events. They end with ctx.
func prepareFollowers(ctx context.Context, o *turn.Order) (turn.Work, error) {
	writer, err := connectCairn(o, o.Nodes, false)
	if err != nil {
		return nil, err
	}
	f := &followers{order: o, writer: cairn{writer}, arrivals: make(chan arrival, 2*o.Callers)}
	clients := make([]*client.Client, len(o.Nodes))
	for i, node := range o.Nodes {
		if clients[i], err = connectCairn(o, []string{node}, true); err != nil {
			return nil, err
		}
	}
	for i := range o.Callers {
		node := i % len(clients)
		live := make(chan struct{})
		go f.follow(ctx, clients[node], node == 0, cart{number: o.First + i%o.Streams}, sync.OnceFunc(func() { close(live) }))
		select {
		case <-live:
		case a := <-f.arrivals:
			return nil, a.err
		}
	}
	return f.run, nil
}

func (f *followers) follow(ctx context.Context, from *client.Client, onLeader bool, c cart, live func()) {
	for e, err := range from.Follow(ctx, client.FollowOptions{Filter: event.Filter{Stream: c.stream()}, CaughtUp: func(uint64) { live() }}) {
		if err == nil {
			err = c.add(e.Version, e.Data)
		}
		f.arrivals <- arrival{time.Now(), onLeader, err}
		if err != nil {
			return
		}
	}
}

// run appends one event at a time. A delay counts from the call of Append.
func (f *followers) run(ctx context.Context, p turn.Period) (r turn.Outcome, _ error) {
	o := f.order
	items := make([]int, o.Streams)
	for sent := time.Now(); sent.Before(p.End); sent = time.Now() {
		i := rand.N(o.Streams)
		c := cart{number: o.First + i, items: items[i]}
		items[i]++
		if err := f.writer.append(ctx, c.stream(), c.next(o.Items)); err != nil {
			return r, err
		}
		for range o.Callers / o.Streams {
			a := <-f.arrivals
			switch delay := a.at.Sub(sent).Microseconds(); {
			case a.err != nil:
				return r, a.err
			case !p.Has(sent):
			case a.onLeader:
				r.Took = append(r.Took, delay)
			default:
				r.Others = append(r.Others, delay)
			}
		}
		time.Sleep(appendPause)
	}
	return r, nil
}
