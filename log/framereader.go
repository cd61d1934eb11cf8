package eventlog

import (
	"errors"
	"fmt"
	"hash"
	"io"
	"sync"
	"syscall"
)

// A scan can stop at any record, which wastes the data that was read and decompressed beyond it. Each read is therefore
// limited to 1/chunkShare of the bytes scanned so far, clamped to the range from firstChunk to chunkSize.
const (
	chunkSize  = 256 << 10
	firstChunk = 16 << 10
	chunkShare = 4
	// serialChunk is small enough that one goroutine decompresses it, even if it begins inside a block.
	serialChunk = runSize - quickBlock
)

var chunks = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// window is a sliding read buffer over a file.
type window struct {
	file     io.ReaderAt
	buf      []byte // file contents starting at off
	off      int64
	walked   int64 // bytes read since the last release
	pooled   *[chunkSize]byte
	ahead    readAhead
	isSerial bool // see Scanner.Serial
}

// at returns the n bytes at file offset off, which must not extend past limit. They are valid until the next call. It
// may read ahead as far as limit.
func (w *window) at(off int64, n int, limit int64) ([]byte, error) {
	if int64(n) > limit-off {
		return nil, formatError("unexpected end of data")
	}
	if off < w.off || off+int64(n) > w.off+int64(len(w.buf)) {
		if !w.takeAhead(off, n) {
			size := w.chunk(n)
			if err := w.fill(off, int(min(int64(size), limit-off)), off, n); err != nil {
				return nil, err
			}
		}
		if !w.isSerial {
			w.readAhead(limit)
		}
	}
	from := off - w.off
	return w.buf[from : from+int64(n) : from+int64(n)], nil
}

// before is like at for reverse scans: it buffers the preceding bytes, down to offset floor.
func (w *window) before(floor, off int64, n int) ([]byte, error) {
	if off < floor {
		return nil, formatError("offset is before the start of the data")
	}
	if off < w.off || off+int64(n) > w.off+int64(len(w.buf)) {
		end := off + int64(n)
		start := max(floor, end-int64(w.chunk(n)))
		if err := w.fill(start, int(end-start), off, n); err != nil {
			return nil, err
		}
	}
	from := off - w.off
	return w.buf[from : from+int64(n) : from+int64(n)], nil
}

// chunk returns the size of the next read, which is at least n.
func (w *window) chunk(n int) int {
	if w.walked < 2*chunkSize { // one step of a response ends before larger reads would pay off
		return max(n, firstChunk)
	}
	if w.isSerial {
		return max(n, serialChunk)
	}
	return max(n, firstChunk, int(min(w.walked/chunkShare, chunkSize)))
}

// fill buffers n bytes at off. On EIO or a corrupt compressed block, it retries with only the required range (need
// bytes at from), because the caller may never need the unreadable bytes.
func (w *window) fill(off int64, n int, from int64, need int) error {
	err := w.read(off, n)
	_, blockCorrupt := errors.AsType[*lostBlock](err)
	unreadable := blockCorrupt || errors.Is(err, syscall.EIO)
	if unreadable && need < n {
		return w.read(from, need)
	}
	return err
}

func (w *window) read(off int64, n int) error {
	if w.pooled == nil {
		w.pooled = chunks.Get().(*[chunkSize]byte)
	}
	buf := w.pooled[:]
	if n > len(buf) {
		buf = make([]byte, n)
	}
	kept := 0 // reuse buffered bytes: Excerpt.WriteTo requires that sequential reads do not overlap
	if from := off - w.off; from >= 0 && from < int64(len(w.buf)) {
		kept = copy(buf[:n], w.buf[from:])
	}
	w.buf = nil
	if err := readFull(w.file, buf[kept:n], off+int64(kept)); err != nil {
		return err
	}
	w.buf, w.off = buf[:n], off
	w.walked += int64(n - kept)
	return nil
}

// release returns the buffers to their pools. The window remains usable.
func (w *window) release() {
	w.ahead.release()
	if w.pooled != nil {
		chunks.Put(w.pooled)
	}
	w.pooled = nil
	w.buf = nil
	w.walked = 0
}

// readFull reads len(p) bytes at off. A short read indicates corruption, because callers only request bytes that must
// exist.
func readFull(f io.ReaderAt, p []byte, off int64) error {
	n, err := f.ReadAt(p, off)
	switch {
	case n == len(p):
		return nil
	case err == nil || err == io.EOF:
		return formatError("unexpected end of data")
	default:
		return err
	}
}

// frameReader reads and verifies the frames and records of a segment in ascending order. It can start at any record. If
// it starts inside a frame, it verifies that frame's records but not the frame CRC.
type frameReader struct {
	window
	path  string // file path for error messages
	off   int64  // offset of the next frame or record
	limit int64  // offset that no frame may extend past

	frame   frameHeader
	start   int64 // offset of the current frame
	raw     [frameHeaderSize]byte
	left    uint32    // unread records in the current frame; 0 if no frame was entered
	records uint32    // running CRC of the record headers read in this frame
	hash    hash.Hash // if not nil, receives the bytes that the segment hash covers
	erased  Erased    // selects erased payloads, which are allowed to fail their CRC
}

// seek moves to the frame or record at off.
func (k *frameReader) seek(off int64) {
	k.off = off
	k.left = 0
}

// enter reads the frame header at k.off.
func (k *frameReader) enter() error {
	b, err := k.at(k.off, frameHeaderSize, k.limit)
	if err != nil {
		return corrupt(k.path, k.off, err)
	}
	head, err := decodeFrameHeader(b)
	if err != nil && !errors.Is(err, ErrFormat) {
		return corrupt(k.path, k.off, err)
	}
	if head.length > k.limit-k.off {
		return k.damage(k.off, "unexpected end of data in a frame")
	}
	k.frame, k.start = head, k.off
	if err != nil {
		return fmt.Errorf("%s: frame version %d at offset %d: %w", k.path, head.version, k.off, err)
	}
	copy(k.raw[:], b)
	k.left = head.count
	k.records = 0
	k.off += frameHeaderSize
	if k.hash != nil {
		k.hash.Write(k.raw[:])
	}
	return nil
}

func (k *frameReader) damage(off int64, reason string) error {
	return &CorruptError{File: k.path, Offset: off, Reason: reason}
}

// atFrame reports whether a frame begins at k.off, rather than a record.
func (k *frameReader) atFrame() (bool, error) {
	b, err := k.at(k.off, 4, k.limit)
	if err != nil {
		return false, corrupt(k.path, k.off, err)
	}
	return hasFrameBit(b), nil
}

// record reads the record at k.off and verifies its CRCs. After the last record of a frame it also verifies the frame
// CRC. The result is valid until the next call.
func (k *frameReader) record() (rawRecord, error) {
	limit := k.limit
	if k.left > 0 {
		limit = k.start + k.frame.length
	}
	b, err := k.at(k.off, leadSize, k.limit)
	if err != nil {
		return rawRecord{}, corrupt(k.path, k.off, err)
	}
	_, size, err := recordSizes(b)
	if err != nil {
		return rawRecord{}, corrupt(k.path, k.off, err)
	}
	if int64(size) > limit-k.off {
		return rawRecord{}, k.damage(k.off, "record extends past the end of its frame")
	}

	b, err = k.at(k.off, size, k.limit)
	if err != nil {
		return rawRecord{}, corrupt(k.path, k.off, err)
	}
	r, err := decodeRecord(b, k.erased)
	if err != nil {
		return rawRecord{}, corrupt(k.path, k.off, err)
	}
	if k.hash != nil {
		k.hash.Write(r.head)
	}
	k.off += int64(size)
	if k.left == 0 { // the reader started inside this frame, so it cannot verify the frame CRC
		return r, nil
	}
	k.records = crc(k.records, r.head)
	k.left--
	if k.left > 0 {
		return r, nil
	}
	if k.off != k.start+k.frame.length {
		return rawRecord{}, k.damage(k.start, "length of the frame does not match its records")
	}
	if frameCRC(k.records, k.raw[:]) != k.frame.crc {
		return rawRecord{}, k.damage(k.start, "CRC of the frame does not match")
	}
	return r, nil
}
