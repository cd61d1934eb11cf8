package archive

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"cairn/internal/positions"
)

// late is how long a signed request can be used.
const late = 15 * time.Minute

// Removal says which payloads must leave an archive, because they were erased or deleted.
type Removal struct {
	Events  *positions.Set
	Through uint64 // position of the event that says so; the rows of states from before it are removed, too
	// Erased says that nothing at all may stay: older versions of files are removed, too. Otherwise they stay until the store removes them.
	Erased bool
}

// Remove replaces all files that may have the payloads. The log must not have them any more.
//
// For an erasure every node with an archive must call it. A node that was paused in the middle of an upload stores
// the payloads again, and then removes them itself, because Remove waits for every upload that was begun before.
func (a *Archiver) Remove(ctx context.Context, r Removal) error {
	defer a.lockSlow()()
	if r.Events.Len() == 0 {
		return nil
	}
	m, err := a.readMark(ctx)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if a.log != a.Log.LogID() || m.Writer != a.writer { // another history must not be overwritten
		if err := a.takeOver(ctx); err != nil {
			return err
		}
		defer func() { a.log = "" }() // it may be another node's turn
	}
	segments, _, err := a.Log.Sealed()
	if err != nil {
		return err
	}
	s := &sweep{r, a.Store, a.dir(), map[string]part{}}
	for _, segment := range segments {
		s.finished[finishedDir+segment.Name] = finishedPart(segment)
	}
	begun := time.Now() // what arrives later may be missed
	err = a.aside(func() error {
		return s.replace(ctx, func(f File, p part) error { return a.storeAgain(ctx, f, p, r.Erased) })
	})
	if err != nil || !r.Erased {
		return err
	}
	if err := s.purge(ctx); err != nil {
		return err
	}
	if last := a.lastArrival(s, begun); last.After(begun) {
		return fmt.Errorf("an upload that was cut off may still arrive within %s", max(0, time.Until(last)).Round(time.Second))
	}
	a.sums = nil
	return nil
}

// lastArrival returns until when uploads that got no answer may bring payloads of a sweep back. It forgets those that
// can't arrive after a time.
func (a *Archiver) lastArrival(s *sweep, after time.Time) (last time.Time) {
	if !a.CutOff.IsZero() {
		last = a.CutOff.Add(cmp.Or(a.Late, late))
	}
	a.unanswered.Range(func(name, ended any) bool {
		switch until := ended.(time.Time).Add(cmp.Or(a.Late, late)); {
		case !until.After(after):
			a.unanswered.CompareAndDelete(name, ended)
		case until.After(last) && s.mayHave(name.(string)):
			last = until
		}
		return true
	})
	return last
}

// LastCutOff returns when the last upload ended without an answer, zero if none may arrive any more. It is CutOff for the next start.
func (a *Archiver) LastCutOff() time.Time {
	last := a.CutOff
	a.unanswered.Range(func(_, ended any) bool {
		if ended.(time.Time).After(last) {
			last = ended.(time.Time)
		}
		return true
	})
	if time.Since(last) > cmp.Or(a.Late, late) {
		return time.Time{}
	}
	return last
}

// sweep is a Removal in the directory of one log.
type sweep struct {
	Removal
	store    Store
	dir      string
	finished map[string]part // the log's finished segments, by name
}

// affected returns the events of a file, and whether the payload of one of them is removed. The file may be deleted, and have
// older versions.
func (s *sweep) affected(name string) (p part, affected bool) {
	p, known := parseName(strings.TrimPrefix(name, s.dir+"/"))
	if p.finished {
		p, known = s.finished[p.name()]
	}
	next, some := s.Events.Next(p.first)
	return p, known && some && next <= p.last
}

// mayHave reports whether a file may have one of the payloads, or rows that were made of them.
func (s *sweep) mayHave(name string) bool {
	_, affected := s.affected(name)
	return affected || hasOldRows(s.dir, name, s.Through)
}

// replace removes the rows of older states, and calls visit with each segment that may have the payloads.
func (s *sweep) replace(ctx context.Context, visit func(File, part) error) error {
	if err := dropRows(ctx, s.store, s.dir, s.Through); err != nil {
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

// purge removes older versions of these files.
func (s *sweep) purge(ctx context.Context) error {
	var kept error
	for _, dir := range []string{s.dir + "/" + finishedDir, s.dir + "/" + recentDir, s.dir + "/" + stateDir} {
		if err := s.store.Purge(ctx, dir, s.mayHave); err != nil {
			kept = errors.Join(kept, fmt.Errorf("remove older versions in %s: %w", s.store.String(dir), err))
		}
	}
	return kept
}

// storeAgain stores a file as it is now, unless the store has it like that. The caller does not hold mu.
//
// A payload begins with random bytes, so each one that is gone makes a packed file smaller. But another node's file may have the same
// size by chance. So for an erasure the contents are always compared.
func (a *Archiver) storeAgain(ctx context.Context, f File, p part, erased bool) error {
	now, err := a.Log.Excerpt(p.first, p.last, p.finished)
	if err != nil {
		return err
	}
	isUnchanged := !erased && now.Packed() && now.Size() == f.Size
	if isUnchanged {
		return nil
	}
	if want, err := md5Of(ctx, now); err != nil || f.MD5 == want || a.contents(ctx, f) == want {
		return err
	}
	err = a.sendTo(ctx, f.Name, now, false)
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil && a.stored[p] > 0 {
		a.stored[p] = now.Size()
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

// KeptUntil returns until when a store keeps erased payloads in spite of an error of Remove; zero =
// that is not the reason.
func KeptUntil(err error) time.Time {
	if locked, ok := errors.AsType[*LockedError](err); ok {
		return locked.Until
	}
	return time.Time{}
}
