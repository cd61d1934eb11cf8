package eventlog

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Copy writes one node's copy of a segment as it is stored, so it may be packed, damaged or incomplete.
type Copy func(io.Writer) error

// CopyOf returns the Copy for a file. It writes zeros in place of sectors that the disk cannot read.
func CopyOf(fs vfs.FS, path string) Copy {
	const sector = 4096
	return func(w io.Writer) error {
		f, err := openTrial(fs, path)
		if err != nil {
			return err
		}
		defer f.File.Close()
		buffer := make([]byte, sector)
		for off := int64(0); off < f.size; off += sector {
			b := buffer[:min(sector, f.size-off)]
			if err := readFull(f, b, off); errors.Is(err, syscall.EIO) {
				clear(b)
			} else if err != nil {
				return err
			}
			if _, err := w.Write(b); err != nil {
				return err
			}
		}
		return nil
	}
}

// Merge assembles an uncompressed segment at path from copies that may all be damaged, and syncs it. It takes each header and
// each payload from a copy in which it passes its checksums. It returns a *CorruptError if there is none. The copies are
// stored next to path until it returns.
//
// The first copy must be the node's own. If the segment has position through, merging ends there, and the rest of that copy
// follows unchanged. Otherwise the result is sealed, and has the footer of one of the copies.
//
// A payload that the node has lost is wiped (zeroed) in the result if it is wiped in any copy. All of them may predate an erasure, so
// the caller must wipe erased payloads again.
//
// The foreign copies may belong to another history, which has deleted other events, so their wiped payloads count as lost.
func Merge(fs vfs.FS, path string, through uint64, copies []Copy, foreign ...Copy) (err error) {
	fs = Unpacked(fs).Unwrap()
	var stored []*trial
	var copyErrs error
	for i, write := range slices.Concat(copies, foreign) {
		scratch := fmt.Sprint(path, ".", i, tempSuffix)
		defer func() { err = errors.Join(err, fs.RemoveAll(scratch)) }()
		copyErrs = errors.Join(copyErrs, createWith(fs, scratch, write)) // even a part of a copy can help
		f, err := openTrial(fs, scratch)
		if err != nil {
			return errors.Join(err, copyErrs)
		}
		defer f.File.Close()
		stored = append(stored, f)
	}

	m := merger{path: path}
	defer m.close()
	if err := m.open(stored[:len(copies)]); err != nil {
		return err
	}
	m.native = len(m.sources)
	if len(foreign) > 0 {
		if err := m.open(stored); err != nil {
			return err
		}
	}

	if err := createWith(fs, path, func(w io.Writer) error { return m.writeTo(w, through) }); err != nil {
		return errors.Join(err, copyErrs, fs.RemoveAll(path))
	}
	return nil
}

// createWith creates and syncs a file. It keeps what write has written, even if write fails.
func createWith(fs vfs.FS, path string, write func(io.Writer) error) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, chunkSize)
	return errors.Join(write(w), w.Flush(), f.Sync(), f.Close())
}

// merger reads one segment from several sources, in which each byte has the same offset.
type merger struct {
	path    string
	files   []vfs.File // the uncompressed views of the copies, the node's own first
	sources []io.ReaderAt
	native  int // the number of leading sources to which no foreign copy contributes
	decoder decoder
}

// open adds the copies as sources, and then majority votes among them. A vote restores a record that is damaged in every copy,
// in different bytes. A vote on the stored bytes does that for the header, dictionary and block table of a packed file.
func (m *merger) open(stored []*trial) error {
	var candidates []vfs.File
	var sizes []int64
	for _, f := range stored {
		candidates = append(candidates, f)
	}
	for _, f := range stored {
		if f.size == 0 || slices.Contains(sizes, f.size) {
			continue
		}
		sizes = append(sizes, f.size)
		vote := majority{File: f}
		for _, other := range stored {
			if other.size <= f.size { // a longer file has another layout, whereas a shorter one may be truncated
				vote.voters = append(vote.voters, other)
			}
		}
		candidates = append(candidates, vote)
	}

	first := len(m.files)
	for _, f := range candidates {
		unpacked, err := unpack(f)
		if err != nil {
			return err
		}
		m.files = append(m.files, unpacked)
		m.sources = append(m.sources, unpacked)
	}
	m.sources = append(m.sources, majority{voters: m.files[first:][:len(stored)]})
	return nil
}

func (m *merger) close() {
	for _, f := range m.files {
		_ = f.Close() // only evicts cached blocks
	}
}

func (m *merger) writeTo(w io.Writer, through uint64) error {
	header, ok := m.header()
	if !ok {
		return m.lost(0)
	}
	encoded := header.encode()
	if _, err := w.Write(encoded[:]); err != nil {
		return err
	}

	merged := newCheckedPart(&file{header: header})
	for merged.last < through {
		frame := m.nextFrame(merged)
		if frame == nil {
			break
		}
		if _, err := w.Write(frame); err != nil {
			return err
		}
	}

	footer := merged.footer()
	trailerAt := len(footer) - trailerSize
	if m.has(merged.end+int64(trailerAt), footer[trailerAt:]) {
		_, err := w.Write(footer)
		return err
	}
	if merged.last != through {
		return m.lost(merged.end)
	}

	// If Raft's log turns out to be damaged too, the frames after the savepoint may be the only copy of their events.
	own, err := m.files[0].Stat()
	if err != nil {
		return err
	}
	ownCopy := majority{voters: m.files[:1]} // a single voter, so that unreadable bytes become zeros
	restSize := max(0, own.Size()-merged.end)
	_, err = io.Copy(w, io.NewSectionReader(ownCopy, merged.end, restSize))
	return err
}

func (m *merger) lost(off int64) error {
	return &CorruptError{File: m.path, Offset: off, Reason: "no available copy is intact there"}
}

// bytesAt returns n bytes of a source, or nil if they are unreadable.
func bytesAt(source io.ReaderAt, off int64, n int) []byte {
	b := make([]byte, n)
	if readFull(source, b, off) != nil {
		return nil
	}
	return b
}

// has reports whether any source has the bytes want at off.
func (m *merger) has(off int64, want []byte) bool {
	return slices.ContainsFunc(m.sources, func(s io.ReaderAt) bool { return bytes.Equal(bytesAt(s, off, len(want)), want) })
}

// header returns the first valid segment header whose base position matches the file name.
func (m *merger) header() (segmentHeader, bool) {
	for _, s := range m.sources {
		h, err := decodeSegmentHeader(bytesAt(s, 0, segmentHeaderSize))
		if err == nil && strings.HasSuffix(m.path, SegmentName(h.base)) {
			return h, true
		}
	}
	return segmentHeader{}, false
}

// nextFrame returns the frame that follows t and adds it to t. It returns nil if there is none. A frame header has no checksum of
// its own, so each source's header is tried with the records that it announces.
func (m *merger) nextFrame(t *checkedPart) []byte {
	for _, s := range m.sources {
		frame := bytesAt(s, t.end, frameHeaderSize)
		h, err := decodeFrameHeader(frame)
		if err != nil || h.first != t.last+1 {
			continue
		}
		var heads []byte
		var offsets []uint32
		for position := h.first; position <= h.last(); position++ {
			head, payload := m.record(t.end+int64(len(frame)), position, h.time)
			if payload == nil {
				break
			}
			offsets = append(offsets, uint32(len(frame)))
			heads = append(heads, head...)
			frame = append(append(frame, head...), payload...)
		}
		if int64(len(frame)) == h.length && frameCRC(crc(0, heads), frame) == h.crc {
			t.sum.Write(frame[:frameHeaderSize])
			t.sum.Write(heads)
			t.add(&h, offsets)
			return frame
		}
	}
	return nil
}

// record returns the verified head of the record at off, and its payload with the CRC and the salt. payload is nil if no source
// has one of them.
func (m *merger) record(off int64, position uint64, time int64) (head, payload []byte) {
	head, size := m.recordHead(off, position, time)
	if head == nil {
		return nil, nil
	}
	for i, s := range m.sources {
		b := bytesAt(s, off+int64(len(head)), size-len(head))
		r, err := decodeRecord(slices.Concat(head, b), nil)
		if err != nil || m.decoder.verify(r, position, time) != nil {
			continue
		}
		if i >= m.native && isZero(r.salted) {
			continue
		}
		// The node's own payload and a wiped one are final. Any other is used only if no later source has wiped it.
		if i == 0 || isZero(r.salted) {
			return head, b
		}
		payload = b
	}
	return head, payload
}

// recordHead returns the verified lead and header of the record at off, or nil, and the size of the whole record.
func (m *merger) recordHead(off int64, position uint64, time int64) (head []byte, size int) {
	for _, s := range m.sources {
		n, _, err := recordSizes(bytesAt(s, off, leadSize))
		if err != nil {
			continue
		}
		head, size, err := checkHead(bytesAt(s, off, n))
		if err == nil && checkPositionAndTime(head[leadSize:], position, time) == nil {
			return head, size
		}
	}
	return nil, 0
}

// majority reads each byte as most of the files have it. A byte that no file can read is zero.
type majority struct {
	vfs.File // provides the size, if that is needed
	voters   []vfs.File
}

// ReadAt reads in pieces that match the smallest blocks of a packed file, so that a corrupt block costs a file only its own bytes.
func (v majority) ReadAt(p []byte, off int64) (int, error) {
	const block = 1 << 10
	pieces := make([][]byte, len(v.voters))
	for done := 0; done < len(p); {
		at := off + int64(done)
		offsetInBlock := (at + block - segmentHeaderSize) % block // the first block begins after the segment header
		size := min(len(p)-done, int(block-offsetInBlock))
		for i, f := range v.voters {
			pieces[i] = resize(pieces[i], int64(size))
			n, _ := f.ReadAt(pieces[i], at) // a file has no vote on the bytes that it cannot read
			pieces[i] = pieces[i][:n]
		}
		for i := range size {
			p[done+i] = commonest(pieces, i)
		}
		done += size
	}
	return len(p), nil
}

// commonest returns the most frequent byte at index i. Zero loses a tie, because lost sectors often read as zeros.
func commonest(pieces [][]byte, i int) (best byte) {
	var votes [256]uint8
	for _, piece := range pieces {
		if i >= len(piece) {
			continue
		}
		b := piece[i]
		votes[b]++
		if votes[b] > votes[best] || votes[b] == votes[best] && best == 0 {
			best = b
		}
	}
	return best
}
