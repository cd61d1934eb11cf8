package eventlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// Piece is one element of a segment file, as reported by Dump. Exactly one of Header, Frame, Record, Footer and Damage
// is set.
type Piece struct {
	Offset int64 // start offset in the segment
	Size   int64 // in bytes; a frame includes its records, and corruption extends to where Dump resumes

	Header *SegmentHeader
	Frame  *Frame // a frame header; its records follow as separate pieces
	Record *DumpedRecord
	Footer *SegmentInfo
	Damage error
}

// SegmentHeader is the decoded header of a segment.
type SegmentHeader struct {
	LogID       LogID
	SegmentSize int64
	Base        uint64
}

// DumpedRecord is a record whose header is intact.
type DumpedRecord struct {
	Event   event.Event // Data and Meta are unset if the payload is corrupt
	Header  []byte      // raw record header; valid until the Dump callback returns
	Digest  [32]byte    // payload digest stored in the header
	Salt    [16]byte
	Payload error // why the payload failed verification, or nil

	length int // payload length in bytes
}

// Dump reads a segment file and calls visit with each element in order, including corrupt ranges. After a corrupt
// payload it continues with the next record. After other corruption it searches for the next intact frame with later
// positions, and stops if there is none. This search can mistake client data that imitates a frame for a real frame.
//
// Dump returns read errors and errors from visit, which must not return a *CorruptError. An event's Data, Meta and Tags
// are valid until visit returns.
func Dump(fs vfs.FS, path string, visit func(Piece) error) error {
	f, err := Unpacked(fs).Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("stat %s: %w", path, err)
	}
	torn, err := tornPayloadsNextTo(fs, path)
	if err != nil {
		return err
	}
	d := dumper{visit: visit, size: info.Size(), footer: -1}
	d.frameReader = frameReader{window: window{file: f}, path: path, limit: d.size, erased: torn}
	defer d.release()
	if err := d.header(f); err != nil {
		return err
	}
	for d.off < d.size {
		if err := d.step(); err != nil {
			return err
		}
	}
	return nil
}

// dumper is the state of a running Dump.
type dumper struct {
	frameReader
	visit   func(Piece) error
	size    int64
	footer  int64 // offset of the footer, or -1 if the file has no valid trailer
	trailer trailer
	next    uint64 // lowest first position to accept when searching for a frame after corruption
	decoder decoder
}

// header reads the segment header, and the trailer if there is one.
func (d *dumper) header(f io.ReaderAt) error {
	var b [segmentHeaderSize]byte
	n := min(d.size, segmentHeaderSize)
	if err := readFull(f, b[:n], 0); err != nil {
		return err
	}
	d.off = n
	h, err := decodeSegmentHeader(b[:n])
	p := Piece{Size: n, Header: &SegmentHeader{LogID: h.logID, SegmentSize: h.segmentSize, Base: h.base}}
	if err != nil {
		p = Piece{Size: n, Damage: corrupt(d.path, 0, err)}
	}
	d.next = h.base
	if d.size >= segmentHeaderSize+trailerSize {
		var b [trailerSize]byte
		if err := readFull(f, b[:], d.size-trailerSize); err != nil {
			return err
		}
		if t, err := decodeTrailer(b[:], d.size); err == nil {
			d.trailer, d.footer = t, t.footer
		}
	}
	return d.visit(p)
}

// step reports the element at d.off: the footer, a frame or a corrupt range.
func (d *dumper) step() error {
	if d.off == d.footer {
		s := sealedSegment(&d.trailer, d.size).info()
		s.Name = SegmentName(s.Base)
		p := Piece{Offset: d.off, Size: d.size - d.off, Footer: &s}
		d.off = d.size
		return d.visit(p)
	}
	start := d.off
	if err := d.enter(); err != nil {
		return d.damaged(start, err)
	}
	frame := d.frame
	err := d.visit(Piece{Offset: start, Size: frame.length, Frame: new(frame.summary())})
	if err != nil {
		return err
	}
	d.next = frame.last() + 1
	for position := frame.first; d.left > 0; position++ {
		at := d.off
		if err := d.readRecord(position); err != nil {
			if !isCorrupt(err) {
				return err
			}
			return d.damaged(at, err)
		}
	}
	// The frame CRC does not cover payloads, so it can match even if a payload is corrupt.
	if d.off != start+frame.length || frameCRC(d.records, d.raw[:]) != frame.crc {
		return d.visit(Piece{Offset: start, Damage: d.damage(start, "CRC or length of the frame does not match its records")})
	}
	return nil
}

// readRecord reports the record at d.off to the visitor. It returns a *CorruptError if the record's lengths or header
// are corrupt, because the start of the next record is then unknown.
func (d *dumper) readRecord(position uint64) error {
	offset := d.off
	b, err := d.at(offset, leadSize, d.limit)
	if err != nil {
		return corrupt(d.path, offset, err)
	}
	_, size, err := recordSizes(b)
	if err != nil {
		return corrupt(d.path, offset, err)
	}
	b, err = d.at(offset, size, d.limit)
	if err != nil {
		return corrupt(d.path, offset, err)
	}
	head, _, err := checkHead(b)
	if err != nil {
		return corrupt(d.path, offset, err)
	}
	var record DumpedRecord
	err = d.decoder.event(head[leadSize:], &record.Event)
	if err != nil {
		return corrupt(d.path, offset, err)
	}

	saltOffset := len(head) + crc32.Size
	record.length = size - saltOffset - saltSize
	d.records = crc(d.records, head)
	d.left--
	d.off += int64(size)
	record.Header = head[leadSize:]
	record.Digest = [32]byte(d.decoder.digest())
	record.Salt = [16]byte(b[saltOffset:])

	// The record's size is known from here on, so an error is reported with the record and the dump continues.
	raw, err := decodeRecord(b, d.erased)
	if err == nil {
		err = d.decoder.record(raw, &record.Event)
	}
	if err == nil && record.Event.Position != position {
		err = formatError(fmt.Sprintf("record has position %d, expected %d", record.Event.Position, position))
	}
	record.Payload = corrupt(d.path, offset, err)
	return d.visit(Piece{Offset: offset, Size: int64(size), Record: &record})
}

// damaged reports an unreadable range at offset at and seeks past it. A frame in a newer format is skipped by its
// length. After corruption, the next intact frame has to be searched for.
func (d *dumper) damaged(at int64, cause error) error {
	if errors.Is(cause, ErrFormat) {
		d.seek(at + d.frame.length)
		return d.visit(Piece{Offset: at, Size: d.frame.length, Damage: cause})
	}
	if !isCorrupt(cause) {
		return cause
	}
	resume, err := d.search(at + 1)
	if err != nil {
		return err
	}
	d.seek(resume)
	return d.visit(Piece{Offset: at, Size: resume - at, Damage: cause})
}

// search returns the offset of the next intact frame or of the footer, or the file size if neither exists.
func (d *dumper) search(from int64) (int64, error) {
	end := d.size
	if d.footer >= from {
		end = d.footer
	}
	probe := frameReader{window: window{file: d.file}, path: d.path, limit: end}
	defer probe.release()
	for off := from; off+frameHeaderSize <= end; off++ {
		b, err := d.at(off, frameHeaderSize, end)
		if lost, ok := errors.AsType[*lostBlock](err); ok {
			off = lost.end - 1
			continue
		}
		if err != nil {
			return 0, err
		}
		if !hasFrameBit(b) {
			continue
		}
		h, err := decodeFrameHeader(b)
		badHeader := err != nil && !errors.Is(err, ErrFormat)
		if badHeader || h.first < d.next || h.length > end-off {
			continue
		}
		probe.seek(off)
		switch _, err := probe.readFrame(h.first, h.time, nil, nil); {
		case err == nil, errors.Is(err, ErrFormat):
			return off, nil
		case !isCorrupt(err):
			return 0, err
		}
	}
	return end, nil
}
