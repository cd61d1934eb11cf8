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
// releases them for physical removal. fsm.Storage.Unneeded finds the releasable erasures, and FindUnreleased the
// releasable deletions. removed.Removals explains why the two differ.

// ReleaseErased returns the command that permits nodes to wipe the payloads of the erasures up to last. If '$extracts' still has fields
// copied from those payloads, it instead returns commands that erase the copies, as one more erasure.
//
// Until last includes that extra erasure, it returns no commands, because nodes would otherwise report the earlier erasures as complete
// while the copies are still on disk.
func ReleaseErased(ctx context.Context, m fsm.Reader, last removed.ErasedPart) ([]event.Command, error) {
	extractErasure, err := lastExtractErasure(m)
	if err != nil || extractErasure > last.Position {
		return nil, err
	}

	through := last.Position
	commands, err := withoutErased(ctx, m, through, math.MaxUint64, last.ID)
	if err == nil && len(commands) > 0 && extractErasure > 0 { // finish the earlier erasures first, because new ones may keep arriving
		var earlierCommands []event.Command
		earlierCommands, err = withoutErased(ctx, m, extractErasure, extractErasure, last.ID)
		if len(earlierCommands) == 0 {
			through = extractErasure
			commands = nil
		}
	}
	if err != nil || len(commands) > 0 {
		return commands, err
	}

	latest, err := lastExtractErasure(m)
	if err != nil || latest > through { // a proposal that timed out was applied during the search
		return nil, err
	}
	c, err := event.SystemCommand(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: through})
	return []event.Command{c}, err
}

// lastExtractErasure returns the position of the latest erasure of copied fields ('$extracts') that nodes may not wipe yet, or 0.
func lastExtractErasure(m fsm.Reader) (position uint64, err error) {
	v := m.View(0)
	defer v.Close()
	if v.Deletions == nil {
		return 0, nil
	}

	released, _ := v.Erasures.Released()
	for part := range v.Erasures.Parts(released) {
		erased := v.Erasures.Between(part.Position-1, part.Position)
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

// Unreleased lists the deletions whose payloads can be released for removal, and the projections that block the others.
type Unreleased struct {
	Free    []uint64       // positions of deletions whose payloads no projection needs; event.MaxErased at most
	Held    map[string]int // by projection: number of deletions whose payloads a rebuild would need
	Through uint64         // the log was read as of this position
	Next    uint64         // the next search continues after this position; 0 = this one has seen all deletions

	extracts []event.Extract // fields that projections read from the events covered by Free
}

// Commands returns the commands that store the fields which projections read from the deleted events. Commit them before Release.
func (u *Unreleased) Commands() ([]event.Command, error) { return extractCommands(u.extracts) }

// Release returns the command that permits nodes to wipe the payloads of the deletions in Free.
func (u *Unreleased) Release() (event.Command, error) {
	return event.SystemCommand(event.StreamDeletions, event.TypeDeletionsReleased, event.DeletionsReleased{
		Deletions: u.Free, Through: u.Through,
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

// FindUnreleased determines which of the deletions at positions in (after, through] can now have their payloads wiped. It stops early when
// a batch is full or patience has elapsed, but always finishes one deletion, so that a slow one cannot stall the search. On error it
// returns a partial result.
//
// Before permitting the wipe, the caller must ensure that no node can revert to a state that precedes the deletions.
func FindUnreleased(ctx context.Context, m fsm.Reader, after, through uint64, patience time.Duration) (found Unreleased, err error) {
	begun := time.Now()
	v := m.View(0).WithDeleted()
	defer v.Close()
	catalog := m.Catalog()
	extractor := extraction{view: v, catalog: catalog, generations: catalog.Generations(), reads: map[string]*projection.Reads{}}
	extractor.describes = m.ClusterVersion() >= event.ClusterVersionRetainedFields
	found.Held = map[string]int{}
	found.Through = v.Position()

	for at, ok := v.Deletions.Next(after + 1); ok && at <= through; at, ok = v.Deletions.Next(at + 1) {
		if v.Deletions.Released(at) {
			continue
		}
		madeProgress := len(found.Free)+len(found.Held) > 0
		full := len(found.Free) == event.MaxErased || extractor.bytes >= extractsTogether
		if full || madeProgress && time.Since(begun) >= patience {
			found.Next = at - 1
			break
		}
		body, err := removed.ReadDeletion(v.Log(), at)
		if err != nil {
			return found, err
		}
		if err := extractor.addDeletion(ctx, body); err != nil {
			return found, err
		}

		for name := range extractor.held {
			found.Held[name]++
		}
		if len(extractor.held) == 0 {
			found.Free = append(found.Free, at)
		}
	}

	slices.SortFunc(extractor.found, func(a, b event.Extract) int { return cmp.Compare(a.Position, b.Position) })
	found.extracts = extractor.found
	return found, nil
}
