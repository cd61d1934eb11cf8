package index

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
)

// Regardless of evictions, a hit returns the most recently stored version.
func TestVersionCache_NeverStale(t *testing.T) {
	c := newVersionCache(8)
	want := map[string]uint64{}
	rng := rand.New(rand.NewPCG(1, 2))
	hits, misses := 0, 0
	for range 20_000 {
		stream := fmt.Sprintf("s-%d", rng.IntN(1+rng.IntN(200)))
		got, ok := c.get(stream)
		if ok && got != want[stream] {
			t.Fatalf("%s is at %d, want %d", stream, got, want[stream])
		}
		if ok {
			hits++
		} else if want[stream] > 0 {
			misses++
		}
		want[stream]++
		c.put(stream, want[stream])
	}
	if c.sets != 8 || hits == 0 || misses == 0 || c.used > 8*versionWays {
		t.Errorf("%d sets, %d slots used, %d hits, %d misses", c.sets, c.used, hits, misses)
	}
}

// A stream's versions may be loaded in any order. The cache returns the highest one or a miss.
func TestVersionCache_Raise(t *testing.T) {
	for _, most := range []uint64{1, 8, 64, 1 << 10} {
		c := newVersionCache(most)
		want := map[string]uint64{}
		rng := rand.New(rand.NewPCG(1, most))
		for range 10_000 {
			stream, version := fmt.Sprintf("s-%d", rng.IntN(600)), 1+rng.Uint64N(1000)
			want[stream] = max(want[stream], version)
			c.raise(c.slot(stream, version))
		}
		known := 0
		for stream, version := range want {
			if v, ok := c.get(stream); ok {
				if known++; v != version {
					t.Fatalf("%d sets: %s is at %d, want %d", most, stream, v, version)
				}
			}
		}
		if room := min(len(want), int(most)*versionWays); known < room*3/4 {
			t.Errorf("%d sets: %d versions are known", most, known)
		}
	}
}

// Growing the table loses no entries while it is below its size limit.
func TestVersionCache_Grows(t *testing.T) {
	c := newVersionCache(1 << 12)
	const streams = 4000
	for i := range streams {
		c.put(fmt.Sprintf("s-%d", i), uint64(i+1))
	}
	lost := 0
	for i := range streams {
		if v, ok := c.get(fmt.Sprintf("s-%d", i)); !ok {
			lost++
		} else if v != uint64(i+1) {
			t.Fatalf("s-%d is at %d", i, v)
		}
	}
	if lost > 0 { // a full set must overflow instead of evicting while the table can grow
		t.Errorf("%d of %d versions are lost in %d sets", lost, streams, c.sets)
	}
}

// The cache is set-associative. A full set evicts the stream that was least recently appended to.
func TestVersionCache_KeepsTheNewest(t *testing.T) {
	c := newVersionCache(1)
	for i := range versionWays {
		c.put(fmt.Sprint(i), 1)
	}
	c.put("0", 2)
	c.put("new", 1)
	for i := range versionWays {
		if _, ok := c.get(fmt.Sprint(i)); ok != (i != 1) {
			t.Errorf("stream %d is there: %v", i, ok)
		}
	}
}

// A stream version that is too large for a cache slot is read from the store.
func TestVersionCache_HighVersions(t *testing.T) {
	c := newVersionCache(1)
	c.put("s", math.MaxUint32-2)
	if v, ok := c.get("s"); !ok || v != math.MaxUint32-2 {
		t.Errorf("got %d, %v", v, ok)
	}
	for _, high := range []uint64{math.MaxUint32 - 1, math.MaxUint32, math.MaxUint32 + 2, math.MaxUint64} {
		c.put("s", high)
		if v, ok := c.get("s"); ok {
			t.Errorf("version %d is given as %d", high, v)
		}
	}
}
