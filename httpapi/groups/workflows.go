package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/httpapi/request"
	"cairn/internal/eventtype"
)

// A workflow advances when its consumer group delivers an event to a worker. If an ordinary consumer of the same group
// acknowledged that event, the workflow would never get it: it would stall. This file detects such acknowledgements.

const stallReason = "a consumer acknowledged this event without running its workflow: give that consumer a group of its own"

// stalls reports whether g drives workflows, and acknowledging a delivery would stall one. This node must have applied
// the fence.
func (s *Service) stalls(ctx context.Context, g *group.Group, position, fence uint64) (bool, error) {
	workflows := removal.WorkflowOf(s.Reads, g)
	if workflows == nil || s.Reads.ClusterVersion() < event.ClusterVersionStartTypes { // older nodes lack AcknowledgeForWorkflow
		return false, nil
	}
	check := func() (bool, error) {
		v := s.Reads.View(0)
		defer v.Close()
		e, err := v.Event(position)
		if errors.Is(err, fsm.ErrDeleted) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		return removal.WorkflowNeeds(v).Stalls(ctx, workflows, &e, fence)
	}

	if stalls, err := check(); err != nil || !stalls {
		return false, err
	}
	if err := s.AwaitCurrent(ctx); err != nil { // the worker may have reported to another node
		return false, err
	}
	return check()
}

// checkWorkflowAck rejects an append that acknowledges a delivery which a workflow needs, unless it advances a workflow.
func (s *Service) checkWorkflowAck(ctx context.Context, g *group.Group, a *event.Append, ack *event.Settlement) error {
	if slices.ContainsFunc(a.Events, func(e event.Event) bool { return event.Category(e.Stream) == g.Name }) {
		return nil
	}
	if stalls, err := s.stalls(ctx, g, ack.Position, ack.Fence); err != nil || !stalls {
		return err
	}
	return request.Problemf(api.CodeInvalidRequest, "settles: a workflow of group %s needs event %d: give this consumer a group of its own", g.Name, ack.Position)
}

// AcknowledgeForWorkflow acknowledges a delivery that a workflow does not need, if the worker's own acknowledgement would
// be mistaken for another consumer's. It reports whether it did.
func (s *Service) AcknowledgeForWorkflow(ctx context.Context, g *group.Group, position, fence uint64) (bool, error) {
	if stalls, err := s.stalls(ctx, g, position, fence); err != nil || !stalls {
		return false, err
	}
	results := []event.Result{{Position: position, Fence: fence, Result: event.ResultDone}}
	noReason := func(int) string { return "" }
	if _, err := s.work.SetKeys(g, results, noReason); err != nil {
		return false, err
	}
	if _, err := s.work.Settle(ctx, g, "", results, nil); err != nil {
		return false, err
	}
	return true, nil
}

// SetStartType stores which of g's event types starts its workflows. The work permission is sufficient, because workers
// determine that type with each report. If g is outdated, the error has the code api.CodeConditionFailed.
func (s *Service) SetStartType(ctx context.Context, g *group.Group, typ string) error {
	types := s.Reads.Catalog().Types()
	isMatched := eventtype.NewSet(types, g.Match.Types...).Has(types.Identity(typ))
	// Another name of the start type is stored too, because the group's status reports the name of the latest definition.
	if g.StartType == typ || !isMatched || s.Reads.ClusterVersion() < event.ClusterVersionStartTypes {
		return nil
	}
	body := event.GroupDefined{Name: g.Name, Definition: g.Canonical(), Replaces: &g.Defined, Begins: typ}
	_, err := s.Change(ctx, event.StreamGroups, event.TypeGroupDefined, body)
	if errors.As(err, new(*fsm.RefusedError)) && s.AwaitCurrent(ctx) == nil {
		return cmp.Or(overtaken(g.Name, s.Reads.Groups().Find(g.Name), body.Replaces), err)
	}
	return err
}
