// Package extsort sorts more records than fit into memory (an external merge sort).
//
// Several Writers add records concurrently. Each sorts its buffer into a run whenever that is full. Runs stay in memory up to a
// limit, and go to one temporary file after that. Once all Writers are flushed, Each merges the runs. The file is never synced,
// because nothing reads it after a restart.
//
// Every record belongs to a section. Sections are sorted independently, so that they can be read concurrently.
package extsort

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync/atomic"

	"cairn/internal/sleep"
)

// File is a temporary file. Close deletes it.
type File interface {
	io.WriteCloser
	io.ReaderAt
}

// Options configure a Sorter.
type Options struct {
	Sections    int
	BufferBytes int                  // size of each Writer's buffer
	MemoryBytes int64                // size of the runs that stay in memory
	CreateFile  func() (File, error) // called at most once; if it is nil, all runs stay in memory
}

// Sorter holds the sorted runs. It is safe for concurrent use.
type Sorter struct {
	options Options
	size    atomic.Int64 // of all runs, in bytes

	mu       sleep.Mutex // guards the fields below until all Writers are flushed
	runs     [][]*run    // by section; the runs of one Writer are in the order of their creation
	file     File
	fileSize int64
}

// run is a sorted sequence of records, each of which is encoded as
//
//	length of the key │ key │ length of the value │ sequence number │ value
//
// with all numbers as uvarints. No record spans two blocks.
type run struct {
	blocks  []block
	lastKey []byte
}

// block is the unit in which a run is read.
type block struct {
	data     []byte // nil if the block is in the file
	offset   int64
	size     int
	checksum uint32
}

// blockBytes is the size at which a block ends. A merge holds one block of each run.
const blockBytes = 16 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// New returns an empty Sorter. The caller must close it.
func New(o Options) *Sorter { return &Sorter{options: o, runs: make([][]*run, o.Sections)} }

// Size returns the number of bytes that the Writers have flushed.
func (s *Sorter) Size() int64 { return s.size.Load() }

// Close discards the records and deletes the file. It may be called repeatedly.
func (s *Sorter) Close() error {
	file := s.file
	s.runs = nil
	s.file = nil
	if file == nil {
		return nil
	}
	return file.Close()
}

// spillLocked moves blocks, which are consecutive parts of data, to the file.
func (s *Sorter) spillLocked(data []byte, blocks []block) (err error) {
	if s.file == nil {
		if s.file, err = s.options.CreateFile(); err != nil {
			return fmt.Errorf("create a temporary file: %w", err)
		}
	}
	for i, b := range blocks {
		blocks[i] = block{offset: s.fileSize, size: len(b.data), checksum: crc32.Checksum(b.data, castagnoli)}
		s.fileSize += int64(len(b.data))
	}
	if _, err := s.file.Write(data); err != nil {
		return fmt.Errorf("write a temporary file: %w", err)
	}
	return nil
}

// ErrCorrupt means that the temporary file has returned other bytes than were written.
var ErrCorrupt = errors.New("a temporary file is corrupt")

// load returns the contents of a block. It may replace and overwrite buffer.
func (s *Sorter) load(b block, buffer *[]byte) ([]byte, error) {
	if b.data != nil {
		return b.data, nil
	}
	if cap(*buffer) < b.size {
		*buffer = make([]byte, b.size+b.size/8)
	}
	data := (*buffer)[:b.size]
	if n, err := s.file.ReadAt(data, b.offset); n < b.size {
		return nil, fmt.Errorf("read a temporary file: %w", err)
	}
	if crc32.Checksum(data, castagnoli) != b.checksum {
		return nil, ErrCorrupt
	}
	return data, nil
}
