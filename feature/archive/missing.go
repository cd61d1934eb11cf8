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
	has, err := a.list(ctx)
	return has.last, err
}

// LastOf is like Last for the directory named after a log. It works before the node has applied any event.
func (a *Archiver) LastOf(ctx context.Context, log string) (uint64, error) {
	has, err := list(ctx, a.Store, log)
	return has.last, err
}

// firstMissing returns the name of a file that is missing from the store, or "".
func (a *Archiver) firstMissing(ctx context.Context) (string, error) {
	if _, err := a.readMark(ctx); errors.Is(err, fs.ErrNotExist) {
		return marker, nil
	} else if err != nil {
		return "", err
	}
	needed := a.storedAfter(0)
	_, err := a.inspect(ctx)
	if i := slices.IndexFunc(needed, func(p part) bool { return a.stored[p] == 0 }); i >= 0 && (err == nil || errors.Is(err, ErrHistory)) {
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
	has, err := a.Store.Get(ctx, a.dir()+"/"+HeadFile, 0, maxMarker)
	isMissing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCold)
	if err != nil && !isMissing || bytes.Equal(has, a.head) {
		return err
	}
	a.warnMissing(HeadFile)
	return a.send(ctx, HeadFile, bytes.NewReader(a.head), false)
}

// inspect rebuilds a.stored from a listing of the log's directory, and returns all listed files. It reads files whose
// size or footer does not match the local log. Such a file is either corrupt or has different events, in which case
// inspect returns ErrHistory.
func (a *Archiver) inspect(ctx context.Context) (map[string]File, error) {
	place := a.Place()
	has, err := a.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the archive %s: %w", place, err)
	}
	segments, position, err := a.Log.Sealed()
	if err == nil && position < has.last { // this node may be behind
		if err = a.Sync(ctx); err == nil {
			segments, position, err = a.Log.Sealed()
		}
	}
	if err != nil {
		return nil, err
	}
	if position < has.last {
		return nil, fmt.Errorf("%s has events up to position %d, but the cluster only up to %d: %w", place, has.last, position, ErrHistory)
	}
	before := a.stored
	if a.log != a.Log.LogID() {
		before = nil // the cached sizes may belong to another directory
	}
	a.stored, a.last = map[part]int64{}, 0
	a.noteCold(has)
	sealed, own := uint64(0), map[uint64]snapshot.Segment{}
	for _, s := range segments {
		sealed, own[s.Base] = s.Last, s
	}
	for _, p := range has.finished {
		s, known := own[p.first]
		intact := true
		switch {
		case known:
			p.last = s.Last
			if size := has.files[p.name()].Size; size == 0 || size != before[p] {
				intact, err = a.looksLike(ctx, has.files[p.name()], s)
			}
			if err != nil {
				return nil, err
			}
		case p.first == sealed+1: // Log.Sealed omits a sealed segment that ends at the last applied position
		default:
			return nil, fmt.Errorf("%s/%s matches no segment of the cluster: %w", place, p.name(), ErrHistory)
		}
		if err := a.inspectFile(ctx, has.files[p.name()], p, intact); err != nil {
			return nil, err
		}
	}
	for _, p := range has.recent {
		if p.last <= has.sealed { // skip redundant files, which can be numerous if the store forbids deletes
			a.stored[p] = 0
			continue
		}
		size := int64(-1)
		e, err := a.Log.Excerpt(p.first, p.last, false)
		if err == nil {
			size = e.Size()
		} else if !errors.Is(err, eventlog.ErrInsideFrame) && !errors.Is(err, eventlog.ErrNotFound) {
			return nil, err
		}
		f := has.files[p.name()]
		if err := a.inspectFile(ctx, f, p, f.Size == size); err != nil {
			return nil, err
		}
	}
	return has.files, nil
}

// looksLike reports whether f appears to be segment s. If the sizes differ, it compares the hash in the footer, because
// nodes may have compressed the segment differently or not at all.
func (a *Archiver) looksLike(ctx context.Context, f File, s snapshot.Segment) (bool, error) {
	own, err := a.Log.Excerpt(s.Base, s.Last, true)
	if err != nil || f.Size == own.Size() || f.Size == s.Size {
		return err == nil, err
	}
	info, err := eventlog.SealedInfo(onlyFile(ctx, a.Store, f))
	if damage := (*eventlog.CorruptError)(nil); errors.As(err, &damage) {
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
		a.stored[p], a.last = f.Size, max(a.last, p.last)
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
		if a.last = newest.last; a.last == 0 {
			return nil
		}
		f := files[newest.name()]
		switch same, err := a.same(ctx, f, newest); {
		case errors.Is(err, ErrCold): // the file names match the log, and the contents cannot be checked
			return nil
		case same || err != nil:
			return err
		}
		a.warnDamaged(f)
		a.stored[newest] = 0
	}
}
