package node

import (
	"cmp"
	"context"

	"cairn/cluster"
	"cairn/event"
	"cairn/feature/archive/archiver"
)

// servedCluster is the cluster as clients see it. After all disks were reverted, a quorum confirms a log that lacks
// acknowledged events, and only the archive shows that. So readiness and the read barrier also depend on the archive.
// An impaired node also sends clients to another node.
//
// Background tasks use the cluster directly, because they cannot use another node, and because the archiver needs the barrier
// for that comparison.
type servedCluster struct {
	*cluster.Node
	archiver *archiver.Archiver // nil without an archive
}

func (n *Node) served() servedCluster { return servedCluster{n.cluster, n.archiver} }

// Established returns nil if the node is ready for clients, and a rolling restart may stop the next node.
func (n *Node) Established() error { return n.served().Established() }

// Superseded also returns an error if this node or another has found that the archive is ahead.
func (c servedCluster) Superseded() error { return cmp.Or(c.Node.Superseded(), c.archiveAhead()) }

// Established also returns an error while the archive has, or may have, events that this node lacks.
func (c servedCluster) Established() error {
	return cmp.Or(c.archiveAhead(), c.Node.Established(), unavailable(c.archiver.Covered()))
}

// Propose fails without writing if the node is impaired.
func (c servedCluster) Propose(ctx context.Context, a *event.Append) (event.Outcome, error) {
	if err := c.Admit(ctx); err != nil {
		return event.Outcome{}, err
	}
	return c.Node.Propose(ctx, a)
}

// ProposeAll fails without writing if the node is impaired.
func (c servedCluster) ProposeAll(ctx context.Context, appends []*event.Append, link event.CommandKind) ([]event.Outcome, error) {
	if err := c.Admit(ctx); err != nil {
		return nil, err
	}
	return c.Node.ProposeAll(ctx, appends, link)
}

// ProposeSystem fails without writing if the node is impaired.
func (c servedCluster) ProposeSystem(ctx context.Context, command event.Command) (event.Outcome, error) {
	if err := c.Admit(ctx); err != nil {
		return event.Outcome{}, err
	}
	return c.Node.ProposeSystem(ctx, command)
}

// ReadIndex fails if the node is impaired, and is otherwise the same as readBarrier.
func (c servedCluster) ReadIndex(ctx context.Context) error {
	if err := c.Admit(ctx); err != nil {
		return err
	}
	return c.readBarrier(ctx)
}

// readBarrier is the cluster's ReadIndex. It also waits for the comparison with the archive after a start, and fails if the
// archive is ahead.
func (c servedCluster) readBarrier(ctx context.Context) error {
	if err := c.Node.ReadIndex(ctx); err != nil {
		return err
	}
	return cmp.Or(c.PeerVeto(), unavailable(c.archiver.AwaitCovered(ctx)))
}

// BeginRead returns nil if the read must use ReadIndex because of the archive.
func (c servedCluster) BeginRead() (confirmed func() bool) {
	if c.PeerVeto() != nil || c.archiver.Covered() != nil {
		return nil
	}
	return c.Node.BeginRead()
}

func (c servedCluster) archiveAhead() error {
	return cmp.Or(unavailable(c.archiver.Ahead()), c.PeerVeto())
}

// unavailableError wraps cluster.ErrNoLeader, so that clients try another node.
type unavailableError struct{ error }

func (unavailableError) Unwrap() error { return cluster.ErrNoLeader }

// unavailable returns err as an unavailableError, or nil.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return unavailableError{err}
}
