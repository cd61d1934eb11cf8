// Package traces scans the files under a directory so that callers can search for data that should have been removed.
// It reads the raw bytes of every file. It also decompresses all records in Pebble tables, including obsolete ones that
// no read returns, and all events in compressed segments.
//
// It shares no code with the nodes. The nodes must be stopped during the scan.
package traces

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/klauspost/compress/zstd"
)

// Files calls look with the content of each file, and again with the records of each table.
func Files(dir string, look func(path string, b []byte)) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.Type().IsRegular() {
			return nil
		}
		var b []byte
		if err == nil {
			b, err = os.ReadFile(path)
		}
		if err == nil {
			look(path, b)
			switch {
			case strings.HasSuffix(path, ".sst"):
				b, err = records(b)
				look(path, b)
			case strings.Contains(path, ".seg") && len(b) > 64 && b[12] == 1:
				b, err = frames(b)
				look(path, b)
			}
		}
		if err != nil {
			return fmt.Errorf("look through %s: %w", path, err)
		}
		return nil
	})
}

// frames returns the events of a packed segment: Zstandard frames between its header and its table, whose
// offset the header has.
func frames(packed []byte) ([]byte, error) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.DecodeAll(packed[64:min(len(packed), int(binary.LittleEndian.Uint32(packed[56:])))], nil)
}

// records returns all keys and values of a table.
func records(table []byte) (all []byte, err error) {
	o := &pebble.Options{}
	o.EnsureDefaults()
	r, err := sstable.NewMemReader(table, o.MakeReaderOptions())
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	it, err := r.NewPointIter(context.Background(), sstable.IterOptions{
		FilterBlockSizeLimit: sstable.NeverUseFilterBlock,
		ReaderProvider:       sstable.MakeTrivialReaderProvider(r), BlobContext: sstable.AssertNoBlobHandles,
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	var b bytes.Buffer
	for kv := it.First(); kv != nil; kv = it.Next() {
		value, _, err := kv.Value(nil)
		if err != nil {
			return nil, err
		}
		b.Write(kv.K.UserKey)
		b.WriteByte('\n')
		b.Write(value)
		b.WriteByte('\n')
	}
	return b.Bytes(), it.Error()
}
