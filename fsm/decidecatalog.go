package fsm

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// isCatalog reports whether stream is one of the system streams that store projection definitions and schemas.
func isCatalog(stream string) bool {
	return stream == event.StreamProjections || stream == event.StreamTypes
}

// Catalog returns the projections and schemas as of the last applied entry.
func (c *core) Catalog() *projection.Catalog { return c.published.get().catalog }

// decideCatalog validates a '$projections' or '$types' event against the catalog and applies it if it is valid.
func (d *decider) decideCatalog(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position = d.next()
	next, events, err := d.state.catalog.Decide(e, d.state.version)
	if err != nil {
		return unaccepted(err, now)
	}

	wentLive := next.WentLive(events[len(events)-1].Position)
	built, ok := builtTo(e)
	if ok && e.Position-min(built, e.Position) > maxTakeOver {
		return refused(fmt.Sprintf(
			"the generation is built up to position %d, which is more than %d positions behind %d", built, maxTakeOver, e.Position,
		)), nil
	}

	reason, err := d.checkKeeps(e, built)
	if reason != "" || err != nil {
		return refused(reason), err
	}
	reason, err = d.checkConverts(e, built)
	if reason != "" || err != nil {
		return refused(reason), err
	}
	for i := range events {
		reason, err := d.checkContinues(&events[i])
		if reason != "" || err != nil {
			return notNow(reason), err
		}
	}

	reason, err = d.checkDeletedSince(e, next)
	if reason != "" || err != nil {
		return notNow(reason), err
	}
	pairs, reason, err := d.takeOverAll(e, next, wentLive)
	if reason != "" || err != nil {
		return refused(reason), err
	}
	d.state.catalog = next
	c.Append.Events = events
	return d.accept(c, now, pairs)
}

// builtTo returns the "built" field of an event that makes projection generations live: the log position up to which
// they had been built when it was proposed.
func builtTo(e *event.Event) (position uint64, ok bool) {
	var body struct {
		Built *uint64 `json:"built"`
	}
	if err := json.Unmarshal(e.Data, &body); err != nil || body.Built == nil {
		return 0, false
	}
	return *body.Built, true
}

// checkKeeps validates a schema activation event that lets some projections keep their rows without a rebuild. That is
// correct only if the schema's upcast changes none of their events. The proposing node has checked the events up to
// position built, and checkKeeps checks the later ones. It returns the reason for a rejection, or "".
func (d *decider) checkKeeps(e *event.Event, built uint64) (refusal string, err error) {
	var body event.SchemaLiveKeeps // an event.ReleaseLive has the same lists
	if e.Type != event.TypeSchemaLive && e.Type != event.TypeReleaseLive {
		return "", nil
	}
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return "", err
	}
	if len(body.Later) > 0 && d.state.version < event.ClusterVersionLater {
		return fmt.Sprintf("projection %s must go live with the schema", body.Later[0]), nil
	}
	if len(body.Keeps) == 0 {
		return "", nil
	}
	if d.state.version < event.ClusterVersionKeeps {
		return fmt.Sprintf("projection %s has no generation for the schema", body.Keeps[0]), nil
	}

	types := make(map[*projection.Generation][]string)
	for _, g := range d.state.catalog.Generations() {
		if slices.Contains(body.Keeps, g.Name) {
			types[g] = d.state.catalog.AffectedTypes(g)
		}
	}

	affected, err := d.anyAfter(built, func(e *event.Event) (bool, error) {
		for g, types := range types {
			if slices.Contains(types, e.Type) && g.Matches(e) {
				return true, nil
			}
		}
		return false, nil
	})
	if !affected || err != nil {
		return "", err
	}
	return "an event was appended since that the upcast of the schema changes", nil
}

// anyAfter reports whether an event after a position matches, including the events of the current entry.
func (d *decider) anyAfter(position uint64, matches func(*event.Event) (bool, error)) (bool, error) {
	events := d.core.image.log.Scan(position + 1)
	defer events.Close()
	for at := position; at < d.state.position && events.Next(); at++ {
		if found, err := matches(events.Event()); found || err != nil {
			return found, err
		}
	}
	if err := events.Err(); err != nil {
		return false, err
	}

	for i := range d.frame.events {
		if found, err := matches(&d.frame.events[i]); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// checkContinues validates a schema registration that renames an event type and asserts that no event uses the new name
// yet. Such an event may have been appended since the schema was proposed. It returns the reason for a rejection, or
// "".
func (d *decider) checkContinues(e *event.Event) (refusal string, err error) {
	var body event.SchemaRegistered
	if e.Type != event.TypeSchemaRegistered && e.Type != event.TypeSchemaStaged {
		return "", nil
	}
	if err := json.Unmarshal(e.Data, &body); err != nil || !body.Continues {
		return "", err
	}
	r, err := schema.Restored(&body)
	if err != nil {
		return "", err
	}
	used, err := hasType(d.core.image.index, r.Renamed)
	if err != nil || !used {
		return "", err
	}
	return fmt.Sprintf("an event of type %q was appended at the same time", r.Renamed), nil
}

// checkDeletedSince validates a projection definition that must not drop deleted events from the live rows. The proposing
// node has checked the earlier deletions. next is the catalog with the definition. It returns the reason for a rejection, or "".
func (d *decider) checkDeletedSince(e *event.Event, next *projection.Catalog) (refusal string, err error) {
	var body event.ProjectionDefined
	if e.Type != event.TypeProjectionDefined {
		return "", nil
	}
	if err := json.Unmarshal(e.Data, &body); err != nil || body.DeletionsBefore == 0 {
		return "", err
	}

	live, defined := next.Find(body.Name)
	if live == nil || defined.UnseenThrough < body.DeletionsBefore {
		return "", nil
	}
	const concurrent = "events of the projection were deleted at the same time"
	checked := body.DeletionsBefore - 1
	if !d.state.Deletions.RemembersSince(checked) {
		return concurrent, nil
	}

	lists := d.state.Deletions.DeletedAfter(checked)
	x := d.core.image.index.View(math.MaxUint64)
	defer x.Close()
	x.Hide(nil)
	filter := live.Filter()
	filter.Query.Category = filter.Category
	found, err := x.Intersects(filter.Query, index.Events{Lists: lists})
	if !found || err != nil {
		return "", err
	}
	return concurrent, nil
}

// hasType reports whether an index has any event of a type.
func hasType(in versions, typ string) (bool, error) {
	_, found, err := in.Conflict(event.Query{Items: []event.QueryItem{{Types: []string{typ}}}}, 0)
	return found, err
}
