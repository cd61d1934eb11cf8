package request

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/feature/usage"
)

// This file charges a request's connection and slot to its caller, so that one token cannot exhaust them for the others.
// usage.Pool decides each share. A request beyond its share is rejected before it has any effect, and a request that was
// admitted is never interrupted for the sake of another.

// Connection is a client connection's place in the node's pool of connections. It is charged to the caller of its latest
// request, even while it is idle, because a proxy sends the requests of many tokens over one connection. The zero value is
// charged to nobody.
type Connection struct {
	holder atomic.Pointer[usage.Holder] // written under mu

	mu       sync.Mutex  // guards the fields below
	pool     *usage.Pool // the pool from which holder has taken the place
	released bool
}

type connectionKey struct{}

// WithConnection returns the context for the requests that arrive on c.
func WithConnection(ctx context.Context, c *Connection) context.Context {
	return context.WithValue(ctx, connectionKey{}, c)
}

// charge transfers the connection to h. It returns false, and changes nothing, if h has reached its share.
func (c *Connection) charge(pool *usage.Pool, h *usage.Holder) bool {
	if c.holder.Load() == h {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.released { // an HTTP/2 request can outlive its connection
		return true
	}
	if !pool.Take(h, 1) {
		return false
	}
	c.pool = pool
	if previous := c.holder.Swap(h); previous != nil {
		pool.Release(previous, 1)
	}
	return true
}

// Release gives up the place of a closed connection.
func (c *Connection) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.released = true
	if h := c.holder.Swap(nil); h != nil {
		c.pool.Release(h, 1)
	}
}

// chargeConnection charges the request's connection to the caller, once per request. If the caller has reached its share,
// it returns false and closes the connection after the response.
func (x *Exchange) chargeConnection() bool {
	c := x.connection
	x.connection = nil
	if c == nil || c.charge(x.Node.connections, x.holder) {
		return true
	}
	x.closeSoon()
	return false
}

// lingering is how long a connection that is about to be closed waits for the rest of the request's body.
const lingering = time.Second

// closeSoon closes the connection after the response, or with HTTP/2 after its other requests. Without the deadline,
// net/http would wait indefinitely for the body that a slow client has announced.
func (x *Exchange) closeSoon() {
	x.Header()["Connection"] = []string{"close"}
	if x.Request.ContentLength != 0 {
		_ = x.Controller.SetReadDeadline(time.Now().Add(lingering)) // unsupported only by writers without a connection
	}
}

// takeShare charges the request and its connection to the caller. It returns an overloaded problem if the caller has reached
// its share of either. Probes and requests from other nodes are never rejected.
func (x *Exchange) takeShare() error {
	if x.fromNode || slices.Contains(Probes, x.Route) {
		return nil
	}
	if !x.chargeConnection() {
		return x.overShare("connections", "reuse connections, and close unused ones")
	}
	if !x.Node.calls.Take(x.holder, 1) {
		return x.overShare("concurrent requests", "send fewer at a time")
	}
	x.hasCall = true
	return nil
}

// overShare returns the problem for a caller that has reached its share of a resource.
func (x *Exchange) overShare(resource, advice string) error {
	if x.Meter.account == nil || x.Caller.Number == 0 {
		return Problemf(api.CodeOverloaded, "the node has reached its limit of %s; %s", resource, advice)
	}
	return Problemf(api.CodeOverloaded, "token %q has reached its share of this node's %s; %s", x.Caller.Name, resource, advice)
}

// Anonymous wraps a handler that is not a Route, so that its requests count towards the share of callers without a token.
func Anonymous(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := w.(*Exchange)
		if err := x.takeShare(); err != nil {
			x.Fail(err)
			return
		}
		h.ServeHTTP(x, r)
	})
}
