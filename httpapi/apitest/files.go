package apitest

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi"
	"cairn/internal/testutil/eventually"
)

// FirstSegment is the name of a log's first file.
const FirstSegment = "00000000000000000001.seg"

// ServeFiles serves a log whose segment has at least size bytes, and checks at cleanup that no file handle leaked.
func ServeFiles(t *testing.T, size int, change ...func(*httpapi.Options)) *Server {
	t.Helper()
	store := Filled(2) // two events after the initial log-created event
	for ; size > 0; size -= 64 << 10 {
		store.AddEvents(event.Event{Stream: "big", Type: "T", Data: fmt.Appendf(nil, "%q", strings.Repeat("x", 64<<10))})
	}
	ts := Serve(t, store, change...)
	open := store.Segments.open.Load()
	t.Cleanup(func() {
		eventually.True(t, "no file is open", func() bool { return store.Segments.open.Load() <= open })
	})
	return ts
}

// StateFile takes a snapshot and returns the URL path and contents of one of its state files.
func (ts *Server) StateFile(t testing.TB) (target, contents string) {
	t.Helper()
	if err := ts.Store.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	meta, manifest, err := ts.Store.Snapshots.Newest()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range manifest.StateFiles {
		if f.Size < 100 { // skip nearly empty files
			continue
		}
		file, size, err := ts.Store.Snapshots.OpenState(meta.ID, f.Name)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		b := make([]byte, size)
		if _, err := file.ReadAt(b, 0); err != nil && err != io.EOF {
			t.Fatal(err)
		}
		return "/v1/snapshots/" + meta.ID + "/state/" + f.Name, string(b)
	}
	t.Fatalf("there is no file in %+v", manifest)
	return "", ""
}
