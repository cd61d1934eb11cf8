package importer

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/google/uuid"
)

// rowIDs derives event IDs for rows that have none. A row gets the same ID in every import, regardless of its position in the file.
// Identical rows are separate events, so the ID also depends on the occurrence number.
type rowIDs struct{ counts }

// rowSpace is the UUID namespace of derived IDs.
var rowSpace = uuid.MustParse("5d0f4a6e-54a5-4b0e-9a1f-0f5d6b1f7a5c")

// rowIDVersion is the UUID version of derived IDs.
const rowIDVersion = 8

// id returns the id for the next row with that digest.
func (r *rowIDs) id(digest [sha256.Size]byte) (string, error) {
	occurrence := r.add(countKey(digest[:16]), 1)
	name := binary.LittleEndian.AppendUint32(digest[:], uint32(occurrence))
	return uuid.NewHash(sha256.New(), rowSpace, name, rowIDVersion).String(), r.err
}

// countKey is the first half of a digest.
type countKey [16]byte

// counts maps keys to counters that start at 0. It spills to disk to bound its memory use.
type counts struct {
	recent map[countKey]uint64
	older  *pebble.DB // counters spilled to dir
	dir    string
	most   int   // capacity of recent; 0 means mostRecent
	err    error // first I/O error, after which the counters are unreliable
}

// mostRecent limits the memory of recent to some 6 MB.
const mostRecent = 1 << 16

func (r *counts) get(key countKey) int {
	n, found := r.recent[key]
	if !found && r.older != nil {
		value, closer, err := r.older.Get(key[:])
		if err == nil {
			n = binary.LittleEndian.Uint64(value)
			err = closer.Close()
		}
		if !errors.Is(err, pebble.ErrNotFound) {
			r.fail(err)
		}
	}
	return int(n)
}

func (r *counts) set(key countKey, n int) {
	if r.recent == nil {
		r.recent = make(map[countKey]uint64)
	}
	r.recent[key] = uint64(n)
	if r.err == nil && len(r.recent) >= cmp.Or(r.most, mostRecent) {
		r.fail(r.spill())
	}
}

// add adds change to a counter unless it would become negative, and returns the previous value.
func (r *counts) add(key countKey, change int) int {
	n := r.get(key)
	if n+change >= 0 {
		r.set(key, n+change)
	}
	return n
}

func (r *counts) fail(err error) {
	if err != nil && r.err == nil {
		r.err = fmt.Errorf("count equal rows: %w", err)
	}
}

// spill writes recent to a temporary file.
func (r *counts) spill() (err error) {
	if r.older == nil {
		if r.dir, err = os.MkdirTemp("", "cairn-import-"); err != nil {
			return err
		}
		o := &pebble.Options{DisableWAL: true, Logger: quietLogger{}}
		o.Levels[0].FilterPolicy = bloom.FilterPolicy(10) // applies to all levels; most lookups are misses
		if r.older, err = pebble.Open(r.dir, o); err != nil {
			return err
		}
	}
	batch := r.older.NewBatch()
	for key, n := range r.recent {
		if err := batch.Set(key[:], binary.LittleEndian.AppendUint64(nil, n), nil); err != nil {
			return err
		}
	}
	clear(r.recent)
	return batch.Commit(pebble.NoSync)
}

// close removes the temporary files.
func (r *counts) close() error {
	var err error
	if r.older != nil {
		err = r.older.Close()
	}
	if r.dir != "" {
		err = errors.Join(err, os.RemoveAll(r.dir))
	}
	return err
}

// quietLogger discards Pebble's log output.
type quietLogger struct{}

func (quietLogger) Infof(string, ...any)  {}
func (quietLogger) Errorf(string, ...any) {}
func (quietLogger) Fatalf(format string, args ...any) {
	panic(fmt.Sprintf(format, args...))
}
