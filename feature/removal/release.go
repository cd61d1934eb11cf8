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

// Payloads stay on disk until no projection needs them and no node can revert to a state that does. The leader then
// releases them for physical removal. fsm.Storage.Unneeded finds the releasable erasures, and FindWipeableDeletions the
// releasable deletions. removed.Removals explains why the two differ.

// ErasurePermitCommands returns the command that permits nodes to wipe the payloads of the erasures up to last. If '$extracts' still has fields
// copied from those payloads, it instead returns commands that erase the copies, as one more erasure.
//
// Until last includes that extra erasure, it returns no commands, because nodes would otherwise report the earlier erasures as complete
// while the copies are still on disk.
func ErasurePermitCommands(ctx context.Context, m fsm.Reader, lastPart removed.ErasedPart) ([]event.Command, error) {
	extractErasurePosition, err := lastExtractErasure(m)
	if err != nil || extractErasurePosition > lastPart.Position {
		return nil, err
	}

	permitPosition := lastPart.Position
	commands, err := rewriteExtracts(ctx, m, permitPosition, math.MaxUint64, lastPart.ID)
	if err == nil && len(commands) > 0 && extractErasurePosition > 0 { // finish the earlier erasures first, because new ones may keep arriving
		var earlierCommands []event.Command
		earlierCommands, err = rewriteExtracts(ctx, m, extractErasurePosition, extractErasurePosition, lastPart.ID)
		if len(earlierCommands) == 0 {
			permitPosition = extractErasurePosition
			commands = nil
		}
	}
	if err != nil || len(commands) > 0 {
		return commands, err
	}

	latest, err := lastExtractErasure(m)
	if err != nil || latest > permitPosition { // a proposal that timed out was applied during the search
		return nil, err
	}
	c, err := event.SystemCommand(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: permitPosition})
	return []event.Command{c}, err
}

// lastExtractErasure returns the position of the latest erasure of copied fields ('$extracts') that nodes may not wipe yet, or 0.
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

// WipeableDeletions lists the deletions whose payloads can be released for removal, and the projections that block the others.
type WipeableDeletions struct {
	Positions           []uint64       // positions of deletions whose payloads no projection needs; event.MaxErased at most
	BlockedByProjection map[string]int // by projection: number of deletions whose payloads a rebuild would need
	AsOfPosition        uint64         // the log was read as of this position
	ResumePosition      uint64         // the next search continues after this position; 0 = this one has seen all deletions

	extracts []event.Extract // fields that projections read from the events covered by Free
}

// ExtractCommands returns the commands that store the fields which projections read from the deleted events. Commit them before Release.
func (w *WipeableDeletions) ExtractCommands() ([]event.Command, error) {
	return extractCommands(w.extracts)
}

// PermitCommand returns the command that permits nodes to wipe the payloads of the deletions in Free.
func (w *WipeableDeletions) PermitCommand() (event.Command, error) {
	return event.SystemCommand(event.StreamDeletions, event.TypeDeletionsReleased, event.DeletionsReleased{
		Deletions: w.Positions, Through: w.AsOfPosition,
	})
}

// extractCommands returns the commands that append the fields copied from deleted events to '$extracts'.
func extractCommands(found []event.Extract) (all []event.Command, err error) {
	for batch := range event.SplitExtracts(found) {
		c, err := event.SystemCommand(event.StreamExtracts, event.TypeEventsExtracted, event.EventsExtracted{Extracts: batch})
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// FindWipeableDeletions determines which of the deletions at positions in (after, through] can now have their payloads wiped. It stops early when
// a batch is full or patience has elapsed, but always finishes one deletion, so that a slow one cannot stall the search. On error it
// returns a partial result.
//
// Before permitting the wipe, the caller must ensure that no node can revert to a state that precedes the deletions.
func FindWipeableDeletions(ctx context.Context, m fsm.Reader, after, through uint64, timeLimit time.Duration) (found WipeableDeletions, err error) {
	startTime := time.Now()
	v := m.View(0).WithDeleted()
	defer v.Close()
	catalog := m.Catalog()
	fields := extractor{view: v, catalog: catalog, generations: catalog.Generations(), fieldsReadCache: map[string]*projection.Reads{}}
	fields.recordsAbsentFields = m.ClusterVersion() >= event.ClusterVersionRetainedFields
	found.BlockedByProjection = map[string]int{}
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

		for name := range fields.blockers {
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
