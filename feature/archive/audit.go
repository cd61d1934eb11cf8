package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"cairn/internal/positions"
	eventlog "cairn/log"
)

// An archived file can lose payloads without changing its size or hash, because the hash excludes payloads to allow
// erasure. For example, another cluster may have mistaken this log for a defunct one and erased events in its archive.
// Only reading the file detects that. The same holds for a file in which a late upload has brought an erased payload back.

// ErrUnerased means that an audit has found an erased payload in the archive, and could not remove it.
var ErrUnerased = errors.New("an erased payload has returned to the archive")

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
// false. If one has the payload of a completed erasure, Audit replaces it. Audit always reads files that changed since the
// previous call, or in which another cluster may have erased payloads. It reads every other file once, newest first: at
// least one per call, and more until the deadline.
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

	var erased *positions.Set
	if a.Erased != nil {
		erased = erased.With(a.Erased(a.swept()))
	}

	var firstErr error
	allIntact := true
	hasReadOne := false
	for _, p := range a.toAudit(listed, erased) {
		file, exists := listed.files[p.name()]
		if !exists || file.Cold {
			continue
		}

		urgent := a.changed(file) || len(logMark.Erased) > 0 && !a.packedAlike(file, p)
		timeIsUp := hasReadOne && time.Now().After(deadline) // each round reads at least one file
		if !urgent && !a.looks[file.Name].read && timeIsUp {
			a.noteLook(look{file: file})
			continue
		}
		hasReadOne = hasReadOne || !a.looks[file.Name].read
		err := a.lookAt(ctx, file, p, erased)
		switch {
		case errors.Is(err, ErrNotRead), ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, ErrUnerased):
			firstErr = cmp.Or(firstErr, err)
		case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrReplaced): // a concurrent upload may delete or replace the file
			firstErr = cmp.Or(firstErr, fmt.Errorf("read %s: %w", a.Store.String(file.Name), err))
		}
		allIntact = allIntact && !a.lacking(file)
	}
	firstErr = cmp.Or(firstErr, a.purgeReturned(ctx))
	if firstErr != nil || !allIntact || len(logMark.Erased) == 0 {
		return firstErr
	}

	if logMark, err = a.ownMark(ctx); err != nil {
		return err
	}
	logMark.Erased = nil // the payloads that other logs erased here have been uploaded again
	return a.putMark(ctx, a.dir(), logMark)
}

// toAudit returns the files that a restore needs and those that may have erased payloads, newest first. A late upload can
// create a recent file that is redundant, or that this node does not know.
func (a *Archiver) toAudit(listed listing, erased *positions.Set) (parts []part) {
	for p, size := range a.stored {
		if size > 0 {
			parts = append(parts, p)
		}
	}
	for _, p := range listed.recent {
		if a.stored[p] == 0 && p.last <= a.last && p.hasAny(erased) {
			parts = append(parts, p)
		}
	}
	slices.SortFunc(parts, func(x, y part) int { return cmp.Compare(y.last, x.last) })
	return parts
}

// eraseAgain replaces a file that has an erased payload. The caller must hold slow and mu.
func (a *Archiver) eraseAgain(ctx context.Context, f File, p part) error {
	a.Logger.Warn("an erased payload has returned to the archive, and is removed again", "file", a.Store.String(f.Name))
	if a.unpurged == nil {
		a.unpurged = map[string]bool{}
	}
	a.unpurged[f.Name] = true
	err := a.aside(func() error { return a.storeAgain(ctx, f, p, true /* erased */) })
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnerased, err)
	}
	return nil
}

// purgeReturned deletes the noncurrent versions of the files that eraseAgain has replaced. The caller must hold slow and mu.
func (a *Archiver) purgeReturned(ctx context.Context) error {
	for name := range a.unpurged {
		err := a.aside(func() error {
			return a.Store.Purge(ctx, path.Dir(name)+"/", func(other string) bool { return other == name })
		})
		if err != nil {
			return fmt.Errorf("%w: remove older versions of %s: %w", ErrUnerased, a.Store.String(name), err)
		}
		delete(a.unpurged, name)
	}
	return nil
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

// lookAt audits f and caches the result, unless one is already cached. It replaces f if that has a payload of the erased
// events, which may be nil. The caller must hold slow and mu.
func (a *Archiver) lookAt(ctx context.Context, f File, p part, erased *positions.Set) error {
	if a.wasRead(f) {
		return nil
	}
	intact := false
	err := a.aside(func() (err error) {
		intact, err = a.hasAll(ctx, f, p, erased)
		return err
	})
	if errors.Is(err, ErrUnerased) {
		return a.eraseAgain(ctx, f, p)
	}
	if err != nil {
		return err
	}
	a.noteLook(look{file: f, read: true, lacking: !intact})
	return nil
}

// hasAll reports whether f is intact and has every payload that the local log has for the same events. It returns
// ErrUnerased if f has a payload of the erased events. It needs no lock.
func (a *Archiver) hasAll(ctx context.Context, f File, p part, erased *positions.Set) (bool, error) {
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
	files, name := onlyFile(ctx, a.Store, f)
	err = eventlog.Dump(files, name, func(piece eventlog.Piece) error {
		record := piece.Record
		switch {
		case piece.Damage != nil, record != nil && record.Payload != nil:
			return errLacking
		case record == nil:
			return nil
		case hasPayloadOf(record, erased):
			return ErrUnerased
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
