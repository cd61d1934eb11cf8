package removal_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/feature/offline"
	"cairn/feature/rows"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node/nodetest"
)

// Projections that count all people, without and with a guard, and count people by first name.
const (
	countedNames  = `{"match":{"category":"person"},"key":"'all'","init":{"n":0},"when":{"Named":"{'n': state.n + 1}"}}`
	guardedCounts = `{"match":{"category":"person"},"key":"'all'","init":{"n":0},"when":{"Named":"{'n': state.n + 1}"},"guards":{"Named":[{"rule":"state.n < 12"}]}}`
	countedByName = `{"match":{"category":"person"},"key":"event.data.name.split(' ')[0]","init":{"n":0},"when":{"Named":"{'n': state.n + 1}"}}`
)

// expectCounts waits for the expected totals, because some projections may still be rebuilding.
func expectCounts(w *nodetest.Node, all int, byName map[string]int) {
	w.T.Helper()
	of := func(projection, key string) string {
		_, position := w.Machine().Applied()
		s, err := rows.NewReader(w.Machine()).Row(w.T.Context(), projection, key, rows.Moment{}, position)
		if err != nil {
			return err.Error()
		}
		return string(s.Row.State)
	}
	expect := func(projection, key string, n int) {
		w.T.Helper()
		want, got := fmt.Sprintf(`{"n":%d}`, n), ""
		defer func() {
			if got != want {
				w.T.Logf("%s of %s on %s is %s; want %s", key, projection, w.Options.ID, got, want)
			}
		}()
		eventually.True(w.T, "a total", func() bool { got = of(projection, key); return got == want })
	}
	expect("counted", "all", all)
	expect("limited", "all", all)
	for name, n := range byName {
		expect("by-name", name, n)
	}
}

// The fields that no rule reads leave the disk even if the event is so small that its extract saves no space.
func TestDelete_SmallEventsInTotal(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Define("minutes", `{"match":{"category":"call"},"key":"event.data.country","init":{"n":0},"when":{"Ended":"{'n': state.n + event.data.minutes}"}}`)
	const call = `{"type":"Ended","data":{"country":"DE","minutes":12,"email":"zq@xv.example"}}`
	for _, stream := range []string{"call-1", "call-2"} {
		if status := w.Ask(t, "POST", "/v1/streams/"+stream+"/events", call, new(any)); status != 201 {
			t.Fatalf("append to %s: status %d, want 201", stream, status)
		}
	}
	w.Delete("call-1", "call-2")
	w.AwaitRemoved()
	nodetest.ExpectNowhere(t, w.Options.Dir, "zq@xv.example")

	w.Stop()
	if _, err := offline.Rebuild(t.Context(), offline.RebuildOptions{FS: vfs.Default, Dir: w.Options.Dir}); err != nil {
		t.Fatal(err)
	}
	w.Start()
	eventually.True(t, "the rebuilt total of 24 minutes", func() bool {
		_, position := w.Machine().Applied()
		s, err := rows.NewReader(w.Machine()).Row(t.Context(), "minutes", "DE", rows.Moment{}, position)
		return err == nil && string(s.Row.State) == `{"n":24}`
	})
}

// Deleted payloads are removed from all nodes even if totals include them. The totals stay correct when they are rebuilt on a new
// node, after a restore, after an erasure, and offline.
func TestDelete_KeepsTotals(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	first := nodetest.Start(t, "n1", nodetest.OnFiles)
	nodes := []*nodetest.Node{first, nodetest.Start(t, "n2", nodetest.OnFiles, first.Gossip), nodetest.Start(t, "n3", nodetest.OnFiles, first.Gossip)}
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	first.Define("counted", countedNames)
	first.Define("limited", guardedCounts)
	first.Define("by-name", countedByName)
	first.Name("Anna Secretia", "customer:9", 1, 2, 3)
	first.Name("Anna Publica", "customer:8", 4, 5)
	first.Name("Ben Secretia", "customer:9", 1)
	first.Append(200)
	for _, w := range nodes {
		w.Await(first)
		w.Compact()
		w.AwaitPacked()
	}
	first.Delete("person-1", "person-2", "person-3", "person-4")
	for _, w := range nodes {
		w.AwaitRemoved()
		nodetest.ExpectNowhere(t, w.Options.Dir, `Secretia"}`) // matches only meta, because one total still needs the names
		w.Await(first)
		expectCounts(w, 6, map[string]int{"Anna": 5, "Ben": 1})
	}
	fourth := nodetest.Start(t, "n4", nodetest.OnFiles, first.Gossip)
	fourth.Await(first)
	expectCounts(fourth, 6, map[string]int{"Anna": 5, "Ben": 1})
	first.Name("Anna Publica", "customer:7", 6)

	from, _ := first.Save()
	now, _ := nodetest.Restore(t, "n5", from)
	expectCounts(now, 7, map[string]int{"Anna": 6, "Ben": 1})
	deletion, _ := first.Machine().Deletions().Next(1)
	between, _ := nodetest.RestoreTo(t, "n7", from, deletion) // the payloads still existed at this position, but the backup no longer has them
	expectCounts(between, 6, map[string]int{"Anna": 5, "Ben": 1})

	// An erasure subtracts only the erased events from the totals, even if they were already deleted.
	_, before := first.Machine().Applied()
	first.AwaitGone(first.Erase("customer:9").ID, 4)
	for _, w := range append(nodes, fourth) {
		w.Await(first)
		expectCounts(w, 3, map[string]int{"Anna": 3})
		nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
	}

	from, _ = first.Save()
	past, _ := nodetest.RestoreTo(t, "n6", from, before)
	expectCounts(past, 3, map[string]int{"Anna": 3})

	second := nodes[1]
	second.Await(first)
	second.Stop()
	nodetest.WantWhole(t, second.Options.Dir)
	if _, err := offline.Rebuild(t.Context(), offline.RebuildOptions{FS: vfs.Default, Dir: second.Options.Dir}); err != nil {
		t.Fatal(err)
	}
	nodetest.WantWhole(t, second.Options.Dir)
	second.Start()
	second.Await(first)
	expectCounts(second, 3, map[string]int{"Anna": 3})
	second.Same(first)
}
