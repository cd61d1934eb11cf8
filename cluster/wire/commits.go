package wire

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// The library tells followers of a commit with the next entry, or after Config.CommitTimeout. Their reads and subscribers
// would wait as long. So the leader sends a notice in between: a message without entries.
//
// A notice costs about a tenth of what a lone append costs. It is put off while entries follow each other within noticeDelay,
// because the next one will tell the same. It is not put off if a read waits for it.
const noticeDelay = time.Millisecond

// Commits tells the followers of a leader what is committed. Any goroutine may call its methods.
type Commits struct {
	newest atomic.Pointer[entryID] // that is committed, and on this node's disk

	mu        sync.Mutex
	pipelines map[*noticePipeline]struct{} // under mu, as is the rest
	at        time.Time                    // when newest was committed
	wanted    uint64                       // index of an entry for which a follower waits
	later     *time.Timer                  // sends notices that were put off; nil = there were none yet
}

type entryID struct{ index, term uint64 }

// Add notes that an entry is committed and on this node's disk. Entries come in their order.
func (c *Commits) Add(e *raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.newest.Swap(&entryID{e.Index, e.Term})
	frequent := e.AppendedAt.Sub(c.at) < noticeDelay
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

// Want says that a read on a follower waits for a committed entry, which Add may have yet to get.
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

// noticePipeline sends notices between the messages of the library.
type noticePipeline struct {
	raft.AppendPipeline
	commits *Commits
	told    atomic.Uint64 // the highest commit index that was sent
	due     chan struct{}
	closed  chan struct{}
	close   sync.Once
	running sync.WaitGroup

	// Only one message is sent at a time. Its sender takes the request from this channel, and puts it back afterwards. The
	// request is a message without entries that follows the last one sent, or zero before the first.
	next chan raft.AppendEntriesRequest
}

// pipeline returns a pipeline that also sends notices, until it is closed.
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

// AppendEntries sends a message of the library.
func (p *noticePipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-p.next
	next := *args
	if n := len(args.Entries); n > 0 {
		next.Entries, next.PrevLogEntry, next.PrevLogTerm = nil, args.Entries[n-1].Index, args.Entries[n-1].Term
	}
	defer func() { p.next <- next }()
	p.told.Store(max(p.told.Load(), args.LeaderCommitIndex))
	return p.AppendPipeline.AppendEntries(args, resp)
}

// sendNotices runs until Close.
func (p *noticePipeline) sendNotices() {
	for {
		select {
		case <-p.due:
		case <-p.closed:
			return
		}
		next := <-p.next
		// The entry must be of the pipeline's own term. A node that no longer leads applies the entries of another leader,
		// and the follower may have different ones at these indexes.
		newest, notice := p.commits.newest.Load(), next
		notice.LeaderCommitIndex = min(newest.index, next.PrevLogEntry)
		if newest.term == next.Term && notice.LeaderCommitIndex > p.told.Load() {
			p.told.Store(notice.LeaderCommitIndex)
			_, _ = p.AppendPipeline.AppendEntries(&notice, new(raft.AppendEntriesResponse)) // the library's next message fails, too
		}
		p.next <- next
	}
}

// Close ends the pipeline.
func (p *noticePipeline) Close() error {
	p.commits.mu.Lock()
	delete(p.commits.pipelines, p)
	p.commits.mu.Unlock()
	p.close.Do(func() { close(p.closed) })
	defer p.running.Wait()
	return p.AppendPipeline.Close() // this ends a notice that is being sent
}

// noticeIn returns what a message with entries says about the commit of earlier ones, as a message of its own. A follower
// of the library first writes the entries to its disk, and only then looks at the commit index.
func noticeIn(m *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	notice := *m
	notice.Entries, notice.LeaderCommitIndex = nil, min(m.LeaderCommitIndex, m.PrevLogEntry)
	return &notice
}
