package main

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
	"cairn/proof"
)

// heads collects the signed tree heads of the nodes during the run.
type heads struct {
	stop func()
	seen []history.Head // owned by the goroutine until it has ended
}

func watchHeads(l *lab.Lab) *heads {
	h := &heads{}
	h.stop = repeat(time.Second, func(ctx context.Context) {
		for _, n := range l.Nodes() {
			signed, _ := signedHeads(ctx, n, 5*time.Second, 0) // the node may be down
			h.seen = append(h.seen, signed...)
		}
	})
	return h
}

// again returns all collected heads, and the heads that each node signs at the end for the same
// sizes.
func (h *heads) again(ctx context.Context, nodes []*lab.Node, last uint64) ([]history.Head, error) {
	h.stop()
	sizes := []uint64{last}
	for _, head := range h.seen {
		sizes = append(sizes, head.Size)
	}
	slices.Sort(sizes)
	sizes = slices.Compact(sizes)
	all := h.seen
	for _, n := range nodes {
		signed, err := signedHeads(ctx, n, readTime, sizes...)
		all = append(all, signed...)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// signedHeads fetches a node's signed tree heads for the given sizes, where 0 means the latest. On error, it returns those fetched so far.
func signedHeads(ctx context.Context, n *lab.Node, patience time.Duration, sizes ...uint64) (all []history.Head, err error) {
	c, err := lab.Connect(client.Config{AttemptTimeout: patience}, n)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, size := range sizes {
		ctx, cancel := context.WithTimeout(ctx, patience) // per head, because their number grows with the run
		signed, err := c.TreeHead(ctx, size)
		cancel()
		if err != nil {
			return all, err
		}
		head, err := proof.Unsigned(signed)
		if err != nil {
			return all, err
		}
		all = append(all, history.Head{Node: n.Name(), Log: head.Log, Size: head.Size, Root: hex.EncodeToString(head.Root[:])})
	}
	return all, nil
}
