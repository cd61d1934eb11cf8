package streamcache

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
)

var page = bytes.Repeat([]byte("x"), 1000)

// load reads a stream whose only event is at position 1, and reports whether it was cached.
func load(c *Cache, r Read) bool {
	_, hit := c.Get(r, 100)
	if !hit {
		c.Put(r, page, []Event{{Position: 1, Version: 1, End: len(page)}}, 1)
	}
	return hit
}

func loadAll(c *Cache, category string, streams int) (hits int) {
	for i := range streams {
		if load(c, Read{Stream: fmt.Sprint(category, i), At: 1}) {
			hits++
		}
	}
	return hits
}

func TestCache_ScanDisplacesNothing(t *testing.T) {
	c := New(1 << 20)
	loadAll(c, "hot", 400)
	loadAll(c, "scan", 50_000)
	if hits := loadAll(c, "hot", 400); hits != 400 {
		t.Errorf("%d of 400 streams survived a scan", hits)
	}
	for range 12 {
		loadAll(c, "new", 600)
	}
	if hits := loadAll(c, "new", 600); hits < 590 {
		t.Errorf("%d of the 600 streams of a new working set were admitted", hits)
	}
}

func TestCache_StaysWithinItsSize(t *testing.T) {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	const size = 8 << 20
	before := heap()
	c := New(size)
	for i := range 60_000 {
		load(c, Read{Stream: fmt.Sprint(i / 2), At: 1})
	}
	if used := heap() - before; used > size*1.0625 || used < size/2 || c.Stats().Evictions == 0 {
		t.Errorf("a cache of %d bytes uses %d: %+v", size, used, c.Stats())
	}
}

func TestCache_RejectsReadsFromBeforeAnInvalidation(t *testing.T) {
	for name, invalidate := range map[string]func(*Cache){
		"erasure":  func(c *Cache) { c.Erased([]uint64{1}, 5) },
		"deletion": func(c *Cache) { c.Deleted("a", 5) },
		"snapshot": func(c *Cache) { c.Clear(5) },
	} {
		c, early, late := New(1<<20), Read{Stream: "a", At: 4}, Read{Stream: "a", At: 5}
		load(c, early)
		invalidate(c)
		if load(c, early) || c.Stats().Bytes != 0 {
			t.Errorf("%s: the cache has what was read before it", name)
		}
		if load(c, late) || !load(c, late) || load(c, early) {
			t.Errorf("%s: a new entry must serve exactly the reads after it", name)
		}
	}
}

func TestCache_LongStream(t *testing.T) {
	c, r := New(32<<10), Read{Stream: "a", At: 9}
	for version := uint64(1); version <= 9; version++ {
		c.Put(r, page, []Event{{Position: version, Version: version, End: len(page)}}, 9)
	}
	if p, _ := c.Get(r, 100); p.Count != 3 || p.Next != 4 || p.Version != 0 {
		t.Errorf("got %d events, next %d, version %d; want the three that fit and an unknown version", p.Count, p.Next, p.Version)
	}
}

func TestCache_FillsWhileOtherStreamsExpire(t *testing.T) {
	c, r := New(1<<20), Read{Stream: "a", At: 4}
	c.Deleted("b", 5)
	if load(c, r); !load(c, r) {
		t.Error("the deletion of another stream kept a read out of the cache")
	}
}
