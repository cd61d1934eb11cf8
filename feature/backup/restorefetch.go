package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"cairn/feature/archive"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// Files are downloaded into a directory that survives an interruption, and hard-linked from there. A file is renamed to
// its final name once it is complete and durable. Every restore verifies the files that it reuses, because they may
// come from a different backup.

const (
	// copyTries is the maximum number of attempts to download a file that is replaced during the download.
	copyTries = 10
	// copyBytes is the size of each read during a download.
	copyBytes = 8 << 20
	// maxFilesAtOnce limits filesAtOnce on machines with many processors.
	maxFilesAtOnce = 12
)

// InterruptedError means that a restore stopped early, and that the next attempt can reuse the downloaded files.
type InterruptedError struct{ Cause error }

func (e *InterruptedError) Error() string { return e.Cause.Error() }
func (e *InterruptedError) Unwrap() error { return e.Cause }

// interrupted wraps an error from reading the backup in an *InterruptedError, unless a retry would fail in the same
// way.
func interrupted(err error) error {
	if err == nil || mustCopyEvents(err) || isAny(err, eventlog.ErrFormat, syscall.ENOSPC) {
		return err
	}
	return &InterruptedError{err}
}

// filesAtOnce is how many files are fetched and verified at a time.
func filesAtOnce() int { return min(max(4, runtime.GOMAXPROCS(0)), maxFilesAtOnce) }

// each calls do for all files, several at a time, until one call fails.
func each[T any](ctx context.Context, files []T, do func(T) error) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(filesAtOnce())
	for _, f := range files {
		group.Go(func() error {
			if groupCtx.Err() != nil {
				return nil
			}
			return do(f)
		})
	}
	err := group.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// keptBefore removes the downloads of an earlier attempt that this restore cannot use, and returns the size of the
// rest.
func (r *restore) keptBefore(segments []Segment) (size int64, err error) {
	if err := snapshot.MakeDir(r.FS, r.copied, 0o700); err != nil {
		return 0, err
	}
	useful := map[string]bool{}
	for _, s := range segments {
		useful[s.Name] = s.Hash != ""
	}
	if r.state != nil {
		for _, f := range r.state.Files {
			useful[keptName(f)] = true
		}
	}
	names, err := r.FS.List(r.copied)
	for _, name := range names {
		path := r.FS.PathJoin(r.copied, name)
		if useful[name] {
			size += storedSize(r.FS, path, 0)
		} else {
			err = errors.Join(err, r.FS.Remove(path))
		}
	}
	return size, err
}

// storedSize returns the on-disk size of a possibly compressed file, or the fallback value unknown if Stat fails.
func storedSize(fs vfs.FS, path string, unknown int64) int64 {
	if stored := fs.Unwrap(); stored != nil { // bypass the decompressing wrapper; an archive has none and already reports stored sizes
		fs = stored
	}
	if st, err := fs.Stat(path); err == nil {
		return st.Size()
	}
	return unknown
}

// fetchSegments downloads segments into the new log's directory, and records in r.wiped the restored events that lack
// payloads.
func (r *restore) fetchSegments(ctx context.Context, segments []Segment, dir string) error {
	var mu sync.Mutex
	done := uint64(0)
	err := each(ctx, segments, func(s Segment) error {
		wiped, err := r.placeSegment(s, r.FS.PathJoin(dir, s.Name))
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		r.wiped = r.wiped.With(slices.DeleteFunc(wiped, func(p uint64) bool { return p > r.restorePosition }))
		done += min(s.Last, r.restorePosition) - s.Base + 1
		r.Progress("copy", done, r.restorePosition)
		return nil
	})
	if err != nil {
		return interrupted(err)
	}
	return snapshot.SyncDir(r.FS, dir)
}

// placeSegment verifies a segment and installs it at path to in the new log. It returns the positions that lack
// payloads.
func (r *restore) placeSegment(s Segment, to string) (wiped []uint64, err error) {
	if r.lent != nil && s.Hash != "" && s.Last < r.restorePosition {
		r.lent.add(to, r.path(s))
		return r.verifyWiped(r.FromFS, r.path(s), s)
	}
	path := r.FS.PathJoin(r.copied, s.Name)
	if wiped, err = r.fetchSegment(s, path); err != nil {
		return nil, err
	}
	if s.Hash == "" || s.Last > r.restorePosition { // copy rather than link, because the restore modifies this segment
		return wiped, snapshot.CopyPrefix(r.FS, path, to, s.Size)
	}
	return wiped, snapshot.LinkOrCopy(r.FS, path, to)
}

// verifyWiped verifies that the file at path is segment s. It returns the positions that lack payloads.
func (r *restore) verifyWiped(fs vfs.FS, path string, s Segment) ([]uint64, error) {
	hash, wiped, err := eventlog.VerifyWiped(fs, path, s.Last, s.Hash != "")
	if err == nil && s.Hash != "" && hex.EncodeToString(hash[:]) != s.Hash {
		err = &eventlog.CorruptError{File: r.path(s), Reason: "it is not the segment that was backed up"}
	}
	return wiped, err
}

// fetchSegment downloads a segment in its stored encoding, unless an earlier attempt did, and verifies it.
func (r *restore) fetchSegment(s Segment, to string) (wiped []uint64, err error) {
	verified := func() ([]uint64, error) { return r.verifyWiped(r.FS, to, s) }
	wiped, err = verified()
	if !mustCopyEvents(err) { // otherwise the file is missing, corrupt or from another backup
		return wiped, err
	}
	err = r.fetchStored(r.path(s), to)
	for try := 1; errors.Is(err, archive.ErrReplaced) && try < copyTries; try++ { // running nodes replace archived segments with compressed ones
		err = r.fetchStored(r.path(s), to)
	}
	if err != nil {
		return nil, err
	}
	return verified()
}

// fetchStored copies a file of the backup without decompressing it.
func (r *restore) fetchStored(from, to string) error {
	f, err := r.FromFS.Open(from, vfs.SequentialReadsOption)
	if err != nil {
		return fmt.Errorf("open %s: %w", from, err)
	}
	defer f.Close()
	if packed, size, ok := eventlog.Stored(f); ok {
		return r.fetch(io.NewSectionReader(packed, 0, size), to)
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return r.fetch(io.NewSectionReader(f, 0, info.Size()), to)
}

// fetch copies from into a temporary file, syncs it, and renames it to the path to.
func (r *restore) fetch(from *io.SectionReader, to string) error {
	w, err := r.FS.Create(to+partSuffix, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	buffer := make([]byte, min(from.Size()+1, copyBytes))
	onlyWriter := struct{ io.Writer }{w} // hides any ReadFrom method, which would bypass the buffer
	if _, err := io.CopyBuffer(onlyWriter, from, buffer); err != nil {
		return errors.Join(err, w.Close())
	}
	syncErr := w.Sync()
	if err := errors.Join(syncErr, w.Close()); err != nil {
		return err
	}
	return r.FS.Rename(to+partSuffix, to)
}
