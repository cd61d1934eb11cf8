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
	logDir := s.fs.PathJoin(s.images.Path(k.manifest.Image), logName)
	r := &reader{store: s, ref: k}
	var files []io.Reader
	for _, p := range k.manifest.files(s.fs, logDir, s.fs.PathJoin(k.path, stateName)) {
		if err := checkSize(s.fs, p); err != nil {
			return nil, err
		}
		files = append(files, &fileReader{reader: r, path: p.path, left: p.size})
	}
	// Hash only now, because Raft repeats a failed Open without a pause.
	head, err := appendStreamHead(nil, kindFull, s.currentManifest(k, logDir))
	if err != nil {
		return nil, err
	}
	r.stream = io.MultiReader(bytes.NewReader(head), io.MultiReader(files...))
	return r, nil
}

// currentManifest returns the encoded manifest of k, with the hash that its active segment has now. That hash covers payloads, so a
// wipe outdates it. A newer snapshot is no remedy, because a restarted leader cannot take one until a follower has caught up.
//
// If the segment is unreadable or corrupt, the original hash stays, so that the receiver can fetch an intact copy from another node.
// The length of the result is the same in both cases.
func (s *Store) currentManifest(k *snapshotRef, logDir string) []byte {
	m := *k.manifest
	if m.Active.Name == "" || s.o.VerifyActive == nil {
		return k.encoded
	}
	path := s.fs.PathJoin(logDir, m.Active.Name)
	hash, err := hashPrefix(s.fs, path, m.Active.Size, false)
	if err == nil && hash != m.Active.Hash {
		err = s.o.VerifyActive(path, m.Active.Size)
	}
	if err != nil {
		s.log.Debug("the active segment of a snapshot is not intact", "id", k.id, "error", err) // the receiver reports it
		return k.encoded
	}
	m.Active.Hash = hash
	return encodeManifest(&m)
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
