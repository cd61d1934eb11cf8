package wire

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// noticeDelay is how long the leader may defer a commit notice, an empty AppendEntries request that advances a
// follower's commit index. Without notices, reads and subscribers on followers would wait for the next entry or for
// Config.CommitTimeout.
//
// A notice costs about a tenth of an unbatched append. It is deferred while entries follow each other within
// noticeDelay, because the next entry carries the commit index anyway. It is not deferred if a read is waiting for it.
const noticeDelay = time.Millisecond

// Commits propagates the leader's commit index to its followers promptly. It is safe for concurrent use.
type Commits struct {
	newest atomic.Pointer[entryID] // the newest entry that is both committed and on the local disk

	mu        sync.Mutex
	pipelines map[*noticePipeline]struct{} // open pipelines to followers; mu guards this and the following fields
	at        time.Time                    // when newest was committed
	wanted    uint64                       // highest index that a read on a follower has waited for
	later     *time.Timer                  // sends deferred commit notices; created on first use
}

type entryID struct{ index, term uint64 }

// Add records that an entry is committed and on the local disk, and schedules commit notices. It must be called in log
// order.
func (c *Commits) Add(e *raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.newest.Swap(&entryID{e.Index, e.Term})
	// An entry that overlapped its predecessor is no sign that a commit will be followed by an entry.
	pause := e.AppendedAt.Sub(c.at)
	frequent := 0 <= pause && pause < noticeDelay
	c.at = time.Now()
	switch {
	case len(c.pipelines) == 0:
	case !frequent || before == nil || c.wanted > before.index:
		c.wakeLocked()
	case c.later == nil:
		c.later = time.AfterFunc(noticeDelay, c.wake)
	default:
		c.later.Reset(noticeDelay)
	}
}

// Want records that a read on a follower is waiting for the committed entry at index, so that its commit notice is not
// deferred. It may be called before Add for that entry.
func (c *Commits) Want(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wanted = max(c.wanted, index)
	c.wakeLocked()
}

func (c *Commits) wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wakeLocked()
}

// wakeLocked wakes the pipelines whose followers don't know of the newest commit.
func (c *Commits) wakeLocked() {
	newest := c.newest.Load()
	for p := range c.pipelines {
		if newest != nil && newest.index > p.told.Load() {
			select {
			case p.due <- struct{}{}:
			default:
			}
		}
	}
}

// noticePipeline interleaves commit notices (empty AppendEntries requests) with the Raft library's requests.
type noticePipeline struct {
	raft.AppendPipeline
	commits *Commits
	told    atomic.Uint64 // the highest commit index that was sent
	due     chan struct{}
	closed  chan struct{}
	close   sync.Once
	running sync.WaitGroup

	// next serializes senders: each takes the value and puts it back after sending. The value is a template for an
	// empty request that follows the last one sent, or the zero value before the first.
	next chan raft.AppendEntriesRequest
}

// pipeline wraps under in a pipeline that also sends commit notices until it is closed.
func (c *Commits) pipeline(under raft.AppendPipeline) *noticePipeline {
	p := &noticePipeline{
		AppendPipeline: under, commits: c,
		due: make(chan struct{}, 1), closed: make(chan struct{}), next: make(chan raft.AppendEntriesRequest, 1),
	}
	p.next <- raft.AppendEntriesRequest{}
	p.running.Go(p.sendNotices)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pipelines == nil {
		c.pipelines = map[*noticePipeline]struct{}{}
	}
	c.pipelines[p] = struct{}{}
	return p
}

// AppendEntries sends a request from the Raft library and updates the template for the next commit notice.
func (p *noticePipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-p.next
	next := *args
	if n := len(args.Entries); n > 0 {
		next.Entries = nil
		next.PrevLogEntry = args.Entries[n-1].Index
		next.PrevLogTerm = args.Entries[n-1].Term
	}
	defer func() { p.next <- next }()
	p.told.Store(max(p.told.Load(), args.LeaderCommitIndex))
	return p.AppendPipeline.AppendEntries(args, resp)
}

// sendNotices sends a commit notice whenever one is due, until Close.
func (p *noticePipeline) sendNotices() {
	for {
		select {
		case <-p.due:
		case <-p.closed:
			return
		}
		next := <-p.next
		// Announce only entries of the pipeline's own term. A deposed leader applies its successor's entries, and the
		// follower may have different entries at those indexes.
		newest := p.commits.newest.Load()
		notice := next
		notice.LeaderCommitIndex = min(newest.index, next.PrevLogEntry)
		if newest.term == next.Term && notice.LeaderCommitIndex > p.told.Load() {
			p.told.Store(notice.LeaderCommitIndex)
			_, _ = p.AppendPipeline.AppendEntries(&notice, new(raft.AppendEntriesResponse)) // on failure, Raft's next request fails too
		}
		p.next <- next
	}
}

// Close stops sending commit notices and closes the underlying pipeline.
func (p *noticePipeline) Close() error {
	p.commits.mu.Lock()
	delete(p.commits.pipelines, p)
	p.commits.mu.Unlock()
	p.close.Do(func() { close(p.closed) })
	defer p.running.Wait()
	return p.AppendPipeline.Close() // also unblocks a commit notice that is being sent
}

// noticeIn returns a copy of m without entries that only commits the entries preceding m's. A hashicorp/raft follower
// writes new entries to disk before it processes the commit index, so delivering this copy first lets it apply sooner.
func noticeIn(m *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	notice := *m
	notice.Entries = nil
	notice.LeaderCommitIndex = min(m.LeaderCommitIndex, m.PrevLogEntry)
	return &notice
}
