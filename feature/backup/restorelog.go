package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"cairn/event"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// copyLog writes the events to restore into segments of the new log.
func (r *restore) copyLog(ctx context.Context, dir string) error {
	to, err := eventlog.Open(eventlog.Options{FS: r.FS, Dir: dir})
	if err != nil {
		return err
	}
	if err := to.Cut(); err != nil {
		return errors.Join(err, to.Close())
	}
	if err := r.copyEvents(ctx, to); err != nil {
		return errors.Join(err, to.Close())
	}
	err = to.Sync(r.position)
	return errors.Join(err, to.Close())
}

// checkSpace checks that there is disk space for the log and the state. The state takes at most a
// quarter of the log's size, unless the events have hardly any data.
func (r *restore) checkSpace(context.Context) error {
	needed := int64(0)
	for _, s := range r.manifest.Segments {
		if s.Base <= r.restorePosition {
			needed += s.Size + s.Size/4
		}
	}
	return snapshot.CheckSpace(r.FS, r.Data, needed)
}

// copyEvents copies the events to the new log. Their headers stay identical, and so does the Merkle tree. Raft indexes restart at 1.
func (r *restore) copyEvents(ctx context.Context, to *eventlog.Log) error {
	c := copying{restore: r, to: to, lastTime: r.lastTime}
	for _, s := range r.manifest.Segments {
		if s.Base > r.restorePosition {
			break
		}
		var copyErr error
		_, err := r.read(s, func(frame *eventlog.Frame, record *eventlog.DumpedRecord) bool {
			copyErr = ctx.Err()
			if copyErr != nil {
				return false
			}
			copyErr = c.event(frame, record)
			return copyErr == nil && r.position < r.restorePosition
		})
		if err := errors.Join(copyErr, err); err != nil {
			return err
		}

		// Keep the backup's segment boundaries, so that the new log's archive can refer to the old log's files instead of uploading copies.
		if s.Last < r.restorePosition {
			if err := to.Succeed(eventlog.LogID(uuid.MustParse(r.id))); err != nil {
				return err
			}
		}
	}

	if err := c.finish(ctx); err != nil {
		return err
	}
	return c.appendExtracts(ctx)
}

// copying rewrites a backup's events into the new log, one frame (the events of one Raft entry) at a time. It tracks the
// versions of the system streams, because the restore appends its own events to them afterwards.
type copying struct {
	*restore
	to         *eventlog.Log
	frame      eventlog.FrameBuilder
	lastTime   int64         // time of the last event written
	newHistory event.History // ID and ancestors of the new log; finish sets it
	// extraErasedPositions lists additional positions to mark as erased: events whose payloads are missing although projections need them, and events that
	// contain fields copied from erased events.
	extraErasedPositions []uint64
	// clusterVersion is the new log's cluster version, and logStreamVersion is the stream version of $log.
	clusterVersion   uint32
	logStreamVersion uint64
	// deletionsStreamVersion and extracts are the stream versions of $deletions and $extracts, which keeps the fields of deleted events that projections
	// need. lacksExtracts is true if some of those fields are missing from the restored events, because they were stored together with
	// erased data or after the restore point.
	deletionsStreamVersion, extractsStreamVersion uint64
	lacksExtracts                                 bool
	accessStreamVersion                           uint64 // version of stream '$access'
}

func (c *copying) event(frame *eventlog.Frame, record *eventlog.DumpedRecord) error {
	e := &record.Event
	if e.Position == 1 {
		var birth event.LogCreated
		if err := json.Unmarshal(e.Data, &birth); err != nil {
			return fmt.Errorf("%s at position 1: %w", e.Type, err)
		}
		if err := c.to.Create(eventlog.LogID(uuid.MustParse(c.id)), birth.SegmentSize); err != nil {
			return err
		}
	}

	if e.Position == frame.First {
		c.frame.Reset(c.frames+1, firstTerm, frame.First, frame.Time)
	}
	switch e.Stream {
	case event.StreamAccess:
		c.tokens = c.tokens || e.Type == event.TypeTokenCreated
		c.accessStreamVersion = e.Version
		if e.Type == event.TypeTokenRevoked && !e.Erased {
			number, err := revokedToken(e)
			if err != nil {
				return err
			}
			delete(c.revoked.numbers, number)
		}
	case event.StreamDeletions:
		c.deletionsStreamVersion = e.Version
	case event.StreamMembers:
		if err := c.checkRemoved(e); err != nil {
			return err
		}
	}

	erased := c.knownErasures.Erased(e.Position)
	if e.Stream == event.StreamExtracts {
		if !erased && !e.Erased {
			all, err := event.DecodeExtraction(e)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(all, func(x event.Extract) bool { return c.knownErasures.Erased(x.Position) }) {
				erased = true
				c.extraErasedPositions = append(c.extraErasedPositions, e.Position)
			}
		}
		c.extractsStreamVersion = e.Version
		c.lacksExtracts = c.lacksExtracts || erased || e.Erased
	}

	gone := false
	if !erased && !e.ErasedCopy {
		var err error
		gone, err = c.mustOmitPayload(e)
		if err != nil {
			return err
		}
	}

	if e.Erased || erased || gone {
		c.frame.AddErased(record)
	} else if c.frame.Add(e, record.Salt) != eventlog.Leaf(record.Header) {
		return fmt.Errorf("the event at position %d has fields that this program does not know: use a newer cairn", e.Position)
	}
	if e.Position == min(frame.Last, c.restorePosition) {
		return c.append(e.Position)
	}
	return nil
}

func (c *copying) append(last uint64) error {
	if err := c.to.Append(&c.frame); err != nil {
		return err
	}
	c.frames++
	c.position = last
	const framesPerReport = 64
	if c.frames%framesPerReport == 0 {
		c.Progress("copy", last, c.restorePosition)
	}
	return nil
}

// finish appends the event that starts the new log, and then the revocations, deletions and erasures that are not among
// the restored events.
func (c *copying) finish(ctx context.Context) error {
	n, _ := slices.BinarySearchFunc(c.logStreamEvents, c.restorePosition+1, func(e event.Event, position uint64) int { return cmp.Compare(e.Position, position) })
	log := slices.Clip(c.logStreamEvents[:n]) // the $log events up to the restore point
	id, clusterVersion, err := identity(log)
	if err != nil {
		return err
	}

	// Find the last position that the new log certainly shares with the backup's. That can precede the restore point, because 'cairn
	// recover' keeps possibly uncommitted events, which still carry the previous log ID. If the record of earlier log IDs is corrupt, only
	// the first event is known to be shared.
	common := min(c.restorePosition, c.history.Common(event.History{Log: id}))
	if common == 0 {
		common = 1
		c.historyLost = true
	}

	c.logStreamVersion = log[n-1].Version + 1
	c.clusterVersion = clusterVersion
	restored := event.LogRestored{LogID: c.id, From: c.manifest.Log, Position: common, KeepsTokens: c.KeepTokens}
	e, err := c.appendEvent(event.StreamLog, event.TypeLogRestored, c.logStreamVersion, restored)
	if err != nil {
		return err
	}

	ancestors, err := event.Ancestors(append(log, *e))
	if err != nil {
		return err
	}
	c.newHistory = event.History{Log: c.id, Ancestors: ancestors}

	if err := c.appendRevocations(); err != nil {
		return err
	}
	if err := c.appendDeletions(c.newHistory); err != nil {
		return err
	}
	return c.appendErasures()
}

// checkRemoved rejects r.NodeID if e permanently removed that node from the cluster, because the node would not start.
func (r *restore) checkRemoved(e *event.Event) error {
	var removal event.MemberRemoved
	if err := json.Unmarshal(e.Data, &removal); err != nil {
		return fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
	}
	if removal.NodeID != "" && removal.NodeID == r.NodeID {
		return fmt.Errorf("node %s was removed from the cluster at position %d: choose another id", r.NodeID, e.Position)
	}
	return nil
}
