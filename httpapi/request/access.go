package request

import (
	"context"
	"errors"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/signin"
	"cairn/fsm/access"
)

// Access authenticates the caller of a request and checks its permissions.
type Access struct {
	x         *Exchange
	isWatched bool // the request is terminated if its token becomes invalid
}

// authorize authenticates the caller and checks its permission for route r. Requests from other nodes are always
// allowed.
func (a *Access) authorize(r *Route) error {
	if a.x.fromNode {
		a.setCaller(access.Node)
		return nil
	}
	a.x.Caller = access.Anybody
	if r.Traits&NoToken != 0 {
		return nil
	}
	if r.Traits&AlwaysToken == 0 && !a.x.Node.RequiresTokens() {
		if len(a.x.Request.Header["Authorization"]) > 0 {
			a.setCaller(access.Unverified)
		}
		return nil
	}
	token, err := Bearer(a.x.Request.Header["Authorization"])
	if err != nil && !a.x.Node.RequiresTokens() {
		return unauthenticated("managing tokens requires an administrator even while authentication is off: use a token with the admin permission, or the cluster's secret")
	}
	if err != nil {
		return err
	}
	c, err := a.x.Node.CallerOf(a.x.Request.Context(), token)
	if err != nil {
		return err
	}
	a.setCaller(c)
	if r.Authorize == nil {
		return nil
	}
	if err := a.x.Node.checkLeaderless(a.x.Caller); err != nil {
		return err
	}
	return r.Authorize(a.x)
}

// setCaller stores the caller in the Exchange and in the request's context.
func (a *Access) setCaller(c *access.Caller) {
	a.x.Caller = c
	a.x.Request = a.x.Request.WithContext(access.With(a.x.Request.Context(), c))
}

// RequiresTokens reports whether callers need a token.
func (n *Node) RequiresTokens() bool { return n.Reads.AsksCallers(n.Auth) }

// callerByToken authenticates token against this node's applied state. An invalid token yields an *access.Error.
func (n *Node) callerByToken(token string) (*access.Caller, error) {
	var o *access.Operator
	now := n.ClusterTime()
	if access.IsOperator(token) {
		now = time.Now() // use the local clock, because an operator token was probably signed on this machine
		var err error
		if o, err = n.Operator(); err != nil {
			return nil, err
		}
	}
	return n.Reads.Access().Caller(token, o, now)
}

// Bearer extracts the bearer token from the values of an Authorization header (RFC 6750).
func Bearer(values []string) (string, error) {
	if len(values) == 0 {
		return "", unauthenticated("this cluster requires authentication; send a token as Authorization: Bearer TOKEN")
	}
	scheme, token, _ := strings.Cut(values[0], " ")
	if len(values) > 1 || !strings.EqualFold(scheme, "Bearer") {
		return "", unauthenticated("Authorization: must appear once, as Bearer TOKEN")
	}
	return strings.TrimSpace(token), nil
}

func unauthenticated(reason string) *Problem {
	return Problemf(api.CodeUnauthenticated, "%s", reason)
}

// CallerOf authenticates a token or JWT. A token embeds the log position at which it was created. If this node has not
// applied that position yet, CallerOf waits briefly for it instead of rejecting the token.
func (n *Node) CallerOf(ctx context.Context, token string) (*access.Caller, error) {
	if signin.IsJWT(token) {
		return n.callerByJWT(ctx, token)
	}
	applied := n.Applied() // read before the lookup, because the token's creation may be applied concurrently
	c, err := n.callerByToken(token)
	createdAt, _, ok := access.Split(token)
	if err != nil && ok && createdAt > applied {
		if n.CheckEndSoon(ctx, createdAt) == nil && createdAt > n.Applied() {
			if readyErr := n.Cluster.Ready(); readyErr != nil && n.Applied() == 0 {
				return nil, Problemf(api.CodeNoLeader, "this node knows no tokens yet: it %v", readyErr)
			}
			return nil, Problemf(api.CodeNoLeader, "this node is still behind and cannot validate the token yet")
		}
		c, err = n.callerByToken(token)
	}
	if err != nil {
		return nil, unauthenticated(err.Error())
	}
	return c, nil
}

// checkLeaderless returns an error if this node has been without a leader too long to know whether c's token was
// revoked. Operator tokens are exempt because validating them does not depend on the log.
func (n *Node) checkLeaderless(c *access.Caller) error {
	if c.Number == event.ByOperator || n.Cluster.Leaderless() < n.LeaderlessTokens {
		return nil
	}
	return Problemf(api.CodeNoLeader, "this node has had no leader for %s and cannot check whether the token is still valid; "+
		"use another node, or raise -leaderless-tokens on this one", n.LeaderlessTokens)
}

// CallerChanged is called after the state machine has rejected a command's caller. It returns a retryable problem if a
// new request could authenticate successfully, and nil otherwise.
func CallerChanged(c *access.Caller) *Problem {
	switch {
	case c.Unverified:
		return tokenNowRequired()
	case c.User != 0:
		return signInEnded()
	}
	return nil
}

// tokenNowRequired returns the retryable problem for a request whose token was ignored because authentication was off,
// and that cannot complete because authentication is now on. The token is checked when the client retries.
func tokenNowRequired() *Problem {
	return Problemf(api.CodeOverloaded, "the cluster enabled authentication during the request; nothing was written, send it again")
}

// checkStillValid returns an error if c's token has expired or been revoked since the request was accepted, or if the
// cluster now requires authentication and c is unauthenticated.
func (n *Node) checkStillValid(c *access.Caller) error {
	switch {
	case c.Number == 0 && !n.RequiresTokens():
		return nil
	case c.Unverified:
		return tokenNowRequired()
	case c.Number == 0:
		return unauthenticated("this cluster now requires authentication")
	case n.Reads.Access().IsValid(c.Number) && !c.Expired(n.ClusterTime()):
		return n.checkLeaderless(c)
	case n.Reads.Access().IsValid(c.User):
		return signInEnded()
	}
	return unauthenticated("the token is no longer valid")
}

// MayQuery returns an error unless the caller may read every stream that q can match. If q is not restricted to
// particular streams, the error reports unnamed as the missing permission.
func (a *Access) MayQuery(q *event.Query, unnamed string) error {
	right := a.x.Caller.MissingQuery(q)
	if right == "" {
		return nil
	}
	if q.NamesStreams() {
		return a.Missing(right)
	}
	p := a.Missing(unnamed)
	p.Detail += ". Without it, the query must name a stream_prefix, a category or streams that the token may read"
	return p
}

// MayReadEvent returns an error if the caller may not read the stream of an event. The error does
// not name the stream.
func (a *Access) MayReadEvent(e *event.Event) error {
	if a.x.Caller.MayRead(e.Stream) {
		return nil
	}
	return Problemf(api.CodeForbidden, "token %q may not read the stream of this event", a.x.Caller.Name).Text("right", "read")
}

// EndReason returns the problem for which the server cancelled the request, or nil if it did not.
func (x *Exchange) EndReason() *Problem {
	var p *Problem
	errors.As(context.Cause(x.Request.Context()), &p)
	return p
}
