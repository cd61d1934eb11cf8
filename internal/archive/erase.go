package archive

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"cairn/internal/positions"
)

// late is how long a signed request can be used.
const late = 15 * time.Minute

// Erase replaces all files that may have the payloads of some events, and removes older versions of
// them. It removes the rows of states from before the position through, too. The log must not have these payloads any more. positions are sorted.
//
// Every node with an archive must call it. A node that was paused in the middle of an upload stores
// the payloads again, and then removes them itself, because its methods wait for each other.
func (a *Archiver) Erase(ctx context.Context, positions []uint64, through uint64) error {
	defer a.lockSlow()()
	if len(positions) == 0 {
		return nil
	}
	if a.log == "" { // another history must not be overwritten
		if err := a.takeOver(ctx); err != nil {
			return err
		}
		defer func() { a.log = "" }() // it may be another node's turn
	}
	e, err := a.newErasure(setOf(positions), through)
	if err == nil {
		err = a.aside(func() error { return e.replace(ctx, func(f File, p part) error { return a.replaceErased(ctx, f, p) }) })
	}
	if err == nil {
		err = e.purge(ctx)
	}
	if err != nil {
		return err
	}
	if at := a.unanswered.Load(); at != nil {
		if wait := cmp.Or(a.Late, late) - time.Since(*at); wait > 0 {
			return fmt.Errorf("an upload that was cut off may still arrive within %s", wait.Round(time.Second))
		}
	}
	a.sums = nil
	return nil
}

// erasure removes payloads from the archive of one log.
type erasure struct {
	store     Store
	dir       string
	positions *positions.Set
	finished  map[string]part // the log's finished segments, by name
	through   uint64          // rows of states that are not wiped up to this position are removed
}

func setOf(sorted []uint64) *positions.Set { return (*positions.Set)(nil).With(sorted) }

func (a *Archiver) newErasure(events *positions.Set, through uint64) (*erasure, error) {
	segments, _, err := a.Log.Sealed()
	e := &erasure{a.Store, a.dir(), events, map[string]part{}, through}
	for _, s := range segments {
		p := part{s.Base, s.Last, true}
		e.finished[p.name()] = p
	}
	return e, err
}

// ErrNotRead means that it is not known what the store has. Upload finds out.
var ErrNotRead = errors.New("the archive was not read yet")

// RemoveDeleted replaces the files that still have payloads of deleted events, and removes the rows of states from before the position
// through. The log must not have these payloads any more.
// Older versions of the files stay until the store removes them.
func (a *Archiver) RemoveDeleted(ctx context.Context, deleted *positions.Set, through uint64) error {
	defer a.lockSlow()()
	if a.log == "" || a.log != a.Log.LogID() {
		return ErrNotRead
	}
	e, err := a.newErasure(deleted, through)
	if err != nil {
		return err
	}
	replace := func(f File, p part) error {
		if p.finished {
			// A payload begins with random bytes, so each one that is gone makes a packed file smaller.
			now, err := a.Log.Excerpt(p.first, p.last, true)
			if err != nil || now.Packed() && now.Size() == f.Size {
				return err
			}
		}
		return a.replaceErased(ctx, f, p)
	}
	return a.aside(func() error { return e.replace(ctx, replace) })
}

// affected returns the events of a file, and whether one of them is erased. The file may be deleted, and have
// older versions.
func (e *erasure) affected(name string) (p part, affected bool) {
	p, known := parseName(strings.TrimPrefix(name, e.dir+"/"))
	if p.finished {
		p, known = e.finished[p.name()]
	}
	next, some := e.positions.Next(p.first)
	return p, known && some && next <= p.last
}

// replace removes the rows of older states, and calls visit with each segment that may have the payloads.
func (e *erasure) replace(ctx context.Context, visit func(File, part) error) error {
	if err := dropRows(ctx, e.store, e.dir, e.through); err != nil {
		return err
	}
	for _, dir := range []string{finishedDir, recentDir} {
		files, err := e.store.List(ctx, e.dir+"/"+dir)
		if err != nil {
			return err
		}
		for _, f := range files {
			if p, affected := e.affected(f.Name); affected {
				if err := visit(f, p); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// purge removes older versions of these files.
func (e *erasure) purge(ctx context.Context) error {
	var kept error
	for _, dir := range []string{e.dir + "/" + finishedDir, e.dir + "/" + recentDir, e.dir + "/" + stateDir} {
		err := e.store.Purge(ctx, dir, func(name string) bool {
			_, affected := e.affected(name)
			return affected || hasOldRows(e.dir, name, e.through)
		})
		if err != nil {
			kept = errors.Join(kept, fmt.Errorf("remove older versions in %s: %w", e.store.String(dir), err))
		}
	}
	return kept
}

// replaceErased stores a file again as it is now, unless the store has it like that. The caller does not hold mu.
func (a *Archiver) replaceErased(ctx context.Context, f File, p part) error {
	now, err := a.Log.Excerpt(p.first, p.last, p.finished)
	if err != nil {
		return err
	}
	sum := md5.New()
	if _, err := now.WriteTo(newPacedWriter(ctx, sum)); err != nil {
		return err
	}
	if want := hex.EncodeToString(sum.Sum(nil)); f.MD5 == want || a.contents(ctx, f) == want {
		return nil
	}
	err = a.sendTo(ctx, f.Name, now, false)
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil && a.stored[p] > 0 {
		a.stored[p] = now.Size()
	}
	return err
}

// contents returns the MD5 of a file's contents, which is not f.MD5 if the store encrypts files: Amazon with
// SSE-KMS, for example. It reads each file once. If that fails, it returns "".
func (a *Archiver) contents(ctx context.Context, f File) string {
	if known, ok := a.sums[f]; ok {
		return known
	}
	sum := md5.New()
	if _, err := io.Copy(sum, io.NewSectionReader(newReader(ctx, a.Store, f), 0, f.Size)); err != nil {
		return ""
	}
	is := hex.EncodeToString(sum.Sum(nil))
	if f.MD5 != "" { // it changes with the contents
		if a.sums == nil {
			a.sums = map[File]string{}
		}
		a.sums[f] = is
	}
	return is
}

// KeptUntil returns until when a store keeps erased payloads in spite of an error of Erase; zero =
// that is not the reason.
func KeptUntil(err error) time.Time {
	if locked, ok := errors.AsType[*LockedError](err); ok {
		return locked.Until
	}
	return time.Time{}
}
