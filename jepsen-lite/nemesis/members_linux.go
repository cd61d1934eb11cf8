package nemesis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/jepsen-lite/lab"
)

// membership adds and removes members under load.
func (w *World) membership(ctx context.Context) (*fault, error) {
	nodes := w.free()
	if len(nodes)-1 < len(w.Lab.Nodes())/2+1 {
		return nil, nil // without this node there would be no majority
	}
	n := nodes[0]
	if w.rng.IntN(2) == 0 { // a running node must exit when it is removed
		return &fault{
			what:  fmt.Sprintf("%s is removed while it runs and comes back empty, under a new id", n.Name()),
			nodes: []*lab.Node{n},
			lasts: time.Millisecond,
			last:  true,
			heal: func(ctx context.Context) (map[string]int64, error) {
				before := n.Command().ID
				if err := w.remove(ctx, before); err != nil {
					return nil, err
				}
				ended, cancel := w.Patience(ctx, stopTime)
				defer cancel()
				if _, err := n.Wait(ended); err != nil {
					return nil, found("%s was removed and did not exit: %v", n.Name(), err)
				}
				return w.replaced(ctx, n, before)
			},
		}, nil
	}
	if err := n.Kill(); err != nil {
		return nil, err
	}
	return &fault{
		what: fmt.Sprintf("the disk of %s is gone; an empty node takes its place", n.Name()), nodes: []*lab.Node{n}, last: true,
		heal: func(ctx context.Context) (map[string]int64, error) {
			return w.replaced(ctx, n, n.Command().ID)
		},
	}, nil
}

// replaced replaces a node and returns the observed membership changes. It polls, because a lagging node still reports
// the old membership.
func (w *World) replaced(ctx context.Context, n *lab.Node, before string) (map[string]int64, error) {
	if err := w.replace(ctx, n); err != nil {
		return nil, err
	}
	var effects map[string]int64
	_ = w.await(ctx, 10*time.Second, func() error { // a timeout shows as missing counts in the result
		status, err := w.cluster(ctx)
		if err != nil {
			return err
		}
		effects = map[string]int64{"members added": 0, "members removed": 1}
		for _, m := range status.Members {
			switch m.ID {
			case before:
				effects["members removed"] = 0
			case n.Command().ID:
				effects["members added"] = 1
			}
		}
		if effects["members added"] == 0 || effects["members removed"] == 0 {
			return errors.New("the member list is stale")
		}
		return nil
	})
	return effects, nil
}
