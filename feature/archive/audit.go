package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	eventlog "cairn/log"
)

// An archived file can lose payloads without changing its size or hash, because the hash excludes payloads to allow
// erasure. For example, another cluster may have mistaken this log for a defunct one and erased events in its archive.
// Only reading the file detects that.

// look is the audit result for one archived file. It is valid until the file changes.
type look struct {
	file    File
	read    bool
	lacking bool // the file is corrupt, or lacks a payload that the local log has
}

// lacking reports whether an audit found f to be corrupt or missing a payload.
func (a *Archiver) lacking(f File) bool {
	return a.looks[f.Name] == look{file: f, read: true, lacking: true}
}

// Audit checks the contents of uploaded files. If one is corrupt or lacks a payload, the next call of Complete returns
// false. Audit always reads files that changed since the previous call, or in which another cluster may have erased
// payloads. It reads every other file once, newest first: at least one per call, and more until the deadline.
func (a *Archiver) Audit(ctx context.Context, deadline time.Time) error {
	defer a.lockSlow()()
	if a.log == "" || a.log != a.Log.LogID() {
		return nil
	}
	logMark, err := a.readMark(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // Complete reports the missing BACKUP file
	}
	if err != nil {
		return err
	}

	listed, err := a.list(ctx)
	if err != nil {
		return err
	}
	maps.DeleteFunc(a.looks, func(name string, l look) bool {
		_, exists := listed.files[inLog(l.file)]
		return !exists && strings.HasPrefix(name, a.dir()+"/")
	})

	var firstErr error
	allIntact := true
	hasReadOne := false
	newestFirst := func(x, y part) int { return cmp.Compare(y.last, x.last) }
	for _, p := range slices.SortedFunc(maps.Keys(a.stored), newestFirst) {
		file, exists := listed.files[p.name()]
		if !exists || file.Cold || a.stored[p] == 0 {
			continue
		}

		urgent := a.changed(file) || len(logMark.Erased) > 0 && !a.packedAlike(file, p)
		timeIsUp := hasReadOne && time.Now().After(deadline) // each round reads at least one file
		if !urgent && !a.looks[file.Name].read && timeIsUp {
			a.noteLook(look{file: file})
			continue
		}
		hasReadOne = hasReadOne || !a.looks[file.Name].read
		err := a.lookAt(ctx, file, p)
		switch {
		case errors.Is(err, ErrNotRead), ctx.Err() != nil:
			return ctx.Err()
		case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrReplaced): // a concurrent upload may delete or replace the file
			firstErr = cmp.Or(firstErr, fmt.Errorf("read %s: %w", a.Store.String(file.Name), err))
		}
		allIntact = allIntact && !a.lacking(file)
	}
	if firstErr != nil || !allIntact || len(logMark.Erased) == 0 {
		return firstErr
	}

	if logMark, err = a.ownMark(ctx); err != nil {
		return err
	}
	logMark.Erased = nil // the payloads that other logs erased here have been uploaded again
	return a.putMark(ctx, a.dir(), logMark)
}

// changed reports whether another process has replaced f since the last audit.
func (a *Archiver) changed(f File) bool {
	l, seen := a.looks[f.Name]
	return seen && l.file != f
}

// packedAlike reports whether the local segment is compressed and has the same size as f. Both then have the same
// payloads, because removing a payload always shrinks a compressed file.
func (a *Archiver) packedAlike(f File, p part) bool {
	local, err := a.Log.Excerpt(p.first, p.last, p.finished)
	return err == nil && local.Packed() && local.Size() == f.Size
}

func (a *Archiver) noteLook(l look) {
	if a.looks == nil {
		a.looks = map[string]look{}
	}
	a.looks[l.file.Name] = l
}

// wasRead reports whether the current version of f has been audited.
func (a *Archiver) wasRead(f File) bool { return a.looks[f.Name].read && !a.changed(f) }

// lookAt audits f and caches the result, unless one is already cached. The caller must hold slow and mu.
func (a *Archiver) lookAt(ctx context.Context, f File, p part) error {
	if a.wasRead(f) {
		return nil
	}
	intact := false
	err := a.aside(func() (err error) {
		intact, err = a.hasAll(ctx, f, p)
		return err
	})
	if err != nil {
		return err
	}
	a.noteLook(look{file: f, read: true, lacking: !intact})
	return nil
}

// hasAll reports whether f is intact and has every payload that the local log has for the same events. It needs no
// lock.
func (a *Archiver) hasAll(ctx context.Context, f File, p part) (bool, error) {
	local, err := a.Log.Excerpt(p.first, p.last, p.finished)
	if err != nil {
		return false, err
	}
	if f.MD5 != "" && f.Size == local.Size() { // a matching checksum avoids the download
		if sum, err := md5Of(ctx, local); err == nil && sum == f.MD5 {
			return true, nil
		}
	}

	lastHeader, err := a.Log.Header(p.last)
	if err != nil {
		return false, err
	}
	endsAtLast := false
	synced := false
	errLacking := errors.New("the file is corrupt or lacks a payload")
	files, path := onlyFile(ctx, a.Store, f)
	err = eventlog.Dump(files, path, func(piece eventlog.Piece) error {
		record := piece.Record
		switch {
		case piece.Damage != nil, record != nil && record.Payload != nil:
			return errLacking
		case record == nil:
			return nil
		}
		endsAtLast = bytes.Equal(record.Header, lastHeader)
		if !record.Event.Erased || record.Event.ErasedCopy {
			return nil
		}
		if !synced { // another node may have applied an erasure that this one has not yet seen
			if a.Sync(ctx) != nil {
				return ErrNotRead
			}
			synced = true
		}
		if a.Removed != nil && a.Removed(record.Event.Position) {
			return nil
		}
		return errLacking
	})
	if errors.Is(err, errLacking) || errors.As(err, new(*eventlog.CorruptError)) {
		return false, nil
	}
	return endsAtLast, err
}
