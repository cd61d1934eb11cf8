package wire

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"cairn/cluster/raftlogger"
)

// A leader may know less than a follower has, because responses get lost and requests arrive late or twice. The Raft library
// would then reject entries whose predecessor the follower has compacted, or replace the follower's log with an older snapshot.
// A follower therefore acknowledges what it already holds. cluster/storage/DESIGN.md states the contract.

// Held tells which entries a server has on its disk. Its methods do not wait for writes.
type Held interface {
	// Horizon returns the index of the oldest entry whose term is known, or 0 if no snapshot has replaced any entry.
	Horizon() (uint64, error)
	// Holds reports whether the log or a snapshot has an entry, and thus all earlier ones.
	Holds(index, term uint64) (bool, error)
}

// skipCompacted returns a request without the entries up to the horizon, and without the check of the previous entry, which Raft
// could not make. It returns the request unchanged unless the server holds the entry that precedes the remaining ones.
//
// The server's stores may change before Raft handles the result, but it keeps that entry, because the entry is committed.
func skipCompacted(request *raft.AppendEntriesRequest, held Held) *raft.AppendEntriesRequest {
	horizon, err := held.Horizon()
	if err != nil || request.PrevLogEntry > horizon {
		return request // Raft reports an unreadable log itself
	}
	rest := *request
	for len(rest.Entries) > 0 && rest.Entries[0].Index <= horizon {
		rest.PrevLogEntry, rest.PrevLogTerm = rest.Entries[0].Index, rest.Entries[0].Term
		rest.Entries = rest.Entries[1:]
	}
	if rest.PrevLogEntry == 0 {
		return request
	}
	if matches, err := held.Holds(rest.PrevLogEntry, rest.PrevLogTerm); err != nil || !matches {
		return request
	}
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0
	return &rest
}

// errHeld makes Raft abandon an install.
var errHeld = fmt.Errorf("this node already has the entries of the snapshot, so %w", raftlogger.ErrHarmless)

// unlessHeld is the stream of a snapshot. It fails with errHeld if the server holds the snapshot's last entry.
//
// It decides in the first Read, which Raft calls on its main goroutine after it has checked the sender's term. No entry can thus
// be stored between this decision and the install.
type unlessHeld struct {
	stream  io.Reader
	held    Held
	request *raft.InstallSnapshotRequest
	checked bool
}

// Read implements io.Reader.
func (r *unlessHeld) Read(b []byte) (int, error) {
	if r.checked {
		return r.stream.Read(b)
	}
	r.checked = true
	held, err := r.held.Holds(r.request.LastLogIndex, r.request.LastLogTerm)
	if err == nil && !held {
		return r.stream.Read(b)
	}
	if err == nil {
		err = errHeld
	}
	// The sender reads the response only after it has written the whole stream. If that fails, it repeats the request.
	_, _ = io.Copy(io.Discard, r.stream)
	return 0, err
}

// relayInstall passes Raft's response to the leader, and reports success if the server already holds the snapshot's entries.
func relayInstall(fromRaft <-chan raft.RPCResponse, toLeader chan<- raft.RPCResponse, end <-chan struct{}) {
	select {
	case result := <-fromRaft:
		if response, ok := result.Response.(*raft.InstallSnapshotResponse); ok && errors.Is(result.Error, errHeld) {
			response.Success = true
			result.Error = nil
		}
		toLeader <- result
	case <-end:
	}
}
