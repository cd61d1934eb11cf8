package access

import (
	"context"
	"time"

	"cairn/event"
)

// Caller is the authenticated identity behind a request, with its permissions. It is immutable.
type Caller struct {
	Number     uint64 // token number; 0 if the cluster does not require tokens
	Name       string
	Rights     event.Rights
	Expires    time.Time // zero if the token never expires
	Created    time.Time
	Maker      uint64 // number of the caller that created the token
	Unverified bool   // a token was sent but not verified, because the cluster does not require tokens yet

	// The remaining fields are for OpenID Connect sign-in; see signin.go.
	Role   event.Role // for a role: the provider and claims that select it
	IsUser bool
	User   uint64   // for a signed-in caller (a grant): the user's number; otherwise 0
	Roles  []uint64 // for a signed-in caller (a grant): the numbers of its roles
}

// Anybody is the anonymous caller with full permissions, used if the cluster does not require tokens.
var Anybody = &Caller{Rights: event.Rights{Admin: true}}

// Unverified is the caller who sends a token while the cluster does not require tokens.
var Unverified = &Caller{Rights: event.Rights{Admin: true}, Unverified: true}

// Node is the caller for requests from other nodes, which authenticate with the cluster secret.
var Node = &Caller{Number: event.ByOperator, Name: OperatorName, Rights: event.Rights{Admin: true}}

type callerKey struct{}

// With returns a context with a caller.
func With(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// Of returns the caller in a context, Anybody if there is none.
func Of(ctx context.Context) *Caller {
	if c, ok := ctx.Value(callerKey{}).(*Caller); ok {
		return c
	}
	return Anybody
}
