package index

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// history adds events to an index, one for each stream in a range.
type history struct {
	position uint64
	versions map[string]uint64
}

func (h *history) add(x *Index, from, to int) {
	if h.versions == nil {
		h.versions = make(map[string]uint64)
	}
	for i := from; i < to; i++ {
		stream := fmt.Sprintf("s-%d", i)
		h.position++
		h.versions[stream]++
		x.Add(&event.Event{Position: h.position, Version: h.versions[stream], Stream: stream, Type: "T"})
	}
}

// Prefetched stream versions match individual lookups, for streams on disk, in memory, in both and in neither.
func TestWarmVersions_MatchLookups(t *testing.T) {
	fs := vfs.NewMem()
	var h history
	x, _, err := Open(Options{FS: fs, Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	h.add(x, 0, 200)
	x.Freeze()
	if err := x.Commit(Savepoint{Index: 1, Position: h.position}); err != nil {
		t.Fatal(err)
	}
	if err := x.Close(); err != nil {
		t.Fatal(err)
	}
	if x, _, err = Open(Options{FS: fs, Dir: "state"}); err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	h.add(x, 150, 300)
	var streams []string
	for i := range 400 {
		streams = append(streams, fmt.Sprintf("s-%d", i), fmt.Sprintf("s-%d", i))
	}
	if err := x.WarmVersions(streams); err != nil {
		t.Fatal(err)
	}
	known := 0
	for _, s := range streams {
		if _, ok := x.versions.get(s); ok {
			known++
		}
		if v, err := x.Version(s); err != nil || v != h.versions[s] {
			t.Errorf("%s is at %d, %v; want %d", s, v, err, h.versions[s])
		}
	}
	if known != 800 {
		t.Errorf("%d of 800 versions are known ahead", known)
	}
}

// Preloaded versions match individual lookups, despite concurrent appends and commits.
func TestOpen_LoadVersions(t *testing.T) {
	const streams = 3000
	for _, sets := range []uint64{maxVersionSets, 64} { // a cache that fits all streams, and one that does not
		fs := vfs.NewMem()
		h := layered(t, fs, streams)
		lim := defaultLimits
		lim.versionSets = sets
		x, _, err := open(Options{FS: fs, Dir: "state", LoadVersions: true}, lim)
		if err != nil {
			t.Fatal(err)
		}
		defer x.Close()
		<-x.Loaded()
		loaded, late := <-x.loading, make(chan *versionCache, 1)
		x.loading = late
		h.add(x, streams/2, 2*streams)
		x.Freeze()
		if err := x.Commit(Savepoint{Index: h.position, Position: h.position}); err != nil {
			t.Fatal(err)
		}
		h.add(x, 0, streams/4)
		check := func(when string) {
			for i := range 2*streams + 10 {
				stream := fmt.Sprintf("s-%d", i)
				if _, known := x.knownVersion(stream); !known && x.versions != nil && sets == maxVersionSets {
					t.Fatalf("%s loading %s would be looked up", when, stream)
				}
				if v, err := x.Version(stream); err != nil || v != h.versions[stream] {
					t.Fatalf("%s loading, %d sets: %s is at %d, %v; want %d", when, sets, stream, v, err, h.versions[stream])
				}
			}
		}
		check("while")
		late <- loaded
		check("after")
		if x.versions != loaded || x.loading != nil {
			t.Error("the versions that were loaded are not used")
		}
	}
}

func TestOpen_LoadVersionsUnused(t *testing.T) {
	x, _, err := Open(Options{FS: vfs.NewMem(), Dir: "state", LoadVersions: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := x.Close(); err != nil {
		t.Error(err)
	}
	if _, err := x.Version("s"); !errors.Is(err, ErrClosed) {
		t.Errorf("Version after Close: %v", err)
	}
}
