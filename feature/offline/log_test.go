package offline

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/backup"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/internal/testutil/crashfs"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// read returns the matching events of a stopped node.
func read(t *testing.T, fs vfs.FS, filter event.Filter) (events []event.Event) {
	t.Helper()
	l, err := Salvage(t.Context(), fs, testDir, nil)
	must(t, err)
	for e, err := range l.Events(filter) {
		must(t, err)
		e.Data, e.Meta, e.Tags = append([]byte(nil), e.Data...), append([]byte(nil), e.Meta...), append([]string(nil), e.Tags...)
		events = append(events, e)
	}
	must(t, l.Close())
	return events
}

// Salvage reads every event that a killed node had applied, even after the last savepoint and without the state or Raft's files.
// The result can be backed up.
func TestSalvage(t *testing.T) {
	s := newSurvivor(t, 0)
	fs := clone(s.base, 100, 1)
	for _, lost := range []string{"raft/wal", "raft/stable.db", "logs/main/gen-000001/state"} {
		must(t, fs.RemoveAll(testDir+"/"+lost))
	}
	if got := read(t, fs, event.Filter{}); !reflect.DeepEqual(got, s.before) {
		t.Errorf("%d events, want %d", len(got), len(s.before))
	}
	if got := read(t, fs, event.Filter{Stream: "order-43"}); len(got) != 1 || got[0].ID != "made 43" {
		t.Errorf("a stream after the savepoint: %+v", got)
	}

	l, err := Salvage(t.Context(), fs, testDir, nil)
	must(t, err)
	if _, err := Salvage(t.Context(), fs, testDir, nil); !errors.Is(err, datadir.ErrInUse) {
		t.Errorf("opened twice: %v", err)
	}
	saved, err := backup.Run(context.Background(), backup.Options{FS: fs, Dir: "/saved", Nodes: []backup.Node{l.Valid}, Now: time.Now})
	must(t, errors.Join(err, l.Close()))
	c, err := backup.Check(t.Context(), backup.RestoreOptions{FS: vfs.Default, Data: t.TempDir(), FromFS: fs, From: "/saved", Now: time.Now})
	if err != nil || len(c.Findings) > 0 || saved.Position != uint64(len(s.before)) || saved.Log != testLogID || c.Position != saved.Position {
		t.Errorf("saved %+v, which is %+v, %v", saved, c, err)
	}

	// The same holds for a node that was killed before its first savepoint.
	young := crashfs.New()
	must(t, snapshot.MakeDir(young, "/srv", 0o755))
	n, err := startNode(young, 1000)
	must(t, err)
	_, err = n.apply(append(entries(0, 0), birth(), entry(0), entry(1)))
	must(t, err)
	want, err := n.events()
	must(t, err)
	if got := read(t, clone(young, 100, 1), event.Filter{}); !reflect.DeepEqual(got, want) || len(got) < 7 {
		t.Errorf("%d events, want %d", len(got), len(want))
	}
	must(t, n.stop())
}

// The events around a corrupt one are readable, and later erasures and deletions still apply to them. This holds even if the
// corrupt event is a deletion whose payloads a later event permits to be overwritten.
func TestSalvage_RemovalsAfterDamage(t *testing.T) {
	fs := vfs.NewMem()
	must(t, snapshot.MakeDir(fs, "/srv", 0o755))
	n, err := startNode(fs, 20)
	must(t, err)
	commit := func(c event.Command, err error) uint64 {
		t.Helper()
		must(t, err)
		index, _ := n.machine.Applied()
		out, err := n.apply([]*raft.Log{{Index: index + 1, Term: 3, Data: event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &c)})}})
		if err != nil || out[0].Code != event.Accepted {
			t.Fatalf("%+v, %v", out, err)
		}
		return out[0].Last
	}
	remove := func(stream string) uint64 {
		t.Helper()
		plan, err := removal.PlanDeletion(t.Context(), n.machine, removal.DeleteTarget{Stream: stream})
		must(t, err)
		commands, err := plan.Commands(event.History{Log: testLogID}, "test", "")
		must(t, err)
		return commit(commands[0], nil)
	}
	_, err = n.apply(append([]*raft.Log{birth()}, entries(0, 10)...))
	must(t, err)
	commit(event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionDeletions}))
	damaged := remove("order-0")
	_, err = n.apply(entries(20, testEntries)) // in later segments
	must(t, err)
	commit(event.SystemCommand(event.StreamDeletions, event.TypeDeletionsReleased, event.DeletionsReleased{Deletions: []uint64{damaged}}))
	remove("order-1")
	plan, err := removal.NewPlanner(n.machine, rows.NewReader(n.machine)).PlanErasure(t.Context(), removal.EraseTarget{Streams: []string{"order-2"}})
	must(t, err)
	commit(event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: "test", Positions: plan.Positions, Through: plan.AsOfPosition,
	}))
	must(t, n.stop())
	names, _ := stored(t, fs)
	for _, name := range names {
		if at := bytes.Index(readFile(t, fs, testSegments+name), []byte(`"stream":"order-0"`)); at >= 0 {
			flip(t, fs, testSegments+name, int64(at))
			flip(t, fs, testSegments+name, int64(at+1)) // a single flipped bit would be corrected
		}
	}

	l, err := Salvage(t.Context(), fs, testDir, nil)
	must(t, err)
	defer func() { must(t, l.Close()) }()
	var whole []string // streams in which some event still has its payload
	for e, err := range l.Events(event.Filter{Category: "order"}) {
		must(t, err)
		if !e.Erased {
			whole = append(whole, e.Stream)
		}
	}
	if want := (Gap{damaged, damaged}); !slices.Contains(l.Gaps, want) || !l.Resurrects {
		t.Errorf("gaps = %v and Resurrects = %t, want %v and true", l.Gaps, l.Resurrects, want)
	}
	if !slices.Contains(whole, "order-39") {
		t.Errorf("read %v, want order-39, which follows the gap", whole)
	}
	if slices.Contains(whole, "order-1") || slices.Contains(whole, "order-2") || !slices.Contains(whole, "order-3") {
		t.Errorf("read %v, want order-3, but neither order-1 nor order-2", whole)
	}
}
