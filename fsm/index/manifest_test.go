package index

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// flushedManifest creates a database in /x that has flushed each of its keys. It returns the MANIFEST and a function that
// replaces it.
func flushedManifest(t *testing.T, fs vfs.FS, keys, keyBytes int) ([]byte, func([]byte)) {
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	db, err := pebble.Open("/x", &pebble.Options{FS: fs, Merger: headMerger, FormatMajorVersion: formatMajorVersion, DisableAutomaticCompactions: true})
	check(err)
	for i := range keys {
		check(db.Set(fmt.Append(nil, strings.Repeat("k", keyBytes), i), nil, nil), db.Flush())
	}
	check(db.Close())
	found, err := pebble.Peek("/x", fs)
	check(err)
	f, err := fs.Open(found.ManifestFilename)
	check(err)
	b, err := io.ReadAll(f)
	check(err, f.Close())
	return b, func(b []byte) {
		f, err := fs.Create(found.ManifestFilename, vfs.WriteCategoryUnspecified)
		check(err)
		_, err = f.Write(bytes.Clone(b))
		check(err, f.Close())
	}
}

func TestManifest_FlippedBit(t *testing.T) {
	fs := vfs.NewMem()
	intact, replace := flushedManifest(t, fs, 3, 100)
	for bit := 8*len(intact) - 1; bit >= 0; bit-- {
		b := bytes.Clone(intact)
		b[bit/8] ^= 1 << (bit % 8)
		replace(b)
		if _, _, err := Open(Options{FS: fs, Dir: "/x"}); !pebble.IsCorruptionError(err) {
			t.Fatalf("bit %d of byte %d: got %v, want corruption", bit%8, bit/8, err)
		}
	}
}

// A crash can cut the last record anywhere, or leave the rest of any of its sectors unwritten. The same hole in an earlier
// record is corruption. The file has several blocks.
func TestManifest_TornWrite(t *testing.T) {
	intact, _ := flushedManifest(t, vfs.NewMem(), 40, 1000)
	r := record.NewReader(bytes.NewReader(intact), 0)
	for begin, end := 0, 0; end < len(intact); begin = end {
		next, err := r.Next()
		if err == nil {
			_, err = io.ReadAll(next)
		}
		if err != nil {
			t.Fatal(err)
		}
		end = int(r.Offset())
		for at := begin; at < end; at += sectorBytes - at%sectorBytes {
			hole := bytes.Clone(intact)
			clear(hole[at:min(at+sectorBytes-at%sectorBytes, end)])
			for _, b := range [][]byte{intact[:end], hole[:end], intact[:at], intact[:end-(at-begin)]} {
				if found := corruptChunk(b); found >= 0 {
					t.Fatalf("a torn write at offset %d was reported as corruption at %d", at, found)
				}
			}
			if end < len(intact) && !bytes.Equal(hole, intact) && corruptChunk(hole) < 0 {
				t.Fatalf("a hole at offset %d was not found", at)
			}
		}
	}
	if intact[len(intact)-100] ^= 0xff; corruptChunk(intact) < 0 {
		t.Error("damage in the last block was not found")
	}
}

// Any input is safe to parse. In a file that Pebble wrote, any change before the last record is found.
func FuzzManifest(f *testing.F) {
	f.Add([]byte("edit"), uint16(0), uint16(5), byte(0xff))
	f.Add([]byte{}, uint16(manifestBlock), uint16(600), byte(1))
	f.Fuzz(func(t *testing.T, payload []byte, zeros, offset uint16, mask byte) {
		corruptChunk(payload)
		var file bytes.Buffer
		w := record.NewWriter(&file)
		end, first := w.WriteRecord(append(make([]byte, zeros), payload...))
		_, second := w.WriteRecord([]byte("last"))
		if err := errors.Join(first, second, w.Close()); err != nil {
			t.Fatal(err)
		}
		file.Bytes()[int64(offset)%end] ^= mask
		if at := corruptChunk(file.Bytes()); (at >= 0) != (mask != 0) {
			t.Errorf("mask %#x at offset %d: got %d", mask, int64(offset)%end, at)
		}
	})
}
