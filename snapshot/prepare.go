package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"
)

// A follower fetches a snapshot's files before Raft installs it. Raft's own InstallSnapshot stream would block Raft on
// the follower, has a single sender, and restarts from the beginning after every failure. The files are collected in a
// directory that is later renamed to the new image:
//
//	logs/main/incoming/log/<base>.seg   complete and verified; a hard link if the node had the segment
//	logs/main/incoming/state/           complete once Prepare has succeeded
//	logs/main/incoming/<name>.part      partial download
//
// The directory is kept across crashes and newer snapshot offers, so verified segments are not fetched twice. Its
// contents have no effect until the rename.
const (
	incomingName  = "incoming"
	partSuffix    = ".part"
	fetchParallel = 4 // number of concurrent downloads
)

// ErrNotPrepared means that a manifest-only snapshot stream arrived without a matching, successful Prepare.
var ErrNotPrepared = errors.New("the files of this snapshot were not fetched")

// Source provides the files of an offered snapshot. It must be safe for concurrent use. attempt counts from 0 and lets
// a source rotate through several nodes.
type Source interface {
	// Segment reads a log segment starting at offset, like OpenSegment.
	Segment(ctx context.Context, s Segment, offset int64, attempt int) (io.ReadCloser, error)
	// State reads a file of the snapshot's Pebble checkpoint starting at offset.
	State(ctx context.Context, name string, offset, size int64, attempt int) (io.ReadCloser, error)
	// Stored returns the size of the log on the sender's disk, after compression, or 0 if the sender does not report
	// it.
	Stored(ctx context.Context) (int64, error)
}

// EncodePrepared returns the stream that installs a snapshot whose files the receiver has fetched
// with Prepare.
func EncodePrepared(manifest []byte) ([]byte, error) {
	return appendStreamHead(nil, kindPrepared, manifest)
}

// Prepare fetches the files of an offered snapshot. After it succeeds, and until the next call, a stream from
// EncodePrepared with the same manifest installs that snapshot. Calls must not overlap.
func (s *Store) Prepare(ctx context.Context, manifest []byte, src Source, p *Progress) error {
	m, err := decodeFullManifest(manifest)
	if err != nil {
		return err
	}
	if accept := s.o.Accept; accept != nil {
		if err := accept(m); err != nil {
			return err
		}
	}
	if err := s.beginPrepare(); err != nil {
		return err
	}
	prep := &preparation{store: s, source: src, progress: p, manifest: m, dir: s.images.Path(incomingName)}
	err = prep.run(ctx)
	if err == nil {
		s.setPrepared(&prepared{sent: manifest, manifest: prep.manifest})
	}
	return s.note(err)
}

// prepared is a snapshot whose files are in the incoming directory.
type prepared struct {
	sent     []byte    // the encoded manifest that the leader offered
	manifest *Manifest // lists the local state files, which differ from the sender's if the state was computed locally
}

// beginPrepare invalidates the result of the previous Prepare call.
func (s *Store) beginPrepare() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.prepared = nil
	return s.failed
}

func (s *Store) setPrepared(p *prepared) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.prepared = p
}

// preparation is the state of one Prepare call.
type preparation struct {
	store    *Store
	source   Source
	progress *Progress
	manifest *Manifest
	dir      string
	damaged  []string // result of StoreOptions.Damaged; set by linkSegments
}

func (p *preparation) path(parts ...string) string {
	return p.store.fs.PathJoin(append([]string{p.dir}, parts...)...)
}

func (p *preparation) run(ctx context.Context) error {
	fs := p.store.fs
	if err := fs.RemoveAll(p.path(stateName)); err != nil {
		return fmt.Errorf("remove an unfinished state: %w", err)
	}
	if err := fs.MkdirAll(p.path(logName), 0o700); err != nil {
		return fmt.Errorf("make %s: %w", p.dir, err)
	}
	missing, err := p.linkSegments(ctx)
	if err != nil {
		return err
	}
	if err := p.checkSpace(ctx, missing); err != nil {
		return err
	}
	var absent, replacements []part
	for _, f := range missing {
		p.progress.Total.Add(f.size)
		if p.isDamagedLocally(f) {
			replacements = append(replacements, f)
		} else {
			absent = append(absent, f)
		}
	}
	// Replacements come last, so that a source that serves no files at all does not cause ErrNoIntactCopy.
	if err := p.fetchAll(ctx, absent); err != nil {
		return err
	}
	if err := p.fetchAll(ctx, replacements); err != nil {
		return err
	}
	return p.makeState(ctx)
}

// checkSpace checks that the missing segments and the state fit on the disk. A locally computed state needs about as
// much space as a downloaded one.
func (p *preparation) checkSpace(ctx context.Context, missing []part) error {
	log, state := int64(0), int64(0)
	for _, f := range missing {
		log += ToCome(p.store.fs, p.path(p.store.fs.PathBase(f.path)+partSuffix), f.size)
	}
	for _, f := range p.manifest.StateFiles {
		state += f.Size
	}
	if CheckSpace(p.store.fs, p.dir, log+state) != nil {
		log = p.packedSize(ctx, log)
	}
	return p.store.needSpace(log + state)
}

// packedSize estimates how much space the missing bytes of the log take after compression.
func (p *preparation) packedSize(ctx context.Context, missing int64) int64 {
	stored, err := p.source.Stored(ctx)
	if err != nil {
		return missing
	}
	whole := p.manifest.Active.Size
	for _, s := range p.manifest.Segments {
		whole += s.Size
	}
	return PackedSize(missing, stored, whole)
}

// linkSegments hard-links the segments that this node already has and returns the missing ones. It removes unneeded
// files left by earlier Prepare calls.
func (p *preparation) linkSegments(ctx context.Context) (missing []part, err error) {
	fs := p.store.fs
	files, parts := make(map[string]bool), map[string]bool{logName: true}
	own := p.store.ownSegments()
	if p.store.o.Damaged != nil {
		if p.damaged, err = p.store.o.Damaged(ctx); err != nil {
			return nil, err
		}
	}
	earlier := p.store.earlierDirs()
	for _, f := range p.manifest.files(fs, p.path(logName), "")[:p.manifest.logFiles()] {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		name := fs.PathBase(f.path)
		files[name] = true
		switch {
		case f.kind == segmentPart && own[name] == f.hash && !p.isDamagedLocally(f): // tried first, because it avoids reading the segment
			if err := fs.RemoveAll(f.path); err != nil {
				return nil, fmt.Errorf("remove %s: %w", f.path, err)
			}
			if err := LinkOrCopy(fs, fs.PathJoin(p.store.images.LogDir(), name), f.path); err != nil {
				return nil, fmt.Errorf("link %s: %w", name, err)
			}
		case p.store.verify(f) == nil: // an earlier Prepare already fetched this file
		default:
			if p.isDamagedLocally(f) { // an earlier Prepare may have linked it, and a merge must not write through that link
				if err := fs.RemoveAll(f.path); err != nil {
					return nil, fmt.Errorf("remove %s: %w", f.path, err)
				}
			}
			reused, err := p.reuse(f, earlier)
			if err != nil {
				return nil, err
			}
			if !reused {
				missing = append(missing, f)
				parts[name+partSuffix] = true
			}
		}
	}
	return missing, errors.Join(keepOnly(fs, p.path(logName), files), keepOnly(fs, p.dir, parts))
}

// isDamagedLocally reports whether this node's own copy of a segment is damaged.
func (p *preparation) isDamagedLocally(f part) bool {
	return slices.Contains(p.damaged, p.store.fs.PathBase(f.path))
}

// reuse takes a segment from one of dirs, if possible. It links a sealed segment, and copies the active one, which will be
// appended to.
func (p *preparation) reuse(f part, dirs []string) (bool, error) {
	fs := p.store.fs
	from := p.store.findEarlier(f, dirs, p.manifest.LogID)
	if from == "" {
		return false, nil
	}
	err := fs.RemoveAll(f.path)
	if err != nil {
		return false, fmt.Errorf("remove %s: %w", f.path, err)
	}
	if f.kind == segmentPart {
		err = LinkOrCopy(fs, from, f.path)
	} else if err = p.store.needSpace(f.size); err == nil {
		err = CopyPrefix(fs, from, f.path, f.size)
	}
	if err == nil {
		err = p.store.verify(f) // a failing disk may have returned other bytes for the copy
	}
	if err == nil {
		err = syncFile(fs, f.path) // the segment may have been newer than its savepoint
	}
	if isSyncError(err) {
		return false, err
	}
	return err == nil, nil // after any other error, the segment is downloaded
}

// keepOnly removes everything from dir that is not in keep.
func keepOnly(fs vfs.FS, dir string, keep map[string]bool) error {
	names, err := list(fs, dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if keep[name] {
			continue
		}
		if err := fs.RemoveAll(fs.PathJoin(dir, name)); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

// ownSegments returns the hashes of the sealed segments of the current
// image that are durable, by name.
func (s *Store) ownSegments() map[string]string {
	own := make(map[string]string)
	if s.o.Sealed != nil {
		for _, seg := range s.o.Sealed() {
			own[seg.Name] = seg.Hash
		}
	}
	return own
}

// fetchAll downloads files with bounded concurrency.
func (p *preparation) fetchAll(ctx context.Context, files []part) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(p.store.parallel)
	for _, f := range files {
		g.Go(func() error { return p.fetch(ctx, f) })
	}
	return g.Wait()
}

// fetch fetches one file completely, verifies and syncs it.
func (p *preparation) fetch(ctx context.Context, f part) error {
	name := p.store.fs.PathBase(f.path)
	s := Segment{Name: name, Size: f.size}
	if f.kind == segmentPart {
		s.Hash = f.hash
	}
	d := Download{
		FS: p.store.fs, Path: f.path, Part: p.path(name + partSuffix), Size: f.size,
		Open: func(ctx context.Context, offset int64, attempt int) (io.ReadCloser, error) {
			if f.kind == statePart {
				return p.source.State(ctx, name, offset, f.size, attempt)
			}
			return p.source.Segment(ctx, s, offset, attempt)
		},
		Verify: func() error { return p.store.verify(f) },
	}
	err := d.Run(ctx, p.progress)
	full := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) // a merge needs even more space
	unavailable := err != nil && ctx.Err() == nil && !full && !isSyncError(err)
	if !unavailable || f.kind != segmentPart || p.store.o.Merge == nil {
		return err
	}
	if unmerged := p.store.o.Merge(ctx, f.path, p.manifest.LogID); unmerged != nil {
		if p.isDamagedLocally(f) {
			err = fmt.Errorf("%s is damaged, and %w: %w", name, ErrNoIntactCopy, err)
		}
		return errors.Join(err, unmerged)
	}
	p.progress.Fetched.Add(f.size)
	return errors.Join(p.store.verify(f), p.store.fs.RemoveAll(d.Part))
}

// verify compares a complete file with its hash.
func (s *Store) verify(f part) error {
	if f.kind != segmentPart {
		return VerifyFile(s.fs, f.path, File{Size: f.size, Hash: f.hash}, true)
	}
	if err := checkSize(s.fs, f); err != nil {
		return err
	}
	hash, err := s.o.VerifySegment(f.path)
	if err == nil && hash != f.hash {
		err = &CorruptError{f.path, "its hash does not match the manifest"}
	}
	return err
}

// makeState produces the Pebble state as of the snapshot. It replays the new events onto a copy of this node's state if
// that is cheaper, and otherwise downloads the state.
func (p *preparation) makeState(ctx context.Context) error {
	fs, m := p.store.fs, p.manifest
	if fold := p.store.o.Fold; fold != nil {
		folded, err := fold(ctx, m, p.path(logName), p.path(stateName))
		if ctx.Err() != nil {
			return fmt.Errorf("fold the state: %w", errors.Join(ctx.Err(), err))
		}
		if err != nil { // local data may be corrupt, so fall back to downloading instead of rejecting the snapshot
			p.store.log.Warn("state not folded, it is fetched", "error", err)
			folded = false
		}
		if folded {
			own := *m
			if own.StateFiles, err = p.store.describeState(p.path(stateName), knownState{}); err != nil {
				return err
			}
			p.manifest = &own
			return own.Check()
		}
	}
	if err := errors.Join(fs.RemoveAll(p.path(stateName)), fs.MkdirAll(p.path(stateName), 0o700)); err != nil {
		return fmt.Errorf("make a directory for the state: %w", err)
	}
	files := m.files(fs, p.path(logName), p.path(stateName))[m.logFiles():]
	for _, f := range files {
		p.progress.Total.Add(f.size)
	}
	return p.fetchAll(ctx, files)
}

// logFiles returns the number of segment files in the snapshot, including the active one.
func (m *Manifest) logFiles() int {
	n := len(m.Segments)
	if m.Active.Name != "" {
		n++
	}
	return n
}

// beginPrepared starts an install from the files that Prepare fetched for the manifest sent.
func (s *Store) beginPrepared(sent []byte) (*install, error) {
	p, image, err := s.stagePrepared(sent)
	if err != nil {
		return nil, err
	}
	in := s.newInstall(*p.manifest, image)
	in.reused = len(in.manifest.Segments)
	return in, nil
}

// stagePrepared renames the incoming directory under the lock, so that no Prepare changes it at the
// same time.
func (s *Store) stagePrepared(sent []byte) (*prepared, string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.prepared
	if p == nil || !bytes.Equal(p.sent, sent) {
		return nil, "", ErrNotPrepared
	}
	s.prepared = nil
	image, err := s.images.StageFrom(s.images.Path(incomingName))
	return p, image, err
}

// RemoveIncoming removes the files of a snapshot that was not installed. No Prepare may be running.
func (s *Store) RemoveIncoming() error {
	s.setPrepared(nil)
	return s.note(RemoveDurably(s.fs, s.images.Path(incomingName)))
}

// OpenState opens a state file of a snapshot that is the newest one or is being sent. For others
// the error is os.ErrNotExist.
func (s *Store) OpenState(id, name string) (f vfs.File, size int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.newest
	if k == nil || k.id != id {
		k = nil
		for ref := range s.reading {
			if ref.id == id {
				k = ref
			}
		}
	}
	if k != nil {
		for _, file := range k.manifest.StateFiles {
			if file.Name == name {
				opened, err := s.fs.Open(s.fs.PathJoin(k.path, stateName, name))
				if err != nil {
					return nil, 0, fmt.Errorf("open %s of snapshot %s: %w", name, id, err)
				}
				return opened, file.Size, nil
			}
		}
	}
	return nil, 0, fmt.Errorf("open %s of snapshot %s: %w", name, id, os.ErrNotExist)
}
