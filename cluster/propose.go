package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/event"
)

// Any node accepts an append, but only the leader can write it. Each attempt of proposeWithRetries has three steps:
//
//  1. prepare checks the appends and encodes them as commands.
//  2. The leader queues the commands for a Raft entry, and a follower queues them for the leader (queue.go).
//  3. keepUnwritten selects the appends for the next attempt. One that may have been written is never among them.

// Bounds of the exponential backoff between attempts. A leadership change triggers a retry immediately. The backoff
// covers other recoveries, such as a restored connection.
const (
	firstPause   = 5 * time.Millisecond
	longestPause = 100 * time.Millisecond
)

// proposeTimeout bounds calls whose context has no deadline.
const proposeTimeout = 10 * time.Second

// catchUpWait is how long an append waits for state that a follower lacks, before it fails if that follower is behind. A node that
// has just started or joined is briefly behind too.
const catchUpWait = 500 * time.Millisecond

// completeCheckVersion is the first cluster version at which StateMachine.Check omits nothing. Before it, Check skips the
// validation of upcasts, and at the earliest ones it also removes idempotency keys, traces and erasure marks.
const completeCheckVersion = event.ClusterVersionValidUpcasts

// The errors of an append that this node cannot check until it has caught up. They wrap ErrTimeout for the same reason as in Admit.
var (
	errStaleState = fmt.Errorf("%w: this node %w, and cannot check this append until it has caught up; use another node", wire.ErrTimeout, errBehind)
	errNoState    = fmt.Errorf("%w: this node %w, and accepts no appends until it has copied the cluster's data; use another node", wire.ErrTimeout, errBehind)
)

// errSchemaChanged triggers a retry of an append that was validated against outdated schemas. Callers see it only as
// the detail of a timeout.
var errSchemaChanged = errors.New("this node's schemas are out of date")

// Propose submits an append on any node and returns its outcome once the leader has applied it. It waits for a leader
// and retries attempts that were certainly not written, until ctx is done or, if ctx has no deadline, for
// proposeTimeout.
//
// After an *UnknownError the append may have been written. After any other error nothing was written: ErrNoLeader,
// ErrOverloaded, ErrTimeout, ErrClosed, *DiskFullError and errors from the state machine's checks.
func (n *Node) Propose(ctx context.Context, a *event.Append) (event.Outcome, error) {
	r := n.propose(ctx, &request{appends: []*event.Append{a}, commands: make([][]byte, 1), link: event.KindAppend})[0]
	return r.outcome, r.err
}

// ProposeAll is like Propose for several appends, which are accepted or rejected individually and in order. If the
// encoded commands total at most 512 KiB, unconditional appends are written together or not at all, so they keep their
// order even across a leader change. A single error covers all appends and has the same meaning as for Propose. An
// append that Precheck may reject should be proposed separately, because it is retried after the others if the
// rejection was based on stale state.
//
// link specifies how each append depends on its predecessor. KindAppend means only through shared streams. If Chains
// returns true, link may also be KindFollowing or KindDependent, and the commands must then not exceed 512 KiB.
func (n *Node) ProposeAll(ctx context.Context, appends []*event.Append, link event.CommandKind) ([]event.Outcome, error) {
	return joinResults(n.propose(ctx, &request{appends: appends, commands: make([][]byte, len(appends)), link: link}))
}

// Chains reports whether the cluster version supports KindFollowing and KindDependent commands.
func (n *Node) Chains() bool { return n.sm.ClusterVersion() >= event.ClusterVersionDependent }

// ProposeSystem is like Propose for a command that appends system events to a '$' stream. It is safe to propose the
// command again after an unknown outcome, because the state machine ignores duplicates.
func (n *Node) ProposeSystem(ctx context.Context, c event.Command) (event.Outcome, error) {
	if c.Append.ByNumber != 0 {
		if err := n.confirmVersion(ctx, event.ClusterVersionAccess); err != nil {
			return event.Outcome{}, err
		}
	}
	c.Append.ByNumber = n.authorNumber(&c.Append)
	r := n.propose(ctx, &request{
		appends: []*event.Append{&c.Append}, commands: [][]byte{event.EncodeCommand(nil, &c)}, link: event.KindSystem,
	})[0]
	return r.outcome, r.err
}

// proposeAsLeader proposes a cluster management command. It works only on the leader and does not retry.
func (n *Node) proposeAsLeader(ctx context.Context, c event.Command) (event.Outcome, error) {
	if !n.leadership.load().accepts() {
		return event.Outcome{}, wire.ErrNoLeader
	}
	r := n.proposer.queue.proposeAll(ctx, event.EncodeCommand(nil, &c))[0]
	return r.outcome, r.err
}

// joinResults returns the outcomes of appends that were proposed together, or a single error if any of them failed. The
// error is an *UnknownError unless it is certain that none was written.
func joinResults(results []result) ([]event.Outcome, error) {
	outcomes := make([]event.Outcome, len(results))
	var failed error
	written := false
	for i, r := range results {
		outcomes[i] = r.outcome
		if r.err != nil && (failed == nil || isUnknown(r.err)) {
			failed = r.err
		}
		written = written || r.err == nil && r.outcome.OK()
	}
	switch {
	case failed == nil:
		return outcomes, nil
	case written && !isUnknown(failed):
		failed = &wire.UnknownError{Cause: failed}
	}
	return nil, failed
}

func isUnknown(err error) bool {
	unknown := (*wire.UnknownError)(nil)
	return errors.As(err, &unknown)
}

// request is the state of one call to Propose, ProposeAll or ProposeSystem. It is used by a single goroutine.
type request struct {
	appends  []*event.Append
	commands [][]byte // encoded appends; the next attempt encodes those that are nil
	link     event.CommandKind
	results  []result // one per append; final unless its index is in pending
	pending  []int    // indexes of the appends that need another attempt, ascending
}

func (n *Node) propose(ctx context.Context, r *request) []result {
	if !n.gate.enter() {
		return sameError(len(r.appends), wire.ErrClosed)
	}
	defer n.gate.leave()
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
	}
	r.results = make([]result, len(r.appends))
	r.pending = make([]int, len(r.appends))
	for i := range r.pending {
		r.pending[i] = i
	}
	n.proposeWithRetries(ctx, r)
	return r.results
}

// proposeWithRetries proposes or forwards the pending appends until each has a final result or ctx is done.
func (n *Node) proposeWithRetries(ctx context.Context, r *request) {
	var paused time.Duration
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		l := n.leadership.load()
		switch {
		case l.accepts():
			n.proposeLocal(ctx, r.commands, n.prepare(ctx, r, true /* leads */), r.results)
		case l.forward != nil:
			if ready := n.prepare(ctx, r, false /* leads */); len(ready) > 0 {
				l.forward.queue.propose(ctx, newGroup(r.commands, ready, r.results))
			}
		case n.isRaftBlocked():
			r.fail(errRaftBlocked)
		default:
			r.fail(&retryError{wire.ErrNoLeader})
		}
		r.keepUnwritten()
		if len(r.pending) == 0 {
			return
		}
		if paused >= catchUpWait && r.awaitsSchemas() && n.isLaggingFollower() {
			r.fail(errStaleState)
			return
		}
		paused += pause
		if err := n.leadership.await(ctx, l, pause); err != nil {
			for _, i := range r.pending {
				r.results[i].err = n.timeoutError(err, r.results[i].err)
			}
			return
		}
	}
}

// fail sets err as the result of all pending appends, none of which was written.
func (r *request) fail(err error) {
	for _, i := range r.pending {
		r.results[i] = result{err: err}
	}
}

// keepUnwritten reduces pending to the appends that must be retried. These include appends that were validated against
// outdated schemas, which are validated again.
func (r *request) keepUnwritten() {
	r.pending = slices.DeleteFunc(r.pending, func(i int) bool {
		switch got := &r.results[i]; {
		case got.err != nil:
			return !errors.As(got.err, new(*retryError))
		case got.outcome.Code == event.SchemaChanged:
			r.commands[i] = nil
			got.err = &retryError{errSchemaChanged}
			return false
		}
		return true
	})
}

// awaitsSchemas reports whether a pending append cannot succeed until this node has applied newer schemas.
func (r *request) awaitsSchemas() bool {
	return slices.ContainsFunc(r.pending, func(i int) bool { return errors.Is(r.results[i].err, errSchemaChanged) })
}

// isLaggingFollower reports whether this node is behind and another node could do better. All appends depend on the leader's state.
func (n *Node) isLaggingFollower() bool { return n.BehindFor() > 0 && !n.leadership.load().accepts() }

// timeoutError returns the error for a call that stopped retrying because of cause. last is the error of its last
// attempt.
func (n *Node) timeoutError(cause, last error) error {
	switch {
	case errors.Is(cause, wire.ErrClosed):
		return wire.ErrClosed
	case n.leadership.load().leader == "":
		return fmt.Errorf("%w: %w (%w)", wire.ErrNoLeader, cause, last)
	case n.BehindFor() > 0:
		return fmt.Errorf("%w: this node %w: %w (%w)", wire.ErrTimeout, errBehind, cause, last)
	}
	return fmt.Errorf("%w: %w (%w)", wire.ErrTimeout, cause, last)
}

// prepare validates and encodes the pending appends, and returns the indexes of those to propose. It sets the outcome
// of those that it rejects. Every node checks schemas, and the leader also checks append conditions. If a check returns
// an error, all pending appends fail with it, so that none can overtake an earlier one.
func (n *Node) prepare(ctx context.Context, r *request, leads bool) (ready []int) {
	if r.link != event.KindSystem {
		if err := n.confirmVersion(ctx, completeCheckVersion); err != nil {
			r.fail(err)
			return nil
		}
	}

	ready = make([]int, 0, len(r.pending))
	for k, i := range r.pending {
		r.results[i] = result{}
		if r.link == event.KindDependent && k > len(ready) { // an earlier append in the chain was rejected
			r.results[i].outcome.Code = event.NotAttempted
			continue
		}
		a, got := r.appends[i], &r.results[i]
		ok := r.commands[i] != nil || n.checkLinearizable(ctx, got, func() bool { return n.check(a, got) })
		if ok && r.commands[i] == nil {
			c := event.Command{Kind: event.KindAppend, Seed: event.NewSeed(), Append: *r.appends[i]}
			if len(ready) > 0 {
				c.Kind = r.link
			}
			c.Append.ByNumber = n.authorNumber(r.appends[i])
			r.commands[i] = event.EncodeCommand(make([]byte, 0, commandSize(r.appends[i])), &c)
		}
		if ok && leads {
			ok = n.checkLinearizable(ctx, got, func() bool { return n.precheck(ctx, a, r.commands[i], got) })
		}
		if err := r.results[i].err; err != nil {
			r.fail(err)
			return nil
		}
		if ok {
			ready = append(ready, i)
		}
	}
	return ready
}

// confirmVersion must precede a step that downgrades a request if the applied cluster version is below needed. A node that
// is still replaying the log may not have reached an upgrade yet, so confirmVersion waits until such a node is current.
func (n *Node) confirmVersion(ctx context.Context, needed uint32) error {
	switch version := n.sm.ClusterVersion(); {
	case version == 0:
		return n.awaitCurrent(ctx, errNoState)
	case version >= needed || n.leadership.load().accepts():
		return nil
	case !n.caughtUp.Load() || n.isLaggingFollower(): // a node that has just started may not know yet that it is behind
		return n.awaitCurrent(ctx, errStaleState)
	}
	return nil
}

// authorNumber returns the number of the access token that submitted a, or 0 if the cluster version does not yet
// support that field.
func (n *Node) authorNumber(a *event.Append) uint64 {
	if a.ByNumber != 0 && n.sm.ClusterVersion() < event.ClusterVersionAccess {
		return 0
	}
	return a.ByNumber
}

// checkLinearizable runs a pre-proposal check and reports whether the append passed. Local state may be stale, so it
// confirms a rejection by repeating the check after ReadIndex.
func (n *Node) checkLinearizable(ctx context.Context, r *result, check func() bool) (ok bool) {
	ok = check()
	if ok || r.err != nil {
		return ok
	}

	*r = result{}
	r.err = n.awaitCurrent(ctx, errStaleState)
	if r.err != nil {
		return false
	}
	return check()
}

// awaitCurrent is like ReadIndex, but returns ifBehind once it has waited for catchUpWait on a follower that is behind. Catching up
// can take hours, whereas any other node can check the append at once.
func (n *Node) awaitCurrent(ctx context.Context, ifBehind error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(catchUpWait, func() { // it ends with ctx, and uses nothing that Close releases
		for !n.isLaggingFollower() {
			if !membership.Pause(ctx, longestPause, nil) {
				return
			}
		}
		cancel(ifBehind)
	})
	defer watch.Stop()

	err := n.ReadIndex(ctx)
	if err != nil && errors.Is(context.Cause(ctx), ifBehind) {
		return ifBehind
	}
	return err
}

// check validates an append against the locally applied schemas. On failure it stores the rejection or error in r.
func (n *Node) check(a *event.Append, r *result) (ok bool) {
	refused, err := n.sm.Check(a)
	switch {
	case err != nil:
		r.err = fmt.Errorf("check schemas: %w", err)
	case refused != nil:
		r.outcome = *refused
	default:
		return true
	}
	return false
}

// commandSize estimates the encoded size of an append, so that encoding needs only one allocation.
func commandSize(a *event.Append) int {
	size := 64 + 128*len(a.Conditions)
	for i := range a.Events {
		e := &a.Events[i]
		size += 40 + len(e.Stream) + len(e.Type) + len(e.ID) + len(e.Trace) + len(e.ContentType) + len(e.Data) + len(e.Meta)
		for _, tag := range e.Tags {
			size += 2 + len(tag)
		}
		for _, text := range e.Attributes() {
			size += len(*text)
		}
	}
	return size
}

// precheck evaluates an append's conditions against the locally applied state. On success it records in command the log
// position up to which they were verified. On failure it stores the rejection or error in r.
func (n *Node) precheck(ctx context.Context, a *event.Append, command []byte, r *result) (ok bool) {
	verifiedTo, refused, err := n.sm.Precheck(ctx, a)
	switch {
	case err != nil && ctx.Err() != nil: // ctx expired during the check, so nothing was proposed
		r.err = n.timeoutError(context.Cause(ctx), err)
	case err != nil:
		r.err = fmt.Errorf("check conditions: %w", err)
	case refused != nil:
		r.outcome = *refused
	default:
		event.SetVerifiedTo(command, verifiedTo)
		return true
	}
	return false
}

// proposeLocal proposes the commands at the indexes in ready on the leader, and sets their results. It rejects them if
// the state machine is overloaded, or if the voters' disks are full and the command may not use reserved space.
func (n *Node) proposeLocal(ctx context.Context, commands [][]byte, ready []int, results []result) {
	stripped, err := n.sm.StripErased(commands, 0)
	if err := cmp.Or(n.members.Unjoined(), err); err != nil {
		for _, i := range ready {
			results[i].err = err
		}
		return
	}
	if len(ready) == 0 {
		return
	}

	g := newGroup(commands, ready, results)
	g.needsSpace = true
	g.stripped = stripped
	spaceErr := n.members.AwaitSpace(ctx, g.bytes)
	if spaceErr == nil {
		n.proposeGroup(ctx, g)
		n.members.SpaceUsed(g.bytes)
		spaceErr = results[ready[0]].err // the disks may have filled up while the group was queued
		if spaceErr == nil || !errors.As(spaceErr, new(*wire.DiskFullError)) {
			return
		}
	}
	if errors.As(spaceErr, new(*wire.DiskFullError)) {
		n.proposer.countOverlap("full_disk")
	}

	var usingReserve []int
	for _, i := range ready {
		results[i].err = spaceErr
		if n.mayUseReserve(commands[i]) {
			usingReserve = append(usingReserve, i)
		}
	}
	if len(usingReserve) > 0 {
		n.proposeGroup(ctx, newGroup(commands, usingReserve, results))
	}
}

// proposeGroup proposes g and waits for its results, or fails it with ErrOverloaded if the state machine is overloaded.
func (n *Node) proposeGroup(ctx context.Context, g *group) {
	if !n.sm.Overloaded() {
		n.proposer.queue.propose(ctx, g)
		return
	}
	for i := range g.proposals {
		g.proposals[i].result.err = wire.ErrOverloaded
	}
}

// diskFull rechecks the local disk and returns an error if appends must be rejected for lack of space.
func (n *Node) diskFull() error {
	n.members.CheckOwnDisk()
	return n.members.DiskFull()
}

// mayUseReserve reports whether a command may use the space reserved for when the disk is full. Among client commands,
// only those that free space may.
func (n *Node) mayUseReserve(command []byte) bool {
	c, err := event.DecodeCommand(command)
	if err != nil || c.Kind != event.KindSystem {
		return false
	}
	return !slices.ContainsFunc(c.Append.Events, func(e event.Event) bool {
		_, reserve := n.sm.Own(&e)
		return !reserve
	})
}
