package fold

import (
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
	"cairn/fsm/projection"
)

// Building a projection stores the same rows with and without the cache.
func TestCache_SameRows(t *testing.T) {
	g := generation(t, `{"match":{"stream_prefix":"b"},"key":"event.data.row","init":{"n":0},"when":{"Added":"{'n': state.n + 1}"},"ends":{"Ended":"true"}}`)
	rapid.Check(t, func(t *rapid.T) {
		cached, plain := &memory{rows: make(map[string][]byte)}, &memory{rows: make(map[string][]byte)}
		n := rapid.IntRange(1, 60).Draw(t, "events")
		for i := range n {
			typ := rapid.SampledFrom([]string{"Added", "Added", "Added", "Ended"}).Draw(t, "type")
			row := rapid.IntRange(1, 5).Draw(t, "row")
			e := event.Event{Position: uint64(i) + 1, Stream: "b", Type: typ, Data: fmt.Appendf(nil, `{"row":"%d"}`, row), AppendSize: 1}
			cached.events, plain.events = append(cached.events, e), append(plain.events, e)
		}
		var cache *Cache
		for from := 0; from < n; {
			through := rapid.IntRange(from+1, n).Draw(t, "through")
			if cache == nil {
				cache = NewCache(cached, from == 0)
			}
			var store Store = cache
			if rapid.IntRange(0, 5).Draw(t, "by") == 0 { // bypass the cache, as after a restart or inside Apply
				store, cache = cached, nil
			} else {
				cache.Bound(rapid.SampledFrom([]int{0, 300, 1 << 20}).Draw(t, "limit"))
			}
			for _, m := range []*memory{cached, plain} {
				b := Batch{Catalog: projection.NewCatalog(), Generation: g, Store: m}
				if m == cached {
					b.Store = store
				}
				m.at = from
				if reached, err := b.Fold(m, uint64(from), uint64(through)); err != nil || reached != uint64(through) {
					t.Fatalf("reached %d, %v; want %d", reached, err, through)
				}
			}
			if !maps.EqualFunc(cached.rows, plain.rows, func(a, b []byte) bool { return string(a) == string(b) }) {
				t.Fatalf("after position %d: %q, want %q", through, cached.rows, plain.rows)
			}
			from = through
		}
	})
}
