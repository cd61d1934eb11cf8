package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"
)

// changeKind is what a change does to Raft's configuration.
type changeKind string

const (
	changeRemove  changeKind = "remove"  // remove a server whose permanent removal is recorded in the event log
	changeDrop    changeKind = "drop"    // remove a dead server, which is added again if it returns
	changeMove    changeKind = "move"    // update a server's address
	changeVacate  changeKind = "vacate"  // give a server a placeholder address, because another now uses its old one
	changeAdd     changeKind = "add"     // add a server as a non-voter
	changePromote changeKind = "promote" // make a non-voter a voter
	changeDemote  changeKind = "demote"  // make a voter a non-voter
)

// change is a single-server change to the Raft configuration.
type change struct {
	kind changeKind
	id   string
	addr string // the server's new address; for changePromote, its current address
}

// on returns the configuration that results from applying c to list.
func (c change) on(list []raft.Server) []raft.Server {
	list = slices.Clone(list)
	at := slices.IndexFunc(list, func(s raft.Server) bool { return string(s.ID) == c.id })
	switch c.kind {
	case changeAdd:
		return append(list, raft.Server{ID: raft.ServerID(c.id), Address: raft.ServerAddress(c.addr), Suffrage: raft.Nonvoter})
	case changeRemove, changeDrop:
		return slices.Delete(list, at, at+1)
	case changePromote:
		list[at].Suffrage = raft.Voter
	case changeDemote:
		list[at].Suffrage = raft.Nonvoter
	case changeMove, changeVacate:
		list[at].Address = raft.ServerAddress(c.addr)
	}
	return list
}

// changer serializes changes to the Raft configuration.
type changer struct {
	*semaphore.Weighted // capacity 1; must be held to change the configuration
	// last is the Raft index of the latest known committed configuration, or 0 if unknown. The semaphore guards it.
	last uint64
}

// forget clears the cached configuration index. It is called on becoming the leader, because another leader may have
// changed the configuration.
func (c *changer) forget(ctx context.Context) error {
	if err := c.Acquire(ctx, 1); err != nil {
		return err
	}
	defer c.Release(1)
	c.last = 0
	return nil
}

// apply makes one configuration change and returns when it is committed. The caller must hold m.changer.
//
// Raft queues a change until the previous one is committed and the leader has committed an entry in its term. The
// change can stay queued while this node loses and regains leadership, and another leader may alter the configuration
// meanwhile. So each change carries the index of the configuration it was planned for, and Raft rejects it if that is
// no longer the latest. GetConfiguration always reports index 0 in v1.7.3, so a new leader first makes a no-op change
// to learn the index.
//
// The Raft library updates a server's address under a lock but reads it without one for some log messages. The server
// ID does not change, so the worst result of this race is a garbled message.
func (m *Membership) apply(ctx context.Context, c change) error {
	ctx, cancel := context.WithTimeout(ctx, m.tune.change)
	defer cancel()
	r := m.deps.Raft()
	var err error
	if m.changer.last == 0 {
		if m.changer.last, err = awaitChange(ctx, r, func(t time.Duration) raft.IndexFuture { return r.DemoteVoter("", 0, t) }); err != nil {
			return fmt.Errorf("read the index of the configuration: %w", err)
		}
	}
	s, listed := FindServer(Servers(r), c.id)
	id := raft.ServerID(c.id)
	addr := raft.ServerAddress(c.addr)
	last := m.changer.last
	var start func(t time.Duration) raft.IndexFuture
	switch {
	case c.kind == changeRemove, c.kind == changeDrop:
		if !listed {
			return nil
		}
		start = func(t time.Duration) raft.IndexFuture { return r.RemoveServer(id, last, t) }
	case m.deps.Log.Removed(c.id):
		return ErrRemoved
	case c.kind == changeAdd && listed, c.kind != changeAdd && !listed:
		return errors.New("the list of servers has changed")
	case c.kind == changeDemote:
		start = func(t time.Duration) raft.IndexFuture { return r.DemoteVoter(id, last, t) }
	case c.kind == changePromote, c.kind != changeAdd && s.Suffrage == raft.Voter:
		start = func(t time.Duration) raft.IndexFuture { return r.AddVoter(id, addr, last, t) }
	default:
		start = func(t time.Duration) raft.IndexFuture { return r.AddNonvoter(id, addr, last, t) }
	}
	m.changer.last, err = awaitChange(ctx, r, start)
	return err
}

// awaitChange waits for a change of the configuration and returns its index. With any error it
// returns 0: the index is then unknown.
func awaitChange(ctx context.Context, r *Raft, start func(time.Duration) raft.IndexFuture) (uint64, error) {
	deadline, _ := ctx.Deadline()
	waiting, done := context.WithCancel(ctx)
	defer done()
	go nudge(waiting, r)
	f, err := RaftWait(ctx, func() raft.IndexFuture { return start(max(time.Until(deadline), time.Millisecond)) })
	if err != nil {
		if strings.Contains(err.Error(), "configuration changed since") {
			return 0, errors.New("the list of servers has changed")
		}
		return 0, err
	}
	return f.Index(), nil
}

// nudge periodically appends a barrier entry until ctx is done, to unblock a promotion. The promoted server may
// acknowledge the configuration entry before hashicorp/raft v1.7.3 counts it as a voter. Raft then loses that
// acknowledgement until the next entry. On an idle cluster the change would never commit, and would block all later
// changes.
func nudge(ctx context.Context, r *Raft) {
	for Pause(ctx, nudgeAfter, nil) {
		r.Barrier(nudgeAfter) // does not block, even if Raft is shut down
	}
}

// nudgeAfter is the interval between barriers while a configuration change is pending. It is much longer than a change
// normally takes.
const nudgeAfter = 500 * time.Millisecond
