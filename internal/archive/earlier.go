package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"cairn/event"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Earlier is an archive beside that of a log which has some of the log's events, too: that of a log which it
// continues after a restore, or that of another cluster with the same log id (takeover.go).
type Earlier struct {
	Place string
	Log   string
	// Common is the last position that both logs have in common, and Last the last one there. This log never
	// had the events between them, so nobody knows what of them to erase.
	Common, Last uint64
	Err          error // why erased payloads are still there; nil = none is
}

// ErrInUse means that another cluster goes on with a log, so the events in its archive are not changed.
var ErrInUse = errors.New("another cluster goes on with that log: erase there, too, or delete the directory if nobody needs it")

// EraseEarlier removes payloads from the archives beside this one that have the same events. r has
// all events that this log has erased, and names the newest erasure of them: what is done is
// noted there. restoredAt is when this log began to continue another one. A log with later events has a cluster of
// its own.
func (a *Archiver) EraseEarlier(ctx context.Context, r Removal, restoredAt time.Time) ([]Earlier, error) {
	a.slow.Lock()
	defer a.slow.Unlock()
	a.mu.Lock()
	dir := a.dir()
	a.mu.Unlock() // Upload changes nothing in the other directories
	all, err := archives(ctx, a.Store)
	if err != nil {
		return nil, err
	}
	own := a.Log.LogID()
	same := event.Ancestor{Log: own, Position: math.MaxUint64} // of another cluster
	ancestors := append(slices.Clip(a.Log.Ancestors()), same)
	var found []Earlier
	for _, other := range all {
		i := slices.IndexFunc(ancestors, func(a event.Ancestor) bool { return a.Log == other.Log })
		if i < 0 || other.dir == dir {
			continue
		}
		e := Earlier{Place: a.Store.String(other.dir), Log: other.Log, Common: ancestors[i].Position}
		e.Last, e.Err = a.eraseOther(ctx, other, e.Common, r, restoredAt)
		if other.Log == own {
			e.Common, err = a.common(ctx, other.dir, e.Last)
			e.Err = errors.Join(e.Err, err)
		}
		found = append(found, e)
	}
	return found, ctx.Err()
}

// eraseOther removes payloads from another archive, unless that was done before. It returns the last position there.
// Events after the position shared are not those of this log.
func (a *Archiver) eraseOther(ctx context.Context, other archived, shared uint64, r Removal, restoredAt time.Time) (last uint64, err error) {
	own := a.Log.LogID()
	has, err := list(ctx, a.Store, other.dir)
	if err != nil || other.Erased[own] >= r.Through {
		return has.last, err
	}
	end, err := summarize(ctx, a.Store, other)
	if err != nil {
		return has.last, err
	}
	inUse := other.Log == own || end.Time.After(restoredAt)
	s := &sweep{Removal{Events: r.Events, Through: allRows}, a.Store, other.dir, map[string]part{}}
	if inUse { // its state stays as long as its segments have the payloads, which wipe reports
		s.Through = 0
	}
	for _, p := range slices.Concat(has.finished, has.damaged) { // damaged files may have payloads, too
		s.finished[p.name()] = p
	}
	err = s.replace(ctx, func(f File, p part) error { return a.wipe(ctx, f, p, r.Events, inUse) })
	if first, some := r.Events.Next(0); err == nil && inUse && some && first <= shared {
		// If that cluster has deleted the events, their rows may stay for long after the payloads. It stores its state again.
		err = dropRows(ctx, a.Store, other.dir, allRows)
	}
	if err != nil || inUse {
		return has.last, err
	}
	if err := s.purge(ctx); err != nil {
		return has.last, err
	}
	if other.Erased == nil {
		other.Erased = map[string]uint64{}
	}
	other.Erased[own] = r.Through
	return has.last, a.putMark(ctx, other.dir, other.mark)
}

// wipe replaces a file that still has payloads. If its log is in use, that is an error instead.
func (a *Archiver) wipe(ctx context.Context, f File, p part, erased *positions.Set, inUse bool) error {
	b, err := a.Store.Get(ctx, f.Name, 0, maxFile)
	if err != nil {
		return err
	}
	place := a.Store.String(f.Name)
	b, packed, err := eventlog.UnpackCopy(place, b)
	if err != nil {
		return err
	}
	var failed error
	wiped, err := eventlog.WipeCopy(place, b, p.finished, func(position uint64, header []byte) bool {
		if !erased.Has(position) {
			return false
		}
		own, err := a.Log.Header(position)
		failed = errors.Join(failed, err)
		return err == nil && bytes.Equal(own, header) // else it is another event, from after both logs parted
	})
	if damage := (*eventlog.CorruptError)(nil); errors.As(err, &damage) {
		err = fmt.Errorf("%w; it may still have erased data: delete the file", err)
	}
	switch {
	case err != nil || failed != nil:
		return errors.Join(err, failed)
	case wiped == 0:
		return nil
	case inUse:
		return ErrInUse
	case packed:
		if b, err = eventlog.PackCopy(place, b); err != nil {
			return err
		}
	}
	return a.Store.Put(ctx, f.Name, bytes.NewReader(b), false)
}

// common returns the last position up to which another directory has the events of this log.
func (a *Archiver) common(ctx context.Context, dir string, last uint64) (uint64, error) {
	d, err := Open(ctx, a.Store, dir)
	if err != nil {
		return 0, err
	}
	log, err := d.log()
	if err != nil {
		return 0, err
	}
	_, position, err := a.Log.Sealed()
	if err == nil {
		position, err = common(a.Log, log, min(position, last, log.Last()))
	}
	return position, errors.Join(err, log.Close())
}

func (a *Archiver) putMark(ctx context.Context, dir string, m mark) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return a.Store.Put(ctx, dir+"/"+marker, bytes.NewReader(append(b, '\n')), false)
}
