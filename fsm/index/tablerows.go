package index

import (
	"context"
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// IsTable reports whether name is an sstable, and therefore immutable.
func IsTable(name string) bool { return strings.HasSuffix(name, ".sst") }

// MayHaveRows reports whether a checkpoint file may contain projection rows or their keys, including deleted ones. This
// matters for erasure, because rows are the only index data derived from payloads (see Purge). It closes f.
func MayHaveRows(name string, f vfs.File) (bool, error) {
	if !IsTable(name) {
		return true, f.Close()
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return false, errors.Join(err, f.Close())
	}
	o := &pebble.Options{FormatMajorVersion: formatMajorVersion, Merger: headMerger}
	o.EnsureDefaults()
	r, err := sstable.NewReader(context.Background(), readable, o.MakeReaderOptions())
	if err != nil {
		return false, errors.Join(err, readable.Close())
	}
	properties, err := r.ReadPropertiesBlock(context.Background(), nil)
	if err != nil || properties.NumRangeDeletions > 0 {
		return true, errors.Join(err, r.Close())
	}
	records, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return false, errors.Join(err, r.Close())
	}
	first := records.SeekGE([]byte{prefixRow}, 0)
	rows := first != nil && first.K.UserKey[0] == prefixRow
	return rows, errors.Join(records.Error(), records.Close(), r.Close())
}
