package eventlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Most tests of damage flip bits, which a checksum detects first. These reach the checks behind the checksums, which
// detect the output of a faulty writer, and damage that happens to have a matching checksum.

// withCRC returns a copy of b that edit has changed, with a matching CRC of the bytes before crcAt.
func withCRC(b []byte, crcAt int, edit func(b []byte)) []byte {
	b = slices.Clone(b)
	edit(b)
	binary.LittleEndian.PutUint32(b[crcAt:], crc(0, b[:crcAt]))
	return b
}

func put32(at int, v uint32) func([]byte) {
	return func(b []byte) { binary.LittleEndian.PutUint32(b[at:], v) }
}

func put64(at int, v uint64) func([]byte) {
	return func(b []byte) { binary.LittleEndian.PutUint64(b[at:], v) }
}

func wantInvalid(t *testing.T, what string, err error) {
	t.Helper()
	if !isCorrupt(corrupt("file", 0, err)) {
		t.Errorf("%s: got error %v, want it reported as damage", what, err)
	}
}

func TestDecodeSegmentHeader_InvalidFields(t *testing.T) {
	valid := (&segmentHeader{logID: testID, segmentSize: 1500, base: 1}).encode()
	for name, edit := range map[string]func([]byte){
		"too small a segment size": put64(segmentSizeAt, MinSegmentSize-1),
		"too large a segment size": put64(segmentSizeAt, MaxSegmentSize+1),
		"base position 0":          put64(segmentBaseAt, 0),
		"reserved bytes in use":    put32(segmentReservedAt, 1),
	} {
		_, err := decodeSegmentHeader(withCRC(valid[:], segmentCRCAt, edit))
		wantInvalid(t, name, err)
	}
}

func TestDecodeTrailer_InvalidFields(t *testing.T) {
	const framesEnd = 1000
	footer := appendFooter(nil, &trailer{first: 5, last: 6, firstTime: 10, lastTime: 20, footer: framesEnd}, []uint32{112, 500})
	valid, size := footer[2*tableEntry:], framesEnd+int64(len(footer))
	if _, err := decodeTrailer(valid, size); err != nil {
		t.Fatal(err)
	}
	for name, edit := range map[string]func([]byte){
		"more events than offsets": put64(trailerLastAt, 7),
		"times that descend":       put64(trailerFirstTimeAt, 21),
		"a part of an offset":      put64(trailerFooterAt, framesEnd-1),
		"reserved bytes in use":    put32(trailerReservedAt, 1),
	} {
		_, err := decodeTrailer(withCRC(valid, trailerCRCAt, edit), size)
		wantInvalid(t, name, err)
	}
}

// The frame's CRC is known only after its last record, so readers rely on these fields before it is checked.
func TestDecodeFrameHeader_InvalidFields(t *testing.T) {
	decode := func(edit func(*frameHeader)) error {
		h := frameHeader{length: frameHeaderSize + 2*recordOverhead, first: 1, count: 2}
		edit(&h)
		var b [frameHeaderSize]byte
		putFrameHeader(b[:], &h, 1 /* records */)
		_, err := decodeFrameHeader(b[:])
		return err
	}
	if err := decode(func(*frameHeader) {}); err != nil {
		t.Fatal(err)
	}
	for name, edit := range map[string]func(*frameHeader){
		"too long":                     func(h *frameHeader) { h.length = maxFrame + 1 },
		"no records":                   func(h *frameHeader) { h.count = 0 },
		"more records than fit":        func(h *frameHeader) { h.count = 3 },
		"position 0":                   func(h *frameHeader) { h.first = 0 },
		"positions that overflow":      func(h *frameHeader) { h.first = math.MaxUint64 },
		"a version with a foreign CRC": func(h *frameHeader) { h.version = 1 },
	} {
		wantInvalid(t, name, decode(edit))
	}
}

// A wrong list of torn payloads would hide intact events, and a wrong position would leave erased payloads on the disk.
func TestDecodeWipeProgress_Damage(t *testing.T) {
	valid := (&wipeProgress{wipedPosition: 9, inProgress: []uint64{3, 4}}).encode()
	crcAt := len(valid) - checksumSize
	for i := range valid {
		_, err := decodeWipeProgress(inverted(valid, i, i+1))
		wantInvalid(t, "an inverted byte", err)
		_, err = decodeWipeProgress(valid[:i:i])
		wantInvalid(t, "a truncated file", err)
	}
	_, err := decodeWipeProgress(withCRC(valid, crcAt, put32(erasedCountOffset, 1)))
	wantInvalid(t, "a wrong count", err)
	if _, err := decodeWipeProgress(withCRC(valid, crcAt, put32(erasedVersionOffset, 2))); !errors.Is(err, ErrFormat) {
		t.Errorf("a later version: got error %v, want %v", err, ErrFormat)
	}
}

func TestRecord_TruncatedParts(t *testing.T) {
	e := goldenEvent()
	record, _, err := appendRecord(nil, &e, goldenSalt())
	if err != nil {
		t.Fatal(err)
	}
	head, _, err := checkHead(record)
	if err != nil {
		t.Fatal(err)
	}
	for n := range len(head) {
		_, _, err := checkHead(head[:n:n])
		wantInvalid(t, "a truncated head", err)
	}

	header := head[leadSize:]
	for n := range bytes.Index(header, []byte(e.Stream)) + len(e.Stream) {
		_, err := peekHeader(header[:n:n])
		wantInvalid(t, "a header that ends before the end of its stream", err)
	}

	payload := appendPayload(nil, []byte("data"), nil)
	for n := range len(payload) {
		_, _, err := splitPayload(payload[:n:n])
		wantInvalid(t, "a truncated payload", err)
	}
}

func TestPeekHeader_MissingFields(t *testing.T) {
	position := []byte{fieldPosition<<3 | wireVarint, 7}
	version := []byte{fieldVersion<<3 | wireVarint, 1}
	time := append([]byte{fieldTime<<3 | wireFixed64}, make([]byte, 8)...)
	stream := []byte{fieldStream<<3 | wireBytes, 1, 's'}
	if _, err := peekHeader(slices.Concat(position, version, time, stream)); err != nil {
		t.Fatal(err)
	}
	for name, header := range map[string][]byte{
		"no position": slices.Concat(version, time, stream),
		"position 0":  slices.Concat(position[:1], []byte{0}, version, time, stream),
		"no version":  slices.Concat(position, time, stream),
		"no stream":   slices.Concat(position, version, time, version),
	} {
		_, err := peekHeader(header)
		wantInvalid(t, name, err)
	}
}

// Each frame has matching CRCs, but contradicts its records or its predecessor.
func TestCheckExcerpt_InconsistentFrames(t *testing.T) {
	script := testScript(1, 2, 1)
	// frame encodes the only event of a frame of the script with a time, and lets edit change the frame.
	frame := func(i int, time int64, edit func(*FrameBuilder)) []byte {
		script[i].events[0].Time = time
		var b FrameBuilder
		script[i].build(&b)
		if edit != nil {
			edit(&b)
		}
		return b.seal()
	}
	check := func(frames []byte) error {
		header := (&segmentHeader{logID: testID, segmentSize: 1500, base: 1}).encode()
		b := slices.Concat(header[:], frames)
		_, err := CheckExcerpt("excerpt", bytes.NewReader(b), int64(len(b)), false /* sealed */)
		return err
	}
	if err := check(slices.Concat(frame(0, 10, nil), frame(1, 10, nil))); err != nil {
		t.Fatal(err)
	}
	for name, frames := range map[string][]byte{
		"a frame older than its predecessor":   slices.Concat(frame(0, 10, nil), frame(1, 9, nil)),
		"a record with another position":       frame(1, 10, func(b *FrameBuilder) { b.head.first = 1 }),
		"a record with another time":           frame(0, 10, func(b *FrameBuilder) { b.head.time = 11 }),
		"a frame that contains the next one":   frame(0, 10, func(b *FrameBuilder) { b.buf = append(b.buf, frame(1, 10, nil)...) }),
		"a truncated frame of a later version": laterFrame(1)[:frameHeaderSize+1],
	} {
		wantInvalid(t, name, check(frames))
	}
}

// A scan ends at the log's last event, so it never reaches the CRC of a frame that claims to have more.
func TestScanFrames_LastFrameClaimsMoreEvents(t *testing.T) {
	frames := testScript(1, 1, 1)
	frames[0].events[0].Data = bytes.Repeat([]byte("1"), 2*recordOverhead)
	fs := vfs.NewMem()
	l := createTest(t, fs, 1500, frames)
	defer closeTest(t, l)
	overwriteAt(t, fs, SegmentName(1), segmentHeaderSize+frameCountOffset, []byte{2})

	s := l.ScanFrames(1)
	defer s.Close()
	if s.Next() {
		t.Errorf("the scan returned the frame %+v, want none", s.Frame())
	}
	wantInvalid(t, "the scan", s.Err())
}

// overwriteAt changes a file of the test's log in place.
func overwriteAt(t *testing.T, fs vfs.FS, name string, offset int64, b []byte) {
	t.Helper()
	f, err := fs.OpenReadWrite(fs.PathJoin("log", name), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(b, offset)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// Reads do not check the CRC of the footer's offsets.
func TestScanBack_DescendingOffsets(t *testing.T) {
	frames := testScript(2, 40, 3)
	all := testFiles(t, 1500, frames)
	b := all[SegmentName(1)]
	end, err := decodeTrailer(b[len(b)-trailerSize:], int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	lastEntry := len(b) - trailerSize - tableEntry
	put32(lastEntry-tableEntry, binary.LittleEndian.Uint32(b[lastEntry:])+1)(b) // the previous record begins after its end
	l := openTest(t, placeFiles(t, all), frames[len(frames)-1].last())
	defer closeTest(t, l)

	s := l.ScanBack(end.last)
	defer s.Close()
	for s.Next() {
		if got := s.Event().Position; got != end.last {
			t.Errorf("the scan returned position %d, want only %d", got, end.last)
		}
	}
	wantInvalid(t, "the scan", s.Err())
}

// A segment with a later codec must not be decoded with a known one, or be repaired as if it were damaged.
func TestVerifySegment_LaterCodec(t *testing.T) {
	name, packed, _ := packedSegment(t, codecLZ4)
	later := withCRC(packed, packedCRCOffset, func(b []byte) { b[packedCodecOffset]++ })
	_, err := VerifySegment(placeFiles(t, map[string][]byte{name: later}), "log/"+name)
	if !errors.Is(err, ErrFormat) {
		t.Errorf("got error %v, want %v", err, ErrFormat)
	}
}

// The copy of a packed file checks the bytes that it sends, which it reads again after the verification.
func TestCopyFooter_DamagedOffset(t *testing.T) {
	name, packed, _ := packedSegment(t, codecLZ4)
	at := len(packed) - trailerSize - 1
	fs := placeFiles(t, map[string][]byte{name: inverted(packed, at, at+1)})
	f, err := Unpacked(fs).Open("log/" + name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	wantInvalid(t, "the copy", f.(*packedFile).copyFooter(io.Discard))
}

func TestJoinExcerpts_KeepsDamageVisible(t *testing.T) {
	part := testFiles(t, 1<<20, testScript(1, 3, 2))[SegmentName(1)]
	for name, damaged := range map[string][]byte{
		"a truncated header":     part[: segmentHeaderSize-1 : segmentHeaderSize-1],
		"a truncated frame":      part[: len(part)-1 : len(part)-1],
		"a damaged frame header": inverted(part, segmentHeaderSize, segmentHeaderSize+frameHeaderSize),
	} {
		if got := JoinExcerpts([][]byte{damaged, part}); !bytes.Equal(got, damaged) {
			t.Errorf("%s: the result has %d bytes, want the %d of the damaged part unchanged", name, len(got), len(damaged))
		}
	}
}
