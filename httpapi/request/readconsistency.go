package request

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/internal/sleep"
)

// HeaderSession marks a read whose positions the client has received from the cluster.
const HeaderSession = "Cairn-Session"

// positionWait is how long a read waits for a position before the node looks for the reason. Replication usually takes
// milliseconds, so a healthy node rarely gets that far.
const positionWait = 500 * time.Millisecond

// errRepeatAlone makes the client repeat a read from a shared connection as a request of its own.
var errRepeatAlone = errors.New("the read must be repeated outside the shared connection")

// ReadOptions holds the query parameters common to all reads.
type ReadOptions struct {
	Local   bool
	Min     Position      // wait until this position is applied
	At      Position      // read as of this position; 0 means the last applied position
	After   Position      // return only events after this position
	Raw     bool          // return events as stored, without upcasting
	Schemas SchemaNumbers // the schema versions that the client expects
	Preview int           // truncate event data to this many bytes; 0 disables truncation
	Timeout time.Duration
	// RoundBegun means that the caller has started the read barrier, and waits for it before it responds.
	RoundBegun bool

	session bool   // the client has seen Min and At in earlier responses, so it does not wait for them to be written
	shared  bool   // the read arrived on a shared connection, which cannot carry HeaderSession
	times   *times // the request's phase timings; nil if they are not recorded
}

func (p *Params) ReadOptions() ReadOptions {
	return ReadOptions{
		Local:   p.Choice("consistency", "linearizable", "local") == "local",
		Min:     p.Position("min_position", 0),
		At:      p.Position("at_position", 1),
		Raw:     p.Flag("raw"),
		Schemas: p.Schemas(),
		Preview: int(p.Number("preview", 0, 1, maxPreview)),
		Timeout: p.Duration("timeout", DefaultTimeout, MaxTimeout),
		session: p.session,
		shared:  p.shared,
		times:   p.times,
	}
}

// AwaitRead waits until this node meets the consistency requirements of q, and returns the position to read at. named
// lists the positions in the request, which must be valid in this log.
func (n *Node) AwaitRead(ctx context.Context, q ReadOptions, named []Position) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, q.Timeout)
	defer cancel()
	err := n.CheckPositions(ctx, named...)
	if err == nil {
		err = n.confirm(ctx, q)
	}
	if err != nil {
		if ctx.Err() != nil {
			return 0, n.readTimeoutProblem(q, err)
		}
		return 0, err
	}
	if err := n.checkStillValid(access.Of(ctx)); err != nil { // this node may have been behind when it checked the token
		return 0, err
	}
	if q.At.N > 0 {
		return q.At.N, nil
	}
	return n.Applied(), nil
}

// readTimeoutProblem explains why a read timed out while it waited. err is the error that ended the wait.
func (n *Node) readTimeoutProblem(q ReadOptions, err error) *Problem {
	why := "it is busy, behind, or can't reach a majority"
	if applied := n.Applied(); q.Min.N > applied {
		why += fmt.Sprintf(", or min_position %d does not exist yet (the node is at %d)", q.Min.N, applied)
	}
	if n.Cluster.BehindFor() > 0 {
		why = "it is behind other nodes"
	}
	if errors.Is(err, cluster.ErrNoLeader) {
		why = "it knows no leader"
	}
	if errors.Is(err, cluster.ErrOwnDiskFull) {
		why = "its disk is full, so it may lack the newest events. Free some space there, use another node, or accept stale data with consistency=local"
	}
	return Problemf(api.CodeTimeout, "the node could not answer within %s: %s", q.Timeout, why)
}

// AwaitOptions returns p.Err if it is set. Otherwise it calls Node.AwaitRead with q, validating the positions in p and
// in more.
func (x *Exchange) AwaitOptions(p *Params, q ReadOptions, more ...Position) (uint64, error) {
	if p.Err != nil {
		return 0, p.Err
	}
	return x.Node.AwaitRead(x.Request.Context(), q, append(p.Positions, more...))
}

// AwaitRead waits until this node meets the consistency requirements in p. It returns the position to read at and sets
// it in the Cairn-Position header.
func (x *Exchange) AwaitRead(p *Params, more ...Position) (uint64, error) {
	at, err := x.AwaitOptions(p, p.ReadOptions(), more...)
	if err == nil {
		x.SetPosition(at)
	}
	return at, err
}

// confirm waits until the applied state is recent enough for q. The state at a fixed position is immutable, so a read
// with q.At waits only for that position to be applied. The leader must confirm that the position exists, unless it is
// at most q.Min, which the read waits for anyway.
func (n *Node) confirm(ctx context.Context, q ReadOptions) error {
	if q.Local { // a node that is still starting can then say that it is behind
		if err := n.awaitPosition(ctx, q); err != nil {
			return err
		}
	}
	begun := time.Now()
	err := n.awaitRecent(ctx, q)
	took := q.times.note(confirming, begun)
	if !q.Local && q.At.N == 0 && !q.RoundBegun {
		n.Metrics.readWait.Observe(took.Seconds())
	}
	if err != nil {
		return err
	}
	return n.awaitPosition(ctx, q)
}

// awaitPosition waits until q.Min and q.At are applied. Only a session read fails before its timeout, since any other client may
// have no other node to use, or may be waiting for an event that is about to be written.
func (n *Node) awaitPosition(ctx context.Context, q ReadOptions) error {
	position := max(q.At.N, q.Min.N)
	if position <= n.Applied() {
		return nil
	}
	defer q.times.note(asked, time.Now())
	wait := min(positionWait, q.Timeout/2) // a short timeout must leave time to look for the reason
	for {
		briefly, cancel := context.WithTimeout(ctx, wait)
		err := n.Reads.WaitPosition(briefly, position)
		cancel()
		switch {
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded):
			return err
		case q.session && n.Cluster.BehindFor() > 0:
			return n.lacksPosition(position, "is behind other nodes")
		case q.shared && q.Local:
			return errRepeatAlone
		case q.session:
			if err := n.CheckEndSoon(ctx, position); err != nil || position <= n.Applied() {
				return err
			}
			return n.lacksPosition(position, "is slow or cannot reach the leader")
		}
	}
}

// lacksPosition returns the problem for a position that another node may have. Clients of every release avoid a node after it.
func (n *Node) lacksPosition(position uint64, why string) *Problem {
	return Problemf(api.CodeTimeout, "this node %s: it is at position %d, and the read needs %d; use another node", why, n.Applied(), position)
}

// awaitRecent checks that q's positions exist and performs the read barrier if q needs one. It does not wait for q.Min.
func (n *Node) awaitRecent(ctx context.Context, q ReadOptions) error {
	if known := max(q.At.N, q.After.N); !q.Local && known > q.Min.N {
		if err := n.CheckEnd(ctx, known); err != nil {
			return err
		}
	}
	switch {
	case q.At.N > 0:
		return nil
	case q.Local:
		return n.AwaitStart(ctx)
	}
	if err := n.Cluster.Superseded(); err != nil { // the latest appends are in another log
		return err
	}
	if q.RoundBegun {
		return nil
	}
	return n.Cluster.ReadIndex(ctx)
}

// ObserveReadWait records the time that the request has waited for a read barrier which it started itself.
func (x *Exchange) ObserveReadWait(since time.Time) {
	x.Node.Metrics.readWait.Observe(x.Timer.times.note(confirming, since).Seconds())
}

// AwaitStart waits until the node has applied everything that was committed when it started, so that local reads do not
// go back in time after a restart. A node without a leader may never catch up, so it serves the state it has.
func (n *Node) AwaitStart(ctx context.Context) error {
	for !n.Started.Load() {
		err := n.Cluster.Ready()
		if err == nil {
			n.Started.Store(true)
			return nil
		}
		if n.Cluster.Alone() {
			return nil
		}
		if sleep.For(ctx, 10*time.Millisecond) != nil {
			return err
		}
	}
	return nil
}

// AwaitEvent performs the read barrier for the event in the URL path, checks that the caller may read the event, and
// returns its position. read is (*fsm.View).Event, or (*fsm.View).Stored to include deleted events.
func (n *Node) AwaitEvent(x *Exchange, p *Params, read func(*fsm.View, uint64) (event.Event, error)) (uint64, error) {
	at, err := x.PathPosition()
	if err != nil {
		return 0, err
	}
	applied, err := x.AwaitRead(p, at)
	if err != nil {
		return 0, err
	}
	if at.N > applied {
		return 0, Problemf(api.CodeNotFound, "there is no such event as of position %d", applied)
	}
	v := n.Reads.View(applied)
	defer v.Close()
	e, err := read(v, at.N)
	if err != nil {
		return 0, n.NotFound(err, "there is no such event as of position "+strconv.FormatUint(applied, 10))
	}
	return at.N, x.Access.MayReadEvent(&e)
}
