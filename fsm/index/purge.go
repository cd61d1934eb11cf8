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

// Purge polls every purgeCheck, for up to purgeWait, until old snapshots and files are released. The compaction has no
// time limit, because a retry would start it again.
const (
	purgeCheck = 10 * time.Millisecond
	purgeWait  = 10 * time.Minute
)

// Purge physically removes deleted and overwritten rows with keys between from and to, which otherwise stay on disk
// until Pebble compacts them. Live rows are unchanged. A Commit must have run since the deletion, because the previous
// commit's Pebble snapshot still pins the rows.
//
// Purge waits until all views opened before that Commit are closed. When it returns nil, no file contains the old rows.
//
// from and to must not be keys of rows. If only is not nil, the guarantee covers just the rows with these keys and those
// that DropRows has deleted. Purge then leaves the other tables of the last level unchanged if it can.
func (x *Index) Purge(ctx context.Context, from, to []byte, only [][]byte) error {
	x.open.RLock()
	defer x.open.RUnlock()
	if x.isClosed() {
		return ErrClosed
	}
	x.writes()
	if err := x.store.purge(ctx, rowKey(nil, from), rowKey(nil, to), only); err != nil {
		return fmt.Errorf("index: purge rows: %w", err)
	}
	return nil
}

func (s *store) purge(ctx context.Context, from, to []byte, only [][]byte) error {
	// Wait for older Pebble snapshots to close, because compactions keep the rows that are visible to them.
	err := await(ctx, func() (bool, error) { return dbOf(s).Metrics().Snapshots.Count <= 1, s.failed() })
	if err != nil {
		return fmt.Errorf("an older view of the index is still open: %w", err)
	}
	p := tablePurge{store: s, from: from, to: to}
	if err := s.guard(func() error { return p.run(ctx, only) }); err != nil {
		return err
	}
	tables, others, err := s.outdated()
	if err != nil {
		return err
	}
	if err := s.renew(ctx, others); err != nil {
		return err
	}
	err = await(ctx, func() (bool, error) {
		now, _, err := s.outdated() // list again: an sstable that a compaction was still writing may be live by now
		tables = slices.DeleteFunc(tables, func(name string) bool { return !slices.Contains(now, name) })
		return len(tables) == 0, err
	})
	if err != nil {
		return fmt.Errorf("%v are still in use: %w", tables, err)
	}
	return nil
}

// renew makes Pebble rotate its WAL and MANIFEST until the given files are deleted. A MANIFEST can hold erased data
// because it lists the first and last key of every sstable.
//
// Each flush of a dummy tombstone starts a new WAL and adds a MANIFEST entry. Pebble starts a new MANIFEST after as
// many entries as there are sstables, but keeps the previous one. Compacting the dummy sstables adds as many entries
// again.
func (s *store) renew(ctx context.Context, files []string) error {
	ctx, cancel := context.WithTimeout(ctx, purgeWait)
	defer cancel()
	compactDummies := func() error { return dbOf(s).Compact(ctx, []byte{prefixNothing}, []byte{prefixNothing + 1}, false) }
	manifestsBefore := s.manifests.Load()
	compacted := false
	var took time.Duration
	for n := uint64(0); len(files) > 0; n++ {
		if err := sleep.For(ctx, took); err != nil { // limit this loop to a 50% duty cycle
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
			files, err = s.left(files)
		}
		if err != nil {
			return err
		}
		took = time.Since(start)
		if s.isUrgent() {
			took = 0
		}
	}
	return s.guard(compactDummies)
}

// outdated returns the files that may contain deleted records: obsolete sstables in tables, and all WAL and MANIFEST
// files in others.
func (s *store) outdated() (tables, others []string, err error) {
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
			tables = append(tables, name)
		case strings.HasSuffix(name, ".log"), strings.HasPrefix(name, "MANIFEST-"):
			others = append(others, name)
		}
	}
	return tables, others, nil
}

// left returns the files that still exist.
func (s *store) left(names []string) ([]string, error) {
	var failed error
	return slices.DeleteFunc(names, func(name string) bool {
		_, err := s.fs.Stat(s.fs.PathJoin(s.dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = err
		}
		return errors.Is(err, fs.ErrNotExist)
	}), failed
}

// await polls done until it returns true or an error, ctx is canceled, or purgeWait has passed.
func await(ctx context.Context, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, purgeWait)
	defer cancel()
	for {
		finished, err := done()
		if finished || err != nil {
			return err
		}
		if err := sleep.For(ctx, purgeCheck); err != nil {
			return err
		}
	}
}
