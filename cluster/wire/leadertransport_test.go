package wire

import (
	"errors"
	"io"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// lossyTransport reaches its server only while the server is up.
type lossyTransport struct {
	Transport
	up atomic.Bool
}

func (t *lossyTransport) reach() error {
	if t.up.Load() {
		return nil
	}
	return errors.New("connection refused")
}

func (t *lossyTransport) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	return t.reach()
}

func (t *lossyTransport) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	return t.reach()
}

// closing reports when it is closed.
type closing struct {
	io.Reader
	closed chan struct{}
}

func (c *closing) Close() error { close(c.closed); return nil }

// Raft is told that a message was lost only when it can usefully send another one: when the server
// answers a heartbeat, or when nothing must be sent to it any more.
func TestContactTransport(t *testing.T) {
	entries := &raft.AppendEntriesRequest{PrevLogEntry: 7, LeaderCommitIndex: 7}
	for name, send := range map[string]func(raft.Transport) error{
		"entries": func(t raft.Transport) error { return t.AppendEntries("b", "", entries, nil) },
		"snapshot": func(t raft.Transport) error {
			data := &closing{closed: make(chan struct{})}
			err := t.InstallSnapshot("b", "", nil, nil, data)
			<-data.closed
			return err
		},
	} {
		for _, back := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				var member, roomy atomic.Bool
				member.Store(true)
				under := &lossyTransport{}
				tr := &LeaderTransport{Transport: under, Written: func() uint64 { return math.MaxUint64 }, HasSpace: func(raft.ServerID) bool { return roomy.Load() }, Replicates: func(id raft.ServerID) bool { return member.Load() && id == "b" }}
				heartbeat := func() error { return tr.AppendEntries("b", "", &raft.AppendEntriesRequest{Term: 3}, nil) }
				sent := make(chan error, 1)
				go func() { sent <- send(tr) }()
				for range 100 {
					time.Sleep(time.Second)
					if err := heartbeat(); err == nil {
						t.Fatal("a heartbeat arrived nowhere")
					}
				}
				select {
				case err := <-sent:
					t.Fatalf("%s: Raft was told after no answer: %v", name, err)
				default:
				}
				under.up.Store(back)
				member.Store(back)
				if back {
					for range 100 { // the server answers, but its disk is full
						if err := heartbeat(); err != nil {
							t.Fatal(err)
						}
						time.Sleep(time.Second)
						if len(sent) > 0 {
							t.Fatalf("%s: Raft was told before there was room", name)
						}
					}
					roomy.Store(true)
				}
				begun := time.Now()
				if err := <-sent; err == nil || time.Since(begun) > contactPause {
					t.Errorf("%s: %v after %s, want the first error at once", name, err, time.Since(begun))
				}
			})
		}
	}
}

// keptMessages keeps all messages, however they are sent.
type keptMessages struct {
	Transport
	sent []raft.AppendEntriesRequest
}

func (k *keptMessages) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
	k.sent = append(k.sent, *args)
	return nil
}

func (k *keptMessages) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return keptPipeline{kept: k}, nil
}

type keptPipeline struct {
	raft.AppendPipeline
	kept *keptMessages
}

func (p keptPipeline) AppendEntries(args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.kept.sent = append(p.kept.sent, *args)
	return nil, nil
}

func (keptPipeline) Close() error { return nil }

// A message's commit index never exceeds its last entry, because the follower's later entries may differ. Messages are also
// limited in size, so that the follower can write them promptly.
func TestLeaderTransport_Limits(t *testing.T) {
	kept := &keptMessages{}
	var written uint64
	tr := &LeaderTransport{Transport: kept, Written: func() uint64 { return written }, Commits: new(Commits)}
	pipeline, err := tr.AppendEntriesPipeline("b", "")
	if err != nil {
		t.Fatal(err)
	}
	defer pipeline.Close()
	for _, c := range []struct {
		previous, committed uint64
		written             uint64
		entries             []int // size of each in bytes
		sent                int
		commits             uint64
	}{
		{7, 8, 9, nil, 0, 7},
		{7, 20, 20, []int{1, 1}, 2, 9},
		{7, 8, 9, []int{1, 1}, 2, 8},
		{7, 9, 8, []int{1, 1}, 2, 8}, // this node is still writing the last entry
		{0, 0, 9, nil, 0, 0},
		{7, 20, 20, []int{maxMessage / 2, maxMessage / 2, 1}, 2, 9},
		{7, 20, 20, []int{2 * maxMessage, 1}, 1, 8},
	} {
		message := func() *raft.AppendEntriesRequest {
			m := &raft.AppendEntriesRequest{PrevLogEntry: c.previous, LeaderCommitIndex: c.committed}
			for _, size := range c.entries {
				m.Entries = append(m.Entries, &raft.Log{Data: make([]byte, size)})
			}
			return m
		}
		kept.sent, written = nil, c.written
		one, two := message(), message()
		if err := tr.AppendEntries("b", "", one, &raft.AppendEntriesResponse{Success: true}); err != nil {
			t.Fatal(err)
		}
		if _, err := pipeline.AppendEntries(two, nil); err != nil {
			t.Fatal(err)
		}
		// The library uses the message to decide which entry it sends next.
		for _, m := range append(kept.sent, *one, *two) {
			if m.LeaderCommitIndex != c.commits || len(m.Entries) != c.sent {
				t.Errorf("%+v: it has %d entries and commits up to %d", c, len(m.Entries), m.LeaderCommitIndex)
			}
		}
		if len(kept.sent) != 2 {
			t.Errorf("%d messages were sent, want 2", len(kept.sent))
		}
	}
}

// A non-voter that is behind gets many committed entries in one message. A voter gets what the library sends.
func TestLeaderTransport_Fills(t *testing.T) {
	log, large := raft.NewInmemStore(), make([]byte, 1<<20)
	for i := range uint64(3 * maxFilled) {
		e := &raft.Log{Index: i + 1, Term: 2, Data: []byte("small")}
		if i >= 2*maxFilled {
			e.Data = large
		}
		if err := log.StoreLog(e); err != nil {
			t.Fatal(err)
		}
	}
	under := &lossyTransport{}
	under.up.Store(true)
	tr := &LeaderTransport{Transport: under, Log: log, Written: func() uint64 { return math.MaxUint64 }, Votes: func(id raft.ServerID) bool { return id == "voter" }}
	for _, test := range []struct {
		to                  raft.ServerID
		first, commit, last uint64
	}{
		{"voter", 1, 100, 1},
		{"far", 1, 100, 100},
		{"far", 101, 100, 101},
		{"far", 1, 3 * maxFilled, maxFilled},
		{"far", 2*maxFilled + 1, 3 * maxFilled, 2*maxFilled + maxMessage>>20},
	} {
		args := &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: test.first - 1, LeaderCommitIndex: test.commit, Entries: []*raft.Log{{}}}
		if err := errors.Join(log.GetLog(test.first, args.Entries[0]), tr.AppendEntries(test.to, "", args, new(raft.AppendEntriesResponse))); err != nil {
			t.Fatal(err)
		}
		n := uint64(len(args.Entries))
		if n != test.last-test.first+1 || args.Entries[n-1].Index != test.last || args.LeaderCommitIndex != min(test.commit, test.last) {
			t.Errorf("%+v: %d entries up to %d, commit %d", test, n, args.Entries[n-1].Index, args.LeaderCommitIndex)
		}
	}
}

// bufferedLink accepts a request at once, and delivers it at a rate in bytes per second.
type bufferedLink struct {
	Transport
	rate time.Duration
}

func (l *bufferedLink) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
	transfer := time.Duration(entryBytes(args)) * time.Second / l.rate
	<-time.After(min(transfer, moveTimeout))
	if transfer > moveTimeout {
		return errors.New("i/o timeout")
	}
	return nil
}

func TestLeaderTransport_AdaptsToASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := &bufferedLink{rate: 250 << 10}
		leader := &LeaderTransport{Transport: link, Written: func() uint64 { return 0 }, Replicates: func(raft.ServerID) bool { return false }}
		entry := &raft.Log{Data: make([]byte, 256<<10)}
		for step, want := range []int{0, 1 << 20, 1 << 20, 1 << 20, maxMessage} {
			if step == 3 {
				link.rate *= 100
			}
			args := &raft.AppendEntriesRequest{Entries: slices.Repeat([]*raft.Log{entry}, 32)}
			got := 0
			if leader.AppendEntries("b", "", args, new(raft.AppendEntriesResponse)) == nil {
				got = entryBytes(args)
			}
			if got != want {
				t.Errorf("request %d delivered %d bytes, want %d", step, got, want)
			}
		}
	})
}

// earlierFollower is a follower of release 0.10 whose log ended with a conflicting entry at the index of its snapshot. It still
// remembers that entry, and rejects every request that names it.
type earlierFollower struct {
	Transport
	end uint64
}

func (f earlierFollower) InstallSnapshot(_ raft.ServerID, _ raft.ServerAddress, _ *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, _ io.Reader) error {
	resp.Success = true
	return nil
}

func (f earlierFollower) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	*resp = raft.AppendEntriesResponse{Term: args.Term, LastLog: f.end, Success: args.PrevLogEntry == 0}
	return nil
}

// The leader skips the check of the previous entry only for the entry with which the follower's installed snapshot ends.
func TestLeaderTransport_AfterInstall(t *testing.T) {
	for name, c := range map[string]struct {
		installed, followerEnd uint64
		accepted               bool
	}{
		"after the snapshot":     {7, 7, true},
		"after another snapshot": {5, 7, false},
		"with a longer log":      {7, 9, false},
	} {
		tr := &LeaderTransport{Transport: earlierFollower{end: c.followerEnd}, Written: func() uint64 { return 9 }}
		var resp raft.AppendEntriesResponse
		err := errors.Join(
			tr.InstallSnapshot("b", "", &raft.InstallSnapshotRequest{LastLogIndex: c.installed}, new(raft.InstallSnapshotResponse), nil),
			tr.AppendEntries("b", "", &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, Entries: []*raft.Log{{Index: 8}}}, &resp),
		)
		if err != nil || resp.Success != c.accepted {
			t.Errorf("%s: got success %t and error %v, want success %t", name, resp.Success, err, c.accepted)
		}
	}
}
