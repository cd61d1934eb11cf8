package appends

import (
	"cmp"
	"context"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/request"
)

// checkImmediate is like checkConditions, for an append that is not scheduled.
func checkImmediate(x *request.Exchange, ctx context.Context, conditions []event.Condition) error {
	for i := range conditions {
		if conditions[i].Kind == event.NoLaterEvents {
			return request.Problemf(api.CodeInvalidRequest, "conditions[%d].no_later_events: is valid only in a timer: use the version or the basis that you have read", i)
		}
	}
	return checkConditions(x, ctx, conditions)
}

// checkConditions returns an error for a condition with a position that is not in this log.
func checkConditions(x *request.Exchange, ctx context.Context, conditions []event.Condition) error {
	for i := range conditions {
		var err error
		switch c := &conditions[i]; c.Kind {
		case event.StreamAtVersion:
			err = x.Node.CheckPositions(ctx, request.Position{N: c.Version, Log: cmp.Or(c.Log, x.Log), Stream: c.Stream})
		case event.NoMatch, event.UnchangedSince:
			if err = x.Node.CheckPositions(ctx, request.Position{N: c.After, Log: cmp.Or(c.Log, x.Log)}); err == nil {
				err = x.Node.CheckEndSoon(ctx, c.After)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// headerConditions returns the conditions that If-Match and If-None-Match set for an append to a
// stream.
func headerConditions(x *request.Exchange, stream string) ([]event.Condition, error) {
	var conditions []event.Condition
	must, err := x.Tags("If-Match")
	if err != nil {
		return nil, err
	}
	switch {
	case must.Any:
		conditions = append(conditions, event.Condition{Kind: event.StreamExists, Stream: stream})
	case must.Given():
		version, err := oneOf(x, stream, must.Versions)
		if err != nil {
			return nil, err
		}
		conditions = append(conditions, event.Condition{Kind: event.StreamAtVersion, Stream: stream, Version: version})
	}
	none, err := x.Tags("If-None-Match")
	switch {
	case err != nil:
		return nil, err
	case none.Any:
		conditions = append(conditions, event.Condition{Kind: event.StreamMissing, Stream: stream})
	case none.Given():
		return nil, request.Problemf(api.CodeInvalidRequest, "If-None-Match: must be * for an append")
	}
	return conditions, nil
}

// oneOf picks the expected version from an If-Match list, since an append condition can hold only one. It returns the
// stream's current version if that is listed, and otherwise the first listed version, so that the condition fails.
func oneOf(x *request.Exchange, stream string, versions []uint64) (uint64, error) {
	if len(versions) == 1 {
		return versions[0], nil
	}
	if err := x.Node.AwaitCurrent(x.Request.Context()); err != nil {
		return 0, err
	}
	v := x.Node.Reads.View(0)
	defer v.Close()
	now, err := v.Version(stream)
	if err != nil || slices.Contains(versions, now) {
		return now, err
	}
	return versions[0], nil
}
