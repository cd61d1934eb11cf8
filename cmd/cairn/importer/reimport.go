package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/fsm/projection"
)

// A removed event that is imported again goes to the end of its stream, as a new event. That corrupts a row in two cases:
//   - The stream still has later events, which the copy would follow.
//   - The original was deleted but not erased, so a row that has outlived the deletion would count both.

// reimportCheck refuses such an import before it appends anything. It is not safe for concurrent use.
type reimportCheck struct {
	existing *existingEvents
	flags    *Options
	from     int // first line to import

	rules   *rules                    // nil until an event is imported again
	deleted map[string]*deletedEvents // by stream; nil until they are needed
	created map[string]uint64         // position of each projection's first definition; loaded with deleted

	// seen has these keys:
	//
	//	kept, STREAM, ID       the log has that event of an earlier line
	//	last, STREAM           the highest position of those events
	//	checked, STREAM, TYPE  checkOrder has examined such an event
	seen counts

	reordered      map[string]*reordering // by stream
	reorderedBytes int                    // estimated memory of their copies

	originals map[uint64]bool // positions of deleted originals, which count unless they were erased too
	counting  map[string]bool // the projections that would count them
	overtaken lineList        // erased events whose new place in their stream changes no row
	blindErr  error           // the first read that the token was not permitted
}

// deletedEvents is what all deletions have removed from one stream.
type deletedEvents struct {
	positions []uint64 // ascending
	last      uint64   // position of the last deletion
	isWhole   bool     // the last deletion has ended the rows that are keyed by the stream
	allAdded  bool     // reimportCheck.originals has all positions
}

// maxListedPositions limits the length of a suggested command.
const maxListedPositions = 200

func (im *importer) newReimportCheck() *reimportCheck {
	return &reimportCheck{
		existing:  &im.existing,
		flags:     im.flags,
		from:      im.flags.From,
		reordered: map[string]*reordering{},
		originals: map[uint64]bool{},
		counting:  map[string]bool{},
	}
}

// add checks the next compared events of the file.
func (k *reimportCheck) add(ctx context.Context, batch []*comparedEvent) error {
	for _, r := range batch {
		e := &r.event
		if !r.isNew {
			k.seen.set(keyOf("kept", e.Stream, nextID(e.ID, r.attempt)), 1)
			last := keyOf("last", e.Stream)
			k.seen.set(last, max(k.seen.get(last), int(r.position)))
		}
		returnsData := r.isNew && (r.erased || r.deleted) && !e.Erased
		if !returnsData || r.line < k.from {
			continue
		}
		if err := k.check(ctx, r); err != nil {
			return err
		}
	}
	return k.seen.err
}

func (k *reimportCheck) check(ctx context.Context, r *comparedEvent) (err error) {
	if k.rules == nil {
		k.rules, err = loadRules(ctx, k.existing.c, k.existing.cluster.ClusterVersion)
		if err != nil {
			k.rules = &rules{}
		}
		if err := k.unlessForbidden(err); err != nil {
			return err
		}
	}
	folding := k.rules.folding(&r.event)
	if err := k.checkOrder(ctx, r, folding); err != nil {
		return err
	}
	if !r.deleted {
		return k.addCopy(r)
	}
	if len(folding) == 0 {
		return nil
	}
	return k.unlessForbidden(k.addOriginal(ctx, r, folding))
}

// unlessForbidden returns err, unless it reports a missing permission, of which finish warns.
func (k *reimportCheck) unlessForbidden(err error) error {
	if !cli.IsForbidden(err) {
		return err
	}
	k.blindErr = cmp.Or(k.blindErr, err)
	return nil
}

// checkOrder finds out whether the copy of r would follow events that followed the original. If r was deleted, that is an
// error. If it was erased and a projection folds both, checkReordered decides.
func (k *reimportCheck) checkOrder(ctx context.Context, r *comparedEvent, folding []*projection.Generation) error {
	e := &r.event
	isShared := isWorkflowSignal(e) // all workflows of a definition share one stream, in which order is irrelevant
	if isShared || k.seen.add(keyOf("checked", e.Stream, e.Type), 1) > 0 {
		return nil
	}
	isOvertaken := false
	for later, err := range k.existing.c.AllOfStream(ctx, e.Stream, client.ReadOptions{Raw: true}) {
		switch {
		case client.IsNotFound(err):
			return nil
		case err != nil:
			return err
		case later.Erased, later.Position <= r.position, k.seen.get(keyOf("kept", e.Stream, later.ID)) > 0:
			continue
		}
		isOvertaken = true
		sharesProjection := slices.ContainsFunc(k.rules.folding(&later), func(g *projection.Generation) bool { return slices.Contains(folding, g) })
		if r.deleted {
			return orderError(r, &later)
		}
		if sharesProjection && k.reordered[e.Stream] == nil {
			k.reordered[e.Stream] = &reordering{refusal: orderError(r, &later)}
		}
	}
	if isOvertaken {
		k.overtaken.add(r.line)
	}
	return nil
}

// addOriginal records the deleted original of r if one of the projections keeps its contribution.
func (k *reimportCheck) addOriginal(ctx context.Context, r *comparedEvent, folding []*projection.Generation) error {
	if err := k.loadDeletions(ctx); err != nil {
		return err
	}
	deleted := k.deleted[r.event.Stream]
	if deleted == nil {
		return nil
	}
	folding = slices.DeleteFunc(folding, func(g *projection.Generation) bool {
		return g.ByStream() && deleted.isWhole || k.created[g.Name] > deleted.last
	})
	for _, g := range folding {
		k.counting[g.Name] = true
	}
	if len(folding) == 0 || deleted.allAdded {
		return nil
	}

	_, isListed := slices.BinarySearch(deleted.positions, r.origin.Position)
	isFirstCopy := r.attempt == 2
	if isListed && isFirstCopy && k.existing.mayContain(r.origin.Log) {
		k.originals[r.origin.Position] = true
		return nil
	}
	deleted.allAdded = true // a read by ID does not reveal which deleted event it is
	for _, position := range deleted.positions {
		k.originals[position] = true
	}
	return nil
}

func (k *reimportCheck) loadDeletions(ctx context.Context) (decodeErr error) {
	if k.deleted != nil {
		return nil
	}
	k.deleted = map[string]*deletedEvents{}
	err := eachDeletion(ctx, k.existing.c, func(d event.DeletedStream, position uint64) {
		positions, err := d.Events()
		if err != nil {
			decodeErr = err
		}
		if earlier := k.deleted[d.Stream]; earlier != nil {
			positions = append(earlier.positions, positions...)
		}
		k.deleted[d.Stream] = &deletedEvents{positions: positions, last: position, isWhole: d.Whole}
	})
	return cmp.Or(err, decodeErr, k.loadCreations(ctx))
}

func (k *reimportCheck) loadCreations(ctx context.Context) error {
	k.created = map[string]uint64{}
	for e, err := range k.existing.c.AllOfStream(ctx, event.StreamProjections, client.ReadOptions{Raw: true}) {
		if err != nil {
			return err
		}
		var defined event.ProjectionDefined
		if e.Type == event.TypeProjectionDefined && json.Unmarshal(e.Data, &defined) == nil {
			k.created[defined.Name] = cmp.Or(k.created[defined.Name], e.Position)
		}
	}
	return nil
}

// finish returns an error if the order changes rows or they still count some originals, and otherwise prints the warnings.
func (k *reimportCheck) finish(ctx context.Context) error {
	if err := k.checkReordered(ctx); err != nil {
		return err
	}
	if err := k.unlessForbidden(k.checkTotals(ctx)); err != nil {
		return err
	}
	if k.overtaken.n > 0 {
		k.flags.printf("warning: some copies follow events that came after their originals, for example in these lines: %s", k.overtaken.names)
	}
	if k.blindErr != nil {
		k.flags.printf("warning: this token cannot check whether the copies corrupt rows, which an admin's --dry-run does: %s", explain(k.blindErr))
	}
	return nil
}

func (k *reimportCheck) checkTotals(ctx context.Context) error {
	all := slices.Sorted(maps.Keys(k.originals))
	for positions := range slices.Chunk(all, event.MaxErased) {
		plan, err := k.existing.c.PlanErasure(ctx, client.ErasureRequest{Positions: positions})
		if err != nil {
			return fmt.Errorf("find the rows that count deleted events: %w", err)
		}
		names := slices.DeleteFunc(plan.Projections, func(name string) bool { return !k.counting[name] })
		if plan.Events == 0 || len(names) == 0 {
			continue
		}
		command := "'cairn erase' and the deleted streams, their prefix, or the positions in the file's \"origin\" fields"
		if len(all) <= maxListedPositions {
			command = "'cairn erase " + strings.Trim(fmt.Sprint(all), "[]") + " --reason reimport'"
		}
		return fmt.Errorf("projection %s still counts the deleted originals, and would count the copies too. Nothing was appended. "+
			"Check that the file has all these events, remove them from the rows with %s, and repeat the import", strings.Join(names, " and "), command)
	}
	return nil
}
