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

// A restore must not bring back erased payloads, even if it restores a point before the erasure. It therefore collects all
// erasures that it can find, copies the events without those payloads, and then appends erasure events that explain their
// absence. The type restore holds the state of the whole operation, and copying adds that of writing the new log.

// loadRemovals collects the backup's erasures, deletions and token revocations, and the erasures from later logs and
// RestoreOptions.Erasures. It ignores corruption, because everything that will be restored has already been verified.
func (r *restore) loadRemovals(ctx context.Context) error {
	// Read these system streams to the end of the backup, including the events after the restore point.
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
		if e.Position <= r.restorePosition { // the erasure itself will be restored
			r.restoredErasures = r.knownErasures
			r.erasuresStreamVersion = e.Version
		}
	}

	r.ownErasures = r.knownErasures
	if r.deletionHistory, err = readDeletions(others, r.restorePosition); err != nil {
		return err
	}

	// A history identifies a log and its ancestors, which are the logs from which it was restored.
	r.history.Log = r.manifest.Log
	if r.history.Ancestors, err = event.Ancestors(r.logStreamEvents); err != nil {
		return err
	}
	archiveDir, isArchive := r.FromFS.(*archive.Dir)
	if isArchive && len(archiveDir.Ancestors) > 0 { // prefer the archive's list, because the $log events may be corrupt
		r.history.Ancestors = archiveDir.Ancestors
	}

	// Logs that were restored from this one may have erased events that they share with it.
	for i := range r.laterErasures {
		if r.knownErasures, err = r.knownErasures.With(&r.laterErasures[i]); err != nil {
			return err
		}
	}
	return r.addSuppliedErasures()
}

// addSuppliedErasures adds the erasures that the operator has supplied (RestoreOptions.Erasures) to the known ones. A
// position can denote different events in different logs, so each erasure must identify its log, and applies only to
// positions that this log shares with the backup.
func (r *restore) addSuppliedErasures() error {
	// Older versions of Cairn did not list the log's ancestors in some erasures. Collect the ancestors by log ID from the
	// others.
	ancestors := map[string][]event.Ancestor{}
	for _, e := range r.Erasures {
		if body, err := event.DecodeErasure(&e); err == nil && len(body.Ancestors) > 0 { // the loop below reports decoding errors
			ancestors[body.Log] = body.Ancestors
		}
	}

	// origin is the log to which the current erasure belongs. Erasures from older versions have no log ID, so the loop runs
	// backwards, and they take the ID of the next erasure that has one. originPosition is the position of that erasure. An
	// earlier entry with a higher position cannot be from the same log, so it gets the ID that the operator has given
	// (ErasuresLog).
	origin := event.History{Log: r.ErasuresLog}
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

		// Positions after the last shared one denote other events, so drop them.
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

// appendErasures appends erasure events for the payloads that the restore omitted or found missing, so that the new log
// explains their absence. A payload needs no new event if the restored events already contain both its erasure and the
// leader's permit to wipe it.
func (c *copying) appendErasures() error {
	permittedPosition, _ := c.restoredErasures.LastPermit()
	needsNoEvent := func(position uint64) bool {
		return position > c.restorePosition || c.restoredErasures.ErasedBy(position, permittedPosition)
	}
	positions := slices.DeleteFunc(c.knownErasures.Positions(), needsNoEvent)
	return c.appendErasure(append(positions, c.extraErasedPositions...))
}

// appendErasure appends an erasure of payloads that the new log lacks.
func (c *copying) appendErasure(positions []uint64) error {
	if len(positions) == 0 {
		return nil
	}
	slices.Sort(positions)
	if err := c.raiseClusterVersion(event.ClusterVersionErasure); err != nil {
		return err
	}
	history := c.newHistory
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
			Wiped:     true, // the new log never had these payloads
			History:   history,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// raiseClusterVersion raises the new log's cluster version to the one that a following event requires, if it is lower.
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
	// The event forms a frame of its own. A frame holds the events of one Raft entry, so it needs an index and a term.
	c.frame.Reset(c.frames+1, firstTerm, e.Position, e.Time)
	c.frame.Add(&e, salt)
	return &e, c.append(e.Position)
}
