package trial

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/projection"
)

// Hazard is a way in which new schemas would change what an application does.
type Hazard struct {
	Projection string // "" if the hazard concerns readers, writers or timers
	Reason     string // names the cause and the remedy; for a projection it may quote data
	Deleted    bool   // the hazard disappears if the projection drops its deleted events
}

// findHazards compares catalog c with next, which has more schemas. tried holds the dry runs of the affected projections.
// Each search has a time limit. The leader repeats those of a release over the whole log, so they only take a sample.
func findHazards(ctx context.Context, m fsm.Reader, c, next *projection.Catalog, tried map[string]Result) (all []Hazard, err error) {
	if m.ClusterVersion() < event.ClusterVersionReleases {
		return nil, nil
	}
	v := m.View(0)
	defer v.Close()
	if next.Staged() != nil {
		v.LimitChecks(trialOldest)
	}

	searches := []func(context.Context) ([]Hazard, error){
		func(ctx context.Context) ([]Hazard, error) { return unconvertedInRows(ctx, m, v, c, next) },
		func(ctx context.Context) ([]Hazard, error) { return hazardOf(rejectedBinary(ctx, v, c, next)) },
		func(ctx context.Context) ([]Hazard, error) {
			return hazardOf(rows.UnconvertibleTimer(ctx, v, c.Types(), next, 0))
		},
		func(ctx context.Context) ([]Hazard, error) {
			if next.Staged() == nil {
				return hazardOf(rows.MisreadEvent(ctx, v, c.Types(), next))
			}
			why, _, err := rows.UnconvertibleEvent(ctx, v, next, 0)
			return hazardOf(why, err)
		},
	}
	for _, search := range searches {
		limited, cancel := context.WithTimeout(ctx, trialTime)
		found, err := search(limited)
		cancel()
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return nil, err
		}
		all = append(all, found...)
	}

	for _, name := range slices.Sorted(maps.Keys(tried)) {
		result := tried[name]
		missing := next.Newest(name).MissingDowncast(next.Coming())
		mayStop := next.Tolerance().Single && !next.Newest(name).Guarding()
		switch {
		case missing != "" && !mayStop && c.Newest(name).MissingDowncast(c.Coming()) == "":
			all = append(all, Hazard{Projection: name, Reason: missing})
		case result.Verdict != "":
			all = append(all, Hazard{Projection: name, Reason: fmt.Sprintf("the guards of projection %s would decide differently: %s. "+
				"Write the projection for the new version, and release both together with 'cairn apply'", name, result.Verdict)})
		case len(result.Stops) > 0 && next.Staged() != nil && !next.Newest(name).Guarding():
			all = append(all, Hazard{Projection: name, Reason: fmt.Sprintf("it would stop rows of projection %s, such as %s. "+
				"Write the projection for the new version in the same release, or fix the upcast", name, rowText(result.Stops[0]))})
		}
	}
	return all, nil
}

func hazardOf(reason string, err error) ([]Hazard, error) {
	if reason == "" {
		return nil, err
	}
	return []Hazard{{Reason: reason}}, err
}

// unconvertedInRows finds, for each projection, an event that its rows include and that would miss an upcast.
func unconvertedInRows(ctx context.Context, m fsm.Reader, v *fsm.View, c, next *projection.Catalog) (all []Hazard, err error) {
	for _, name := range c.Names() {
		position, err := rows.UnconvertibleFor(ctx, v, c, next, c.Newest(name), successor(m, next, name))
		switch {
		case errors.Is(err, context.DeadlineExceeded): // the other projections are still sampled
		case err != nil:
			return all, err
		case position == 0:
		case v.Deletions.Deleted(position):
			all = append(all, Hazard{Projection: name, Reason: rows.UnconvertibleDeletedText(name, position), Deleted: true})
		default:
			all = append(all, Hazard{Projection: name, Reason: fmt.Sprintf("projection %s includes the event at position %d, which violates "+
				"the first schema of its type and would miss the upcast: give the new version a \"from\" upcast for version 0", name, position)})
		}
	}
	return all, nil
}

// rejectedBinary describes a type whose newest events include binary payloads that the new schemas would reject.
func rejectedBinary(ctx context.Context, v *fsm.View, c, next *projection.Catalog) (why string, err error) {
	before := c.Types()
	after := next.Coming()
	for _, typ := range after.Types() {
		if after.Newest(typ) == before.Newest(typ) {
			continue
		}
		visited := 0
		filter := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: after.Names(typ)}}}}
		err := v.Sample(ctx, fsm.Selection{Filter: filter, Backward: true}, func(e *event.Event) (bool, error) {
			visited++
			if e.ContentType != "" && before.CheckBinary(e) == nil {
				rejection := after.CheckBinary(e)
				if rejection != nil {
					why = fmt.Sprintf("appends such as the one at position %d would be rejected: %v", e.Position, rejection)
				}
			}
			return why == "" && visited < trialNewest, nil
		})
		if why != "" || err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return why, err
		}
	}
	return "", nil
}
