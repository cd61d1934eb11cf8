package membership

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/fsm"
	"cairn/snapshot"
)

// appliedLog is a Log to which a test can apply entries.
type appliedLog interface {
	Log
	raft.FSM
}

func openRealLog(t *testing.T) appliedLog {
	fs := vfs.NewMem()
	if err := errors.Join(fs.MkdirAll("logs", 0o755), snapshot.CreateImages(fs, "logs/main")); err != nil {
		t.Fatalf("create the log's directory: %v", err)
	}
	images, err := snapshot.OpenImages(fs, "logs/main", "snapshots")
	if err != nil {
		t.Fatalf("open the log's directory: %v", err)
	}
	m, err := fsm.Open(fsm.Options{FS: fs, Images: images, CacheBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatalf("open the machine: %v", err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Errorf("close the machine: %v", err)
		}
	})
	if err := m.Cut(); err != nil {
		t.Fatalf("cut the log: %v", err)
	}
	return m
}

// memberSM decides changes of membership as the real state machine does.
func TestContract_Log(t *testing.T) {
	const logID, otherLogID = "0190a5b6-7c00-7000-8000-000000000001", "0190a5b6-7c00-7000-8000-000000000002"
	const sized = event.ClusterVersionSize
	steps := []struct {
		name        string
		stream, typ string
		body        any
		want        event.OutcomeCode
	}{
		{"a change before the log exists", event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: "c"}, event.NotNow},
		{"the creation", event.StreamLog, event.TypeLogCreated, event.LogCreated{LogID: logID, SegmentSize: 1 << 16, ClusterVersion: sized - 1}, event.Accepted},
		{"another creation", event.StreamLog, event.TypeLogCreated, event.LogCreated{LogID: otherLogID, ClusterVersion: sized}, event.Duplicate},
		{"a size before its version", event.StreamMembers, event.TypeClusterSize, event.ClusterSize{Size: 5}, event.Refused},
		{"a higher version", event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: sized}, event.Accepted},
		{"the same version", event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: sized}, event.Duplicate},
		{"a lower version", event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: sized - 1}, event.Duplicate},
		{"a size", event.StreamMembers, event.TypeClusterSize, event.ClusterSize{Size: 3}, event.Accepted},
		{"the same size", event.StreamMembers, event.TypeClusterSize, event.ClusterSize{Size: 3}, event.Duplicate},
		{"no voters", event.StreamMembers, event.TypeClusterSize, event.ClusterSize{}, event.Refused},
		{"a removal", event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: "b"}, event.Accepted},
		{"the same removal", event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: "b"}, event.Duplicate},
		{"another removal", event.StreamMembers, event.TypeMemberRemoved, event.MemberRemoved{NodeID: "a"}, event.Accepted},
	}
	for kind, sm := range map[string]appliedLog{"fake": &memberSM{removed: map[string]bool{}}, "real": openRealLog(t)} {
		for i, step := range steps {
			c, err := event.SystemCommand(step.stream, step.typ, step.body)
			if err != nil {
				t.Fatalf("encode %s: %v", step.name, err)
			}
			entry := &raft.Log{Index: uint64(i + 1), Term: 1, Data: event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &c)})}
			response := sm.Apply(entry)
			if outcomes, _ := response.([]event.Outcome); len(outcomes) != 1 || outcomes[0].Code != step.want {
				t.Errorf("%s: %s got the response %+v, want the code %v", kind, step.name, response, step.want)
			}
			if response := sm.Apply(entry); response != nil {
				t.Errorf("%s: the repeated entry of %s got the response %+v, want none", kind, step.name, response)
			}
		}
		const state = "log %s, version %d, size %d, removed %v, index %d, position %d"
		index, position := sm.Applied()
		got := fmt.Sprintf(state, sm.LogID(), sm.ClusterVersion(), sm.Size(), sm.RemovedServers(), index, position)
		if want := fmt.Sprintf(state, logID, sized, 3, []string{"a", "b"}, len(steps), 5); got != want {
			t.Errorf("%s: got %s, want %s", kind, got, want)
		}
	}
}
