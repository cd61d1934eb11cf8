package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/event"
	"cairn/fsm/access"
	"cairn/internal/nodeid"
)

// This file routes operator requests that change the cluster. Any node accepts them and forwards them to the leader.

// retry repeats try across leader changes until it succeeds, fails permanently or ctx is done. It returns an
// *UnknownError if an attempt may have taken effect.
func (m *Membership) retry(ctx context.Context, try func() error) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, m.tune.insist)
		defer cancel()
	}
	undecided := false
	for {
		err := try()
		undecided = undecided || errors.Is(err, wire.ErrUndecided)
		again := errors.Is(err, wire.ErrNotLeader) || errors.Is(err, wire.ErrUndecided)
		switch {
		case again && Pause(ctx, 50*time.Millisecond, nil):
		case err != nil && undecided:
			return &wire.UnknownError{Cause: err}
		case again:
			return fmt.Errorf("%w: %w", wire.ErrNoLeader, err)
		default:
			return err
		}
	}
}

// request is the body of an RPC that forwards an operator request to the leader.
type request interface {
	// with returns a context that carries the identity of the requesting client.
	with(ctx context.Context) context.Context
}

// handleRequest registers here as the RPC handler that executes a forwarded operator request on the leader.
func handleRequest[In request](m *Membership, name string, here func(context.Context, In) error) {
	wire.HandleJSON(m.deps.Server, name, func(ctx context.Context, call In) (done struct{}, err error) {
		return done, wire.Coded(here(call.with(ctx), call))
	})
}

// atLeader executes an operator request on the leader: by calling the function here if this node is the leader, and
// otherwise through the named RPC.
func atLeader[In request](ctx context.Context, m *Membership, name string, call In, here func(context.Context, In) error) error {
	r := m.deps.Raft()
	addr, leader := r.LeaderWithID()
	if leader == "" {
		return wire.ErrNotLeader
	}
	if leader == raft.ServerID(m.cfg.NodeID) {
		return here(ctx, call)
	}
	at := m.addresses([]raft.Server{{ID: leader, Address: addr}})[string(leader)]
	var done struct{}
	pinned := m.Pinned(string(leader), name)
	err := m.deps.Peers.Ask(ctx, at, pinned, call, &done)
	refused, unsent := (*wire.PeerError)(nil), (*wire.NotSentError)(nil)
	switch {
	case errors.As(err, &refused) && refused.Code == wire.CodeNoHandler:
		if pinned != name {
			return fmt.Errorf("%w: another process is at its address", wire.ErrNotLeader)
		}
		return wire.NotPossible("the leader, %s, runs an older release: upgrade it first", nodeid.Of(string(leader)))
	case err == nil || errors.As(err, &refused):
		return wire.Decoded(err)
	case errors.As(err, &unsent):
		return fmt.Errorf("%w: %w", wire.ErrNotLeader, err) // retryable: the leader is unreachable, so a new one should be elected soon
	}
	return fmt.Errorf("%w: %w", wire.ErrUndecided, err)
}

// asker identifies the client on whose behalf a node forwards a request to the leader.
type asker struct {
	By uint64 `json:"by,omitempty"` // number of the client's token, as in event.Append
}

func askerOf(ctx context.Context) asker { return asker{access.Of(ctx).Number} }

func (a asker) with(ctx context.Context) context.Context {
	return access.With(ctx, &access.Caller{Number: a.By})
}

// proposeEvent appends a system event. It works only on the leader. An event that changes nothing also counts as a
// success.
func (m *Membership) proposeEvent(ctx context.Context, stream, typ string, body any) error {
	c, err := event.SystemCommand(stream, typ, body)
	if err != nil {
		return err
	}
	if m.deps.Log.ClusterVersion() >= event.ClusterVersionAccess {
		c.Append.ByNumber = access.Of(ctx).Number
	}
	out, err := m.deps.ProposeAsLeader(ctx, c)
	switch {
	case errors.Is(err, wire.ErrNoLeader):
		return fmt.Errorf("%w: %w", wire.ErrNotLeader, err)
	case errors.As(err, new(*wire.UnknownError)):
		return fmt.Errorf("%w: %w", wire.ErrUndecided, err)
	case err != nil:
		return err
	case out.Code == event.CallerUnknown:
		return wire.NotPossible("the token was revoked")
	case !out.OK():
		return wire.NotPossible("%s", out.Reason)
	}
	return nil
}
