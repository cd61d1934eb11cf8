package snapshot

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// reader streams a full snapshot directly from its files. It opens one file at a time, because a log can have more
// segments than the open file limit allows.
type reader struct {
	store  *Store
	ref    *snapshotRef
	stream io.Reader // the header and manifest, followed by a fileReader for each file
	file   vfs.File  // the currently open file, or nil
	err    error     // first error; every later Read returns it
}

var errClosed = errors.New("closed")

// newReader returns a reader for snapshot k. It first checks that every file exists with the expected size, so missing
// or truncated files are detected before anything is sent.
func (s *Store) newReader(k *snapshotRef) (*reader, error) {
	head, err := appendStreamHead(nil, kindFull, k.encoded)
	if err != nil {
		return nil, err
	}
	r, all := &reader{store: s, ref: k}, []io.Reader{bytes.NewReader(head)}
	logDir := s.fs.PathJoin(s.images.Path(k.manifest.Image), logName)
	for _, p := range k.manifest.files(s.fs, logDir, s.fs.PathJoin(k.path, stateName)) {
		if err := checkSize(s.fs, p); err != nil {
			return nil, err
		}
		all = append(all, &fileReader{reader: r, path: p.path, left: p.size})
	}
	r.stream = io.MultiReader(all...)
	return r, nil
}

func (r *reader) Read(p []byte) (n int, err error) {
	if r.err == nil {
		n, r.err = r.stream.Read(p)
	}
	if r.err != nil && r.err != io.EOF {
		return n, fmt.Errorf("read snapshot %s: %w", r.ref.id, r.err)
	}
	return n, r.err
}

// fileReader reads a prefix of a file. It opens the file on the first Read and closes it at the end of the prefix.
type fileReader struct {
	*reader
	path string
	left int64
}

func (f *fileReader) Read(p []byte) (n int, err error) {
	if f.file == nil {
		if f.file, err = f.store.fs.Open(f.path, vfs.SequentialReadsOption); err != nil {
			return 0, err
		}
	}
	if f.left > 0 {
		n, err = f.file.Read(p[:min(int64(len(p)), f.left)])
		f.left -= int64(n)
	}
	switch {
	case f.left > 0 && err == io.EOF:
		return n, &CorruptError{f.path, fmt.Sprintf("it is %d bytes shorter than the snapshot manifest lists", f.left)}
	case f.left > 0 || err != nil && err != io.EOF:
		return n, err
	}
	err, f.file = f.file.Close(), nil
	return n, cmp.Or(err, io.EOF)
}

// Close releases the snapshot. Closing the last reader of a superseded snapshot deletes it.
func (r *reader) Close() error {
	if errors.Is(r.err, errClosed) {
		return nil
	}
	r.err = errClosed
	var err error
	if r.file != nil {
		err = r.file.Close()
	}
	if rerr := r.store.release(r.ref); rerr != nil {
		r.store.log.Warn("superseded snapshot not removed", "id", r.ref.id, "error", rerr)
	}
	return err
}
