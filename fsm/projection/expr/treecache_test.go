package expr

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

// Programs of all engines share one tree, so nothing that uses it may change it.
func TestParse_SharesUnchangedTree(t *testing.T) {
	const source = `{'sum': state.sum + 1.50, ?'tags': state.?tags.orValue([]).map(t, t.trim()), 'open': has(state.a) ? -2 : size('x')}`
	shared, err := parse(source)
	if err != nil {
		t.Fatal(err)
	}
	for engine := Doubles; engine <= Newest; engine++ {
		p, err := Compile(engine, source, "state")
		if err != nil {
			t.Fatal(err)
		}
		if len(p.Fields()) != 3 || len(p.Constants()) == 0 || !Equivalent(source, source) {
			t.Errorf("engine %d: got %d fields and the constants %v, want 3 fields and some constants", engine, len(p.Fields()), p.Constants())
		}
	}
	if again, _ := parse(source); again != shared {
		t.Error("the source was parsed again")
	}
	if fresh, _ := parseUncached(source); !reflect.DeepEqual(shared, fresh) {
		t.Error("the shared tree differs from a new one")
	}
}

func TestTreeCache_IsBounded(t *testing.T) {
	heap := func() int64 {
		runtime.GC()
		runtime.GC() // empties the pools
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	dense := "[" + strings.Repeat("a+a,", 250) + "%d]"
	c := new(treeCache)
	for i := range 60 { // more than the cache holds
		source := fmt.Sprintf(dense, i)
		tree, err := parseUncached(source)
		if err != nil {
			t.Fatal(err)
		}
		c.put(source, tree)
		if c.get(source) != tree || c.bytes > maxTreeCacheBytes {
			t.Fatalf("source %d: the cache lacks its tree, or its %d bytes exceed %d", i, c.bytes, maxTreeCacheBytes)
		}
	}

	estimated := int64(c.bytes)
	before := heap()
	c.trees = nil
	if used := before - heap(); used > estimated {
		t.Errorf("the trees used %d bytes, want at most the estimated %d", used, estimated)
	}
	runtime.KeepAlive(c)
}
