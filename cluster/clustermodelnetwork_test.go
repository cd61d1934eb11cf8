package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// scheduledTransport sends the Raft requests and the calls of a clusterProcess. Each request and each response is a task.
type scheduledTransport struct {
	modelEndpoint
	from    *clusterProcess
	options wire.Options
}

// exchange sends a request, and returns a function that waits for the response. A late request reaches whichever process then
// runs at the address, and handle is called each time that it arrives.
func (t *scheduledTransport) exchange(
	ctx context.Context, to string, kind taskKind, detail string, handle func(receiver *clusterProcess) raft.RPCResponse,
) (wait func() raft.RPCResponse) {
	sender, c := t.from, t.from.cluster
	results := make(chan raft.RPCResponse, 1)
	finish := func(result raft.RPCResponse) {
		select {
		case results <- result:
		default: // the sender already has a result
		}
	}
	abort := func(err error) { finish(raft.RPCResponse{Error: err}) }
	deliver := func(receiver *clusterProcess) {
		result := raft.RPCResponse{Error: syscall.ECONNREFUSED}
		if receiver.service.Load() != nil {
			result = handle(receiver)
		}
		if !receiver.alive() {
			result = raft.RPCResponse{Error: io.EOF}
		}
		response := &modelTask{site: taskSite{to, sender.id}, kind: kind, sender: receiver.modelProcess, abort: abort, run: func() { finish(result) }}
		if detail != "" {
			c.note("%s>%s %s: %s: %v", sender.id, to, kind, detail, describedResponse(result))
			response.detail = "the response to " + detail
		}
		c.post(response)
	}
	if sender.alive() {
		c.post(&modelTask{
			site: taskSite{sender.id, to}, kind: kind, detail: detail, sender: sender.modelProcess, isRequest: true, abort: abort,
			run: func() {
				if receiver := c.byID(to); receiver != nil {
					go deliver(receiver)
				}
			},
		})
	}
	return func() raft.RPCResponse {
		select {
		case result := <-results:
			return result
		case <-time.After(3 * time.Second):
		case <-ctx.Done():
		case <-sender.ctx.Done():
		}
		return raft.RPCResponse{Error: os.ErrDeadlineExceeded}
	}
}

// call sends a call between nodes. It may arrive late, but not twice, because no node repeats a forwarded append that may have
// arrived.
func (t *scheduledTransport) call(ctx context.Context, to, name string, body []byte) ([]byte, error) {
	body = bytes.Clone(body)
	var arrived atomic.Bool
	result := t.exchange(ctx, to, taskKind(name), "", func(receiver *clusterProcess) raft.RPCResponse {
		if arrived.Swap(true) {
			return raft.RPCResponse{Error: io.EOF}
		}
		ctx, cancel := context.WithTimeout(receiver.ctx, 5*time.Second)
		defer cancel()
		answer, err := (*receiver.service.Load())(ctx, name, body)
		if err != nil {
			return raft.RPCResponse{Error: wire.Answered(err)}
		}
		return raft.RPCResponse{Response: answer}
	})()
	if errors.Is(result.Error, syscall.ECONNREFUSED) {
		return nil, wire.NotSent(result.Error)
	}
	answer, _ := result.Response.([]byte)
	return answer, result.Error
}

// raftRequest describes a request of Raft for sendRaft.
type raftRequest struct {
	to      raft.ServerID
	kind    taskKind
	detail  string
	command func(receiver *clusterProcess) any // returns a copy for the receiver
	stream  []byte
	granted func(receiver *clusterProcess) // checks the receiver as its positive response leaves; may be nil
}

// sendRaft sends a request of Raft, and returns a function that waits for the response.
func sendRaft[Response any](t *scheduledTransport, request raftRequest, response *Response) (wait func() error) {
	await := t.exchange(context.Background(), string(request.to), request.kind, request.detail, func(receiver *clusterProcess) (result raft.RPCResponse) {
		select {
		case result = <-receiver.receive(request.command(receiver), request.stream):
		case <-receiver.ctx.Done():
		}
		if receiver.alive() && succeeded(result) && request.granted != nil {
			request.granted(receiver)
		}
		return result
	})
	return func() error {
		result := await()
		if result.Error == nil {
			*response = *result.Response.(*Response)
		}
		return result.Error
	}
}

// copiesOf returns a function that copies a request as it is now, because Raft reuses its own.
func copiesOf[Request any](request *Request) func(*clusterProcess) any {
	sent := *request
	return func(*clusterProcess) any { return new(sent) }
}

func (t *scheduledTransport) sendEntries(to raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (wait func() error) {
	c, sent := t.from.cluster, cloneRequest(args)
	if t.from.alive() {
		c.facts.agree(modelFact{what: "leader", term: sent.Term}, t.from.id)
	}
	request := raftRequest{to: to, kind: taskHeartbeat, command: func(*clusterProcess) any { return cloneRequest(sent) }}
	if !wire.IsHeartbeat(sent) {
		request.kind = taskEntries
		request.detail = describeRequest(sent)
	}
	if n := len(sent.Entries); n > 0 {
		last := sent.Entries[n-1]
		request.granted = func(receiver *clusterProcess) {
			first, _ := receiver.wal.FirstIndex()
			c.countIf(sent.Entries[0].Index < first, "acknowledged entries that the follower has compacted")
			c.countIf(last.Term > sent.Term, "acknowledged entries of a deposed leader's successor")
			if !receiver.hasOnDisk(last.Index, last.Term) {
				c.fail("%s acknowledges entry %d/%d, which is not on its disk", receiver.id, last.Index, last.Term)
			}
		}
	}
	return sendRaft(t, request, resp)
}

func (t *scheduledTransport) AppendEntries(to raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return t.sendEntries(to, args, resp)()
}

func (t *scheduledTransport) InstallSnapshot(
	to raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	stream, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	c, sent := t.from.cluster, *args
	index, term := sent.LastLogIndex, sent.LastLogTerm
	return sendRaft(t, raftRequest{
		to: to, kind: taskInstall, detail: fmt.Sprintf("term %d sends snapshot %d/%d", sent.Term, index, term), stream: stream,
		command: func(receiver *clusterProcess) any {
			c.countIf(receiver.hasOnDisk(index, term), "snapshots for a node that holds them")
			return new(sent)
		},
		granted: func(receiver *clusterProcess) {
			if !receiver.hasOnDisk(index, term) {
				c.fail("%s acknowledges snapshot %d/%d, which is not on its disk", receiver.id, index, term)
			}
		},
	}, resp)()
}

func (t *scheduledTransport) RequestVote(to raft.ServerID, _ raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	c, term := t.from.cluster, args.Term
	return sendRaft(t, raftRequest{
		to: to, kind: taskVote, detail: fmt.Sprintf("term %d, last entry %d/%d", term, args.LastLogIndex, args.LastLogTerm), command: copiesOf(args),
		granted: func(voter *clusterProcess) {
			c.facts.agree(modelFact{what: "vote of " + voter.id, term: term}, t.from.id)
			stored, err := voter.stable.Get([]byte("Vote"))
			if err != nil || !bytes.HasPrefix(stored, binary.LittleEndian.AppendUint64(nil, term)) {
				c.fail("%s grants a vote for term %d that is not on its disk", voter.id, term)
			}
		},
	}, resp)()
}

func (t *scheduledTransport) RequestPreVote(to raft.ServerID, _ raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	detail := fmt.Sprintf("term %d, last entry %d/%d", args.Term, args.LastLogIndex, args.LastLogTerm)
	return sendRaft(t, raftRequest{to: to, kind: taskPreVote, detail: detail, command: copiesOf(args)}, resp)()
}

func (t *scheduledTransport) TimeoutNow(to raft.ServerID, _ raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return sendRaft(t, raftRequest{to: to, kind: taskTimeoutNow, detail: "start an election", command: copiesOf(args)}, resp)()
}

func (t *scheduledTransport) AppendEntriesPipeline(to raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	p := &scheduledPipeline{transport: t, to: to, sent: make(chan *scheduledFuture, 4*wire.MaxRequests), done: make(chan raft.AppendFuture)}
	p.open, p.close = context.WithCancel(context.Background())
	go p.collect()
	return wire.WrapPipeline(p, to, t.options.News, t.options.RoundTrips), nil
}

// scheduledPipeline returns its responses in order. Unlike those on a connection, its requests can overtake each other.
type scheduledPipeline struct {
	transport *scheduledTransport
	to        raft.ServerID
	sent      chan *scheduledFuture
	done      chan raft.AppendFuture
	broken    atomic.Bool
	open      context.Context
	close     func()
}

func (p *scheduledPipeline) collect() {
	for {
		select {
		case f := <-p.sent:
			f.err = io.EOF // as on a connection, the first failure ends the wait for all later responses
			if !p.broken.Load() {
				f.err = f.wait()
				p.broken.Store(f.err != nil)
			}
			select {
			case p.done <- f:
			case <-p.open.Done():
			}
		case <-p.open.Done():
			return
		}
	}
}

func (p *scheduledPipeline) Consumer() <-chan raft.AppendFuture { return p.done }

func (p *scheduledPipeline) Close() error {
	p.close()
	return nil
}

func (p *scheduledPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.broken.Load() || p.open.Err() != nil {
		return nil, io.EOF
	}
	f := &scheduledFuture{args: args, resp: resp, start: time.Now(), wait: p.transport.sendEntries(p.to, args, resp)}
	select {
	case p.sent <- f:
	case <-p.open.Done():
	}
	return f, nil
}

// scheduledFuture is a request in a pipeline. Raft reads its result only after it has come out of Consumer.
type scheduledFuture struct {
	args  *raft.AppendEntriesRequest
	resp  *raft.AppendEntriesResponse
	start time.Time
	wait  func() error
	err   error
}

func (f *scheduledFuture) Error() error                          { return f.err }
func (f *scheduledFuture) Start() time.Time                      { return f.start }
func (f *scheduledFuture) Request() *raft.AppendEntriesRequest   { return f.args }
func (f *scheduledFuture) Response() *raft.AppendEntriesResponse { return f.resp }
