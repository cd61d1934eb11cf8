package backup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"cairn/event"
	"cairn/feature/archive"
)

// loadRemovals collects the backup's erasures, deletions and token revocations, and the erasures from later logs and
// RestoreOptions.Erasures. It ignores corruption, because findEnd has verified everything that will be restored.
func (r *restore) loadRemovals(ctx context.Context) error {
	systemEvents, err := readSystemEvents(ctx, r.FromFS, r.From, r.manifest,
		event.StreamLog, event.StreamErasures, event.StreamDeletions, event.StreamProjections, event.StreamTypes, event.StreamAccess)
	if err != nil {
		return err
	}

	var others []event.Event
	for _, e := range systemEvents {
		if e.Stream == event.StreamLog {
			r.logStreamEvents = append(r.logStreamEvents, e)
			continue
		}
		if e.Stream == event.StreamAccess {
			if err := r.revoked.note(&e, r.restorePosition); err != nil {
				return err
			}
			continue
		}
		others = append(others, e)
		if e.Stream != event.StreamErasures {
			continue
		}
		if r.knownErasures, err = r.knownErasures.With(&e); err != nil {
			return err
		}
		if e.Position <= r.restorePosition {
			r.restoredErasures = r.knownErasures
			r.erasuresStreamVersion = e.Version
		}
	}

	if r.deletionHistory, err = readDeletions(others, r.restorePosition); err != nil {
		return err
	}

	r.history.Log = r.manifest.Log
	if r.history.Ancestors, err = event.Ancestors(r.logStreamEvents); err != nil {
		return err
	}
	archiveDir, isArchive := r.FromFS.(*archive.Dir)
	if isArchive && len(archiveDir.Ancestors) > 0 { // prefer the archive's list, because the $log events may be corrupt
		r.history.Ancestors = archiveDir.Ancestors
	}

	for i := range r.laterErasures {
		if r.knownErasures, err = r.knownErasures.With(&r.laterErasures[i]); err != nil {
			return err
		}
	}
	return r.addSuppliedErasures()
}

// addSuppliedErasures adds RestoreOptions.Erasures to the known erasures. A position can denote different events in different
// logs, so each erasure must identify its log, and applies only to positions that this log shares with the backup.
func (r *restore) addSuppliedErasures() error {
	// Older releases did not list the log's ancestors when they erased extracts. Collect the ancestors by log ID from the other
	// erasures.
	ancestors := map[string][]event.Ancestor{}
	for _, e := range r.Erasures {
		if body, err := event.DecodeErasure(&e); err == nil && len(body.Ancestors) > 0 { // the loop below reports decoding errors
			ancestors[body.Log] = body.Ancestors
		}
	}

	origin := event.History{Log: r.ErasuresLog}
	// Erasures from older releases have no log ID. The loop runs backwards, so that they can take the ID of the next erasure that has
	// one. before is the position of that erasure. An earlier entry with a higher position cannot be from the same log, so it gets
	// ErasuresLog.
	originPosition := uint64(math.MaxUint64)
	for i, e := range slices.Backward(r.Erasures) {
		if !event.IsErasure(&e) {
			continue
		}
		body, err := event.DecodeErasure(&e)
		if err != nil {
			return err
		}

		if body.Log != "" {
			origin = event.History{Log: body.Log, Ancestors: ancestors[body.Log]}
			originPosition = e.Position
		} else if e.Position > originPosition {
			origin = event.History{Log: r.ErasuresLog}
			originPosition = math.MaxUint64
		}
		if origin.Log == "" {
			return fmt.Errorf("erasure %d, at position %d, does not specify its log: %w", i+1, e.Position, ErrUnnamedErasures)
		}

		lastShared := origin.Common(r.history)
		if lastShared == 0 {
			return fmt.Errorf("erasure %d, at position %d, belongs to log %s, which has no event in common with log %s of the backup", i+1, e.Position, origin.Log, r.history.Log)
		}

		listedCount := len(body.Positions)
		body.Positions = slices.DeleteFunc(body.Positions, func(p uint64) bool { return p > lastShared })
		r.foreignPositionCount += listedCount - len(body.Positions)
		if e.Data, err = json.Marshal(body); err != nil {
			return err
		}
		if r.knownErasures, err = r.knownErasures.With(&e); err != nil {
			return err
		}
	}
	return nil
}

// ErrUnnamedErasures means that an erasure does not identify its log and RestoreOptions.ErasuresLog is empty.
var ErrUnnamedErasures = errors.New("the log must be given")

// appendErasures appends erasure events for the payloads that the restore omitted or found missing, so that the new log explains their
// absence. A payload needs no new event if the restored events already contain both its erasure and the permission to wipe it.
func (c *copying) appendErasures(history event.History) error {
	permittedPosition, _ := c.restoredErasures.LastPermit()
	needsNoEvent := func(position uint64) bool {
		return position > c.restorePosition || c.restoredErasures.ErasedBy(position, permittedPosition)
	}
	positions := slices.DeleteFunc(c.knownErasures.Positions(), needsNoEvent)
	positions = append(positions, c.extraErasedPositions...)
	if len(positions) == 0 {
		return nil
	}
	slices.Sort(positions)
	if err := c.raiseClusterVersion(event.ClusterVersionErasure); err != nil {
		return err
	}
	if c.clusterVersion < event.ClusterVersionNamedErasures {
		history = event.History{}
	}

	id := event.NewID()
	for batch := range slices.Chunk(positions, event.MaxErased) {
		c.erasuresStreamVersion++
		_, err := c.appendEvent(event.StreamErasures, event.TypePayloadsErased, c.erasuresStreamVersion, event.PayloadsErased{
			Erasure:   id,
			Reason:    "erased before log " + c.manifest.Log + " was restored",
			Positions: batch,
			Through:   c.position,
			Wiped:     true,
			History:   history,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// raiseClusterVersion raises the new log's cluster version, if it is lower.
func (c *copying) raiseClusterVersion(version uint32) error {
	if c.clusterVersion >= version {
		return nil
	}
	c.clusterVersion = version
	c.logStreamVersion++
	_, err := c.appendEvent(event.StreamLog, event.TypeClusterVersion, c.logStreamVersion, event.ClusterVersion{Version: version})
	return err
}

// appendEvent appends a system event, with a timestamp no earlier than the previous event's.
func (c *copying) appendEvent(stream, typ string, streamVersion uint64, body any) (*event.Event, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", typ, err)
	}

	var salt [16]byte
	_, _ = rand.Read(salt[:]) // never returns an error; crypto/rand crashes the process instead
	c.lastTime = max(c.Now().UnixNano(), c.lastTime)
	e := event.Event{
		Stream: stream, Type: typ, ID: event.NewID(), Data: data, Version: streamVersion,
		Position: c.position + 1, Time: c.lastTime, AppendSize: 1,
	}
	c.frame.Reset(c.frames+1, firstTerm, e.Position, e.Time)
	c.frame.Add(&e, salt)
	return &e, c.append(e.Position)
}
