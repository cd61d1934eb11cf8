package index

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"cairn/internal/sleep"
)

// Purge polls every purgePollInterval, for up to purgeWaitTimeout, until old snapshots and files are no longer in use. The
// compaction has no time limit, because a retry would start it again.
const (
	purgePollInterval = 10 * time.Millisecond
	purgeWaitTimeout  = 10 * time.Minute
)

// One of Pebble's own compactions may rewrite most of the index. An urgent purge therefore runs beside it, and cancels it if
// it keeps old tables alive.
const (
	// extraCompactions is the number of further compactions that may run during an urgent purge. Pebble prefers its own ones, so
	// they take some of these slots.
	extraCompactions = 3
	// cancelBelow is the number of L0 sublevels from which no purge cancels a compaction, so that frequent purges cannot
	// prevent all of them.
	cancelBelow = 32
)

func (s *store) mayCancelJobs() bool { return s.isUrgent() && s.above.Load() < cancelBelow }

// Purge physically removes the deleted and overwritten rows in the ranges, and all rows that DropRows has deleted. They
// otherwise stay on disk until Pebble compacts them. A Commit must have run since the deletion, because the previous
// commit's Pebble snapshot still pins the rows.
//
// Purge waits until all views opened before that Commit are closed. When it returns nil, no file contains the old rows.
//
// Live rows are unchanged. Purge rewrites the tables that overlap the ranges, and those that overlap these tables in turn,
// which Options.SeparateRows limits.
func (x *Index) Purge(ctx context.Context, ranges []KeyRange) error {
	x.open.RLock()
	defer x.open.RUnlock()
	if x.isClosed() {
		return ErrClosed
	}
	x.writes() // compactions are disabled until the first write
	x.store.purges.Add(1)
	defer x.store.purges.Add(-1)
	if err := x.store.purge(ctx, ranges); err != nil {
		return fmt.Errorf("index: purge rows: %w", err)
	}
	return nil
}

// purge implements Purge. dbOf(s) is the Pebble database. s.guard runs a call that may write, and returns early if
// the store fails.
func (s *store) purge(ctx context.Context, ranges []KeyRange) error {
	if s.isUrgent() {
		widen := func(extra int) error { return s.guard(func() error { s.compactions.widen(extra); return nil }) }
		if err := widen(extraCompactions); err != nil {
			return err
		}
		defer widen(0) //nolint:errcheck // the store has reported its failure
	}
	// Step 1: compact the key ranges, which writes new sstables without the old rows.
	if err := s.purgeTables(ctx, ranges); err != nil {
		return err
	}
	// Step 2: replace the WAL and MANIFEST files, which may contain the rows or their keys too.
	obsoleteTables, logFiles, err := s.listStaleFiles()
	if err != nil {
		return err
	}
	if err := s.rotateLogFiles(ctx, logFiles); err != nil {
		return err
	}
	// Step 3: wait until Pebble has deleted the sstables that the compaction has made obsolete.
	holders := s.jobs.all() // a compaction keeps all tables that existed when it began
	err = pollUntil(ctx, func() (bool, error) {
		stillObsolete, _, err := s.listStaleFiles() // list again: an sstable that a compaction was still writing may be live by now
		obsoleteTables = slices.DeleteFunc(obsoleteTables, func(name string) bool { return !slices.Contains(stillObsolete, name) })
		if len(obsoleteTables) > 0 && s.mayCancelJobs() {
			cancelJobs(holders)
		}
		return len(obsoleteTables) == 0, err
	})
	if err != nil {
		return fmt.Errorf("%v are still in use: %w", obsoleteTables, err)
	}
	return nil
}

// purgeTables rewrites the sstables that have dropped rows, or old rows in the ranges.
func (s *store) purgeTables(ctx context.Context, ranges []KeyRange) error {
	// Wait for older Pebble snapshots to close, because compactions keep the rows that are visible to them. The latest commit's
	// snapshot stays open.
	err := pollUntil(ctx, func() (bool, error) { return dbOf(s).Metrics().Snapshots.Count <= 1, s.failed() })
	if err != nil {
		return fmt.Errorf("an older view of the index is still open: %w", err)
	}
	unlock, err := s.lockTables(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	p := tablePurge{store: s, ranges: slices.Clone(ranges)}
	return s.guard(func() error { return p.run(ctx) })
}

// lockTables waits until no tablePurge or excision runs, and excludes others until unlock is called.
func (s *store) lockTables(ctx context.Context) (unlock func(), err error) {
	err = pollUntil(ctx, func() (bool, error) { return s.isPurgingTables.CompareAndSwap(false, true), nil })
	if err != nil {
		return nil, fmt.Errorf("another purge is still running: %w", err)
	}
	return func() { s.isPurgingTables.Store(false) }, nil
}

// rotateLogFiles makes Pebble rotate its WAL and MANIFEST until the given files are deleted. A MANIFEST can hold erased
// data because it lists the first and last key of every sstable.
//
// Each flush of a dummy tombstone starts a new WAL and adds a MANIFEST entry. Pebble starts a new MANIFEST after as many
// entries as there are sstables, but keeps the previous one. Compacting the dummy sstables adds as many entries again. The
// dummy keys start with prefixNothing, under which nothing is stored.
func (s *store) rotateLogFiles(ctx context.Context, files []string) error {
	ctx, cancel := context.WithTimeout(ctx, purgeWaitTimeout)
	defer cancel()
	compactDummies := func() error { return dbOf(s).Compact(ctx, []byte{prefixNothing}, []byte{prefixNothing + 1}, false) }
	manifestsBefore := s.manifests.Load() // counts the MANIFEST files that Pebble has created
	compacted := false
	var pause time.Duration
	for n := uint64(0); len(files) > 0; n++ {
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
		start := time.Now()
		dummyKey := binary.BigEndian.AppendUint64([]byte{prefixNothing}, n) // distinct keys keep the dummy sstables from overlapping
		err := s.guard(func() error {
			err := errors.Join(dbOf(s).Delete(dummyKey, pebble.NoSync), dbOf(s).Flush())
			if err == nil && !compacted && s.manifests.Load() > manifestsBefore {
				compacted = true
				err = compactDummies()
			}
			return err
		})
		if err == nil {
			files, err = s.stillExisting(files)
		}
		if err != nil {
			return err
		}
		// Pause for as long as this iteration took, unless an erasure is waiting.
		pause = time.Since(start)
		if s.isUrgent() {
			pause = 0
		}
	}
	return s.guard(compactDummies)
}

// listStaleFiles returns the files that may contain deleted records: the obsolete sstables, and all WAL and MANIFEST files.
func (s *store) listStaleFiles() (obsoleteTables, logFiles []string, err error) {
	names, err := s.fs.List(s.dir)
	if err != nil {
		return nil, nil, err
	}
	levels, err := dbOf(s).SSTables()
	if err != nil {
		return nil, nil, err
	}
	live := map[string]bool{}
	for _, level := range levels {
		for _, t := range level {
			live[t.BackingSSTNum.String()+".sst"] = true
		}
	}
	for _, name := range names {
		switch {
		case strings.HasPrefix(name, "."): // Pebble never deletes foreign files, such as the ._NAME files of macOS
		case strings.HasSuffix(name, ".sst") && !live[name]:
			obsoleteTables = append(obsoleteTables, name)
		case strings.HasSuffix(name, ".log"), strings.HasPrefix(name, "MANIFEST-"):
			logFiles = append(logFiles, name)
		}
	}
	return obsoleteTables, logFiles, nil
}

// stillExisting returns the files that still exist.
func (s *store) stillExisting(names []string) ([]string, error) {
	var statErr error
	return slices.DeleteFunc(names, func(name string) bool {
		_, err := s.fs.Stat(s.fs.PathJoin(s.dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			statErr = err
		}
		return errors.Is(err, fs.ErrNotExist)
	}), statErr
}

// pollUntil polls done until it returns true or an error, ctx is canceled, or purgeWaitTimeout has passed.
func pollUntil(ctx context.Context, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, purgeWaitTimeout)
	defer cancel()
	for {
		finished, err := done()
		if finished || err != nil {
			return err
		}
		if err := sleep.For(ctx, purgePollInterval); err != nil {
			return err
		}
	}
}
