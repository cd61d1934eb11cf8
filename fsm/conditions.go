package fsm

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/fsm/removed"
)

// An append is accepted only if all its conditions hold. A condition refers to a stream's version, to a query, or to a
// basis: the position of an earlier read whose result must still be the same (event.UnchangedSince).
//
// Queries and bases can be slow to check, so the work is split. Precheck searches the log outside Apply, for example up
// to position 900. If the log has grown to 905 when the append is applied, Apply searches only positions 901 to 905.

// versions provides the index lookups needed to evaluate append conditions. Apply uses the index itself; other
// goroutines use a view of it.
type versions interface {
	// Version returns a stream's version, 0 if it has no event.
	Version(stream string) (uint64, error)
	// Conflict returns the first event after a position that q matches.
	Conflict(q event.Query, after uint64) (position uint64, ok bool, err error)
}

// conflict returns the first append condition that is violated, or nil. The leader has already checked queries and
// bases up to position verifiedTo, so only later events are searched.
func (d *decider) conflict(conditions []event.Condition, verifiedTo uint64) (*event.Conflict, error) {
	if verifiedTo < d.state.catalog.Changed() {
		verifiedTo = 0 // an event type may have been renamed since the leader's check
	}
	var on versions = d.core.image.index
	if d.state.Deletions != nil {
		on = undeletedIndex{d.core.image.index, d.state.Deletions}
	}
	for i := range conditions {
		var c *event.Conflict
		var err error
		switch conditions[i].Kind {
		case event.UnchangedSince:
			x := d.core.image.index.View(math.MaxUint64)
			c, err = d.state.rewrites().violation(x, &conditions[i], verifiedTo)
			x.Close()
		case event.NoLaterEvents:
			x := d.core.image.index.View(math.MaxUint64)
			c, err = d.state.rewrites().laterEvent(x, &conditions[i], verifiedTo)
			x.Close()
		default:
			c, err = violation(on, d.state.catalog.Types(), &conditions[i], verifiedTo)
		}
		if err != nil {
			return nil, fmt.Errorf("condition %d: %w", i, err)
		}
		if c != nil {
			c.Condition = i
			return c, nil
		}
	}
	return nil, nil
}

// violation returns why a condition on a version or a query does not hold, or nil.
func violation(on versions, types *schema.Registry, c *event.Condition, verifiedTo uint64) (*event.Conflict, error) {
	if c.Kind == event.NoMatch {
		position, ok, err := on.Conflict(types.Widen(c.Query), max(c.After, verifiedTo))
		if err != nil || !ok {
			return nil, err
		}
		return &event.Conflict{Kind: c.Kind, Position: position}, nil
	}
	version, err := on.Version(c.Stream)
	if err != nil {
		return nil, err
	}
	switch {
	case c.Kind == event.StreamAtVersion && version == c.Version,
		c.Kind == event.StreamExists && version > 0,
		c.Kind == event.StreamMissing && version == 0:
		return nil, nil
	}
	return &event.Conflict{Kind: c.Kind, Stream: c.Stream, Expected: c.Version, Actual: version}, nil
}

// Precheck evaluates the queries and bases of an append as of the last applied entry, so that Apply needs to check only
// later events. It returns the position up to which they hold, or a rejection. A rejection is valid only as of
// that entry, because a later entry may delete the conflicting event, so the caller must confirm that the machine is up
// to date before returning it to the client. A retried append is left to Apply, because it must not conflict with its
// own events.
//
// Precheck also rejects an event that compensates an event unknown to this node, and an append whose conditions exceed
// Options.ConditionSteps.
func (m *Machine) Precheck(ctx context.Context, a *event.Append) (verifiedTo uint64, refusal *event.Outcome, err error) {
	if len(a.Events) == 1 && isCatalog(a.Events[0].Stream) {
		return 0, nil, projection.CheckEvent(&a.Events[0])
	}
	costly := slices.ContainsFunc(a.Conditions, func(c event.Condition) bool {
		return c.HasQuery() || c.Kind == event.UnchangedSince && m.published.get().rewrites().newest() > c.After
	})
	if !costly && !compensates(a) {
		return 0, nil, nil
	}

	v := m.View(0)
	defer v.Close()
	repeated, err := v.ids().repetition(a, m.ClusterVersion())
	if err != nil || repeated != nil && repeated.certain {
		return 0, nil, err
	}
	if repeated == nil {
		refusal, err := v.checkCompensates(a)
		if err != nil || refusal != nil {
			return 0, refusal, err
		}
	}

	stepsLeft := m.opts.ConditionSteps
	v.index.Bound(func(steps int) error {
		stepsLeft -= steps
		if stepsLeft < 0 {
			return errConditions
		}
		return context.Cause(ctx)
	})
	for i := range a.Conditions {
		var violated *event.Conflict
		condition := &a.Conditions[i]
		switch condition.Kind {
		case event.NoMatch:
			violated, err = violation(v.index, v.catalog.Types(), condition, 0)
		case event.UnchangedSince:
			violated, err = v.rewrites().violation(v.index, condition, 0)
		case event.NoLaterEvents:
			violated, err = v.rewrites().laterEvent(v.index, condition, 0)
		}
		if errors.Is(err, errConditions) {
			return 0, &event.Outcome{Code: event.Refused, Reason: fmt.Sprintf("condition %d: %v", i, err)}, nil
		}
		if err != nil {
			return 0, nil, err
		}
		if violated != nil {
			violated.Condition = i
			return 0, &event.Outcome{Code: event.ConditionFailed, Conflict: violated}, nil
		}
	}
	return v.Position(), nil, nil
}

// unsupported rejects conditions that some nodes may be unable to decode at a cluster version.
func unsupported(conditions []event.Condition, version uint32) *event.Outcome {
	for i := range conditions {
		var feature string
		var minVersion uint32
		c := &conditions[i]
		switch {
		case c.Query.StreamPrefix != "":
			feature, minVersion = "whose query has a stream prefix", event.ClusterVersionTenants
		case c.Kind == event.UnchangedSince:
			feature, minVersion = "with a basis", event.ClusterVersionBasis
		case c.Query.NamesStreams():
			feature, minVersion = "whose query names streams or a category", event.ClusterVersionNamedStreams
		}
		if version < minVersion {
			return &event.Outcome{Code: event.Refused, Reason: fmt.Sprintf("conditions %s need cluster version %d, and this cluster has version %d. "+
				"The version rises an hour after all nodes were upgraded, or at once with 'cairn cluster upgrade'", feature, minVersion, version)}
		}
	}
	return nil
}

var errConditions = errors.New("too many events would have to be checked: set \"after\" to a later position, or use a rarer tag")

// undeletedIndex wraps the index to hide deleted events, which append conditions must ignore.
type undeletedIndex struct {
	index     *index.Index
	deletions *removed.Deletions
}

// Version returns a stream's version, 0 if it has no event or was deleted.
func (x undeletedIndex) Version(stream string) (uint64, error) {
	version, err := x.index.Version(stream)
	if err != nil || version == 0 || !x.deletions.MayInclude(stream) {
		return version, err
	}
	v := x.index.View(math.MaxUint64)
	defer v.Close()
	head, err := v.Head(stream)
	if err != nil || x.deletions.Deleted(head.Last) {
		return 0, err
	}
	return version, nil
}

// Conflict is index.Conflict without the deleted events.
func (x undeletedIndex) Conflict(q event.Query, after uint64) (position uint64, ok bool, err error) {
	v := x.index.View(math.MaxUint64)
	defer v.Close()
	v.Hide(x.deletions.Events())
	return v.Conflict(q, after)
}
