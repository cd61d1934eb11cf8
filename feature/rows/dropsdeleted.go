package rows

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/internal/watchdog"
)

// Rows keep the effects of deleted events. A new definition either keeps those events, which needs their retained fields to
// cover its rules, or skips them all. Skipping them needs consent if a current row depends on one.
//
// The answer does not depend on whether a payload has been wiped yet, so a new rule never brings back a deleted field.

// searchTime limits the search of deleted events for a definition, unless its author accepts their loss.
const searchTime = 500 * time.Millisecond

// KeepDeleted decides what a definition does with deleted events, and records that in body. It returns false if the rows
// would lose their effects, and mayDrop does not accept that.
//
// If the search takes too long, the definition keeps the events, and a RetainedCheck finishes it before the definition goes
// live. With mayDrop, only ctx limits the search. A caller that sets a deadline must then record the consent in the definition.
func KeepDeleted(ctx context.Context, m fsm.Reader, body *event.ProjectionDefined, mayDrop bool) (ok bool, err error) {
	g, err := projection.NewGeneration(body)
	if err != nil {
		return false, err
	}
	v := m.View(0)
	defer v.Close()
	c := m.Catalog()
	if c.Defines(g.Definition()) {
		return true, nil
	}

	live, _ := c.Find(g.Name)
	if live != nil && !live.Definition().SameRows(g.Definition()) && m.ClusterVersion() >= event.ClusterVersionRetainedFields {
		keeping := *g
		c.Inherit(&keeping, true /* keepsDeleted */)
		limited, cancel := context.WithTimeout(ctx, searchTime)
		defer cancel()
		if mayDrop {
			limited = ctx
		}
		position, err := firstInsufficient(limited, v, c, &keeping, v.Position())
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return false, err
		}
		body.KeepsDeleted = position == 0
		if body.KeepsDeleted {
			return true, nil
		}
	}

	if mayDrop {
		return true, nil
	}
	body.DeletionsBefore = v.Position() + 1
	g.Unseen = c.Unseen(g.Definition())
	drops, err := DropsDeleted(ctx, v, c, g)
	return !drops, err
}

// RetainedCheck verifies that generations can apply the deleted events that they keep. It searches once for each, because no
// payload that a projection depends on gets a wipe permit during a build. The zero value is ready to use. It is not safe
// for concurrent use.
type RetainedCheck struct {
	passed []uint64 // IDs of generations
}

// Fault returns the reason to abandon a generation that is being built, or "".
func (k *RetainedCheck) Fault(ctx context.Context, m fsm.Reader, c *projection.Catalog, next *projection.Generation) (string, error) {
	live, _ := c.Find(next.Name)
	if live == nil || !next.KeepsDeletedOf(live) || slices.Contains(k.passed, next.ID) {
		return "", nil
	}
	v := m.View(0)
	defer v.Close()
	position, err := firstInsufficient(ctx, v, c, next, next.Defined)
	switch {
	case err != nil:
		return "", err
	case position > 0:
		return DropsDeletedText(next.Name), nil
	}
	k.passed = append(slices.DeleteFunc(k.passed, func(id uint64) bool { return !c.Has(id) }), next.ID)
	return "", nil
}

// firstInsufficient returns the position of a deleted event that next cannot apply from what remains of it, or 0. It covers
// the deletions up to position through; next is entitled to the payloads of later ones.
func firstInsufficient(ctx context.Context, v *fsm.View, c *projection.Catalog, next *projection.Generation, through uint64) (position uint64, err error) {
	live, _ := c.Find(next.Name)
	types, all := next.TypesNeedingMore(live)
	if len(types) == 0 && !all {
		return 0, nil
	}
	generations := c.Generations()
	err = eachDeleted(ctx, v, next, through, func(e *event.Event, isStreamEnded bool) (bool, error) {
		if !all && !slices.Contains(types, e.Type) {
			return true, nil
		}
		if !retainsStream(live, e, isStreamEnded) {
			position = e.Position
			return false, nil
		}
		remains, err := fold.WithExtract(v.State(), v.Deletions, next, e)
		if err != nil {
			return false, err
		}
		if remains == e {
			remains = afterWiping(c, generations, next, e, isStreamEnded)
		}
		if _, err := c.Upcast(next, remains); err != nil || remains.Erased {
			position = e.Position
		}
		return position == 0, nil
	})
	return position, err
}

// ResolveDeleted returns what a dry run of next applies for the deleted event e, or nil. That is what its build would apply, with
// two exceptions that leave the resulting rows the same: the events of rows that were deleted with their streams are skipped, and
// a payload that is still on the disk is reduced to its retained fields. A dry run therefore reveals no deleted field.
func ResolveDeleted(v *fsm.View, c *projection.Catalog, next *projection.Generation, e *event.Event, isStreamEnded bool) (*event.Event, error) {
	live, _ := c.Find(next.Name)
	if live == nil || v.Erasures.Erased(e.Position) {
		return nil, nil
	}
	if next.ByStream() && isStreamEnded || !retainsStream(live, e, isStreamEnded) {
		return nil, nil
	}
	resolver := v.Resolver()
	remains, err := resolver.Resolve(next, e)
	if remains == e {
		remains = afterWiping(c, c.Generations(), next, e, isStreamEnded)
	}
	if err != nil || remains == nil || remains.Erased {
		return nil, err
	}
	return remains, nil
}

// retainsStream reports whether the rows of live may include deleted events of e's stream. If not, what remains of them for other
// projections must not bring the stream back.
func retainsStream(live *projection.Generation, e *event.Event, isStreamEnded bool) bool {
	streams := live.Definition().Match
	streams.Types = nil
	return streams.Matches(e) && !(live.ByStream() && isStreamEnded)
}

// afterWiping returns the deleted event e as next would get it once its payload has been reduced to what the live generations need.
func afterWiping(c *projection.Catalog, all []*projection.Generation, next *projection.Generation, e *event.Event, isStreamEnded bool) *event.Event {
	dependents := slices.DeleteFunc(slices.Clone(all), func(g *projection.Generation) bool {
		return g.Live == 0 || !applies(g, e) || g.ByStream() && isStreamEnded
	})
	if len(dependents) == 0 && next.NeedsNoExtract(e.Type) {
		return e
	}
	if len(dependents) == 0 {
		return next.FromExtract(e, nil)
	}
	if extract, ok := c.Extract(e, dependents); ok {
		return next.FromExtract(e, &extract)
	}
	return e // the whole payload is retained
}

// applies reports whether a stored event may change a row of g.
func applies(g *projection.Generation, e *event.Event) bool {
	hasRule := !fold.ChangesNoRow(g, e.Type) || !fold.ChangesNoRow(g, g.Receives(e.Type).Type)
	return hasRule && g.Matches(e) && !g.Unseen.Has(e.Position)
}

// eachDeleted visits the events that were deleted up to a position and may count in the rows of g, newest deletion first.
func eachDeleted(
	ctx context.Context, v *fsm.View, g *projection.Generation, through uint64, visit func(e *event.Event, isStreamEnded bool) (more bool, err error),
) error {
	streamFilter := g.Filter()
	streamFilter.Query = event.Query{}
	ended := map[string]bool{} // streams that were deleted entirely
	deletions := fsm.Selection{Filter: event.Filter{Stream: event.StreamDeletions}, Backward: true}
	return v.Each(ctx, deletions, func(e *event.Event) (bool, error) {
		if !event.IsDeletion(e) {
			return true, nil
		}
		body, err := event.DecodeDeletion(e)
		if err != nil {
			return false, err
		}
		for _, d := range body.Streams {
			positions, err := d.Events()
			if err != nil || g.Unseen.Has(positions[0]) { // g omits this deletion's events, and those of all earlier ones
				return false, err
			}
			if !streamFilter.Matches(&event.Event{Stream: d.Stream}) {
				continue
			}
			ended[d.Stream] = ended[d.Stream] || d.Whole
			if ended[d.Stream] && g.ByStream() {
				continue // the row was removed with its stream
			}
			if e.Position > through {
				continue
			}

			for _, position := range positions {
				old, err := v.Stored(position)
				if err := cmp.Or(err, watchdog.Check(ctx)); err != nil {
					return false, err
				}
				if !applies(g, &old) || v.Erasures.Erased(position) {
					continue
				}
				if more, err := visit(&old, ended[d.Stream]); !more || err != nil {
					return false, err
				}
			}
		}
		return true, ctx.Err()
	})
}

// maxComparedKeys limits the row keys that DropsDeleted remembers, to avoid comparing a row twice.
const maxComparedKeys = 100_000

// DropsDeleted reports whether a current row of a projection depends on a deleted event that its generation next skips. It
// returns true if the deadline of ctx passes first.
func DropsDeleted(ctx context.Context, v *fsm.View, c *projection.Catalog, next *projection.Generation) (drops bool, err error) {
	live, _ := c.Find(next.Name)
	if live == nil || live.Unseen.Len() == next.Unseen.Len() {
		return false, nil
	}
	rebuilt := *live
	rebuilt.Unseen = next.Unseen
	skipped, err := v.CountUnseen(&rebuilt)
	if err != nil || skipped == 0 {
		return false, err
	}

	defer v.Index().Hide(v.Index().Hidden())
	r := &generationReader{view: v.SeenBy(live), gen: live, catalog: c, stored: fold.NewReader(v.State(), live)}
	compared := map[string]bool{}
	err = eachDeleted(ctx, v, live, v.Position(), func(e *event.Event, _ bool) (bool, error) {
		folded, err := fold.WithExtract(v.State(), v.Deletions, live, e)
		if err != nil || folded.Erased || !next.Unseen.Has(e.Position) {
			return true, err
		}
		if len(compared) > maxComparedKeys {
			clear(compared)
		}
		for _, key := range c.KeysOf(live, folded) {
			if compared[key] {
				continue
			}
			compared[key] = true
			if drops, err = r.dependsOnSkipped(ctx, key, next); drops || err != nil {
				return false, err
			}
		}
		return true, nil
	})
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrDeletedPast) || errors.Is(err, errHidden) {
		return true, nil // the comparison is incomplete
	}
	return drops, err
}

// dependsOnSkipped reports whether a row would differ without the events that next skips. That is not so if a later event
// has removed the row or replaced its state, as after closing the books.
func (r *generationReader) dependsOnSkipped(ctx context.Context, key string, next *projection.Generation) (bool, error) {
	start, err := r.deletedAt(key, 0, newestEnd) // the row of a recreated stream begins after the last deletion
	if err != nil {
		return false, err
	}
	with := projection.Row{Last: start}
	without := fold.Open(key, with)
	sawSkipped := false // stays false if this node has not folded the event yet
	var foldErr error
	err = r.replay(ctx, key, &with, start, r.view.Position(), func(e *event.Event) bool {
		if next.Unseen.Has(e.Position) {
			sawSkipped = true
		} else {
			_, foldErr = r.fold(&without, e)
		}
		return foldErr == nil && !without.HasFailed()
	})
	isSame := with.Failed == nil && !without.HasFailed() && bytes.Equal(with.State, without.Row().State)
	return !sawSkipped || !isSame, cmp.Or(err, foldErr)
}

// DropsDeletedText explains why a change that loses the effects of deleted events needs consent.
func DropsDeletedText(name string) string {
	return fmt.Sprintf("the change permanently removes any effects of deleted events from the rows of projection %s, "+
		"because its rules need more of those events than was retained: compute the rows only from the fields that they read so far, "+
		"or accept the loss with --drop-deleted %[1]s (cairn 0.8 or later; drop_deleted in the API)", name)
}
