package latecalls

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"

	"cairn/jepsen-lite/proxy"
)

var errDisturbed = errors.New("the gateway has broken the connection")

// gateway disturbs the requests of one operator. It is safe for concurrent use.
type gateway struct {
	running context.Context // outlives a client's connection, as a gateway's own connection to a node does

	mu     sync.Mutex
	random *rand.Rand
	kept   []*proxy.Request
	totals totals
}

// totals counts the faults that have occurred.
type totals struct {
	lost int // responses that the client did not get
	late int // requests that a node answered after their call had returned
}

// filter keeps a third of the requests for later, and loses the responses to a sixth.
func (g *gateway) filter(_ context.Context, r *proxy.Request) (*proxy.Response, error) {
	g.mu.Lock()
	fate := g.random.IntN(6)
	isKept, isLost := fate < 2, fate == 2
	if isKept {
		g.kept = append(g.kept, r)
	}
	if isLost {
		g.totals.lost++
	}
	g.mu.Unlock()

	if isKept {
		return nil, errDisturbed
	}
	response, err := r.Send(g.running)
	if isLost {
		return nil, errDisturbed
	}
	return response, err
}

// deliver sends kept requests in random order, until at most limit are left. Their calls must have returned.
func (g *gateway) deliver(limit int) {
	for r := g.take(limit); r != nil; r = g.take(limit) {
		if _, err := r.Send(g.running); err == nil { // an error means that the node is paused or has been killed
			g.mu.Lock()
			g.totals.late++
			g.mu.Unlock()
		}
	}
}

func (g *gateway) take(limit int) *proxy.Request {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.kept) <= limit {
		return nil
	}
	i, last := g.random.IntN(len(g.kept)), len(g.kept)-1
	r := g.kept[i]
	g.kept[i] = g.kept[last]
	g.kept = g.kept[:last]
	return r
}
