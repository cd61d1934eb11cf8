package wire

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipeline works around a deadlock in the pipeline of hashicorp/raft v1.7.3. There, AppendEntries blocks until a
// response is read from Consumer. Raft stops reading at the first rejection or newer term, so the sender, which would
// close the pipeline, blocks forever. The follower then receives nothing more from this leader except possibly stale
// heartbeats, and Shutdown never returns. See hashicorp/raft#612.
//
// pipeline therefore drains responses immediately and buffers them. The buffer stays small, because the sender checks
// whether to stop between requests.
//
// It also suppresses redundant requests. Raft creates one per follower every few milliseconds (Config.CommitTimeout) to
// propagate the commit index. On an idle leader the sender blocks on News instead. Heartbeats bypass the pipeline, and
// a suppressed request does not count as contact with the follower.
type pipeline struct {
	raft.AppendPipeline
	answers chan raft.AppendFuture
	closed  chan struct{}
	once    sync.Once
	running sync.WaitGroup

	window       window
	acknowledged chan struct{} // receives a signal when the window has shrunk

	news    *News
	failed  error                     // why a request could not be sent; owned by the sending goroutine
	seen    uint64                    // news.count at the last request; owned by the sending goroutine
	changed time.Time                 // when seen last changed; owned by the sending goroutine
	last    raft.AppendEntriesRequest // the last request sent; owned by the sending goroutine
	sent    time.Time                 // when the last request was sent; owned by the sending goroutine
}

const (
	// keepAlive is the longest time that a pipeline stays silent, because a broken connection is detected only by
	// sending.
	keepAlive = time.Second
	// newsPause is how long a sender avoids blocking after a News signal, because the change may reach Raft's
	// replication loop slightly later. That includes a loss of leadership, after which Raft cannot stop a sender that
	// is blocked here.
	newsPause = 50 * time.Millisecond
)

// AppendEntries sends a request unless it is redundant. In that case it returns a nil future, which is safe because
// Raft ignores the future and does not need a response to every request. It returns when the window admits
// another request, so that Raft builds that one as late as possible.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.failed != nil { // the sender of a commit notice does not tell Raft
		return nil, p.failed
	}
	if count := p.news.count.Load(); count != p.seen {
		p.seen = count
		p.changed = time.Now()
	}
	if saysNothingNew(args, &p.last) {
		if !p.window.isEmpty() { // do not block, because Raft must notice if an outstanding request fails
			return nil, nil
		}
		if rest := keepAlive - time.Since(p.sent); rest > 0 {
			if time.Since(p.changed) >= newsPause {
				p.news.await(p.seen, rest)
			}
			return nil, nil
		}
	}

	p.window.add(args)
	p.last = *args
	p.sent = time.Now()
	p.last.Entries = nil // do not retain the entries, which may be large
	future, err := p.AppendPipeline.AppendEntries(args, resp)
	if err != nil {
		p.failed = err
		return nil, err
	}
	for p.window.isFull() {
		select {
		case <-p.acknowledged: // also after a timeout or a broken connection
		case <-p.closed:
			return nil, raft.ErrPipelineShutdown
		}
	}
	return future, nil
}

// saysNothingNew reports whether args has no entries and repeats the term, commit index and previous entry of the last
// request.
func saysNothingNew(args, last *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.Term == last.Term && args.LeaderCommitIndex == last.LeaderCommitIndex &&
		args.PrevLogEntry == last.PrevLogEntry && args.PrevLogTerm == last.PrevLogTerm
}

// WrapPipeline adds flow control to a transport's pipeline to a server. under must accept MaxRequests requests in flight.
func WrapPipeline(under raft.AppendPipeline, id raft.ServerID, news *News, distance *RoundTrips) raft.AppendPipeline {
	roundTrip := func() time.Duration {
		took, _ := distance.To(id)
		return took
	}
	p := &pipeline{
		AppendPipeline: under,
		news:           news,
		window:         window{roundTrip: roundTrip},
		acknowledged:   make(chan struct{}, 1),
		answers:        make(chan raft.AppendFuture),
		closed:         make(chan struct{}),
	}
	p.running.Go(p.forward)
	return p
}

// forward passes responses on in their order, until Close.
func (p *pipeline) forward() {
	var waiting []raft.AppendFuture
	for {
		var out chan<- raft.AppendFuture // nil while there is nothing to send
		var next raft.AppendFuture
		if len(waiting) > 0 {
			out, next = p.answers, waiting[0]
		}
		select {
		case answer := <-p.AppendPipeline.Consumer():
			p.window.acknowledge()
			select {
			case p.acknowledged <- struct{}{}:
			default:
			}
			waiting = append(waiting, answer)
		case out <- next:
			waiting = waiting[1:]
		case <-p.closed:
			return
		}
	}
}

// Consumer returns the channel of the responses, in the order of the messages.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// Close closes the underlying pipeline and discards unread responses.
func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	p.running.Wait()
	return p.AppendPipeline.Close()
}
