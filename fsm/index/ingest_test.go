package index

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/testutil/crashfs"
)

func (q *queue) ingest(pairs ...Pair) {
	q.check(q.IngestRows(len(pairs), 2, func(i int, add func(Pair) error) error { return add(pairs[i]) }))
}

func TestIngestRows_InvalidatesCachesAndGaps(t *testing.T) {
	q := openQueue(t, false)
	defer func() { q.check(q.Close()) }()
	for n := range 1000 {
		q.write(Pair{taskKey(n), []byte{}})
		q.write(Pair{Key: taskKey(n)})
	}
	q.write(Pair{taskKey(1000), []byte("old")})
	expect := func(wantRows int, wantValue string) {
		t.Helper()
		pairs, _, _, err := q.Rows([]byte("q/"), nil, 10, nil)
		q.check(err)
		values, _, err := q.Values(taskKey(1000))
		q.check(err)
		if len(pairs) != wantRows || string(values[0]) != wantValue {
			t.Errorf("got %d rows and the value %q, want %d and %q", len(pairs), values[0], wantRows, wantValue)
		}
	}
	expect(1, "old")
	q.ingest(Pair{taskKey(500), []byte{}}, Pair{taskKey(1000), []byte("new")})
	expect(2, "new")
}

func TestIngestRows_MakesEarlierWritesDurable(t *testing.T) {
	reopen := func(fs vfs.FS) *queue {
		x, _, err := Open(Options{FS: fs, Dir: "state", CacheBytes: 1 << 20})
		q := &queue{Index: x, t: t}
		q.check(err)
		t.Cleanup(func() { q.check(q.Close()) })
		return q
	}
	fs := crashfs.New()
	q := reopen(fs)
	q.write(Pair{taskKey(1), []byte{}})
	q.ingest(Pair{taskKey(2), []byte{}})
	q = reopen(fs.CrashClone(vfs.CrashCloneCfg{RNG: rand.New(rand.NewPCG(1, 2))}))
	if pairs, _, _, err := q.Rows([]byte("q/"), nil, 10, nil); len(pairs) != 2 || err != nil {
		t.Errorf("got %q, %v after a power failure, want both rows", pairs, err)
	}
}
