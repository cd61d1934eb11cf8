package eventlog

import (
	"bytes"
	"io"
	"math"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// mergeBytes merges copies, and checks that no other file remains.
func mergeBytes(t *testing.T, name string, through uint64, contents ...[]byte) ([]byte, error) {
	t.Helper()
	fs := placeFiles(t, nil)
	var copies []Copy
	for _, b := range contents {
		copies = append(copies, func(w io.Writer) error {
			_, err := w.Write(b)
			return err
		})
	}
	err := Merge(fs, "log/"+name, through, copies)
	left, _ := fs.List("log")
	if err != nil && len(left) == 0 {
		return nil, err
	}
	if err != nil || len(left) != 1 {
		t.Fatalf("Merge returned %v and left %v, want only a successful result", err, left)
	}
	return readFile(t, fs, "log/"+name), nil
}

// inverted returns a copy of b with the bytes [from, to) inverted.
func inverted(b []byte, from, to int) []byte {
	b = bytes.Clone(b)
	for i := from; i < min(to, len(b)); i++ {
		b[i] ^= 0xff
	}
	return b
}

// Every block is destroyed in one of three copies, including headers, dictionaries and footers.
func TestMerge_DifferentBlocks(t *testing.T) {
	const block = 64
	rng := rand.New(rand.NewPCG(*seed, 0))
	for _, c := range []codec{codecLarge, codecSmall, codecLZ4} {
		name, packed, want := packedSegment(t, c)
		for _, file := range [][]byte{packed, want} {
			copies := [][]byte{file, file, file}
			for at := 0; at < len(file); at += block {
				i := rng.IntN(len(copies))
				copies[i] = inverted(copies[i], at, at+block)
			}
			if got, err := mergeBytes(t, name, math.MaxUint64, copies...); !bytes.Equal(got, want) {
				t.Errorf("codec %d, %d bytes: got %d bytes and %v, want the original segment", c, len(file), len(got), err)
			}
		}
		// The node has lost its file, one peer its footer, and the other the first frame of an uncompressed copy.
		got, err := mergeBytes(t, name, math.MaxUint64, nil, packed[:len(packed)-50], inverted(want, 0, 200))
		if !bytes.Equal(got, want) {
			t.Errorf("codec %d, different layouts: got %d bytes and %v, want the original segment", c, len(got), err)
		}
	}
}

func TestMerge_SameByteEverywhere(t *testing.T) {
	name, _, want := packedSegment(t, codecLarge)
	for at := 0; at < len(want); at += 7 {
		b := inverted(want, at, at+1)
		got, err := mergeBytes(t, name, math.MaxUint64, b, b)
		if !isCorrupt(err) && !bytes.Equal(got, want) { // the record offsets are derived
			t.Fatalf("byte %d: got %d bytes and %v, want corruption or the original segment", at, len(got), err)
		}
	}
}

// A lagging peer still has payloads that the others have wiped.
func TestMerge_KeepsPayloadsWiped(t *testing.T) {
	name, _, lagging := packedSegment(t, codecLarge)
	wiped := bytes.Clone(lagging)
	if _, err := WipeCopy(name, wiped, true, func(uint64, []byte) bool { return true }); err != nil {
		t.Fatal(err)
	}
	for about, copies := range map[string][][]byte{
		"in the node's own copy": {inverted(wiped, 0, 100), lagging, lagging},
		"in one peer's copy":     {nil, lagging, inverted(wiped, 0, 100), lagging},
	} {
		if got, err := mergeBytes(t, name, math.MaxUint64, copies...); !bytes.Equal(got, wiped) {
			t.Errorf("wiped %s: got %d bytes and %v, want the wiped segment", about, len(got), err)
		}
	}
}

// After the savepoint, a node keeps its own frames, and gets none that its Raft log may lack.
func TestMerge_ActiveSegment(t *testing.T) {
	name, frames := SegmentName(1), testScript(4, 6, 2)
	want, longer := testFiles(t, 1<<20, frames[:4])[name], testFiles(t, 1<<20, frames)[name]
	got, err := mergeBytes(t, name, frames[2].last(), inverted(want, 70, 130), inverted(longer, 0, 60))
	if !bytes.Equal(got, want) {
		t.Errorf("got %d bytes and %v, want the node's %d bytes", len(got), err, len(want))
	}
}

// firstSectorLost fails all reads of each file's first sector.
type firstSectorLost struct{ vfs.FS }

type withoutFirstSector struct{ vfs.File }

func (fs firstSectorLost) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, o...)
	return withoutFirstSector{f}, err
}

func (f withoutFirstSector) ReadAt(p []byte, off int64) (int, error) {
	if off < 4096 {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

func TestMerge_UnreadableSector(t *testing.T) {
	name, want := SegmentName(1), bytes.Repeat([]byte("x"), 5000)
	fs := firstSectorLost{placeFiles(t, map[string][]byte{name: bytes.Clone(want)})}
	clear(want[:4096])
	var got bytes.Buffer
	if err := CopyOf(fs, "log/"+name)(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("got %d bytes and %v, want zeros followed by the second sector", got.Len(), err)
	}
}

// Another history has deleted events that this one still has.
func TestMerge_IgnoresForeignWipes(t *testing.T) {
	name, _, want := packedSegment(t, codecLarge)
	wiped := bytes.Clone(want)
	if _, err := WipeCopy(name, wiped, true, func(uint64, []byte) bool { return true }); err != nil {
		t.Fatal(err)
	}
	fs := placeFiles(t, map[string][]byte{"own": nil, "peer": inverted(want, 0, 20), "foreign": wiped})
	own, peer, foreign := CopyOf(fs, "log/own"), CopyOf(fs, "log/peer"), CopyOf(fs, "log/foreign")
	if err := Merge(fs, "log/"+name, math.MaxUint64, []Copy{own}, foreign, foreign); !isCorrupt(err) {
		t.Errorf("Merge without the payloads = %v, want corruption", err)
	}
	if err := Merge(fs, "log/"+name, math.MaxUint64, []Copy{own, peer}, foreign, foreign); err != nil {
		t.Fatal(err)
	}
	if got := readFile(t, fs, "log/"+name); !bytes.Equal(got, want) {
		t.Errorf("got %d other bytes, want the segment with its payloads", len(got))
	}
}

// Only the frame's checksum reveals damage to its Raft index or term.
func TestMerge_DamagedFrameHeader(t *testing.T) {
	name, frames := SegmentName(1), testScript(4, 3, 2)
	want := testFiles(t, 1<<20, frames)[name]
	for at := segmentHeaderSize; at < segmentHeaderSize+frameHeaderSize; at++ {
		got, err := mergeBytes(t, name, frames[2].last(), inverted(want, at, at+1), want)
		if !bytes.Equal(got, want) {
			t.Errorf("byte %d: got %d other bytes and %v, want the peer's copy", at, len(got), err)
		}
	}
}
