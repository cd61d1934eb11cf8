package index

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Stream versions are preloaded directly from the sstables. Every record for a stream's head holds the stream's version
// at the time of writing, so the maximum is the current version, in whatever order the records are read. This avoids
// the sorting and merging that a Pebble iterator would do.

// openTable opens an sstable directly. Corruption found this way bypasses Pebble's corruption handler.
func openTable(s *store, fs vfs.FS, info *pebble.SSTableInfo) (*sstable.Reader, error) {
	f, err := fs.Open(s.fs.PathJoin(s.dir, info.BackingSSTNum.String()+".sst"))
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r, err := sstable.NewReader(context.Background(), readable, optionsOf(s).MakeReaderOptions())
	if err != nil {
		return nil, errors.Join(err, readable.Close())
	}
	return r, nil
}

// VerifyTables verifies the checksums of all sstables and returns the first error. Normal lookups detect corruption
// only in the blocks they read. Ingested sstables that are still queued behind a memtable flush are not checked.
func (x *Index) VerifyTables(ctx context.Context) error { return x.TableVerifier()(ctx, x.store.fs) }

// TableVerifier returns a function that verifies the current sstables through fs, even after Close. It skips tables that
// were deleted meanwhile, because pinning them would delay erasures. Open detects missing tables.
func (x *Index) TableVerifier() func(ctx context.Context, fs vfs.FS) error {
	levels, listErr := dbOf(&x.store).SSTables()
	return func(ctx context.Context, fs vfs.FS) error {
		for _, info := range slices.Concat(levels...) {
			r, err := openTable(&x.store, fs, &info)
			if err == nil {
				err = errors.Join(r.ValidateBlockChecksums(), r.Close())
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("table %s: %w", info.BackingSSTNum, err)
			}
		}
		return listErr
	}
}

// tables is the set of sstables that contain stream head records. No compaction may run while they are read.
type tables struct {
	store *store
	infos []pebble.SSTableInfo
	// cuts are ascending keys that split the streams into ranges of about one last-level sstable each.
	cuts [][]byte
}

func (s *store) streamTables() (*tables, error) {
	levels, err := dbOf(s).SSTables()
	if err != nil {
		return nil, err
	}
	first := headKey(nil, []byte{byte(kindStream)})
	end := headKey(nil, []byte{byte(kindStream) + 1})
	t := &tables{store: s, cuts: [][]byte{first}}
	for i, level := range levels {
		for _, info := range level {
			switch {
			case !overlaps(&info, first, end):
				continue
			case info.Virtual:
				return nil, fmt.Errorf("table %s is a virtual sstable", info.FileNum)
			case i == len(levels)-1 && bytes.Compare(info.Smallest.UserKey, first) > 0:
				t.cuts = append(t.cuts, info.Smallest.UserKey)
			}
			t.infos = append(t.infos, info)
		}
	}
	t.cuts = append(t.cuts, end)
	return t, nil
}

// overlaps reports whether an sstable may contain keys in [first, end).
func overlaps(t *pebble.SSTableInfo, first, end []byte) bool {
	return bytes.Compare(t.Largest.UserKey, first) >= 0 && bytes.Compare(t.Smallest.UserKey, end) < 0
}

// between calls visit for each head record or MERGE operand with a key in [first, end).
func (t *tables) between(first, end []byte, visit func(key, value []byte) error) error {
	for i := range t.infos {
		info := &t.infos[i]
		if !overlaps(info, first, end) {
			continue
		}
		if err := t.read(info, first, end, visit); err != nil {
			return fmt.Errorf("table %s: %w", info.BackingSSTNum, err)
		}
	}
	return nil
}

func (t *tables) read(info *pebble.SSTableInfo, first, end []byte, visit func(key, value []byte) error) (err error) {
	r, err := openTable(t.store, t.store.fs, info)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	it, err := r.NewPointIter(context.Background(), sstable.IterOptions{
		Lower: first, Upper: end, FilterBlockSizeLimit: sstable.NeverUseFilterBlock,
		ReaderProvider: sstable.MakeTrivialReaderProvider(r), BlobContext: sstable.AssertNoBlobHandles,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for kv := it.SeekGE(first, 0); kv != nil; kv = it.Next() {
		if k := kv.Kind(); k != pebble.InternalKeyKindSet && k != pebble.InternalKeyKindMerge {
			return &CorruptError{Key: bytes.Clone(kv.K.UserKey), Reason: fmt.Sprintf("head record has unexpected kind %s", k)}
		}
		value, _, err := kv.Value(nil)
		if err != nil {
			return err
		}
		if err := visit(kv.K.UserKey, value); err != nil {
			return err
		}
	}
	return it.Error()
}
