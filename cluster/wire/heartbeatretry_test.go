package wire

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// failingLink fails every request, and calls sent for each.
type failingLink struct {
	Transport
	sent func()
}

func (l failingLink) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	l.sent()
	return errors.New("unreachable")
}

// A node may lose leadership and win it again while a follower is unreachable.
func TestLeaderTransport_RepeatsHeartbeatOnlyInItsTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := uint64(0)
		tr := &LeaderTransport{
			Transport:      failingLink{sent: func() { attempts++ }},
			Written:        func() uint64 { return 0 },
			Replicates:     func(raft.ServerID) bool { return attempts < 10 },
			HeartbeatRetry: time.Second,
			Term:           func() uint64 { return 2 + attempts/3 },
		}
		err := tr.AppendEntries("b", "b", &raft.AppendEntriesRequest{Term: 2}, new(raft.AppendEntriesResponse))
		if err == nil || attempts != 3 {
			t.Errorf("got %v after %d attempts, want an error after the 3 attempts of term 2", err, attempts)
		}
	})
}
