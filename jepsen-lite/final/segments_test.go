package final

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/internal/positions"
	"cairn/jepsen-lite/history"
	eventlog "cairn/log"
)

// segmentOf returns a file system with a segment of two events, without the payloads at the wiped positions.
func segmentOf(t *testing.T, wiped ...uint64) vfs.FS {
	fs := vfs.NewMem()
	l, err := eventlog.Open(eventlog.Options{FS: fs, Dir: "log"})
	if err != nil {
		t.Fatal(err)
	}
	var frame eventlog.FrameBuilder
	frame.Reset(1, 1, 1, 1)
	for p := uint64(1); p <= 2; p++ {
		frame.Add(&event.Event{Position: p, Version: p, Time: 1, Stream: "s", Type: "Said", Data: []byte(`"text"`)}, [16]byte{1})
	}
	l.Hide((*positions.Set)(nil).With(wiped).Has)
	if err := errors.Join(l.Cut(), l.Create(eventlog.LogID{1}, eventlog.MinSegmentSize), l.Append(&frame), l.Sync(2), l.Wipe(wiped), l.Close()); err != nil {
		t.Fatal(err)
	}
	return fs
}

func TestMatchesArchived(t *testing.T) {
	path, events := "log/"+eventlog.SegmentName(1), []history.Event{{Position: 1, Deleted: true}, {Position: 2}}
	for name, tt := range map[string]struct {
		archive, node vfs.FS
		want          bool
	}{
		"equal": {segmentOf(t), segmentOf(t), true},
		"the archive still has a deleted payload": {segmentOf(t), segmentOf(t, 1), true},
		"the archive still has an erased payload": {segmentOf(t), segmentOf(t, 1, 2), false},
		"only the archive lacks a payload":        {segmentOf(t, 1), segmentOf(t), false},
	} {
		own, err := ReadFile(tt.node, path)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := MatchesArchived(tt.archive, path, own, events); got != tt.want || err != nil {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, tt.want)
		}
	}
}
