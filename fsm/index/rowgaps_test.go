package index

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"cairn/event"
)

// queue writes rows in one of the two ways: directly, or through the overlay as a projection with guards does.
type queue struct {
	*Index
	t         reporter
	inOverlay bool
	position  uint64
}

func openQueue(t reporter, inOverlay bool) *queue {
	x, _, err := open(Options{FS: vfs.NewMem(), Dir: "state", CacheBytes: 8 << 20}, defaultLimits)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	return &queue{Index: x, t: t, inOverlay: inOverlay}
}

func (q *queue) check(err error) {
	if err != nil {
		q.t.Fatalf("%v", err)
	}
}

func (q *queue) write(pairs ...Pair) {
	if !q.inOverlay {
		q.check(q.WriteRows(pairs))
		return
	}
	q.position++
	q.AddAppend([]event.Event{{Position: q.position, Version: q.position, Stream: "s", Type: "T"}}, pairs)
}

func (q *queue) save() {
	q.Freeze()
	q.check(q.Commit(Savepoint{Index: q.position, Position: q.position}))
}

func taskKey(n int) []byte { return fmt.Appendf(nil, "q/%07d", n) }

func TestRowGaps_QueueDoesNotSlowDown(t *testing.T) {
	const openTasks, finishedTasks, pageSize = 100, 20_000, 20
	for _, c := range []struct{ inOverlay, descending, hasStuckTask bool }{
		{}, {inOverlay: true}, {descending: true}, {hasStuckTask: true}, {true, true, true},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			q := openQueue(t, c.inOverlay)
			defer func() { q.check(q.Close()) }()
			key := func(n int) []byte {
				if c.descending {
					return taskKey(1e6 - n)
				}
				return taskKey(n)
			}
			var mostScanned uint64
			for n := range openTasks + finishedTasks {
				q.write(Pair{key(n), []byte{}})
				finished := n - openTasks
				if finished > 0 || finished == 0 && !c.hasStuckTask {
					q.write(Pair{Key: key(finished)})
				}
				if n%7000 == 0 {
					q.save()
				}
				if n%10 != 0 || finished < 0 {
					continue
				}
				before := q.counts.scanned.Load()
				page, _, _, err := q.RowsIn(Span{Prefix: []byte("q/"), Descending: c.descending}, pageSize, nil)
				q.check(err)
				want := key(finished + pageSize)
				if c.hasStuckTask {
					want = key(finished + pageSize - 1)
				}
				if len(page) != pageSize || string(page[pageSize-1].Key) != string(want) {
					t.Fatalf("after task %d, the page is %q, want it to end with %q", finished, page, want)
				}
				mostScanned = max(mostScanned, q.counts.scanned.Load()-before)
			}
			if limit := uint64(4 * minGapCost); mostScanned > limit {
				t.Errorf("a page read %d records, want at most %d", mostScanned, limit)
			}
		})
	}
}

func TestRowGaps_MatchModel(t *testing.T) {
	const keyCount = 600
	sawGaps := false
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 7))
		q := openQueue(t, rng.IntN(2) == 0)
		defer func() { q.check(q.Close()) }()
		live := map[string]bool{}
		for range 40 {
			first, deletes := rng.IntN(keyCount), rng.IntN(2) == 0
			var pairs []Pair
			for n := range []int{1, 3, 200}[rng.IntN(3)] {
				p := Pair{taskKey((first + n) % keyCount), []byte{}}
				live[string(p.Key)] = true
				if deletes {
					p.Value = nil
					delete(live, string(p.Key))
				}
				pairs = append(pairs, p)
			}
			q.write(pairs...)
			if rng.IntN(12) == 0 {
				q.save()
			}
			for range 4 {
				s := Span{Prefix: []byte("q/")[:rng.IntN(3)], Descending: rng.IntN(2) == 0}
				if rng.IntN(2) == 0 {
					s.From = taskKey(rng.IntN(keyCount))
				}
				if rng.IntN(2) == 0 {
					s.To = taskKey(rng.IntN(keyCount))
				}
				checkScan(t, q, s, []int{1, 5, keyCount}[rng.IntN(3)], live)
			}
		}
		sawGaps = sawGaps || len(q.rowGaps.gaps) > 0
	})
	if !sawGaps {
		t.Error("no history recorded a gap")
	}
}

func checkScan(t reporter, q *queue, s Span, limit int, live map[string]bool) {
	want := slices.DeleteFunc(slices.Sorted(maps.Keys(live)), func(key string) bool {
		return key < string(s.From) || s.To != nil && key >= string(s.To)
	})
	if s.Descending {
		slices.Reverse(want)
	}
	want = want[:min(limit, len(want))]
	pairs, _, _, err := q.RowsIn(s, limit, nil)
	q.check(err)
	if !slices.EqualFunc(pairs, want, func(p Pair, key string) bool { return string(p.Key) == key }) {
		t.Fatalf("RowsIn(%q to %q, descending: %v, %d) = %q, want %q", s.From, s.To, s.Descending, limit, pairs, want)
	}
}

// A scan may overlap a write in any way. The key of that write must never end up in a gap.
func TestRowGaps_OverlappingWrite(t *testing.T) {
	for _, order := range []string{"WwSs", "WSws", "WSsw", "SWws", "SWsw", "SsWw"} {
		var r rowGaps
		pairs := []Pair{{[]byte("m"), []byte{}}}
		scan := watchedScan{span: Span{From: []byte("a"), To: []byte("z")}}
		found := gapList{{from: []byte("a"), to: []byte("z")}}
		if order == "WwSs" { // only this snapshot is sure to include the write
			found[0].to = []byte("m")
		}
		for _, step := range order {
			switch step {
			case 'W':
				r.beginWrite(&pairs)
			case 'w':
				r.endWrite(&pairs)
			case 'S':
				r.beginScan(&scan, func() {})
			case 's':
				r.endScan(&scan, found)
			}
		}
		if first, end := r.gaps.overlapping([]byte("m"), []byte("m\x00")); first != end || len(r.gaps) == 0 {
			t.Errorf("%s: the gaps are %+v, want some that exclude the written key", order, r.gaps)
		}
	}
}

func TestRowGaps_AreBounded(t *testing.T) {
	var r rowGaps
	for n := range 2 * maxGaps {
		r.endScan(&watchedScan{}, gapList{{from: taskKey(2 * n), to: taskKey(2*n + 1)}})
	}
	if len(r.gaps) != maxGaps {
		t.Errorf("there are %d gaps, want %d", len(r.gaps), maxGaps)
	}
}

// Live overlay rows can lie between the stored tombstones that one step passes.
func TestRowGaps_OneScanRecordsFew(t *testing.T) {
	const rowCount = 1000
	q := openQueue(t, true /* inOverlay */)
	defer func() { q.check(q.Close()) }()
	for n := range rowCount {
		q.check(q.WriteRows([]Pair{{Key: taskKey(2 * n)}}))
		q.write(Pair{taskKey(2*n + 1), []byte{}})
	}
	pairs, _, _, err := q.RowsIn(Span{Prefix: []byte("q/")}, rowCount, nil)
	if gapCount := len(q.rowGaps.gaps); err != nil || len(pairs) != rowCount || gapCount > maxScanParts {
		t.Errorf("got %d rows, %v, and %d gaps; want %d rows and at most %d gaps", len(pairs), err, gapCount, rowCount, maxScanParts)
	}
}

// One row jumps among tombstones, and a second row always names its key.
func TestRowGaps_ConcurrentScans(t *testing.T) {
	const keyCount = 400
	for _, inOverlay := range []bool{false, true} {
		q := openQueue(t, inOverlay)
		for n := range keyCount {
			q.write(Pair{Key: taskKey(n)})
		}
		moveTo := func(from, to int) {
			q.write(Pair{Key: taskKey(from)}, Pair{taskKey(to), []byte{}}, Pair{[]byte("where"), []byte(strconv.Itoa(to))})
		}
		moveTo(0, 0)

		var scanCount atomic.Int64
		var readers sync.WaitGroup
		for _, descending := range []bool{false, true} {
			readers.Go(func() {
				for scanCount.Add(1) < 4000 {
					pairs, where, _, err := q.RowsIn(Span{Prefix: []byte("q/"), Descending: descending}, 2, []byte("where"))
					n, _ := strconv.Atoi(string(where))
					if err != nil || len(pairs) != 1 || string(pairs[0].Key) != string(taskKey(n)) {
						t.Errorf("got %q, %v; want only task %d", pairs, err, n)
						return
					}
				}
			})
		}
		for at := 0; scanCount.Load() < 4000 && !t.Failed() && at < 20_000*37; at += 37 {
			moveTo(at%keyCount, (at+37)%keyCount)
		}
		readers.Wait()
		q.check(q.Close())
	}
}
