package request

import (
	"context"
	"net/http"
	"time"
)

// Begin creates the Exchange for a request from a client or another node. It also returns the number of non-streaming
// requests in flight. The caller must call End after responding.
func (n *Node) Begin(w http.ResponseWriter, r *http.Request, fromNode bool) (x *Exchange, inFlight int64) {
	x = &Exchange{
		Node: n, Writer: w, Request: r, Controller: http.NewResponseController(w), Route: "other", fromNode: fromNode, paced: fromNode, Ending: n.Ending,
	}
	x.holder = &n.anonymous
	if fromNode {
		x.holder = &n.peers
	}
	x.connection, _ = r.Context().Value(connectionKey{}).(*Connection)
	x.Access.x = x
	x.Body.x = x
	x.Meter.x = x
	x.Timer.x = x
	x.Timer.begun = time.Now()
	h := w.Header()
	h["Cairn-Node"] = n.id
	h["Cache-Control"] = noStore
	h["X-Content-Type-Options"] = noSniff
	if name := r.Header["Cairn-Request"]; len(name) == 1 && len(name[0]) <= MaxRequest {
		h["Cairn-Request"] = name // echo the request ID so that the client can detect a mismatched response
	}
	n.Metrics.inFlight.Inc()
	return x, n.Requests.Add(1)
}

// End releases the request's resources and records its metrics.
func (x *Exchange) End() {
	for _, cancel := range x.cancels {
		cancel()
	}
	x.releaseSlot()
	x.Access.ended()
	took := time.Since(x.Timer.begun)
	x.Node.Metrics.done(x, took)
	x.Timer.noteIfSlow(took)
}

// BecomeStream is like BecomeConnection, but also cancels x.Ending when the caller's token is paused. It is meant for
// requests that block, such as long polls.
func (x *Exchange) BecomeStream() error {
	if x.Meter.account != nil && x.Caller.Number != 0 && !x.Access.isWatched {
		x.Ending, x.Meter.endWaiting = context.WithCancel(x.Ending)
		x.cancels = append(x.cancels, x.Meter.endWaiting)
	}
	return x.BecomeConnection()
}

// BecomeConnection marks x as long-running, so that it counts against MaxStreams instead of the request limit. From
// then on the handler must enforce the caller's rate limit itself.
func (x *Exchange) BecomeConnection() error {
	if !x.Node.Streams.Take(x.holder, 1) {
		if x.Request.ProtoMajor < 2 { // a client that leaks subscriptions also leaks rejected ones, and with them its connections
			x.closeSoon()
		}
		return x.overShare("subscriptions and streaming requests", "close unused ones")
	}
	x.releaseSlot()
	x.long = true
	x.Access.EndWithToken()
	return nil
}

// releaseSlot removes x from the count of in-flight requests or streaming requests.
func (x *Exchange) releaseSlot() {
	if x.long {
		x.Node.Streams.Release(x.holder, 1)
		return
	}
	if x.hasCall {
		x.Node.calls.Release(x.holder, 1)
	}
	x.Node.Requests.Add(-1)
	x.Node.Metrics.inFlight.Dec()
}

// BecomeSubscription marks the request as long-running and counts it among the token's open subscriptions.
func (x *Exchange) BecomeSubscription() error {
	if err := x.BecomeConnection(); err != nil {
		return err
	}
	if x.Meter.account != nil {
		x.cancels = append(x.cancels, x.Meter.account.Subscribe())
	}
	return nil
}
