package index

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// output writes a commit's records, in key order, to sstables that Pebble then ingests atomically. Each record is
// written once, whereas a batch would pass through the WAL and the memtable before reaching an sstable.
type output struct {
	store *store
	paths []string
	table *sstable.Writer // writer for the last file in paths; nil if no sstable is open
	since int             // records written since the last size check
	bytes uint64          // total size of the finished sstables
}

const (
	// tableBytes is the target sstable size. Splitting a commit into small sstables lets them be compacted and synced
	// separately.
	tableBytes = 4 << 20
	// checkEvery is how many records are written between two checks of a table's size.
	checkEvery = 1 << 10
)

func (o *output) set(key, value []byte) error {
	return o.write(func(w *sstable.Writer) error { return w.Set(key, value) })
}

func (o *output) merge(key, value []byte) error {
	return o.write(func(w *sstable.Writer) error { return w.Merge(key, value) })
}

func (o *output) delete(key []byte) error {
	return o.write(func(w *sstable.Writer) error { return w.Delete(key) })
}

func (o *output) write(record func(w *sstable.Writer) error) error {
	o.since++
	if o.since == checkEvery {
		o.since = 0
		if o.table != nil && o.table.Raw().EstimatedSize() >= tableBytes {
			if err := o.end(); err != nil {
				return err
			}
		}
	}
	if o.table == nil {
		if err := o.begin(); err != nil {
			return o.failed(err)
		}
	}
	return o.failed(record(o.table))
}

// failed marks the whole index as failed if err is not nil, because the disk is probably faulty.
func (o *output) failed(err error) error {
	if err != nil {
		err = fmt.Errorf("write a table: %w", err)
		o.store.fail(err)
	}
	return err
}

// writtenName is the file name pattern for sstables that have not been ingested yet. Pebble removes such files on Open.
const writtenName = "temporary.%06d.dbtmp"

// isWritten reports whether name matches the pattern of sstables that have not been ingested yet.
func isWritten(name string) bool {
	return strings.HasPrefix(name, "temporary.") && strings.HasSuffix(name, ".dbtmp")
}

// temporaryPath returns an unused path that matches writtenName.
func (s *store) temporaryPath() string {
	return s.fs.PathJoin(s.dir, fmt.Sprintf(writtenName, s.temporaries.Add(1)))
}

// begin creates the next sstable.
func (o *output) begin() error {
	s := o.store
	path := s.temporaryPath()
	f, err := s.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	o.paths = append(o.paths, path)
	o.table = sstable.NewWriter(objstorageprovider.NewFileWritable(f), optionsOf(s).MakeWriterOptions(0, dbOf(s).TableFormat()))
	return nil
}

// end finishes and syncs the current sstable. The next record may have any key outside the ranges of the earlier
// sstables.
func (o *output) end() error {
	if o.table == nil {
		return nil
	}
	w := o.table
	o.table = nil
	if err := w.Close(); err != nil {
		return o.failed(err)
	}
	meta, err := w.Metadata()
	if err != nil {
		return o.failed(err)
	}
	o.bytes += meta.Size
	return nil
}

// ingest atomically and durably adds the sstables to Pebble.
func (o *output) ingest() error {
	if err := o.end(); err != nil {
		return err
	}
	s := o.store
	err := s.guard(func() error {
		if s.wroteRows.Swap(false) { // sync the WAL, because a commit must also make earlier WriteRows calls durable
			if err := dbOf(s).LogData(nil, pebble.Sync); err != nil {
				return err
			}
		}
		return dbOf(s).Ingest(context.Background(), o.paths)
	})
	return o.failed(err)
}

// close removes tables that were not ingested.
func (o *output) close() error {
	var err error
	if o.table != nil {
		err = o.table.Close()
		o.table = nil
	}
	for _, path := range o.paths {
		err = errors.Join(err, o.store.fs.Remove(path))
	}
	return err
}

// awaitCompaction blocks until L0 has fewer than l0StopWrites sublevels. This bounds read amplification, because a
// lookup consults every sublevel.
func (s *store) awaitCompaction() error {
	for {
		err := s.guard(func() error {
			s.above.Store(int64(dbOf(s).Metrics().Levels[0].Sublevels))
			return nil
		})
		if err != nil || s.above.Load() < l0StopWrites {
			return err
		}
		s.stalled()
		select {
		case <-s.compacted:
		case <-s.dead:
		}
		s.waiting.Add(-1)
	}
}

// stalled records that a writer has started waiting for a compaction.
func (s *store) stalled() {
	s.stalls.Add(1)
	s.waiting.Add(1)
}
