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

// rowIDs makes the ids of events whose rows have none. The same row gets the same id each time that a file
// is imported, wherever it stands. Equal rows of one file are several events, so they are counted.
type rowIDs struct{ counts }

// rowSpace is the name space of the ids.
var rowSpace = uuid.MustParse("5d0f4a6e-54a5-4b0e-9a1f-0f5d6b1f7a5c")

// rowIDVersion is the version of the UUIDs that are made of rows.
const rowIDVersion = 8

// id returns the id for the next row with that digest.
func (r *rowIDs) id(digest [sha256.Size]byte) (string, error) {
	n := r.add(countKey(digest[:16]), 1)
	return uuid.NewHash(sha256.New(), rowSpace, binary.LittleEndian.AppendUint32(digest[:], uint32(n)), rowIDVersion).String(), r.err
}

// countKey is the first half of a digest.
type countKey [16]byte

// counts has a number for each key, at first 0. Its memory does not grow with the number of keys.
type counts struct {
	recent map[countKey]uint64
	older  *pebble.DB // in dir; what did not fit into recent
	dir    string
	most   int   // keys in recent; 0 = mostRecent
	err    error // the first error of the temporary files; from then on the numbers are wrong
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

// add changes a number, but not below 0. It returns the number before that.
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
		o.Levels[0].FilterPolicy = bloom.FilterPolicy(10) // for all levels; most keys that are asked for are new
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

// quietLogger drops what Pebble reports about temporary files.
type quietLogger struct{}

func (quietLogger) Infof(string, ...any)  {}
func (quietLogger) Errorf(string, ...any) {}
func (quietLogger) Fatalf(format string, args ...any) {
	panic(fmt.Sprintf(format, args...))
}
