package archive

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	eventlog "cairn/log"
)

// segment reads an archived sealed segment, compressed or not. If a node replaces the file with a smaller version of
// the same segment, reading continues in the new file.
type segment struct {
	dir  *Dir
	path string

	mu   sync.RWMutex // read-locked while reading, and write-locked to switch to a new file
	file File
	vfs.File
	next int64 // offset of the next Read
}

func openSegment(d *Dir, path string, f File) (vfs.File, error) {
	s := &segment{dir: d, path: path, file: f}
	err := s.open()
	for try := 1; errors.Is(err, ErrReplaced) && try < readTries; try++ {
		err = s.refresh()
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// open opens the file that s.file describes.
func (s *segment) open() error {
	r := newReader(s.dir.ctx, s.dir.store, s.file)
	r.same = true
	r.info = info{name: s.dir.PathBase(s.path), size: s.file.Size}
	opened, err := eventlog.Unpacked(single{file: r}).Open(s.path)
	if err != nil {
		return err
	}
	s.File = opened
	return nil
}

// single is a file system with one open file.
type single struct {
	vfs.FS
	file vfs.File
}

func (f single) Open(string, ...vfs.OpenOption) (vfs.File, error) { return f.file, nil }

// refresh opens the current version of the file.
func (s *segment) refresh() error {
	files, err := s.dir.store.List(s.dir.ctx, path.Dir(s.file.Name)+"/")
	if err != nil {
		return err
	}
	i := slices.IndexFunc(files, func(f File) bool { return f.Name == s.file.Name })
	if i < 0 {
		return &fs.PathError{Op: "open", Path: s.path, Err: fs.ErrNotExist}
	}
	if files[i] == s.file {
		files[i].MD5 = "" // the store uses different ETags in listings and GETs, so stop matching on it
	}
	s.file = files[i]
	return s.open()
}

func (s *segment) ReadAt(b []byte, off int64) (int, error) {
	for try := 1; ; try++ {
		s.mu.RLock()
		opened := s.File
		n, err := opened.ReadAt(b, off)
		s.mu.RUnlock()
		if !errors.Is(err, ErrReplaced) || try == readTries {
			return n, err
		}
		s.mu.Lock()
		if s.File == opened { // otherwise a concurrent read has already switched to the new file
			err = s.refresh()
		}
		s.mu.Unlock()
		if err != nil && !errors.Is(err, ErrReplaced) {
			return 0, err
		}
	}
}

// Unwrap returns the currently open file.
func (s *segment) Unwrap() vfs.File {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.File
}

func (s *segment) Stat() (vfs.FileInfo, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.File.Stat()
}

func (s *segment) Prefetch(int64, int64) error { return nil }

// Close implements vfs.File. No read may be running.
func (s *segment) Close() error { return s.File.Close() }

// Read implements vfs.File. One goroutine at a time may call it.
func (s *segment) Read(b []byte) (int, error) {
	n, err := s.ReadAt(b, s.next)
	s.next += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}
