package wire

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// noticed records the messages without entries that a pipeline sends.
type noticed struct {
	raft.AppendPipeline
	mu      sync.Mutex
	notices []string
}

func (n *noticed) AppendEntries(m *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(m.Entries) == 0 {
		n.notices = append(n.notices, fmt.Sprintf("term %d, after %d of term %d: %d", m.Term, m.PrevLogEntry, m.PrevLogTerm, m.LeaderCommitIndex))
	}
	return nil, nil
}

func (*noticed) Close() error { return nil }

func TestCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var commits Commits
		sent := new(noticed)
		p := commits.pipeline(sent)
		defer p.Close()
		send := func(index, committed uint64) *raft.Log {
			e := &raft.Log{Index: index, Term: 3, AppendedAt: time.Now()}
			m := &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: index - 1, PrevLogTerm: 2, Entries: []*raft.Log{e}, LeaderCommitIndex: committed}
			if _, err := p.AppendEntries(m, new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
			return e
		}
		want := func(when string, notices ...string) {
			t.Helper()
			synctest.Wait()
			sent.mu.Lock()
			defer sent.mu.Unlock()
			if !slices.Equal(sent.notices, notices) {
				t.Errorf("%s: %q, want %q", when, sent.notices, notices)
			}
			sent.notices = nil
		}

		commits.Add(send(5, 4))
		want("a lone entry", "term 3, after 5 of term 3: 5")
		commits.Want(5)
		want("a read of what the follower knows")

		for index := uint64(6); index < 20; index++ {
			time.Sleep(noticeDelay / 2)
			commits.Add(send(index, index-1))
		}
		want("while entries follow each other")
		time.Sleep(noticeDelay)
		want("after the last of them", "term 3, after 19 of term 3: 19")

		commits.Add(send(20, 19))
		want("after a pause", "term 3, after 20 of term 3: 20")
		commits.Add(send(21, 20))
		commits.Want(21)
		want("a read waits", "term 3, after 21 of term 3: 21")
		e := send(22, 21)
		commits.Want(22)
		want("a read waits for what this node has not stored yet")
		commits.Add(e)
		want("now it has", "term 3, after 22 of term 3: 22")

		time.Sleep(time.Second)
		send(23, 22)
		commits.Add(&raft.Log{Index: 30, Term: 3, AppendedAt: time.Now()})
		want("the follower is behind", "term 3, after 23 of term 3: 23")

		// This node no longer leads, and its entry 24 was replaced. The follower may still have it.
		time.Sleep(time.Second)
		send(24, 23)
		commits.Add(&raft.Log{Index: 31, Term: 4, AppendedAt: time.Now()})
		time.Sleep(time.Second)
		want("another leader has committed")
	})
}

// A follower passes a message's commit index to Raft before its entries, so that applying need not wait for the write. That early
// index never covers the new entries.
func TestVoteTransport_CommitFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		under := &queuedTransport{calls: make(chan raft.RPC)}
		v := NewVoteTransport(under, &contacts{map[string]bool{"b~1": true}, new(int)}, heldRange{}, nil)
		end := make(chan struct{})
		defer close(end)
		go v.Guard(end, following{"b~1", 3}, time.Millisecond)
		for _, c := range []struct {
			committed uint64
			want      []string
		}{
			{0, []string{"1 entries, 0"}},
			{6, []string{"0 entries, 6", "1 entries, 6"}},
			{8, []string{"0 entries, 7", "1 entries, 8"}},
		} {
			var got []string
			go func() {
				for entries := 0; entries == 0; {
					m := (<-v.Consumer()).Command.(*raft.AppendEntriesRequest)
					entries, got = len(m.Entries), append(got, fmt.Sprintf("%d entries, %d", len(m.Entries), m.LeaderCommitIndex))
				}
			}()
			synctest.Wait()
			under.calls <- raft.RPC{Command: &raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{ID: []byte("b~1")}, Term: 3, PrevLogEntry: 7, Entries: []*raft.Log{{Index: 8}}, LeaderCommitIndex: c.committed,
			}}
			synctest.Wait()
			if !slices.Equal(got, c.want) {
				t.Errorf("committed %d: Raft got %q, want %q", c.committed, got, c.want)
			}
		}
	})
}
