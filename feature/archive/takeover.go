package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/google/uuid"

	"cairn/event"
)

// A cloned machine has the same log ID as its original. A Claim normally keeps it from writing. If it is adopted or
// goes undetected, two clusters upload different events to one directory. The cluster that detects the conflict moves
// to another directory, so that both logs remain restorable:
//
//   - The BACKUP file identifies the uploading process, which reads it before each upload to detect another writer.
//   - If the writer has changed, the process compares the archive with its log. They match if the writer was a node of
//     the same cluster, and uploads continue.
//   - Otherwise the process moves to a new directory, provided that the archive matched its log earlier. A process that
//     has only ever seen a divergent history writes nothing, because it may be the clone, or its disk may have been
//     rolled back.

// dir returns the name of the directory that has this log.
func (a *Archiver) dir() string {
	if dir := a.otherDir.Load(); dir != nil {
		return *dir
	}
	return a.Log.LogID()
}

// Place returns the path or URL of the log's archive directory. It does not block.
func (a *Archiver) Place() string { return a.Store.String(a.dir()) }

// OtherCluster is the prefix of a non-empty Notice. Other nodes match on it, so it must not change.
const OtherCluster = "another cluster stores other events of the same log"

// Notice returns a warning if another cluster is known to archive under the same log ID, and "" otherwise. It does not
// block.
func (a *Archiver) Notice() string {
	if a.otherDir.Load() == nil {
		return ""
	}
	return fmt.Sprintf(OtherCluster+" in %s: perhaps a copy of a machine runs with the same -archive. Stop the copy, or give it a different -archive. This cluster's log is in %s",
		a.Store.String(a.Log.LogID()), a.Place())
}

// takeOver finds the directory that matches this log's history and loads its listing. If it fails, the previous
// directory stays selected, so that an erasure does not mistake a clone's directory for this log's own.
func (a *Archiver) takeOver(ctx context.Context) (err error) {
	log := a.Log.LogID()
	previous := a.otherDir.Swap(nil)
	defer func() {
		if err != nil {
			a.otherDir.Store(previous)
		}
	}()
	readErr := a.read(ctx)
	if !errors.Is(readErr, ErrHistory) {
		return readErr
	}
	all, err := archives(ctx, a.Store)
	if err != nil {
		return err
	}
	for _, other := range all {
		if other.Log != log || other.dir == log {
			continue
		}
		a.otherDir.Store(&other.dir)
		if err = a.read(ctx); !errors.Is(err, ErrHistory) {
			return err
		}
	}
	if a.matched != log {
		return readErr
	}
	dir := uuid.NewString()
	a.otherDir.Store(&dir)
	a.Logger.Warn("another cluster stores other events of the same log in the archive: perhaps a copy of a machine runs with the same -archive",
		"other", a.Store.String(log), "place", a.Place())
	return a.read(ctx)
}

// ownMark returns the stored BACKUP contents, updated with this log's format, ID and ancestors. Writer is unchanged.
func (a *Archiver) ownMark(ctx context.Context) (mark, error) {
	m, err := a.readMark(ctx)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	m.Format = Format
	m.Log = a.Log.LogID()
	m.Ancestors = append([]event.Ancestor{}, a.Log.Ancestors()...)
	return m, err
}

// beginWriting records this process as the writer in the BACKUP file.
func (a *Archiver) beginWriting(ctx context.Context) error {
	m, err := a.ownMark(ctx)
	if err != nil {
		return err
	}
	if m.Writer != "" && m.Writer == a.writer {
		return nil
	}

	m.Writer = uuid.NewString()
	if err := a.putMark(ctx, a.dir(), m); err != nil {
		return err
	}
	a.writer = m.Writer
	return nil
}

// checkWriter invalidates the cached listing if the BACKUP file is missing or another process has become the writer.
func (a *Archiver) checkWriter(ctx context.Context) error {
	m, err := a.readMark(ctx)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		a.warnMissing(marker)
	case err != nil || m.Writer == a.writer:
		return err
	}
	a.log = ""
	return nil
}
