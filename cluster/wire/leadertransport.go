package wire

import (
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// maxMessage limits the bytes of entries in one AppendEntries request, unless a single entry is larger. The follower
// stores them in one disk write, during which it does not respond.
const maxMessage = 4 << 20

// maxFilled limits the number of entries that fill puts into a request. The follower must be able to queue them for its
// state machine without blocking, and that queue holds 128 times Config.MaxAppendEntries.
const maxFilled = 2048

// contactPause is the interval at which the leader checks whether an unreachable server is responding again.
const contactPause = 25 * time.Millisecond

// LeaderTransport wraps a Raft transport to correct the leader's side of replication:
//
//   - Requests are limited in size, and never commit beyond their own last entry (limit).
//   - Followers catch up even over high-latency links (fill).
//   - Followers learn the commit index promptly (commits.go).
//   - A follower does not reject entries forever after a snapshot install (afterInstall).
//   - A failed request blocks until the server responds again. The Raft library doubles its backoff after each failure,
//     up to ten seconds (replicateTo), so a node that returns after half a minute would otherwise wait that long for
//     entries.
//   - A failed heartbeat is repeated at a constant interval. The library's backoff would grow to half its heartbeat timeout.
type LeaderTransport struct {
	Transport
	Written    func() uint64            // index up to which this node's disk has all entries
	Replicates func(raft.ServerID) bool // reports whether this node still replicates to a server
	HasSpace   func(raft.ServerID) bool // reports whether a server has disk space for entries
	Log        raft.LogStore            // the local Raft log
	Votes      func(raft.ServerID) bool // whether a server is a voter; nil = all are
	// IsPlaceholder reports whether Log has returned only the term of an entry. If it is nil, Log never does.
	IsPlaceholder func(*raft.Log) bool
	Commits       *Commits
	RoundTrips    *RoundTrips // receives the durations of heartbeats
	Unfit         Unfit
	// HeartbeatRetry is the pause before a failed heartbeat is repeated. If it is 0, Raft repeats the heartbeat.
	HeartbeatRetry time.Duration
	// Term returns the current Raft term. It is called only if HeartbeatRetry is set and Replicates has returned true.
	Term func() uint64

	answered  sync.Map // maps raft.ServerID to the time.Time of its last response
	installed sync.Map // maps raft.ServerID to the last index (uint64) of the snapshot that it installed
	reduced   sync.Map // maps raft.ServerID to a limit (int) that replaces maxMessage for its slow link
}

// AppendEntries sends entries or a heartbeat.
func (t *LeaderTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.Unfit.drops(args.RPCHeader) {
		return errUnfit
	}
	t.shape(id, args)
	begun := time.Now()
	err := t.Transport.AppendEntries(id, target, args, resp)
	for err != nil && IsHeartbeat(args) && t.awaitRetry(id, args.Term) && !t.Unfit.drops(args.RPCHeader) {
		begun = time.Now()
		err = t.Transport.AppendEntries(id, target, args, resp)
	}
	t.adaptSize(id, args, time.Since(begun), err)
	switch {
	case err == nil:
		t.answered.Store(id, time.Now())
		if IsHeartbeat(args) {
			t.RoundTrips.Record(id, time.Since(begun))
		}
		end, installed := t.installed.Load(id)
		followsSnapshot := installed && args.PrevLogEntry == end && resp.LastLog == end
		if followsSnapshot && !resp.Success && resp.Term == args.Term {
			return t.Transport.AppendEntries(id, target, afterInstall(args), resp)
		}
	case !IsHeartbeat(args):
		t.await(id, begun)
	}
	return err
}

// AppendEntriesPipeline returns a pipeline, which sends entries without waiting for the responses.
func (t *LeaderTransport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.Transport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return limitedPipeline{t.Commits.pipeline(p), func(args *raft.AppendEntriesRequest) { t.shape(id, args) }, t.Unfit}, nil
}

// limitedPipeline adjusts each request with LeaderTransport.shape before sending it.
type limitedPipeline struct {
	raft.AppendPipeline
	shape func(*raft.AppendEntriesRequest)
	unfit Unfit
}

// AppendEntries sends entries.
func (p limitedPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.unfit.drops(args.RPCHeader) {
		return nil, errUnfit
	}
	p.shape(args)
	return p.AppendPipeline.AppendEntries(args, resp)
}

// shape adjusts the entries and the commit index of an AppendEntries request before it is sent.
func (t *LeaderTransport) shape(id raft.ServerID, args *raft.AppendEntriesRequest) {
	behind := len(args.Entries) > 0 && args.Entries[len(args.Entries)-1].Index < args.LeaderCommitIndex
	if behind && t.needsLargeRequests(id) {
		fill(args, t.Log)
	}
	if t.IsPlaceholder != nil {
		if i := slices.IndexFunc(args.Entries, t.IsPlaceholder); i >= 0 {
			args.Entries = args.Entries[:i] // Raft then finds that it must send a snapshot
		}
	}
	limit(args, t.maxBytes(id), t.Written())
}

func (t *LeaderTransport) maxBytes(id raft.ServerID) int {
	if bytes, ok := t.reduced.Load(id); ok {
		return bytes.(int)
	}
	return maxMessage
}

// adaptSize shrinks a server's requests after a large one has timed out, and grows them again after quick responses. A
// proxy can buffer a whole request in front of a slow link. The connection then shows no progress, and the same request
// would time out forever.
func (t *LeaderTransport) adaptSize(id raft.ServerID, args *raft.AppendEntriesRequest, took time.Duration, err error) {
	size := entryBytes(args)
	switch {
	case size < leastMoved:
	case err != nil && took >= moveTimeout:
		t.reduced.Store(id, max(size/4, 2*leastMoved))
	case err == nil && took < moveTimeout/8:
		t.reduced.Store(id, min(max(t.maxBytes(id), 4*size), maxMessage))
	}
}

// entryBytes returns the size of a request's entries.
func entryBytes(args *raft.AppendEntriesRequest) (size int) {
	for _, e := range args.Entries {
		size += len(e.Data)
	}
	return size
}

// needsLargeRequests reports whether the leader may create entries faster than Raft's small requests deliver them to a
// server. Commits do not wait for a non-voter, and entries overlap if the voters are distant.
func (t *LeaderTransport) needsLargeRequests(id raft.ServerID) bool {
	roundTrip, _ := t.RoundTrips.To(id)
	return roundTrip >= LeastDistance || t.Votes != nil && !t.Votes(id)
}

// fill appends further committed entries to a non-empty request, and Raft then continues after the last one. Raft
// itself sends only a few dozen entries per round trip while a leader creates thousands per second, so a server in
// another region would never catch up. This is safe even after losing leadership, because committed entries never
// change.
func fill(args *raft.AppendEntriesRequest, log raft.LogStore) {
	size := entryBytes(args)
	next := args.Entries[len(args.Entries)-1].Index + 1
	for ; next <= args.LeaderCommitIndex && len(args.Entries) < maxFilled && size < maxMessage; next++ {
		e := new(raft.Log)
		if log.GetLog(next, e) != nil || e.Term > args.Term {
			return // leave this entry to Raft's next request, which handles the error or newer term
		}
		args.Entries = append(args.Entries, e)
		size += len(e.Data)
	}
}

// limit trims a request to maxBytes, and Raft then continues after the last remaining entry. It also caps the
// commit index in two ways:
//
//   - At the request's last entry. A hashicorp/raft follower commits whatever it has up to the commit index, but its
//     later entries may not match the leader's. The Raft paper assigns this check to the follower (figure 2,
//     AppendEntries).
//   - At written, because later entries are not on the leader's disk yet and could still be lost.
func limit(args *raft.AppendEntriesRequest, maxBytes int, written uint64) {
	size := 0
	for i, e := range args.Entries {
		size += len(e.Data)
		if i > 0 && size > maxBytes {
			args.Entries = args.Entries[:i]
			break
		}
	}
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, written, args.PrevLogEntry+uint64(len(args.Entries)))
}

// afterInstall returns a copy of args that skips the follower's check of the previous entry. If a follower's log ended
// at the snapshot's index with a conflicting entry, it still remembers that entry after the install. It would then
// reject the next entries and receive the same snapshot forever (hashicorp/raft#697). Only followers of release 0.10 and
// earlier need this, because later ones skip that check themselves (skipCompacted).
func afterInstall(args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	m := *args
	m.PrevLogEntry, m.PrevLogTerm = 0, 0
	return &m
}

// InstallSnapshot sends a snapshot.
func (t *LeaderTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	begun := time.Now()
	err := t.Transport.InstallSnapshot(id, target, args, resp, data)
	if err != nil {
		if c, ok := data.(io.Closer); ok {
			_ = c.Close() // release the snapshot's files before blocking in await; Raft's second Close is harmless
		}
		t.await(id, begun)
	} else if resp.Success {
		t.installed.Store(id, args.LastLogIndex)
	}
	return err
}

// await blocks until the server has responded after since and has disk space, or until this node stops replicating to
// it.
func (t *LeaderTransport) await(id raft.ServerID, since time.Time) {
	for t.Replicates(id) {
		if last, ok := t.answered.Load(id); ok && last.(time.Time).After(since) && t.HasSpace(id) {
			return
		}
		time.Sleep(contactPause)
	}
}

// awaitRetry blocks until a failed heartbeat should be repeated. It returns false as soon as this node stops replicating to the server.
// A heartbeat from an earlier term is never repeated, because Raft would take its rejection for the loss of the current leadership.
func (t *LeaderTransport) awaitRetry(id raft.ServerID, term uint64) bool {
	for left := t.HeartbeatRetry; left > 0 && t.Replicates(id); left -= contactPause {
		time.Sleep(min(left, contactPause))
	}
	return t.HeartbeatRetry > 0 && t.Replicates(id) && t.Term() == term
}

// Silence returns how long ago a server last responded to this node as its leader. It is very long if the server never did.
func (t *LeaderTransport) Silence(id raft.ServerID) time.Duration {
	stored, _ := t.answered.Load(id)
	last, _ := stored.(time.Time)
	return time.Since(last)
}

// IsHeartbeat reports whether an AppendEntries request is a heartbeat. All other requests carry entries, a previous
// index or a commit index.
func IsHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.LeaderCommitIndex == 0
}
