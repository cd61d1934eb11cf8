package fsm_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// entry describes one Raft entry.
type entry struct {
	time    int64
	appends []event.Append
}

// rafted converts entries to a Raft log that starts by creating the event log. Seeds derive from the indexes, so the result
// is reproducible.
func rafted(entries []entry) []*raft.Log {
	logs := []*raft.Log{birth(SegmentSize)}
	for i, e := range entries {
		var commands [][]byte
		for j, a := range e.appends {
			c := event.Command{Kind: event.KindAppend, Append: a, Seed: [16]byte{byte(i), byte(j), 7}}
			commands = append(commands, event.EncodeCommand(nil, &c))
		}
		logs = append(logs, &raft.Log{Index: FirstIndex + uint64(i), Term: 3, Data: event.EncodeEntry(nil, e.time, commands)})
	}
	return logs
}

func birth(segmentSize int64) *raft.Log {
	created, err := event.SystemCommand(event.StreamLog, event.TypeLogCreated,
		event.LogCreated{LogID: LogID, SegmentSize: segmentSize, ClusterVersion: 1})
	if err != nil {
		panic(err)
	}
	created.Seed, created.Append.Events[0].ID = [16]byte{}, "birth"
	return &raft.Log{Index: BirthIndex, Term: 1, Data: event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &created)})}
}

// born returns the model of a log that contains only its creation event.
func born() *model {
	data := fmt.Sprintf(`{"log_id":%q,"segment_size":%d,"cluster_version":1}`, LogID, SegmentSize)
	return &model{time: 1, events: []event.Event{{
		Position: 1, Version: 1, Time: 1, Stream: event.StreamLog, Type: event.TypeLogCreated, ID: "birth",
		Data: []byte(data), AppendSize: 1,
	}}}
}

// segmentNames returns the names of the segments in a folder, ascending.
func segmentNames(t Failer, fs vfs.FS, dir string) []string {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatalf("list: %v", err)
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".seg") })
}

// logBytes returns the names and contents of the log's segments.
func logBytes(t Failer, fs vfs.FS, m *Node) string {
	t.Helper()
	dir := m.Images.LogDir()
	var all strings.Builder
	for _, name := range segmentNames(t, fs, dir) {
		f, err := fs.Open(fs.PathJoin(dir, name))
		if err != nil {
			t.Fatalf("open: %v", err)
		}
		b, err := io.ReadAll(f)
		if err != nil {
			t.Fatalf("read: %v", err)
		}
		_ = f.Close()
		fmt.Fprintf(&all, "%s %x\n", name, b)
	}
	return all.String()
}

// expectEvents checks a machine's reads against the model.
func expectEvents(t Failer, m *Node, want []event.Event) {
	t.Helper()
	v := m.View(0)
	defer v.Close()
	if v.Position() != uint64(len(want)) {
		t.Fatalf("position %d, want %d", v.Position(), len(want))
	}
	for _, backward := range []bool{false, true} {
		c, err := v.Select(fsm.Selection{Backward: backward})
		if err != nil {
			t.Fatalf("select: %v", err)
		}
		n := 0
		for ; c.Next(); n++ {
			at := n
			if backward {
				at = len(want) - 1 - n
			}
			if got, want := fmt.Sprintf("%+v", *c.Event()), fmt.Sprintf("%+v", want[at]); got != want {
				t.Fatalf("backward %v: event %d is\n%s, want\n%s", backward, n, got, want)
			}
		}
		if c.Err() != nil || n != len(want) {
			t.Fatalf("backward %v: %d events, %v; want %d", backward, n, c.Err(), len(want))
		}
		c.Close()
	}
}

// expectFilters checks filtered reads against the model.
func expectFilters(t Failer, m *Node, want []event.Event) {
	t.Helper()
	v := m.View(0)
	defer v.Close()
	for _, f := range []event.Filter{
		{Query: event.Query{Items: []event.QueryItem{{Types: []string{"T"}}}}},
		{Query: event.Query{Items: []event.QueryItem{{Types: []string{"T", "U"}, Tags: []string{"x"}}, {Tags: []string{"y", "z"}}}}},
		{Category: "b"}, {Stream: "a-1"}, {StreamPrefix: "b-"}, {StreamPrefix: "$"}, {FromTime: 40, ToTime: 70},
		{Category: "a", FromTime: 20, Query: event.Query{Items: []event.QueryItem{{Tags: []string{"x"}}}}},
	} {
		for _, s := range []fsm.Selection{{Filter: f}, {Filter: f, Backward: true}, {Filter: f, After: 9, Before: 30}, {Filter: f, After: 9, Before: 30, Backward: true}} {
			var expected, got []uint64
			for i := range want {
				if e := &want[i]; f.Matches(e) && e.Position > s.After && (s.Before == 0 || e.Position < s.Before) {
					expected = append(expected, e.Position)
				}
			}
			if s.Backward {
				slices.Reverse(expected)
			}
			c, err := v.Select(s)
			if err != nil {
				t.Fatalf("select %+v: %v", s, err)
			}
			for c.Next() {
				got = append(got, c.Event().Position)
			}
			if c.Err() != nil || !slices.Equal(got, expected) {
				t.Fatalf("select %+v: %v, %v; want %v", s, got, c.Err(), expected)
			}
			c.Close()
		}
	}
}

var _ Failer = (*testing.T)(nil)
