package sim

import (
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// AppendEntriesPipeline opens a pipeline. Messages are sent without waiting for responses, which
// come back in order.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p := &pipeline{
		trans: t, id: id, target: target,
		sent: make(chan *future, wire.MaxRequests), done: make(chan raft.AppendFuture),
		broken: make(chan struct{}), closed: make(chan struct{}), handled: make(chan struct{}),
	}
	close(p.handled)
	go p.run()
	options := t.end.options.Load()
	return wire.WrapPipeline(p, id, options.News, options.RoundTrips), nil
}

// pipeline is used by one goroutine of Raft; another one reads Consumer's channel.
type pipeline struct {
	trans  *transport
	id     raft.ServerID
	target raft.ServerAddress
	sent   chan *future
	done   chan raft.AppendFuture
	broken chan struct{} // closed when a message got no response
	closed chan struct{}

	handled chan struct{} // closed when the follower has handled all messages so far
}

// turn orders the messages of a pipeline, which travel at the same time, as a TCP connection would.
type turn struct {
	previous <-chan struct{} // closed when the follower has handled the previous message
	handled  chan<- struct{}
	broken   <-chan struct{}
}

// run delivers the responses in order. After an error, the connection is broken and all later responses are lost.
func (p *pipeline) run() {
	failed := false
	for {
		select {
		case f := <-p.sent:
			<-f.answered
			if failed {
				f.err = errReset
				*f.resp = raft.AppendEntriesResponse{}
			} else if f.err != nil {
				failed = true
				close(p.broken)
			}
			select {
			case p.done <- f:
			case <-p.closed:
			}
		case <-p.closed:
			return
		}
	}
}

func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f := &future{start: time.Now(), args: args, resp: resp, answered: make(chan struct{})}
	select {
	case p.sent <- f:
	case <-p.broken:
		return nil, errReset
	case <-p.closed:
		return nil, raft.ErrPipelineShutdown
	}
	if earlyAck && p.trans.pretend(p.id, p.target, args, resp) {
		close(f.answered)
		return f, nil
	}
	previous := p.handled
	p.handled = make(chan struct{})
	order := &turn{previous: previous, handled: p.handled, broken: p.broken}
	go func() {
		f.err = callInTurn(p.trans, p.id, p.target, copyEntries(args), resp, nil, raftTimeout, order)
		close(f.answered)
	}()
	return f, nil
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.done }

// Close ends the pipeline; Raft calls it once.
func (p *pipeline) Close() error {
	close(p.closed)
	return nil
}

// future is a message in a pipeline.
type future struct {
	start    time.Time
	args     *raft.AppendEntriesRequest
	resp     *raft.AppendEntriesResponse
	answered chan struct{} // closed when resp and err are set
	err      error
}

func (f *future) Error() error {
	<-f.answered
	return f.err
}

func (f *future) Start() time.Time                      { return f.start }
func (f *future) Request() *raft.AppendEntriesRequest   { return f.args }
func (f *future) Response() *raft.AppendEntriesResponse { return f.resp }
