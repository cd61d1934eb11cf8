package snapshot

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// install is a received snapshot that is being written to a new image (gen-N directory). It is owned by the sink's
// goroutine. Once the image is complete, the state machine switches to it (fsm/snapshot.go).
type install struct {
	store    *Store
	fs       vfs.FS
	manifest *Manifest // the sender's manifest, with Image set to the local directory name
	image    string
	dir      string

	earlier []string // directories with segments from before a rejoin
	reused  int      // number of segments that did not have to be written from the stream
}

// beginInstall creates the image directory for a received snapshot, after checking that the missing files fit on the
// disk. sent must already be validated.
func (s *Store) beginInstall(sent *Manifest) (*install, error) {
	needed, own := sent.contentSize(), s.ownSegments()
	earlier := s.earlierDirs()
	for _, seg := range sent.Segments {
		// Verifying all segments here would take so long that the stream times out.
		present := func(dir string) bool {
			info, err := s.fs.Stat(s.fs.PathJoin(dir, seg.Name))
			return err == nil && info.Size() == seg.Size
		}
		if own[seg.Name] == seg.Hash || slices.ContainsFunc(earlier, present) {
			needed -= seg.Size
		}
	}
	if err := s.needSpace(needed); err != nil {
		return nil, err
	}
	image, err := s.images.Stage()
	if err != nil {
		return nil, err
	}
	in := s.newInstall(*sent, image)
	in.earlier = earlier
	return in, nil
}

// newInstall starts installing a snapshot into the staged image.
func (s *Store) newInstall(m Manifest, image string) *install {
	m.Image = image
	s.log.Info("install begins", "image", image, "log_id", m.LogID, "index", m.Index,
		"position", m.Position, "segments", len(m.Segments), "bytes", m.contentSize())
	return &install{store: s, fs: s.fs, manifest: &m, image: image, dir: s.images.Path(image)}
}

// receive reads the files of a full snapshot stream. The stream also includes segments that this node already has;
// those are linked and their bytes discarded.
func (in *install) receive(r io.Reader) error {
	for _, p := range in.manifest.files(in.fs, in.fs.PathJoin(in.dir, logName), in.fs.PathJoin(in.dir, stateName)) {
		linked, err := in.linkSegment(p)
		if err != nil {
			return err
		}
		if linked {
			in.reused++
			_, err = io.CopyN(io.Discard, r, p.size)
		} else {
			err = in.receiveFile(r, p)
		}
		if errors.Is(err, io.EOF) {
			return &CorruptError{"snapshot stream", "it is truncated"}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// receiveFile writes the next file from the stream to disk, syncs it and verifies it.
func (in *install) receiveFile(r io.Reader, p part) error {
	size, err := createFile(in.fs, p.path, io.LimitReader(r, p.size))
	if err == nil && size < p.size {
		err = io.EOF
	}
	if err != nil {
		return err
	}
	return in.store.verify(p)
}

// linkSegment hard-links the local copy of a sealed segment if it is intact and has the expected hash. That avoids
// writing the copy in the stream.
func (in *install) linkSegment(p part) (bool, error) {
	if p.kind != segmentPart {
		return false, nil
	}
	own := p
	own.path = in.fs.PathJoin(in.store.images.LogDir(), in.fs.PathBase(p.path))
	if in.store.verify(own) != nil {
		return in.linkEarlier(p)
	}
	if err := LinkOrCopy(in.fs, own.path, p.path); err != nil {
		return false, fmt.Errorf("link %s: %w", own.path, err)
	}
	// The local segment may not have been synced yet.
	return true, syncFile(in.fs, p.path)
}

// linkEarlier is linkSegment for the segments from before a rejoin.
func (in *install) linkEarlier(p part) (bool, error) {
	from := in.store.findEarlier(p, in.earlier, in.manifest.LogID)
	if from != "" {
		if err := in.fs.Link(from, p.path); err == nil {
			return true, syncFile(in.fs, p.path)
		}
	}
	return false, in.store.needSpace(p.size) // beginInstall may have counted on a link
}

// finishInstall makes a fully received snapshot durable, in the order given in DESIGN.md. It persists the image and its
// manifest first and renames the snapshot directory last, because that rename is the commit point for crash recovery.
func (s *Store) finishInstall(f *folder, in *install) error {
	if err := f.setManifest(in.manifest); err != nil {
		return err
	}
	for _, sub := range []string{logName, stateName} {
		if err := SyncDir(s.fs, s.fs.PathJoin(in.dir, sub)); err != nil {
			return err
		}
	}
	if active := in.manifest.Active; active.Name != "" && s.o.VerifyActive != nil {
		if err := s.o.VerifyActive(s.fs.PathJoin(in.dir, logName, active.Name), active.Size); err != nil {
			return fmt.Errorf("verify a received segment: %w", err)
		}
	}
	if s.o.CheckStaged != nil {
		if err := s.o.CheckStaged(in.manifest); err != nil {
			return err
		}
	}
	if err := WriteSavepoint(s.fs, in.dir, in.manifest.Index, in.manifest.Position); err != nil {
		return err
	}
	tmp := f.path + tmpSuffix
	if err := s.shareState(in, s.fs.PathJoin(tmp, stateName)); err != nil {
		return err
	}
	if err := f.write(s.fs, tmp); err != nil {
		return err
	}
	if err := s.images.finishStaging(in.image, f.encoded); err != nil {
		return err
	}
	if err := s.commit(f, tmp); err != nil {
		return err
	}
	s.images.installed(in.image)
	s.log.Info("install staged", "id", f.id, "image", in.image, "segments_linked", in.reused)
	return nil
}

// shareState gives the snapshot its own copy of the Pebble checkpoint in dir, because the installed database will be
// modified and the snapshot must not change.
func (s *Store) shareState(in *install, dir string) error {
	names := make([]string, 0, len(in.manifest.StateFiles))
	for _, f := range in.manifest.StateFiles {
		names = append(names, f.Name)
	}
	return shareState(s.fs, s.fs.PathJoin(in.dir, stateName), dir, names)
}

// shareState clones the named Pebble files into a new directory. It hard-links immutable files and copies the others.
func shareState(fs vfs.FS, from, to string, names []string) error {
	if err := fs.MkdirAll(to, 0o700); err != nil {
		return fmt.Errorf("make %s: %w", to, err)
	}
	for _, name := range names {
		share := copyFile
		if immutable(name) {
			share = LinkOrCopy
		}
		if err := share(fs, fs.PathJoin(from, name), fs.PathJoin(to, name)); err != nil {
			return fmt.Errorf("share state: %w", err)
		}
	}
	return SyncDir(fs, to)
}
