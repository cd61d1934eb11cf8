package eventlog

import (
	"bytes"
	"hash/crc32"
	"io"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/testutil/sample"
)

// Any one flipped bit is restored. With a second one in the same byte, the file is left as it is.
func TestCorrect_EveryBit(t *testing.T) {
	sample.Long(t)
	large, largeFile, plain := packedSegment(t, codecLarge)
	small, smallFile, _ := packedSegment(t, codecSmall)
	for kind, tt := range map[string]struct {
		name string
		file []byte
	}{
		"sealed": {large, plain}, "large blocks": {large, largeFile}, "dictionary": {small, smallFile},
		"active": {SegmentName(1), testFiles(t, 1<<20, testScript(4, 3, 2))[SegmentName(1)]},
	} {
		sampled, rng := sample.OneIn(t, 24), rand.New(rand.NewPCG(sample.Seed(t), 0))
		correct := func(b []byte) (bool, []byte) {
			fs := placeFiles(t, map[string][]byte{tt.name: b})
			done, err := Correct(fs, "log/"+tt.name)
			if err != nil {
				t.Fatal(err)
			}
			return done, readFile(t, fs, "log/"+tt.name)
		}
		if done, _ := correct(tt.file); done {
			t.Errorf("%s: an intact file was changed", kind)
		}
		for bit := range 8 * len(tt.file) {
			if !sampled() {
				continue
			}
			b := bytes.Clone(tt.file)
			b[bit/8] ^= 1 << (bit % 8)
			if done, got := correct(b); !done || !bytes.Equal(got, tt.file) {
				t.Fatalf("%s: bit %d of byte %d of %d was not restored", kind, bit%8, bit/8, len(b))
			}
			if rng.IntN(8) > 0 {
				continue
			}
			b[bit/8] ^= 1 << ((bit + 1 + rng.IntN(7)) % 8)
			if done, got := correct(b); done || !bytes.Equal(got, b) {
				t.Fatalf("%s: two bits in byte %d changed the file", kind, bit/8)
			}
		}
	}
}

// If the CRC suggests correcting the wrong bit, the payload's SHA-256 digest rejects the correction.
func TestCorrect_MisleadingCRC(t *testing.T) {
	name, _, b := packedSegment(t, codecLarge)
	record := b[segmentHeaderSize+frameHeaderSize:]
	head, size, _ := recordSizes(record)
	record[head+4] ^= 0xff
	mendRecord(record[:size])
	record[head+5] ^= 1
	if done, err := Correct(placeFiles(t, map[string][]byte{name: b}), "log/"+name); done || err != nil {
		t.Errorf("got %t, %v", done, err)
	}
}

// The CRC's generator polynomial has an even number of terms, so every odd number of bit flips is detected. Two flips
// cancel only if their distance is a multiple of its period. Together that gives a Hamming distance of 4.
func TestCorrect_HammingDistance(t *testing.T) {
	if terms := bits.OnesCount32(crc32.Castagnoli) + 1; terms%2 != 0 {
		t.Errorf("the generator has %d terms", terms)
	}
	r := uint32(1)
	for distance := range sample.Size(8*4*maxBlock, 1<<31-2) {
		if r = r>>1 ^ crc32.Castagnoli*(r&1); r == 1 {
			t.Fatalf("the period is %d bits", distance+1)
		}
	}
}

func TestSuspects_EveryReader(t *testing.T) {
	name := SegmentName(1)
	scan := func(s *Scanner) error {
		defer s.Close()
		s.Next()
		return s.Err()
	}
	for reader, read := range map[string]func(*Log, SegmentInfo) error{
		"read":      func(l *Log, _ SegmentInfo) error { _, err := l.Read(1); return err },
		"leaf":      func(l *Log, _ SegmentInfo) error { _, err := l.Leaf(1); return err },
		"scan":      func(l *Log, _ SegmentInfo) error { return scan(l.Scan(1)) },
		"scan back": func(l *Log, _ SegmentInfo) error { return scan(l.ScanBack(1)) },
		"wipe":      func(l *Log, _ SegmentInfo) error { return l.Wipe([]uint64{1}) },
		"pack":      func(l *Log, _ SegmentInfo) error { _, err := l.Pack(t.Context(), name, nil); return err },
		"hash":      func(l *Log, s SegmentInfo) error { _, err := l.HashTo(s.Last); return err },
		"snapshot":  func(l *Log, _ SegmentInfo) error { return l.VerifyPrefix(name, l.segments[0].end) },
		"archive": func(l *Log, s SegmentInfo) error {
			e, err := l.Excerpt(1, s.Last, true)
			if err == nil {
				_, err = e.WriteTo(io.Discard)
			}
			return err
		},
	} {
		fs := vfs.NewMem()
		l := writtenLog(t, fs, func() string { return string(bytes.Repeat([]byte("1"), 300)) }, 16<<10, 2)
		b := readFile(t, fs, "log/"+name)
		b[segmentHeaderSize+frameHeaderSize+leadSize+2] ^= 4
		writeFile(t, fs, "log/"+name, b)
		l.handles.drop(1)
		first := l.Sealed(l.Last())[0]
		if err := read(l, first); !isCorrupt(err) || !slices.Equal(l.Suspects(), []string{name}) {
			t.Errorf("%s: got %v, suspects %v", reader, err, l.Suspects())
		}
		if err := l.Correct(fs, name); err != nil || read(l, first) != nil || len(l.Suspects()) > 0 {
			t.Errorf("%s: after the correction: %v, suspects %v", reader, err, l.Suspects())
		}
		closeTest(t, l)
	}
}
