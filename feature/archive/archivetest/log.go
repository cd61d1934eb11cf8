// Package archivetest provides an in-memory log for archive tests.
package archivetest

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/internal/positions"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// ID is the log ID of every log that New creates.
const ID = "0190a5b6-7c00-7000-8000-0000000000b1"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Log is the log of a node in memory, with small segments.
type Log struct {
	*eventlog.Log
	t     testing.TB
	index uint64
	Time  int64 // time of the last event

	ID        string // returned by LogID; the segment files always use the constant ID
	Continues []event.Ancestor
}

// New returns an empty log.
func New(t testing.TB) *Log {
	t.Helper()
	return NewWithSegmentSize(t, 4096)
}

// NewWithSegmentSize is like New for another size of the segments.
func NewWithSegmentSize(t testing.TB, size int64) *Log {
	t.Helper()
	log, err := eventlog.Open(eventlog.Options{FS: vfs.NewMem(), Dir: "/log"})
	must(t, err)
	must(t, log.Cut())
	must(t, log.Create(eventlog.LogID(uuid.MustParse(ID)), size))
	t.Cleanup(func() { must(t, log.Close()) })
	return &Log{Log: log, t: t, Time: 1_700_000_000_000_000_000, ID: ID}
}

// Add appends the given number of frames, each with the given number of events whose data contains text.
func (n *Log) Add(frames, events int, text string) {
	n.t.Helper()
	var b eventlog.FrameBuilder
	for range frames {
		n.index++
		n.Time += 1000
		b.Reset(n.index, 1, n.Last()+1, n.Time)
		for i := range events {
			p := n.Last() + 1 + uint64(i)
			b.Add(&event.Event{
				Position: p, Version: p, Time: n.Time, Stream: "s", Type: "T", ID: fmt.Sprint("id ", p), IDChosen: true, AppendSize: 1,
				Data: fmt.Appendf(nil, `{"text":"%s","more":"%0100d"}`, text, p),
			}, [16]byte{byte(p), 1})
		}
		must(n.t, n.Append(&b))
	}
}

// LogID implements archive.Log.
func (n *Log) LogID() string { return n.ID }

// Ancestors implements archive.Log.
func (n *Log) Ancestors() []event.Ancestor { return n.Continues }

// Sealed implements archive.Log.
func (n *Log) Sealed() (segments []snapshot.Segment, position uint64, err error) {
	for _, s := range n.Log.Sealed(n.Last()) {
		segments = append(segments, snapshot.Segment{
			Name: s.Name,
			Base: s.Base,
			Last: s.Last,
			Size: s.Size,
			Hash: hex.EncodeToString(s.Hash[:]),
		})
	}
	return segments, n.Last(), nil
}

// Erasure returns the Removal for an erasure of events at position through.
func Erasure(events []uint64, through uint64) archive.Removal {
	return archive.Removal{Events: (*positions.Set)(nil).With(events), Through: through, Erased: true}
}

// Read returns the last position of an archive, after comparing all its events with a node's.
func Read(t testing.TB, store archive.Store, n *Log) uint64 {
	t.Helper()
	return ReadDir(t, store, ID, n)
}

// ReadDir is like Read for a directory whose name is not the log ID.
func ReadDir(t testing.TB, store archive.Store, dir string, n *Log) uint64 {
	t.Helper()
	d, err := archive.Open(t.Context(), store, dir)
	must(t, err)
	last := max(d.Sealed, d.Last)
	log, err := eventlog.Open(eventlog.Options{FS: d, Dir: d.PathJoin(d.Path(), "log"), Through: last})
	must(t, err)
	defer log.Close()
	got, want := log.Scan(1), n.Scan(1)
	defer got.Close()
	defer want.Close()
	for p := range last {
		bothHaveIt := got.Next() && want.Next()
		if !bothHaveIt || !bytes.Equal(got.Header(), want.Header()) || !bytes.Equal(got.Event().Data, want.Event().Data) {
			t.Fatalf("position %d: %v, %v", p+1, got.Err(), want.Err())
		}
	}
	return last
}

// Adopt confirms, as an operator does, that a log has replaced the earlier ones.
func Adopt(t testing.TB, store archive.Store, log string) {
	t.Helper()
	if _, err := archive.Adopt(t.Context(), store, log); err != nil {
		t.Fatal(err)
	}
}
