package extsort

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Writer adds records to a Sorter. It is not safe for concurrent use.
type Writer struct {
	sorter   *Sorter
	data     []byte // the buffered records, in the encoding of a run
	count    int    // number of buffered records
	sections []section
	spare    []ref  // scratch space for sorting
	encoded  []byte // scratch space for a run that goes to the file
}

// section holds the state of one section in a Writer.
type section struct {
	refs []ref
	size int  // of the buffered records, in bytes
	last *run // the Writer's latest run
}

// ref locates a buffered record.
type ref struct {
	word     uint64 // the part of the key that is being sorted; see wordAt
	from, to uint32
}

const refBytes = 16

// NewWriter returns a Writer with an empty buffer.
func (s *Sorter) NewWriter() *Writer {
	return &Writer{sorter: s, sections: make([]section, s.options.Sections)}
}

// Add copies a record. Records are sorted by key, and then by sequence number. One Writer must add the records of a key in that
// order, and those with equal numbers keep it.
func (w *Writer) Add(section int, key []byte, sequence uint64, value []byte) error {
	from := len(w.data)
	data := w.data
	if needed := len(key) + len(value) + 3*binary.MaxVarintLen64; cap(data)-from < needed {
		data = slices.Grow(data, needed+min(3*from, w.sorter.options.BufferBytes-from))
	}
	data = binary.AppendUvarint(data, uint64(len(key)))
	data = append(data, key...)
	data = binary.AppendUvarint(data, uint64(len(value)))
	data = binary.AppendUvarint(data, sequence)
	w.data = append(data, value...)

	s := &w.sections[section]
	if len(s.refs) == cap(s.refs) {
		s.refs = slices.Grow(s.refs, len(s.refs))
	}
	s.refs = append(s.refs, ref{from: uint32(from), to: uint32(len(w.data))})
	s.size += len(w.data) - from
	w.count++
	if len(w.data)+w.count*refBytes < w.sorter.options.BufferBytes {
		return nil
	}
	return w.Flush()
}

// Flush passes the buffered records to the Sorter.
func (w *Writer) Flush() error {
	for i := range w.sections {
		s := &w.sections[i]
		if len(s.refs) == 0 {
			s.refs = nil // the Writer may have moved on to other sections
			continue
		}
		w.sort(s.refs, 0)
		if err := w.writeRun(i); err != nil {
			return err
		}
		s.refs = s.refs[:0]
		s.size = 0
	}
	w.data = w.data[:0]
	w.count = 0
	return nil
}

// writeRun stores the sorted records of a section. If they all follow the Writer's previous run, they extend it, so that
// input which is sorted already needs no merge.
func (w *Writer) writeRun(number int) error {
	s, sorter := &w.sections[number], w.sorter
	spills := sorter.size.Add(int64(s.size)) > sorter.options.MemoryBytes && sorter.options.CreateFile != nil
	var data []byte
	if spills {
		w.encoded = slices.Grow(w.encoded[:0], s.size)
		data = w.encoded
	} else {
		data = make([]byte, 0, s.size)
	}
	var blocks []block
	blockStart := 0
	for i, r := range s.refs {
		data = append(data, w.data[r.from:r.to]...)
		if len(data)-blockStart >= blockBytes || i == len(s.refs)-1 {
			blocks = append(blocks, block{data: data[blockStart:]})
			blockStart = len(data)
		}
	}

	sorter.mu.Lock()
	defer sorter.mu.Unlock()
	if spills {
		if err := sorter.spillLocked(data, blocks); err != nil {
			return err
		}
	}
	if s.last == nil || bytes.Compare(w.key(s.refs[0]), s.last.lastKey) < 0 {
		s.last = new(run)
		sorter.runs[number] = append(sorter.runs[number], s.last)
	}
	s.last.blocks = append(s.last.blocks, blocks...)
	s.last.lastKey = bytes.Clone(w.key(s.refs[len(s.refs)-1]))
	return nil
}

func (w *Writer) key(r ref) []byte {
	size, rest := cutUvarint(w.data[r.from:])
	return rest[:size]
}

func cutUvarint(b []byte) (uint64, []byte) {
	if b[0] < 0x80 {
		return uint64(b[0]), b[1:]
	}
	n, size := binary.Uvarint(b)
	return n, b[size:]
}
