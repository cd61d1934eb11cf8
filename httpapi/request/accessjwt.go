package request

import (
	"context"
	"errors"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/signin"
	"cairn/fsm/access"
)

// signInEnded returns the problem for a request whose JWT or role became invalid while it ran. It is retryable, because
// the user may have a newer JWT or other roles.
func signInEnded() *Problem {
	return Problemf(api.CodeOverloaded, "the JWT expired, or one of its roles became invalid, during the request; send it again")
}

// callerByJWT authenticates a user by a JWT from an OpenID Connect provider.
func (n *Node) callerByJWT(ctx context.Context, jwt string) (*access.Caller, error) {
	c, err := n.signIn().Caller(ctx, jwt)
	switch {
	case err == nil:
		return c, nil
	case errors.As(err, new(*access.Error)):
		return nil, unauthenticated(err.Error())
	}
	// The request has not been executed, so it is safe to retry even if the event that registers the user was written.
	return nil, Problemf(api.CodeNoLeader, "this node cannot validate the JWT right now: %v", err)
}

// signIn returns the JWT validator. It is created on first use because most clusters never need it.
func (n *Node) signIn() *signin.Checker {
	n.watched.once.Do(func() {
		n.watched.jwts = signin.NewChecker(signin.Options{
			Log: accessLog{n}, Now: n.ClusterTime, Logger: n.Logger, Ending: n.Ending, Go: n.background.Go,
		})
	})
	return n.watched.jwts
}

// accessLog gives package signin read and append access to the $access system stream.
type accessLog struct{ *Node }

func (l accessLog) Access() *access.Registry { return l.Reads.Access() }

func (l accessLog) CatchUp(ctx context.Context) (uint64, error) {
	err := l.Cluster.ReadIndex(ctx)
	return l.Applied(), err
}

func (l accessLog) Append(ctx context.Context, typ string, body any) error {
	_, err := l.Change(access.With(ctx, access.Anybody), event.StreamAccess, typ, body)
	return err
}
