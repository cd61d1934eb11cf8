package index

import "testing"

// A read may overlap a write in any way. The cache must not keep the value that the write has replaced.
func TestRowCache_OverlappingWrite(t *testing.T) {
	keys := [][]byte{[]byte("k")}
	for order, wantCached := range map[string]bool{"WwRr": true, "WRwr": false, "WRrw": false, "RWwr": false, "RWrw": false, "RrWw": false, "RrDw": false} {
		c := rowCache{limitBytes: 1 << 10}
		var writesEnded uint64
		for _, step := range order {
			switch step {
			case 'W':
				c.beginWrite([]Pair{{Key: keys[0]}})
			case 'D':
				c.beginDrop()
			case 'w':
				c.endWrite()
			case 'R':
				_, writesEnded = c.lookup(keys, make([][]byte, 1), []int{0}, func() {})
			case 'r':
				c.add(keys, [][]byte{[]byte("v")}, []int{0}, writesEnded)
			}
		}
		missing, _ := c.lookup(keys, make([][]byte, 1), []int{0}, func() {})
		if isCached := len(missing) == 0; isCached != wantCached {
			t.Errorf("%s: the row is cached: %v, want %v", order, isCached, wantCached)
		}
	}
}

func TestRowCache_IsBounded(t *testing.T) {
	const valueBytes = 1000
	c := rowCache{limitBytes: 64 << 10}
	for n := range 1000 {
		c.add([][]byte{taskKey(n)}, [][]byte{make([]byte, valueBytes)}, []int{0}, 0)
	}
	if size := (len(c.newer) + len(c.older)) * valueBytes; size > c.limitBytes || size < c.limitBytes/4 {
		t.Errorf("the cache has %d bytes of values, want about its limit of %d", size, c.limitBytes)
	}
}
