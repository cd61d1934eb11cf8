package wire

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A sender must not wait for the goroutine that reads the answers, because that may have ended.
func TestPipeline_SenderNeverWaitsForTheConsumer(t *testing.T) {
	networks := [2]*tcpNetwork{newTestNetwork(t, nil), newTestNetwork(t, nil)}
	for _, n := range networks {
		n.Serve(Server{}.Serve)
	}
	from, to := networks[0], networks[1]
	go func() {
		for rpc := range to.transport.Consumer() {
			args := rpc.Command.(*raft.AppendEntriesRequest)
			rpc.Respond(&raft.AppendEntriesResponse{Term: args.Term + 1}, nil) // with a newer term Raft stops reading answers
		}
	}()
	p, err := from.transport.AppendEntriesPipeline(raft.ServerID(to.opts.NodeID), raft.ServerAddress(addrOf(to)))
	if err != nil {
		t.Fatal(err)
	}
	const messages = 20
	sent := make(chan error)
	go func() {
		for i := range messages {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: uint64(i)}, new(raft.AppendEntriesResponse)); err != nil {
				sent <- err
				return
			}
		}
		sent <- nil
	}()
	select {
	case err := <-sent:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the sender waits for a consumer that has gone")
	}
	// A later reader still finds the answers in order.
	for i := range messages - 1 {
		if got := (<-p.Consumer()).Request().Term; got != uint64(i) {
			t.Fatalf("answer %d is to message %d", i, got)
		}
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
	if err := p.Close(); err != nil {
		t.Errorf("a second time: %v", err)
	}
}

// sentMessages records what a pipeline sends.
type sentMessages struct {
	raft.AppendPipeline
	commits   []uint64
	responses chan raft.AppendFuture
	silent    bool // the follower does not respond
}

func (s *sentMessages) AppendEntries(args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	s.commits = append(s.commits, args.LeaderCommitIndex)
	if !s.silent {
		s.responses <- nil
	}
	return nil, nil
}

func (s *sentMessages) Consumer() <-chan raft.AppendFuture { return s.responses }

func (s *sentMessages) Close() error { return nil }

// An idle leader suppresses redundant messages. It still sends a new commit index immediately, and never blocks Raft while a
// response is outstanding, because that may report a failure.
func TestPipeline_SuppressesRedundantMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent, news := &sentMessages{responses: make(chan raft.AppendFuture), silent: true}, new(News)
		p := WrapPipeline(sent, "follower", news, nil)
		defer p.Close()
		const commitTimeout = 5 * time.Millisecond
		var commit atomic.Uint64
		made := 0
		// step simulates one iteration of the library's replication loop.
		step := func() {
			time.Sleep(commitTimeout)
			made++
			args := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 5, PrevLogTerm: 1, LeaderCommitIndex: commit.Load()}
			if _, err := p.AppendEntries(args, new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
		}
		first := time.Now()
		for range 100 {
			step()
		}
		if took := time.Since(first); len(sent.commits) != 1 || took != 100*commitTimeout {
			t.Errorf("%d messages were sent in %s without a response, want 1 in %s", len(sent.commits), took, 100*commitTimeout)
		}
		sent.silent = false
		sent.responses <- nil
		synctest.Wait()

		before, begun := len(sent.commits), time.Now()
		for made = 0; time.Since(begun) < 10*time.Second; {
			step()
		}
		if n := len(sent.commits) - before; n < 9 || n > 11 || made > 25 {
			t.Errorf("in ten idle seconds %d messages were made and %d sent, want about 20 and 10", made, n)
		}
		for index := range uint64(20) {
			var known time.Time
			time.AfterFunc(time.Duration(index)*7*time.Millisecond+time.Microsecond, func() {
				known = time.Now()
				commit.Store(index + 1)
				news.Add()
			})
			for sent.commits[len(sent.commits)-1] != index+1 {
				step()
			}
			if took := time.Since(known); took > 2*commitTimeout {
				t.Errorf("commit index %d was sent %s after it was known", index+1, took)
			}
		}
	})
}
