package snapshot

import (
	"errors"
	"fmt"
	"io"
	"iter"
)

// sink implements raft.SnapshotSink. It accepts a snapshot stream in chunks of any size, and the snapshot becomes
// visible only when Close returns nil. It is not safe for concurrent use.
//
// The receive method parses the stream from an ordinary io.Reader. It is a coroutine that runs only during calls to the
// sink and yields when it has consumed the available bytes.
type sink struct {
	store  *Store
	folder *folder

	chunk  []byte                  // bytes of the current Write that receive has not consumed
	resume func() (struct{}, bool) // runs receive until it needs another chunk
	end    func()                  // signals the end of the stream and runs receive to completion

	kind     streamKind
	manifest *Manifest // the manifest decoded from the stream
	install  *install  // set for another node's snapshot once its manifest is accepted

	err    error // first error; every later Write and Close returns it
	closed bool
}

func newSink(store *Store, f *folder) *sink {
	s := &sink{store: store, folder: f}
	s.resume, s.end = iter.Pull(func(pause func(struct{}) bool) {
		if err := s.receive(&chunks{s, pause}); err != nil {
			s.err = store.note(fmt.Errorf("write snapshot %s: %w", f.id, err))
		}
	})
	s.resume()
	return s
}

// chunks presents the bytes passed to sink.Write as an io.Reader for the receive coroutine.
type chunks struct {
	*sink
	pause func(struct{}) bool // yields until the next Write; returns false at the end of the stream
}

func (c *chunks) Read(p []byte) (int, error) {
	for len(c.chunk) == 0 {
		if !c.pause(struct{}{}) {
			return 0, io.EOF
		}
	}
	n := copy(p, c.chunk)
	c.chunk = c.chunk[n:]
	return n, nil
}

// ID returns the snapshot ID, which Store.Open accepts once the sink is closed.
func (s *sink) ID() string { return s.folder.id }

// Write consumes the next bytes of the stream and validates them as early as possible. After an error the caller should
// call Cancel.
func (s *sink) Write(p []byte) (int, error) {
	if s.closed {
		return 0, fmt.Errorf("write snapshot %s: closed", s.folder.id)
	}
	s.chunk = p
	s.resume()
	return len(p) - len(s.chunk), s.err
}

// receive reads the whole stream, and writes and verifies its files.
func (s *sink) receive(r io.Reader) error {
	kind, encoded, err := readHead(r)
	if err != nil {
		return err
	}
	m, err := decodeManifest(encoded)
	if err != nil {
		return err
	}
	check := m.Check
	if kind == kindLocal {
		check = m.checkDraft
	}
	if err := check(); err != nil {
		return &CorruptError{"manifest", err.Error()}
	}
	if accept := s.store.o.Accept; accept != nil && kind != kindLocal {
		if err := accept(m); err != nil {
			return err
		}
	}
	s.kind, s.manifest = kind, m
	switch kind {
	case kindPrepared:
		s.install, err = s.store.beginPrepared(encoded)
	case kindFull:
		if s.install, err = s.store.beginInstall(m); err == nil {
			err = s.install.receive(r)
		}
	}
	if err != nil {
		return err
	}
	if n, _ := io.ReadFull(r, make([]byte, 1)); n > 0 {
		return &CorruptError{"snapshot stream", "bytes follow its last file"}
	}
	return nil
}

// Close durably commits the snapshot as the newest one, or removes its files and returns an error. Further calls return
// the same result.
func (s *sink) Close() error {
	if s.closed {
		return s.err
	}
	s.closed = true
	s.end()
	if s.err == nil {
		s.err = s.finish()
	}
	if s.err != nil {
		s.cleanUp(s.err)
	}
	return s.err
}

func (s *sink) finish() error {
	var err error
	if s.install != nil {
		err = s.store.finishInstall(s.folder, s.install)
	} else {
		err = s.store.finishLocal(s.folder, s.manifest)
	}
	if err != nil {
		return s.store.note(fmt.Errorf("close snapshot %s: %w", s.folder.id, err))
	}
	return nil
}

// Cancel aborts the snapshot and removes its files. It does nothing after Close.
func (s *sink) Cancel() error {
	if s.closed {
		return nil
	}
	s.closed = true
	cause := s.err
	s.end()
	if cause == nil {
		s.err = fmt.Errorf("snapshot %s: cancelled", s.folder.id)
	}
	s.cleanUp(s.err)
	return nil
}

// cleanUp removes the files that the sink has written. After a failed sync it removes nothing, because the snapshot may
// have been committed and would then need those files.
func (s *sink) cleanUp(cause error) {
	if isSyncError(cause) || errors.Is(cause, ErrFailed) {
		return
	}
	var errs []error
	if s.install != nil {
		errs = append(errs, s.store.images.Discard(s.install.image))
	}
	if s.manifest != nil {
		if s.kind == kindLocal {
			errs = append(errs, s.store.fs.RemoveAll(s.store.checkpointDir(s.manifest)))
		}
		errs = append(errs, s.store.fs.RemoveAll(s.folder.path+tmpSuffix))
	}
	if err := errors.Join(errs...); err != nil {
		s.store.log.Warn("unfinished snapshot not removed", "id", s.folder.id, "error", err)
	}
}
