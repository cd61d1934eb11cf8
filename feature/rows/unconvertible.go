package rows

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// The functions in this file search for events that would miss an upcast of the pending schemas of a catalog. Their
// messages name the event and the remedy. They quote no data, because an abandoned release stores its reason in the log.

// UnconvertibleEvent describes the first stored event after a position that readers can convert now, but could not with the
// pending schemas. If there is none, it returns "" and the position that it reached before ctx was done.
func UnconvertibleEvent(ctx context.Context, v *fsm.View, c *projection.Catalog, after uint64) (why string, through uint64, err error) {
	types := c.ConvertedTypes()
	if len(types) == 0 {
		return "", v.Position(), nil
	}

	why, through, err = firstRejected(ctx, v, c.Types(), c, types, after)
	if ctx.Err() != nil {
		return why, through, nil
	}
	return why, through, err
}

// MisreadEvent describes an event that readers would receive in the wrong format, and without an error,
// because of the schemas that next adds to before, or returns "". After the deadline of ctx, it only samples each type.
func MisreadEvent(ctx context.Context, v *fsm.View, before *schema.Registry, next *projection.Catalog) (why string, err error) {
	after := next.Coming()
	for _, typ := range after.Types() {
		name := before.Current(typ)
		if after.Newest(name) == before.Newest(name) || !after.NeedsUpcast(typ, 0) {
			continue
		}
		why, _, err := firstRejected(ctx, v, before, next, []string{typ}, 0)
		if why != "" || err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return why, err
		}
	}
	return "", nil
}

// finding is the error with which a check ends the search at its event. It holds the description of that event, if there is one.
type finding string

func (f finding) Error() string { return string(f) }

// firstRejected describes the first event of some types after a position because of which the schemas that next adds to before
// must be refused, or returns "". All events up to position through are acceptable.
func firstRejected(
	ctx context.Context, v *fsm.View, before *schema.Registry, next *projection.Catalog, types []string, after uint64,
) (why string, through uint64, err error) {
	tolerance := next.Tolerance()
	filter := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: types}}}}
	through, err = v.CheckEach(ctx, filter, after, func(_ *fsm.View, e *event.Event) error {
		if !tolerance.RejectsStored(before, next.Coming(), e) {
			return nil
		}
		return finding(fmt.Sprintf("the event at position %d cannot be converted: %s", e.Position, remedy(next.Coming(), e)))
	})
	if found, ok := errors.AsType[finding](err); ok {
		return string(found), through, nil
	}
	return "", through, err
}

// UnconvertibleTimer describes a pending timer with an event that only the schemas before can convert, or returns "".
// It skips the timers that were set up to position checked.
func UnconvertibleTimer(ctx context.Context, v *fsm.View, before *schema.Registry, next *projection.Catalog, checked uint64) (why string, err error) {
	after := next.Coming()
	var affected []string
	for _, typ := range after.Types() {
		if convertsDifferently(before, after, typ) {
			affected = append(affected, typ)
		}
	}
	if len(affected) == 0 || checked >= v.Position() {
		return "", nil
	}
	err = v.EachPendingTimer(ctx, affected, checked, func(id string, a *event.Append) error {
		for _, e := range a.Events {
			if e.Schema == event.BeforeSchemas {
				e.Schema = 0
			}
			if why == "" && next.Tolerance().RejectsScheduled(before, after, e) {
				why = fmt.Sprintf("pending timer %s has an event that cannot be converted: %s, or cancel the timer", id, remedy(after, &e))
			}
		}
		return nil
	})
	return why, err
}

// convertsDifferently reports whether events of a type may need an upcast, and after adds a schema for one of the type's names.
func convertsDifferently(before, after *schema.Registry, typ string) bool {
	latest := after.Newest(typ)
	if latest == 0 || !after.NeedsUpcast(typ, latest-1) {
		return false
	}
	isChanged := func(name string) bool { return after.Newest(name) != before.Newest(name) }
	for name := typ; name != ""; name, _ = after.Renamed(name) {
		if isChanged(name) || slices.ContainsFunc(after.Names(name), isChanged) {
			return true
		}
	}
	return false
}

func remedy(types *schema.Registry, e *event.Event) string {
	converted := *e
	if types.Upcast(&converted, 0) != nil {
		return fmt.Sprintf("an upcast of type %s fails for its data, so make the upcast handle it", e.Type)
	}
	if converted.Schema > 0 || e.Schema > 0 && types.Newest(converted.Type) == 0 {
		return fmt.Sprintf("its upcast violates the new schema of type %s, so correct the upcast or widen the schema", e.Type)
	}
	return fmt.Sprintf("it violates the first schema of type %s, so give the new version a \"from\" upcast for version 0", e.Type)
}

// UnconvertibleFor returns the position of the first event that generation active of catalog c can apply, but that misses an
// upcast for its successor in catalog next. It searches the events that a dry run does not judge: deleted ones, and
// those from before their type's first schema. It returns 0 if there is none, and an error if ctx is done first.
func UnconvertibleFor(ctx context.Context, v *fsm.View, c, next *projection.Catalog, active, successor *projection.Generation) (position uint64, err error) {
	types := next.AffectedTypes(successor)
	if len(types) == 0 {
		return 0, nil
	}
	defer v.Index().Hide(v.Index().Hidden())
	through, err := v.SeenBy(successor).CheckEach(ctx, filterOfTypes(successor, types), 0, func(v *fsm.View, e *event.Event) error {
		misses, err := missesUpcast(v, c, next, active, successor, e)
		if misses {
			return finding("")
		}
		return err
	})
	if errors.As(err, new(finding)) {
		return through + 1, nil
	}
	return 0, err
}

// missesUpcast is the test of UnconvertibleFor for one event.
func missesUpcast(v *fsm.View, c, next *projection.Catalog, active, successor *projection.Generation, e *event.Event) (bool, error) {
	deleted := v.Deletions.Deleted(e.Position)
	if !deleted && e.Schema > 0 || v.Erasures.Erased(e.Position) || !successor.Matches(e) {
		return false, nil
	}
	folded, err := fold.WithExtract(v.State(), v.Deletions, successor, e)
	if err != nil || folded.Erased {
		return false, err
	}

	_, newErr := next.Upcast(successor, folded)
	_, missed := newErr.(*projection.UnconvertedError)
	if newErr == nil || !missed && !deleted {
		return false, nil
	}
	current, err := fold.WithExtract(v.State(), v.Deletions, active, e)
	if err != nil {
		return false, err
	}
	_, currentErr := c.Upcast(active, current)
	if currentErr != nil || len(next.Stranded(successor, folded)) == 0 {
		return false, nil
	}
	if deleted && successor.ByStream() {
		ended, err := v.StreamEnded(e.Stream, e.Version)
		if ended || err != nil {
			return false, err // the row was removed with its stream
		}
	}
	return true, nil
}

// UnconvertibleDeletedText explains that a projection includes a deleted event that a new schema cannot convert.
func UnconvertibleDeletedText(name string, position uint64) string {
	return fmt.Sprintf("the rows of projection %s include the deleted event at position %d, which cannot be converted: write the upcast as "+
		"a map in which the fields that the projection reads depend on no others, or accept the loss of its deleted events "+
		"with --drop-deleted %[1]s (drop_deleted in the API)", name, position)
}
