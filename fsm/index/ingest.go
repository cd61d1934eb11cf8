package index

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/parallel"
)

// IngestRows is like WriteRows for more rows than fit into memory. It writes them directly to sstables, and they are durable when
// it returns.
//
// fill is called for each of count key ranges, on up to workers goroutines. The ranges must not overlap, and the keys of each must
// ascend. add copies its argument. If fill returns an error, nothing is stored.
func (x *Index) IngestRows(count, workers int, fill func(keyRange int, add func(Pair) error) error) error {
	x.open.RLock()
	defer x.open.RUnlock()
	if x.isClosed() {
		return ErrClosed
	}
	x.writes()
	outputs := make([]output, count)
	err := parallel.Each(count, workers, func(_, i int) error {
		out := &outputs[i]
		out.store = &x.store
		var key []byte
		err := fill(i, func(p Pair) error {
			key = rowKey(key[:0], p.Key)
			if p.Value == nil {
				return out.delete(key)
			}
			return out.set(key, p.Value)
		})
		return errors.Join(err, out.end())
	})
	all := output{store: &x.store}
	for i := range outputs {
		all.paths = append(all.paths, outputs[i].paths...)
	}
	if err != nil {
		return errors.Join(err, all.failed(all.close()))
	}
	return all.failed(x.ingestTables(all.paths))
}

func (x *Index) ingestTables(paths []string) error {
	s := &x.store
	s.ingesting.Lock()
	defer s.ingesting.Unlock()
	x.rowCache.beginDrop()
	defer x.rowCache.endWrite()
	x.rowGaps.beginIngestion()
	defer x.rowGaps.endIngestion()
	s.rowWritesBegun.Add(1)
	defer s.rowWritesEnded.Add(1)
	return s.guard(func() error {
		// A crash must not keep these rows and lose those of an earlier WriteRows.
		if err := dbOf(s).LogData(nil, pebble.Sync); err != nil {
			return err
		}
		return dbOf(s).Ingest(context.Background(), paths)
	})
}

// TemporaryFile is a file in the index's directory that no checkpoint includes. Close deletes it, as does Open after a crash.
type TemporaryFile struct {
	vfs.File
	store *store
	path  string
}

// CreateTemporary returns an empty TemporaryFile.
func (x *Index) CreateTemporary() (*TemporaryFile, error) {
	path := x.store.temporaryPath()
	file, err := x.store.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	return &TemporaryFile{file, &x.store, path}, nil
}

// Close deletes the file. A failure also stops the index, because a later erasure would not reach the file's contents.
func (f *TemporaryFile) Close() error {
	err := errors.Join(f.File.Close(), f.store.fs.Remove(f.path))
	if err != nil {
		err = fmt.Errorf("delete a temporary file: %w", err)
		f.store.fail(err)
	}
	return err
}

// FreeBytes returns the space that is available on the index's disk. It assumes no limit if the file system reports none.
func (x *Index) FreeBytes() int64 {
	usage, err := x.store.fs.GetDiskUsage(x.store.dir)
	if err != nil {
		return math.MaxInt64
	}
	return int64(min(usage.AvailBytes, math.MaxInt64))
}
