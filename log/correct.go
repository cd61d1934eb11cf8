package eventlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/bits"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A single flipped bit can be repaired without another copy of the segment, because the way in which a CRC fails
// identifies the bit. The repair has three steps:
//
//  1. suspects collects candidate bits from the regions that fail their CRCs.
//  2. search verifies the segment with each candidate. A trial flips the bit in what it reads, not in the file.
//  3. Correct writes the byte of the first candidate that passes.

// Correct restores a single flipped bit of a segment file in place, and reports whether it tried to. It writes only if
// the corrected segment passes all CRCs and digests and matches the hash in its footer. Without a footer, the first
// corrupt frame must pass. No payload of the file may be wiped concurrently.
func Correct(fs vfs.FS, path string) (corrected bool, err error) {
	fs = Unpacked(fs).Unwrap()
	info, err := fs.Stat(path)
	if err != nil {
		return false, err
	}
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	t := &trial{File: f, fs: fs, path: path, size: info.Size(), bit: noBit}
	if found, err := t.search(); !found {
		return false, err
	}
	var b [1]byte
	offset := t.bit / 8
	err = readFull(t, b[:], offset) // the trial returns the corrected byte
	if err == nil {
		_, err = f.WriteAt(b[:], offset)
	}
	return true, errors.Join(err, f.Sync())
}

// search sets t.bit to the bit that has flipped, and reports whether there is one. It returns an error if a read has failed
// for another reason than damage, because callers give up the events that it cannot correct.
func (t *trial) search() (found bool, err error) {
	suspects, intact := t.suspects()
	for _, t.bit = range suspects {
		found = t.bit != noBit && t.passes(intact)
		if found {
			break
		}
	}
	if failure := t.failure.Load(); failure != nil {
		found = false
		err = fmt.Errorf("search %s for a flipped bit: %w", t.path, *failure)
	}
	if !found {
		t.bit = noBit
	}
	return found, err
}

const noBit = -1

// trial reads the stored bytes of a segment as if one bit were flipped.
type trial struct {
	vfs.File
	fs   vfs.FS
	path string
	size int64
	bit  int64 // 8 times the file offset plus the bit's index, or noBit

	failure atomic.Pointer[error] // the first error that is no sign of damage; atomic because readers work ahead
}

// note returns err, and remembers it unless it is a sign of damage.
func (t *trial) note(err error) error {
	if err != nil && err != io.EOF && !Lost(err) {
		t.failure.CompareAndSwap(nil, new(err))
	}
	return err
}

func (t *trial) Stat() (vfs.FileInfo, error) {
	info, err := t.File.Stat()
	return info, t.note(err)
}

func (t *trial) ReadAt(p []byte, off int64) (int, error) {
	n, err := t.File.ReadAt(p, off)
	i := t.bit>>3 - off
	if i >= 0 && i < int64(n) {
		p[i] ^= 1 << (t.bit % 8)
	}
	return n, t.note(err)
}

// Close does nothing, because the next trial needs the file.
func (t *trial) Close() error { return nil }

// open returns the uncompressed view of the segment. If only reading the header fails, it returns both a file and an error.
func (t *trial) open() (*file, error) {
	torn, err := tornPayloadsNextTo(t.fs, t.path)
	if err != nil {
		return nil, t.note(err)
	}
	unpacked, err := unpack(t)
	if err != nil {
		return nil, err
	}
	base, _ := parseSegmentName(t.fs.PathBase(t.path))
	f := &file{File: unpacked, path: t.path, erased: torn}
	return f, f.readHeader(base)
}

// passes verifies the frame after intact, if that is not nil, and then the whole segment if it is sealed.
func (t *trial) passes(intact *checkedPart) bool {
	f, err := t.open()
	if err != nil {
		return false
	}
	defer f.Close()
	end, err := f.trailer()
	sealed := err == nil
	if intact != nil && (!sealed || intact.end != end.footer) {
		reader := f.frames(f.size)
		defer reader.release()
		reader.seek(intact.end)
		_, err = reader.readFrame(intact.last+1, intact.lastTime, nil, new(decoder))
	}
	if err == nil && sealed {
		_, err = f.verify()
	}
	return err == nil
}

// suspects returns the bits that may have flipped and, unless the file is known to be packed, its intact frames.
func (t *trial) suspects() (suspects []int64, intact *checkedPart) {
	f, err := t.open()
	if err != nil {
		base, _ := parseSegmentName(t.fs.PathBase(t.path))
		inHeader := t.locate(0, 0, segmentCRCAt, segmentCRCAt)
		return []int64{inHeader}, newCheckedPart(&file{header: segmentHeader{base: base}})
	}
	defer f.Close()

	trailerStart := t.size - trailerSize
	end, err := f.trailer()
	if err != nil {
		crcAt := trailerStart + trailerCRCAt
		suspects = []int64{t.locate(0, trailerStart, crcAt, crcAt)}
		suspects = appendBits(suspects, trailerStart+trailerMagicAt, len(trailerMagic)) // no CRC covers the magic
	} else {
		footerSize := f.size - end.footer
		suspects = []int64{t.locate(0, t.size-footerSize, trailerStart, trailerStart+trailerTableCRCAt)} // the record offsets
	}
	if packed, ok := f.File.(*packedFile); ok {
		return t.appendPackedSuspects(suspects, packed), nil
	}

	intact = newCheckedPart(f)
	damage, found := errors.AsType[*CorruptError](intact.extend(f, f.size, math.MaxUint64, nil))
	if !found {
		return suspects, intact
	}
	var lead [leadSize]byte
	if readFull(t, lead[:], damage.Offset) != nil { // the last frame's header may claim more records than the file has
		return appendBits(suspects, intact.end, frameHeaderSize), intact
	}

	recordStart := damage.Offset
	if head, size, err := recordSizes(lead[:]); err == nil {
		headEnd := recordStart + int64(head)
		lengthsCRC := crc(0, lead[:leadCRCAt])
		inHeader := t.locate(lengthsCRC, recordStart+leadSize, headEnd, recordStart+leadCRCAt)
		inPayload := t.locate(0, headEnd+checksumSize, recordStart+int64(size), headEnd)
		suspects = append(suspects, inHeader, inPayload)
	}
	if intact.end == end.footer {
		return suspects, intact
	}
	// Record lengths and frame headers determine which bytes their CRCs cover, so each of their bits must be tried.
	suspects = appendBits(suspects, recordStart, leadCRCAt)
	return appendBits(suspects, intact.end, frameHeaderSize), intact
}

// appendPackedSuspects appends a candidate for the dictionary, for each block, and for the block table of a packed file.
func (t *trial) appendPackedSuspects(suspects []int64, p *packedFile) []int64 {
	var r run
	for entry := range p.entry(p.blocks()) {
		if p.readEntries(&r, entry, entry+1) != nil {
			break
		}
		crcAt := p.table + entry*blockEntry + blockEntryCRCAt
		suspects = append(suspects, t.locate(0, r.begin, r.end(entry), crcAt))
	}

	tableEnd := p.footer() - checksumSize
	return append(suspects, t.locate(0, p.table, tableEnd, tableEnd))
}

// appendBits appends all bits of the n bytes at off.
func appendBits(all []int64, off int64, n int) []int64 {
	for bit := range int64(8 * n) {
		all = append(all, 8*off+bit)
	}
	return all
}

// locate returns the one bit that explains why the bytes [from, to) do not match the CRC stored at offset sum, or noBit.
// seed is the CRC of any preceding bytes that the sum covers.
//
// A CRC is linear, so the difference of the two sums depends only on the bit's distance from the end. CRC-32C has a
// Hamming distance of at least 4 up to 256 MiB, which exceeds every region of a segment. The bit is therefore unique,
// and two flipped bits never look like one. Three can, so the caller must verify the result.
func (t *trial) locate(seed uint32, from, to, sum int64) int64 {
	var stored [checksumSize]byte
	if from < 0 || readFull(t, stored[:], sum) != nil {
		return noBit
	}
	b, err := io.ReadAll(io.NewSectionReader(t, from, to-from))
	syndrome := crc(seed, b) ^ binary.LittleEndian.Uint32(stored[:])
	if err != nil || syndrome == 0 {
		return noBit
	}
	if bits.OnesCount32(syndrome) == 1 { // the bit is in the stored CRC itself
		return 8*sum + int64(bits.TrailingZeros32(syndrome))
	}

	// Each step of the CRC's shift register yields the syndrome of a flip that is one bit further from the end.
	register := uint32(1)
	for bit := 8*to - 1; bit >= 8*from; bit-- {
		register = register>>1 ^ crc32.Castagnoli*(register&1)
		if register == syndrome {
			return bit
		}
	}
	return noBit
}
