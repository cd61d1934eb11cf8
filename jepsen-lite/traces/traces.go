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
	"github.com/pierrec/lz4/v4"
)

// The layout of a packed segment, which log/packed.go describes.
const (
	headerSize = 64
	entrySize  = 8 // an entry of the block table: an end offset and a CRC

	// Offsets within the header.
	codecAt     = 12
	blockSizeAt = 48
	framesEndAt = 52
	tableAt     = 56

	// Codecs.
	uncompressed      = 0
	withoutDictionary = 1
	withLZ4           = 3
)

// Files calls look with the content of each file, and again with the records of each table.
func Files(dir string, look func(path string, b []byte)) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			err = scanFile(path, look)
		}
		if err != nil {
			return fmt.Errorf("look through %s: %w", path, err)
		}
		return nil
	})
}

// scanFile calls look with the content of a file, and again with its decompressed content if it has any.
func scanFile(path string, look func(path string, b []byte)) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	look(path, b)

	switch {
	case strings.HasSuffix(path, ".sst"):
		b, err = records(b)
		look(path, b)
	case strings.Contains(path, ".seg") && len(b) > headerSize && b[codecAt] != uncompressed:
		b, err = frames(b)
		look(path, b)
	}
	return err
}

// frames returns the decompressed blocks of a packed segment. log/packed.go describes the format.
func frames(packed []byte) (all []byte, err error) {
	uint32At := func(at int) int { return int(binary.LittleEndian.Uint32(packed[at:])) }
	codec := packed[codecAt]
	blockSize := uint32At(blockSizeAt)
	size := uint32At(framesEndAt) - headerSize
	table := uint32At(tableAt)
	if codec > withLZ4 {
		return nil, fmt.Errorf("unknown codec %d", codec)
	}

	var parts [][]byte
	from := headerSize
	for entry := table; from < table; entry += entrySize {
		if entry+4 > len(packed) || uint32At(entry) < from || uint32At(entry) > table {
			return nil, errors.New("the block table is invalid")
		}
		parts = append(parts, packed[from:uint32At(entry)])
		from = uint32At(entry)
	}

	options := []zstd.DOption{zstd.WithDecoderConcurrency(1)}
	var dictionary []byte
	if codec != withoutDictionary && len(parts) > 0 {
		dictionary, parts = parts[0], parts[1:]
		options = append(options, zstd.WithDecoderDictRaw(0, dictionary))
	}
	decoder, err := zstd.NewReader(nil, options...)
	if err != nil {
		return nil, err
	}
	defer decoder.Close()

	for _, part := range parts {
		block := make([]byte, blockSize)
		if codec == withLZ4 {
			var n int
			n, err = lz4.UncompressBlockWithDict(part, block, dictionary)
			block = block[:max(n, 0)]
		} else {
			block, err = decoder.DecodeAll(part, block[:0])
		}
		if err != nil {
			return nil, err
		}
		all = append(all, block...)
	}

	if len(all) != size {
		return nil, fmt.Errorf("the blocks have %d bytes instead of %d", len(all), size)
	}
	return all, nil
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
