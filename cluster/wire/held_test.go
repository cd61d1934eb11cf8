package wire

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// heldRange holds the entries up to last, all of term 2.
type heldRange struct {
	horizon, last uint64
	err           error
}

func (h heldRange) Horizon() (uint64, error) { return h.horizon, nil }

func (h heldRange) Holds(index, term uint64) (bool, error) {
	return h.err == nil && index <= h.last && term == 2, h.err
}

func TestSkipCompacted(t *testing.T) {
	for name, c := range map[string]struct {
		held             heldRange
		prev, last, term uint64 // of the request
		wantPrev         uint64
		wantEntries      []uint64
	}{
		"a heartbeat":                   {heldRange{horizon: 5, last: 9}, 0, 0, 2, 0, nil},
		"a complete log":                {heldRange{last: 9}, 0, 2, 2, 0, []uint64{1, 2}},
		"after the horizon":             {heldRange{horizon: 5, last: 9}, 6, 7, 2, 6, []uint64{7}},
		"at the horizon":                {heldRange{horizon: 5, last: 9}, 5, 7, 2, 0, []uint64{6, 7}},
		"across the horizon":            {heldRange{horizon: 5, last: 9}, 2, 7, 2, 0, []uint64{6, 7}},
		"before the horizon":            {heldRange{horizon: 5, last: 9}, 0, 3, 2, 0, nil},
		"another history":               {heldRange{horizon: 5, last: 9}, 4, 6, 3, 4, []uint64{5, 6}},
		"an unreadable horizon's entry": {heldRange{horizon: 5, last: 9, err: io.ErrUnexpectedEOF}, 4, 6, 2, 4, []uint64{5, 6}},
	} {
		request := &raft.AppendEntriesRequest{PrevLogEntry: c.prev, PrevLogTerm: c.term}
		for index := c.prev + 1; index <= c.last; index++ {
			request.Entries = append(request.Entries, &raft.Log{Index: index, Term: c.term})
		}
		got := skipCompacted(request, c.held)
		var entries []uint64
		for _, e := range got.Entries {
			entries = append(entries, e.Index)
		}
		if got.PrevLogEntry != c.wantPrev || !slices.Equal(entries, c.wantEntries) {
			t.Errorf("%s: got entries %v after %d, want %v after %d", name, entries, got.PrevLogEntry, c.wantEntries, c.wantPrev)
		}
		if request.PrevLogEntry != c.prev || uint64(len(request.Entries)) != c.last-c.prev {
			t.Errorf("%s: the sender's request was modified", name)
		}
	}
}

// Raft receives a snapshot only if the server is known not to hold it. The stream is always consumed, because the rest of it
// would be taken for the connection's next request.
func TestGuard_InstallOfAHeldSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		held      heldRange
		installed string
		wantErr   error
	}{
		"not held":   {heldRange{last: 6}, "files", nil},
		"held":       {heldRange{last: 7}, "", nil},
		"unreadable": {heldRange{last: 7, err: io.ErrUnexpectedEOF}, "", io.ErrUnexpectedEOF},
	} {
		under := &queuedTransport{calls: make(chan raft.RPC)}
		v := NewVoteTransport(under, &contacts{}, c.held, nil)
		end, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			v.Guard(end, following{}, 0)
		}()
		stream, responses := strings.NewReader("files"), make(chan raft.RPCResponse, 1)
		under.calls <- raft.RPC{Command: &raft.InstallSnapshotRequest{LastLogIndex: 7, LastLogTerm: 2}, Reader: stream, RespChan: responses}

		rpc := <-v.Consumer()
		installed, err := io.ReadAll(rpc.Reader)
		rpc.Respond(&raft.InstallSnapshotResponse{Success: err == nil}, err)
		got := <-responses
		close(end)
		<-ended
		if string(installed) != c.installed || stream.Len() > 0 {
			t.Errorf("%s: Raft read %q and left %d bytes, want %q and none", name, installed, stream.Len(), c.installed)
		}
		success := got.Response.(*raft.InstallSnapshotResponse).Success
		if !errors.Is(got.Error, c.wantErr) || success != (c.wantErr == nil) {
			t.Errorf("%s: the leader got success %t and error %v, want error %v", name, success, got.Error, c.wantErr)
		}
	}
}
