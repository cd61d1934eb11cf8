package removal

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// The payloads of erased and deleted events stay on disk until no projection needs them, and no node can revert to a state
// that does. The leader then appends a wipe permit, which allows every node to remove them from its files. This file builds
// those commands. The stored events call a permit a "release".
//
// Projection rows retain the effects of deleted events. The fields that projections read from a deleted event are therefore
// copied to the '$extracts' stream first. This copy is the event's extract, and an erasure of the event must erase it too.

// ErasurePermitCommands returns the next commands on the way to wiping the erasures up to lastPart:
//
//   - If '$extracts' still has extracts of the erased events, the commands erase those, as one more erasure.
//   - While lastPart precedes that extra erasure, there are no commands. Nodes would otherwise report the earlier erasures
//     as complete while the extracts are still on disk.
//   - Otherwise, the only command is the wipe permit.
func ErasurePermitCommands(ctx context.Context, m fsm.Reader, lastPart removed.ErasedPart) ([]event.Command, error) {
	extractErasurePosition, err := lastExtractErasure(m)
	if err != nil || extractErasurePosition > lastPart.Position {
		return nil, err
	}

	permittedPosition := lastPart.Position
	commands, err := rewriteExtracts(ctx, m, permittedPosition, math.MaxUint64, lastPart.ID)
	// More extracts must be erased, but new erasures may keep arriving. If the erasures up to the previous extract erasure
	// have no extracts left, permit wiping those first, so that they do not wait forever.
	if err == nil && len(commands) > 0 && extractErasurePosition > 0 {
		var earlierCommands []event.Command
		earlierCommands, err = rewriteExtracts(ctx, m, extractErasurePosition, extractErasurePosition, lastPart.ID)
		if len(earlierCommands) == 0 {
			permittedPosition = extractErasurePosition
			commands = nil
		}
	}
	if err != nil || len(commands) > 0 {
		return commands, err
	}

	// Check again, because an extract erasure whose proposal timed out may have been applied during the search.
	latest, err := lastExtractErasure(m)
	if err != nil || latest > permittedPosition {
		return nil, err
	}
	c, err := event.SystemCommand(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: permittedPosition})
	return []event.Command{c}, err
}

// lastExtractErasure returns the position of the latest erasure of '$extracts' events that has no wipe permit yet, or 0.
func lastExtractErasure(m fsm.Reader) (position uint64, err error) {
	v := m.View(0)
	defer v.Close()
	if v.Deletions == nil {
		return 0, nil
	}

	permittedPosition, _ := v.Erasures.LastPermit()
	for part := range v.Erasures.PartsAfter(permittedPosition) {
		erased := v.Erasures.PositionsBetween(part.Position-1, part.Position)
		if len(erased) == 0 {
			continue
		}
		// Such an erasure covers only '$extracts' events, so it suffices to look up its first position in that stream.
		batches := v.Index().Stream(event.StreamExtracts, 0, false)
		batches.Seek(erased[0])
		if next, ok := batches.Next(); ok && next == erased[0] {
			position = part.Position
		}
		err = cmp.Or(err, batches.Err())
		batches.Close()
	}
	return position, err
}

// PermitCandidates lists the deletions that are ready for a wipe permit, and the projections that block the others.
type PermitCandidates struct {
	Positions           []uint64          // positions of deletions whose payloads no projection needs; event.MaxErased at most
	BlockedByProjection map[string]int    // by projection: number of deletions whose payloads a rebuild would need
	Reasons             map[string]string // by projection: why it blocks the first of them, as a predicate
	AsOfPosition        uint64            // the log was read as of this position
	ResumePosition      uint64            // the next search continues after this position; 0 if this one has seen all deletions

	extracts []event.Extract // the extracts of the events that the deletions in Positions have deleted
}

// ExtractCommands returns the commands that store the extracts. Commit them before PermitCommand.
func (c *PermitCandidates) ExtractCommands() ([]event.Command, error) {
	return extractCommands(c.extracts, 0)
}

// PermitCommand returns the wipe permit for the deletions in Positions.
func (c *PermitCandidates) PermitCommand() (event.Command, error) {
	return event.SystemCommand(event.StreamDeletions, event.TypeDeletionsReleased, event.DeletionsReleased{
		Deletions: c.Positions, Through: c.AsOfPosition,
	})
}

// extractCommands returns the commands that append the fields copied from deleted events to '$extracts'. through is
// event.EventsExtracted.Through.
func extractCommands(found []event.Extract, through uint64) (all []event.Command, err error) {
	for batch := range event.SplitExtracts(found) {
		c, err := event.SystemCommand(event.StreamExtracts, event.TypeEventsExtracted, event.EventsExtracted{Extracts: batch, Through: through})
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// FindPermitCandidates determines which of the deletions at positions in (after, through] are ready for a wipe permit. It
// stops early when a batch is full or timeLimit has elapsed, but always finishes one deletion, so that a slow one cannot
// stall the search. On error it returns a partial result.
//
// Before permitting the wipe, the caller must ensure that no node can revert to a state that precedes the deletions.
func FindPermitCandidates(
	ctx context.Context, m fsm.Reader, after, through uint64, timeLimit time.Duration,
) (PermitCandidates, error) {
	return findPermitCandidates(ctx, m, after, through, timeLimit, maxExtractBytesPerDeletion)
}

func findPermitCandidates(
	ctx context.Context, m fsm.Reader, after, through uint64, timeLimit time.Duration, maxExtractBytes int,
) (found PermitCandidates, err error) {
	startTime := time.Now()
	v := m.View(0).WithDeleted()
	defer v.Close()
	catalog := m.Catalog()
	fields := extractor{
		view:            v,
		catalog:         catalog,
		maxBytes:        maxExtractBytes,
		generations:     catalog.Generations(),
		fieldsReadCache: map[string]*projection.Reads{},
	}
	fields.recordsAbsentFields = m.ClusterVersion() >= event.ClusterVersionRetainedFields
	found.BlockedByProjection = map[string]int{}
	found.Reasons = map[string]string{}
	found.AsOfPosition = v.Position()

	for position, ok := v.Deletions.Next(after + 1); ok && position <= through; position, ok = v.Deletions.Next(position + 1) {
		if v.Deletions.IsPermitted(position) {
			continue
		}
		madeProgress := len(found.Positions)+len(found.BlockedByProjection) > 0
		full := len(found.Positions) == event.MaxErased || fields.extractBytes >= maxExtractBytesPerBatch
		if full || madeProgress && time.Since(startTime) >= timeLimit {
			found.ResumePosition = position - 1
			break
		}
		body, err := removed.ReadDeletion(v.Log(), position)
		if err != nil {
			return found, err
		}
		if err := fields.addDeletion(ctx, body); err != nil {
			return found, err
		}

		// A blocker is a projection that needs the full payloads, because no extract suffices for it.
		for name, reason := range fields.blockers {
			found.Reasons[name] = cmp.Or(found.Reasons[name], reason)
			found.BlockedByProjection[name]++
		}
		if len(fields.blockers) == 0 {
			found.Positions = append(found.Positions, position)
		}
	}

	slices.SortFunc(fields.extracts, func(a, b event.Extract) int { return cmp.Compare(a.Position, b.Position) })
	found.extracts = fields.extracts
	return found, nil
}
