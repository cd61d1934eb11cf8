package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/event"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Earlier describes another archive in the same store that shares events with this log. It usually belongs to an
// ancestor, but may belong to a copy that started later or has the same log ID (see takeover.go).
type Earlier struct {
	Place string
	Log   string
	// Common is the last position that both logs share, and Last is the last position in the other archive. This log
	// never had the events in between, so it cannot determine which of them to erase.
	Common, Last uint64
	Err          error // why the other archive may still contain erased payloads; nil if it contains none
}

// ErrInUse means that another cluster still uses a log, so this cluster does not modify the events in that log's
// archive.
var ErrInUse = errors.New("another cluster still uses that log: erase there, too; delete the directory only if that cluster is a disposable copy, because it is that cluster's backup")

// errLater wraps ErrInUse for a log that started after this one. That log may be a copy or a replacement, so it is
// never considered defunct.
var errLater = fmt.Errorf("a log that was restored later has these events, and perhaps %w", ErrInUse)

// EraseEarlier removes erased payloads from the other archives in the store that share events with this log. r must
// contain every event that this log has erased. r.Through is the newest erasure, and is recorded in each archive on
// completion. restoredAt is when this log was restored or recovered.
//
// Earlier logs are modified only after Adopt, and their events only if they have been silent since. Events of
// later logs are never modified, but the result reports whether they still have the payloads.
func (a *Archiver) EraseEarlier(ctx context.Context, r Removal, restoredAt time.Time) ([]Earlier, error) {
	a.slow.Lock()
	defer a.slow.Unlock()
	a.mu.Lock()
	var err error
	if a.matched != a.Log.LogID() { // identify the log's own directory, which works even while uploads fail
		err = a.takeOver(ctx)
		a.log = ""
	}
	dir := a.dir()
	a.mu.Unlock() // Upload changes nothing in the other directories
	if err != nil {
		return nil, err
	}
	own := &Summary{History: event.History{Log: a.Log.LogID(), Ancestors: a.Log.Ancestors()}, Name: dir, Began: restoredAt}
	if some, err := mayHaveRelatives(ctx, a.Store, own); !some || err != nil {
		return nil, err
	}
	survey, err := SurveyStore(ctx, a.Store, "")
	if err != nil {
		return nil, err
	}
	if own.adoption, err = readAdoption(ctx, a.Store, dir); err != nil {
		return nil, err
	}

	// A hold is the reason why another archive's events must not be modified, or nil if they may be.
	earlier := survey.earlier(own)
	var holdEarlier error
	if own.adoption == nil {
		holdEarlier = a.notAdopted()
	}
	if original := survey.original(own); original != nil {
		inUse := fmt.Errorf("%s: %w", original.Place, ErrInUse)
		if own.adoption != nil && original.Log != own.Log {
			inUse = fmt.Errorf("%w. If that cluster has stopped for good, run %s again", inUse, a.adoptCommand())
		}
		holdEarlier = errors.Join(inUse, holdEarlier)
	}
	var found []Earlier
	for _, other := range survey.relatives(own) {
		result := Earlier{Place: other.Place, Log: other.Log, Common: own.History.Common(other.History)}
		hold := holdEarlier
		if !slices.Contains(earlier, other) {
			if r.Through <= result.Common { // the other log inherited these erasures and applies them itself
				continue
			}
			hold = errLater
		}
		result.Last, result.Err = a.eraseOther(ctx, other, result.Common, r, hold, restoredAt)
		if other.Log == own.Log {
			result.Common, err = a.common(ctx, other.archived.dir, other.Position)
			result.Err = errors.Join(result.Err, err)
		}
		found = append(found, result)
	}
	return found, ctx.Err()
}

// eraseOther removes payloads from another archive, unless its BACKUP file records that as done and the log has not run
// since, and returns that archive's last position. shared is the last position that both logs have in common. If hold is not nil, eraseOther
// modifies no events, and returns hold if payloads remain.
func (a *Archiver) eraseOther(ctx context.Context, log *Summary, shared uint64, r Removal, hold error, restoredAt time.Time) (last uint64, err error) {
	other := log.archived
	ownLog := a.Log.LogID()
	listed, err := list(ctx, a.Store, other.dir)
	mayHaveUploaded := r.Again || log.Alive.After(restoredAt) // a cluster uploads again what its archive lacks
	if err != nil || other.Erased[ownLog] >= r.Through && !mayHaveUploaded {
		return listed.last, err
	}
	begun := time.Now() // the sweep may miss uploads that take effect after this
	inUse := hold != nil
	s := newSweep(a.Store, other.dir, r.Events, allRows)
	if inUse { // keep the other log's state while its segments still have the payloads, which wipe reports
		s.rows.through = 0
	}
	for _, p := range slices.Concat(listed.finished, listed.damaged) { // damaged files may have payloads, too
		s.finished[p.name()] = p
	}
	err = s.replace(ctx, func(f File, p part) error { return a.wipe(ctx, f, p, r.Events, hold) })
	first, some := r.Events.Next(0)
	removesShared := some && first <= shared
	if err == nil && inUse && removesShared && !r.Recheck {
		if errors.Is(hold, ErrNotAdopted) {
			return listed.last, hold
		}
		// If the other cluster deleted the events, rows derived from them may long outlive the payloads. Drop them;
		// that cluster uploads its state again.
		s.rows.through = allRows
		err = s.rows.drop(ctx, a.Store)
	}
	if err != nil || inUse {
		return listed.last, err
	}
	if err := s.purge(ctx); err != nil {
		return listed.last, err
	}
	if last := a.lastArrival(s, begun); last.After(begun) { // a rewrite for an earlier erasure has this one's payloads
		return listed.last, &LateError{Upload: "an upload that was cut off", Until: last}
	}
	if err := a.checkNoLateUpload(ctx, log, restoredAt, begun); err != nil {
		return listed.last, err
	}
	if other.Erased == nil {
		other.Erased = map[string]uint64{}
	}
	other.Erased[ownLog] = max(other.Erased[ownLog], r.Through)
	return listed.last, a.putMark(ctx, other.dir, other.mark)
}

// checkNoLateUpload returns a *LateError if a crashed node of the replaced log may have an upload that takes effect after begun.
func (a *Archiver) checkNoLateUpload(ctx context.Context, replaced *Summary, restoredAt, begun time.Time) error {
	ended := replaced.silentAt()
	if restoredAt.After(ended) { // the node may have run on without reaching the archive
		ended = restoredAt
	}
	until := a.LastArrival(ended)
	if begun.After(until) {
		return nil
	}
	crashed, err := uploaders(ctx, a.Store, replaced.archived.dir)
	if err != nil || len(crashed) == 0 {
		return err
	}
	return &LateError{Upload: "an upload of the old cluster, which did not shut down cleanly,", Until: until}
}

// wipe rewrites f without the erased payloads, if it has any. If hold is not nil, wipe returns hold instead of
// rewriting the file.
func (a *Archiver) wipe(ctx context.Context, f File, p part, erased *positions.Set, hold error) error {
	contents, err := a.Store.Get(ctx, f.Name, 0, maxFile)
	if err != nil {
		return err
	}
	place := a.Store.String(f.Name)
	contents, packed, err := eventlog.UnpackCopy(place, contents)
	if err != nil {
		return err
	}
	var headerErr error
	wiped, err := eventlog.WipeCopy(place, contents, p.finished, func(position uint64, header []byte) bool {
		if !erased.Has(position) {
			return false
		}
		ownHeader, err := a.Log.Header(position)
		headerErr = errors.Join(headerErr, err)
		return err == nil && bytes.Equal(ownHeader, header) // a different header means a different event, appended after the logs diverged
	})
	if errors.As(err, new(*eventlog.CorruptError)) {
		err = fmt.Errorf("%w; it may still have erased data: delete the file, unless you still need to restore its other events", err)
	}
	switch {
	case err != nil || headerErr != nil:
		return errors.Join(err, headerErr)
	case wiped == 0:
		return nil
	case hold != nil:
		return hold
	case packed:
		if contents, err = eventlog.PackCopy(place, contents); err != nil {
			return err
		}
	}
	return a.sendTo(ctx, f.Name, bytes.NewReader(contents), false)
}

// common returns the last position up to which another directory has the events of this log.
func (a *Archiver) common(ctx context.Context, dir string, last uint64) (uint64, error) {
	d, err := Open(ctx, a.Store, dir)
	if err != nil {
		return 0, err
	}
	log, err := d.log(last)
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
