package archive

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"strings"
	"time"

	"cairn/internal/positions"
)

// late is how long a signed S3 request remains valid.
const late = 15 * time.Minute

// Removal specifies the erased or deleted payloads to remove from an archive.
type Removal struct {
	Events  *positions.Set
	Through uint64 // position of the event that permitted the removal; rows of older archived states are removed too
	// Erased marks an erasure, which must also purge noncurrent versions of files. After a deletion, they remain until
	// the store expires them.
	Erased bool
	// Clean lists the files of a snapshot that the node took after wiping the payloads, which need not be removed. Only its
	// fields Wiped and Files are used. It may be nil.
	Clean *State
	// Again makes EraseEarlier check even the archives that record the removal as done, because of a late upload.
	Again bool
	// Recheck means that EraseEarlier has completed this removal before. It then spares the state of a log that is in use.
	Recheck bool
}

// Remove replaces every archived file that may contain the payloads. They must already have been removed from the local
// log.
//
// For an erasure, every node with an archive must call Remove. A node that was paused during an upload can reintroduce
// the payloads. Its own call then removes them, because Remove waits for all uploads that started before it.
func (a *Archiver) Remove(ctx context.Context, r Removal) error {
	defer a.lockSlow()()
	if r.Events.Len() == 0 {
		return nil
	}

	m, err := a.readMark(ctx)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if a.log != a.Log.LogID() || m.Writer != a.writer { // check the archive first, to avoid overwriting a divergent history
		if err := a.takeOver(ctx); err != nil {
			return err
		}
		defer func() { a.log = "" }() // another node may be the active uploader
	}

	segments, _, err := a.Log.Sealed()
	if err != nil {
		return err
	}
	s := newSweep(a.Store, a.dir(), r.Events, r.Through)
	s.rows.ofDeletions = !r.Erased
	for _, segment := range segments {
		s.finished[finishedDir+segment.Name] = finishedPart(segment)
	}

	begun := time.Now() // the sweep may miss uploads that take effect after this
	err = a.aside(func() error {
		if err := a.exemptCleanRows(ctx, &s.rows, r.Clean); err != nil {
			return err
		}
		return s.replace(ctx, func(f File, p part) error { return a.storeAgain(ctx, f, p, r.Erased) })
	})
	if err != nil || !r.Erased {
		return err
	}

	// A late upload may bring back the very file that an audit has accepted before the erasure.
	maps.DeleteFunc(a.looks, func(name string, _ look) bool { return s.mayHave(name) })

	if err := s.purge(ctx); err != nil {
		return err
	}
	last := a.lastArrival(s, begun)
	if last.After(begun) {
		return &LateError{Upload: "an upload that was cut off", Until: last}
	}
	a.sums = nil
	return nil
}

// lastArrival returns the latest time at which an upload with an unknown outcome could reintroduce payloads that s
// removes. It forgets uploads that expire by the time after.
func (a *Archiver) lastArrival(s *sweep, after time.Time) (last time.Time) {
	if !a.CutOff.IsZero() {
		last = a.LastArrival(a.CutOff)
	}
	a.unanswered.Range(func(name, ended any) bool {
		until := a.LastArrival(ended.(time.Time))
		switch {
		case !until.After(after):
			a.unanswered.CompareAndDelete(name, ended)
		case until.After(last) && s.mayHave(name.(string)):
			last = until
		}
		return true
	})
	return last
}

// LastCutOff returns when the last upload with an unknown outcome failed, or zero if none can still take effect. Pass
// it as CutOff at the next startup.
func (a *Archiver) LastCutOff() time.Time {
	last := a.CutOff
	a.unanswered.Range(func(_, ended any) bool {
		if ended.(time.Time).After(last) {
			last = ended.(time.Time)
		}
		return true
	})
	if time.Now().After(a.LastArrival(last)) {
		return time.Time{}
	}
	return last
}

// sweep applies a Removal to one log's directory.
type sweep struct {
	events   *positions.Set
	rows     rowFilter
	store    Store
	dir      string
	finished map[string]part // the log's sealed segments, by file name
}

func newSweep(store Store, dir string, events *positions.Set, through uint64) *sweep {
	return &sweep{events: events, rows: rowFilter{dir: dir, through: through}, store: store, dir: dir, finished: map[string]part{}}
}

// affected returns the range of events in the named file, and whether it includes a payload to remove. It uses only the
// name, because the file may exist only as noncurrent versions.
func (s *sweep) affected(name string) (p part, affected bool) {
	p, known := parseName(strings.TrimPrefix(name, s.dir+"/"))
	if p.finished {
		p, known = s.finished[p.name()]
	}
	return p, known && p.hasAny(s.events)
}

// mayHave reports whether a file may contain a payload to remove, or projection rows derived from one.
func (s *sweep) mayHave(name string) bool {
	_, affected := s.affected(name)
	return affected || s.rows.matches(name)
}

// replace removes the rows of older states, and calls visit with each segment that may have the payloads.
func (s *sweep) replace(ctx context.Context, visit func(File, part) error) error {
	if err := s.rows.drop(ctx, s.store); err != nil {
		return err
	}
	for _, dir := range []string{finishedDir, recentDir} {
		files, err := s.store.List(ctx, s.dir+"/"+dir)
		if err != nil {
			return err
		}
		for _, f := range files {
			if p, affected := s.affected(f.Name); affected {
				if err := visit(f, p); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// purge deletes the noncurrent versions of all files that may contain the removed data.
func (s *sweep) purge(ctx context.Context) error {
	var errs error
	for _, dir := range []string{s.dir + "/" + finishedDir, s.dir + "/" + recentDir, s.dir + "/" + stateDir} {
		if err := s.store.Purge(ctx, dir, s.mayHave); err != nil {
			errs = errors.Join(errs, fmt.Errorf("remove older versions in %s: %w", s.store.String(dir), err))
		}
	}
	return errs
}

// storeAgain uploads the local version of f unless the archived one is identical. The caller must not hold mu.
//
// A payload starts with random bytes, so removing one always shrinks a compressed file, and deletions can rely on the
// size. Another node's file could have the same size by chance, however, so erasures always compare contents.
func (a *Archiver) storeAgain(ctx context.Context, f File, p part, erased bool) error {
	local, err := a.Log.Excerpt(p.first, p.last, p.finished)
	if err != nil {
		return err
	}
	isUnchanged := !erased && local.Packed() && local.Size() == f.Size
	if isUnchanged {
		return nil
	}
	localSum, err := md5Of(ctx, local)
	if err != nil {
		return err
	}
	if f.MD5 == localSum || a.contents(ctx, f) == localSum {
		return nil
	}

	err = a.sendTo(ctx, f.Name, local, false /* fresh */)
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil && a.stored[p] > 0 {
		a.stored[p] = local.Size()
		delete(a.looks, f.Name)
	}
	return err
}

// md5Of returns what File.MD5 would be for contents.
func md5Of(ctx context.Context, data Contents) (string, error) {
	sum := md5.New()
	_, err := data.WriteTo(newPacedWriter(ctx, sum))
	return hex.EncodeToString(sum.Sum(nil)), err
}

// contents downloads f and returns its MD5, or "" on failure. The result differs from f.MD5 if the store encrypts
// files, as S3 does with SSE-KMS. It is cached for files that have an ETag.
func (a *Archiver) contents(ctx context.Context, f File) string {
	if known, ok := a.sums[f]; ok {
		return known
	}
	sum := md5.New()
	if _, err := io.Copy(sum, io.NewSectionReader(newReader(ctx, a.Store, f), 0, f.Size)); err != nil {
		return ""
	}
	checksum := hex.EncodeToString(sum.Sum(nil))
	if f.MD5 != "" { // the ETag changes with the contents, so f is a valid cache key
		if a.sums == nil {
			a.sums = map[File]string{}
		}
		a.sums[f] = checksum
	}
	return checksum
}

// KeptUntil returns the end of the retention period if Remove failed because of Object Lock, and zero for any other
// error.
func KeptUntil(err error) time.Time {
	if locked, ok := errors.AsType[*LockedError](err); ok {
		return locked.Until
	}
	return time.Time{}
}
