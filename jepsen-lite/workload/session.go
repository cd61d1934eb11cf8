package workload

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

const (
	sessionWorkload = "session"
	// All users share one stream, which changes after sessionSteps steps.
	sessionSteps = 40
	sessionRows  = "session-rows"
)

// The projection has no guard, so nodes update it asynchronously.
var sessionProjections = projections{{sessionRows, `{"match": {"category": "session"}, "init": {"n": 0}, "when": {"*": "{'n': state.n + 1}"}}`}}

// session is one user of a web application with two processes, each of which has a client with session reads. One client
// finds the nearest node and fails over by itself. The other is behind a load balancer, so it also meets lagging nodes.
type session struct {
	active, idle *client.Client
}

// balancer sends each request to a random node. It runs on the actor's goroutine, because a client with one fixed address
// and its own transport makes no other requests than probes, which keep their address.
type balancer struct {
	*http.Transport
	actor *Actor
}

func (b balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/v1/cluster" {
		r = r.Clone(r.Context())
		node := b.actor.of.opts.Nodes[b.actor.AnyNode()]
		_, r.Host, _ = strings.Cut(node.URL, "://")
		r.URL.Host = r.Host
	}
	return b.Transport.RoundTrip(r)
}

// openSession makes the actor send its appends, deletions and reads through a session.
func (a *Actor) openSession() error {
	o := &a.of.opts
	config := client.Config{Token: o.Nodes[0].Token, SessionReads: true, AttemptTimeout: AttemptTimeout, RetryFor: -1}
	for _, n := range o.Nodes {
		config.Nodes = append(config.Nodes, n.URL)
	}
	direct, err := o.Dial.Configured(config)
	if err != nil {
		return err
	}
	config.Nodes = config.Nodes[:1]
	config.Fixed = true
	config.Transport = balancer{&http.Transport{DialContext: o.Dial}, a}
	balanced, err := client.New(config)
	if err != nil {
		direct.Close()
		return err
	}
	a.session = &session{active: balanced, idle: direct}
	return nil
}

func (s *session) close() {
	if s != nil {
		s.active.Close()
		s.idle.Close()
	}
}

// stepSession usually writes, and then reads twice. The user may move to the other process before each read. The session
// chooses the nodes, so the node numbers are ignored.
func (a *Actor) stepSession(ctx context.Context) {
	stream := fmt.Sprintf("session-%d", a.group.next()/sessionSteps)
	request := event.Append{Events: []event.Event{a.Event(stream, "Clicked", 0, ballast)}}
	roll := a.rng.IntN(20)
	switch {
	case roll == 0 && slices.Contains(a.of.opts.Names, Deletion): // only then does the harness recover deleted events
		a.Delete(ctx, 0, history.Delete{Stream: stream})
	case roll < 3 && a.open != nil: // a duplicate, or the retry of an unknown outcome
		a.Append(ctx, 0, *a.open)
	case roll < 8:
		request.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: stream, Version: a.known[stream]}}
		a.Append(ctx, 0, request)
	case roll < 16:
		a.open = &request
		a.Append(ctx, 0, request)
	}

	s := a.session
	for range 2 {
		if a.rng.IntN(4) == 0 && s.idle.ResumeSession(ctx, s.active.SessionToken()) == nil {
			s.active, s.idle = s.idle, s.active
		}
		if a.rng.IntN(2) == 0 {
			a.Read(ctx, 0, history.Read{Stream: stream, Limit: 1000})
		} else {
			a.readState(ctx, 0, history.StateRead{Projection: sessionRows, Key: stream})
		}
	}
}
