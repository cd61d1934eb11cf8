package eventlog

import (
	"fmt"
	"hash/crc32"
	"io"
)

// storedSegment reads the raw, compressed bytes of a packed segment. It holds no handle between reads. Reads fail with
// ErrInterrupted if a rewrite has changed the file's size.
type storedSegment struct {
	handles *handles
	base    uint64
	path    string
	size    int64 // compressed file size
}

func (s *storedSegment) acquire() (*handle, *packedFile, error) {
	h, err := s.handles.acquire(s.base)
	if err != nil {
		return nil, nil, err
	}
	if p, packed := h.file.(*packedFile); packed && p.stored == s.size {
		return h, p, nil
	}
	s.handles.release(h)
	return nil, nil, fmt.Errorf("copy %s: %w", s.path, ErrInterrupted)
}

// ReadAt implements io.ReaderAt.
func (s *storedSegment) ReadAt(b []byte, off int64) (int, error) {
	h, p, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer s.handles.release(h)
	return p.File.ReadAt(b, off)
}

// WriteTo verifies the whole segment and then copies the compressed file to w, checking the CRCs of the copied bytes
// again.
func (s *storedSegment) WriteTo(w io.Writer) (int64, error) {
	h, p, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer s.handles.release(h)
	if _, err := CheckExcerpt(s.path, p, p.size, true); err != nil {
		return 0, err
	}
	if err := p.copyTo(w); err != nil {
		return 0, corrupt(s.path, 0, err)
	}
	return p.stored, nil
}

// copyTo copies the compressed file to w and verifies its CRCs.
func (p *packedFile) copyTo(w io.Writer) error {
	header := p.encode(p.segment)
	if _, err := w.Write(header[:]); err != nil {
		return err
	}
	var r run
	entries := p.entry(p.blocks())
	for first := int64(0); first < entries; first += p.runBlocks() {
		end := min(first+p.runBlocks(), entries)
		err := p.readRun(&r, first, end)
		if err != nil {
			return err
		}
		for entry := first; entry < end; entry++ {
			if _, err := p.intactPart(&r, entry); err != nil {
				return err
			}
		}
		_, err = w.Write(r.data)
		if err != nil {
			return err
		}
	}
	if err := p.copyTable(w); err != nil {
		return err
	}
	return p.copyFooter(w)
}

// copyFooter copies the record offsets and the trailer to w, and verifies both.
func (p *packedFile) copyFooter(w io.Writer) error {
	var rawTrailer [trailerSize]byte
	if err := readFull(p, rawTrailer[:], p.size-trailerSize); err != nil {
		return err
	}
	t, err := decodeTrailer(rawTrailer[:], p.size)
	if err != nil {
		return err
	}
	offsetsCRC := crc32.New(castagnoli)
	if _, err := io.Copy(io.MultiWriter(w, offsetsCRC), io.NewSectionReader(p, p.end, p.size-trailerSize-p.end)); err != nil {
		return err
	}
	if offsetsCRC.Sum32() != t.tableCRC {
		return formatError("CRC of the offsets does not match")
	}
	_, err = w.Write(rawTrailer[:])
	return err
}
