package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
)

// Raft wraps raft.Raft to cap its indexes at what is on the local disk. The leader writes entries asynchronously, so
// the library counts them as stored too early (cluster/storage/leaderwrites.go).
type Raft struct {
	*raft.Raft
	Written func() uint64 // index up to which this node's disk has all entries
}

// CommitIndex returns the index up to which entries are committed, and on this node's disk.
func (r *Raft) CommitIndex() uint64 { return min(r.Raft.CommitIndex(), r.Written()) }

// AppliedIndex returns the index up to which entries were handed to the state machine, and are on this
// node's disk.
func (r *Raft) AppliedIndex() uint64 { return min(r.Raft.AppliedIndex(), r.Written()) }

// hasState reports whether Raft may have an entry, a snapshot or a vote. Term 1 without an entry does not count:
// elections start at term 2, so only a crash during BootstrapCluster leaves that state.
func hasState(r *Raft) bool { return r.LastIndex() > 0 || r.CurrentTerm() > 1 }

// Servers returns the latest Raft configuration, which may be uncommitted. It reads a cached copy and never blocks.
func Servers(r *Raft) []raft.Server { return r.GetConfiguration().Configuration().Servers }

// FindServer returns the server with an id.
func FindServer(list []raft.Server, id string) (raft.Server, bool) {
	for _, s := range list {
		if s.ID == raft.ServerID(id) {
			return s, true
		}
	}
	return raft.Server{}, false
}

// Resolve maps a node ID or server ID to one of servers. A node ID that matches several servers is an error.
func Resolve(name string, servers []string) (string, error) {
	var found []string
	for _, s := range servers {
		if s == name {
			return s, nil
		}
		if nodeid.Of(s) == name && !slices.Contains(found, s) {
			found = append(found, s)
		}
	}
	switch len(found) {
	case 0:
		return "", wire.ErrUnknownMember
	case 1:
		return found[0], nil
	}
	slices.Sort(found)
	return "", fmt.Errorf("%w: %s", wire.ErrSeveralServers, strings.Join(found, ", "))
}

// RaftWait calls start and waits for the returned future or for ctx. Both steps can block forever once Raft is shut
// down, so they run on a goroutine that is never joined and may last until the process exits.
func RaftWait[F raft.Future](ctx context.Context, start func() F) (F, error) {
	type result struct {
		future F
		err    error
	}
	done := make(chan result, 1)
	go func() {
		f := start()
		done <- result{f, f.Error()}
	}()
	select {
	case r := <-done:
		return r.future, r.err
	case <-ctx.Done():
		var none F
		return none, context.Cause(ctx)
	}
}
