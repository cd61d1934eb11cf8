package archive

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	eventlog "cairn/log"
	"cairn/snapshot"
)

// Complete reports whether the store still has all uploaded files. The next Upload replaces any that were deleted or
// corrupted. Complete itself replaces a missing tree head.
func (a *Archiver) Complete(ctx context.Context) (bool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.log == "" || a.log != a.Log.LogID() {
		return true, nil // the next Upload reloads the listing anyway
	}
	a.loan = nil // the directory that segments are borrowed from may have been deleted
	missing, err := a.firstMissing(ctx)
	if err != nil {
		a.log = "" // some files were not inspected
		return false, err
	}
	if missing == "" {
		err = a.restoreHead(ctx)
		return err == nil, err
	}
	a.warnMissing(missing)
	a.log = ""
	return false, nil
}

// Last returns this log's last archived position according to the listing. It does not verify the files.
func (a *Archiver) Last(ctx context.Context) (uint64, error) {
	listed, err := a.list(ctx)
	return listed.last, err
}

// LastOf is like Last for the directory named after a log. It works before the node has applied any event.
func (a *Archiver) LastOf(ctx context.Context, log string) (uint64, error) {
	listed, err := list(ctx, a.Store, log)
	return listed.last, err
}

// firstMissing returns the name of a file that is missing from the store, or "".
func (a *Archiver) firstMissing(ctx context.Context) (string, error) {
	_, err := a.readMark(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		return marker, nil
	}
	if err != nil {
		return "", err
	}

	needed := a.storedAfter(0)
	_, err = a.inspect(ctx)
	if err != nil && !errors.Is(err, ErrHistory) {
		return "", err
	}
	i := slices.IndexFunc(needed, func(p part) bool { return a.stored[p] == 0 })
	if i >= 0 {
		return needed[i].name(), nil
	}
	return "", err
}

func (a *Archiver) warnMissing(name string) {
	a.Logger.Warn("files of the archive are missing or damaged, and are stored again", "first", a.Store.String(a.dir()+"/"+name))
	if a.Missing != nil {
		a.Missing()
	}
}

// restoreHead stores the signed tree head again, unless the store has it.
func (a *Archiver) restoreHead(ctx context.Context) error {
	if a.head == nil {
		return nil
	}
	storedHead, err := a.Store.Get(ctx, a.dir()+"/"+HeadFile, 0, maxMarker)
	isMissing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCold)
	if err != nil && !isMissing || bytes.Equal(storedHead, a.head) {
		return err
	}
	a.warnMissing(HeadFile)
	return a.send(ctx, HeadFile, bytes.NewReader(a.head), false /* fresh */)
}

// inspect rebuilds a.stored from a listing of the log's directory, and returns all listed files. It reads files whose
// size or footer does not match the local log. Such a file is either corrupt or has different events, in which case
// inspect returns ErrHistory.
func (a *Archiver) inspect(ctx context.Context) (map[string]File, error) {
	place := a.Place()
	listed, err := a.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the archive %s: %w", place, err)
	}

	segments, position, err := a.Log.Sealed()
	if err == nil && position < listed.last { // this node may be behind
		if err := a.Sync(ctx); err != nil {
			return nil, err
		}
		segments, position, err = a.Log.Sealed()
	}
	if err != nil {
		return nil, err
	}
	if position < listed.last {
		return nil, fmt.Errorf("%s has events up to position %d, but the cluster only up to %d: %w", place, listed.last, position, ErrHistory)
	}

	previousSizes := a.stored
	if a.log != a.Log.LogID() {
		previousSizes = nil // the cached sizes may belong to another directory
	}
	a.stored = map[part]int64{}
	a.last = 0
	a.noteCold(listed)

	if err := a.inspectSealed(ctx, place, listed, segments, previousSizes); err != nil {
		return nil, err
	}
	if err := a.inspectRecent(ctx, listed); err != nil {
		return nil, err
	}
	return listed.files, nil
}

// inspectSealed compares the archived sealed segments with the local ones. A file that still has its previous size is
// presumed intact.
func (a *Archiver) inspectSealed(ctx context.Context, place string, listed listing, segments []snapshot.Segment, previousSizes map[part]int64) error {
	sealed := uint64(0)
	localByBase := map[uint64]snapshot.Segment{}
	for _, segment := range segments {
		sealed = segment.Last
		localByBase[segment.Base] = segment
	}

	for _, p := range listed.finished {
		segment, known := localByBase[p.first]
		intact := true
		switch {
		case known:
			p.last = segment.Last
			file := listed.files[p.name()]
			if file.Size == 0 || file.Size != previousSizes[p] {
				var err error
				intact, err = a.looksLike(ctx, file, segment)
				if err != nil {
					return err
				}
			}
		case p.first == sealed+1: // Log.Sealed omits a sealed segment that ends at the last applied position
		default:
			return fmt.Errorf("%s/%s matches no segment of the cluster: %w", place, p.name(), ErrHistory)
		}
		if err := a.inspectFile(ctx, listed.files[p.name()], p, intact); err != nil {
			return err
		}
	}
	return nil
}

// inspectRecent compares the recent files, which are excerpts of a segment that was not yet sealed, with the local log.
func (a *Archiver) inspectRecent(ctx context.Context, listed listing) error {
	for _, p := range listed.recent {
		if p.last <= listed.sealed { // skip redundant files, which can be numerous if the store forbids deletes
			a.stored[p] = 0
			continue
		}

		size := int64(-1) // without a local excerpt, no size matches, so the file is read
		excerpt, err := a.Log.Excerpt(p.first, p.last, false)
		if err == nil {
			size = excerpt.Size()
		} else if !errors.Is(err, eventlog.ErrInsideFrame) && !errors.Is(err, eventlog.ErrNotFound) {
			return err
		}
		f := listed.files[p.name()]
		if err := a.inspectFile(ctx, f, p, f.Size == size); err != nil {
			return err
		}
	}
	return nil
}

// looksLike reports whether f appears to be segment s. If the sizes differ, it compares the hash in the footer, because
// nodes may have compressed the segment differently or not at all.
func (a *Archiver) looksLike(ctx context.Context, f File, s snapshot.Segment) (bool, error) {
	own, err := a.Log.Excerpt(s.Base, s.Last, true)
	if err != nil {
		return false, err
	}
	if f.Size == own.Size() || f.Size == s.Size {
		return true, nil
	}

	info, err := eventlog.SealedInfo(onlyFile(ctx, a.Store, f))
	if _, ok := errors.AsType[*eventlog.CorruptError](err); ok {
		return false, nil
	}
	if errors.Is(err, ErrCold) {
		return true, nil
	}
	return hex.EncodeToString(info.Hash[:]) == s.Hash, err
}

// inspectFile records in a.stored whether f is intact. It reads the file if intact is false or the file failed an
// audit.
func (a *Archiver) inspectFile(ctx context.Context, f File, p part, intact bool) error {
	if !intact || a.lacking(f) {
		var err error
		if intact, err = a.same(ctx, f, p); err != nil {
			return err
		}
	}
	a.stored[p] = 0
	if intact {
		a.stored[p] = f.Size
		a.last = max(a.last, p.last)
	} else {
		a.warnDamaged(f)
	}
	return nil
}

func (a *Archiver) warnDamaged(f File) {
	a.Logger.Warn("a file of the archive is damaged, and is stored again if needed", "file", a.Store.String(f.Name))
}

// compareNewest checks that the newest archived file matches the local log. If it does, all earlier events match too,
// because an event depends on its timestamp and its Raft index and term. A corrupt file is marked as missing, so that
// it is uploaded again.
func (a *Archiver) compareNewest(ctx context.Context, files map[string]File) error {
	for {
		var newest part
		for p, size := range a.stored {
			if size > 0 && p.last > newest.last {
				newest = p
			}
		}
		a.last = newest.last
		if a.last == 0 {
			return nil
		}

		f := files[newest.name()]
		same, err := a.same(ctx, f, newest)
		switch {
		case errors.Is(err, ErrCold): // the file names match the log, and the contents cannot be checked
			return nil
		case same || err != nil:
			return err
		}
		a.warnDamaged(f)
		a.stored[newest] = 0
	}
}
