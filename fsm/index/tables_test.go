package index

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// layered creates a store whose per-stream records are spread over several levels and the unflushed WAL.
func layered(t *testing.T, fs vfs.FS, streams int) history {
	t.Helper()
	lim := defaultLimits
	lim.spill, lim.memTable = 4, 64<<10
	x, _, err := open(Options{FS: fs, Dir: "state"}, lim)
	if err != nil {
		t.Fatal(err)
	}
	var h history
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 12 {
		from := rng.IntN(streams / 2)
		h.add(x, from, from+streams/2)
		x.Freeze()
		if err := x.Commit(Savepoint{Index: h.position, Position: h.position}); err != nil {
			t.Fatal(err)
		}
		if round == 6 {
			if err := dbOf(&x.store).Compact(t.Context(), []byte{0}, []byte{255}, false); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := x.Close(); err != nil {
		t.Fatal(err)
	}
	return h
}

func TestLoadVersions_OfEveryLevel(t *testing.T) {
	fs := vfs.NewMem()
	h := layered(t, fs, 20_000)
	x, _, err := Open(Options{FS: fs, Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	if levels, err := dbOf(&x.store).SSTables(); err != nil || len(levels[0]) == 0 || len(levels[len(levels)-1]) == 0 {
		t.Fatalf("tables are not at several levels: %v", err)
	}
	c := x.loadVersions()
	if c.partial {
		t.Error("not all streams were read")
	}
	for i := range 20_010 {
		stream := fmt.Sprintf("s-%d", i)
		if v, ok := c.get(stream); !ok || v != h.versions[stream] {
			t.Fatalf("%s is at %d, %v; want %d", stream, v, ok, h.versions[stream])
		}
	}
	// If the cache can hold only some streams' versions, those are correct, including the ones loaded just before it filled.
	tables, err := x.store.streamTables()
	if err != nil {
		t.Fatal(err)
	}
	first, end := tables.cuts[0], tables.cuts[len(tables.cuts)-1]
	tables.cuts = [][]byte{first}
	for i := 100; i < 1000; i++ {
		tables.cuts = append(tables.cuts, headKey(nil, appendTerm(nil, kindStream, fmt.Sprintf("s-%d", i))))
	}
	tables.cuts = append(tables.cuts, end)
	c = newVersionCache(64)
	if all, err := x.fillVersions(c, tables); all || err != nil {
		t.Errorf("all: %v, %v", all, err)
	}
	c.partial = true
	known := 0
	for i := range 20_010 {
		stream := fmt.Sprintf("s-%d", i)
		if v, ok := c.get(stream); ok {
			if known++; v != h.versions[stream] {
				t.Fatalf("%s is at %d, want %d", stream, v, h.versions[stream])
			}
		}
	}
	if known < 64*versionWays/2 || known > 64*versionWays+64/setsPerOverflow {
		t.Errorf("%d versions are known", known)
	}
}

// An unreadable sstable yields no stream versions rather than wrong ones.
func TestLoadVersions_CorruptTable(t *testing.T) {
	fs := vfs.NewMem()
	layered(t, fs, 2000)
	x, _, err := Open(Options{FS: fs, Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	tables, err := x.store.streamTables()
	if err != nil {
		t.Fatal(err)
	}
	damage(t, fs, tables.infos[0])
	c := x.loadVersions()
	if !c.partial || c.used > 0 {
		t.Errorf("%d versions are known, all: %v", c.used, !c.partial)
	}
}

// damage flips a bit in the middle of a table's records.
func damage(t *testing.T, fs vfs.FS, info pebble.SSTableInfo) {
	t.Helper()
	name := fs.PathJoin("state", info.BackingSSTNum.String()+".sst")
	f, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, int64(info.Size/2)); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1
	if _, err := f.WriteAt(b, int64(info.Size/2)); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}
