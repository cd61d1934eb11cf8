package release

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/event"
)

// sampledEvents is the number of newest events that refuseUnconvertible checks for each type.
const sampledEvents = 1000

// refuseUnconvertible refuses the upcasts that fail for a stored event. A node rejects them in an atomic release, but accepts them
// in single steps, where it rejects only invalid results. This function judges all planned schemas together, because a later one
// may correct or break the conversion of an earlier one.
func (p *planner) refuseUnconvertible(ctx context.Context, steps []*Step) error {
	if p.simulates || !p.converts || !p.hasReleases() || p.StopRows {
		return nil
	}
	for _, typ := range p.coming.Types() {
		s := p.lastUpcast(steps, typ)
		if s == nil || s.Action == Refused {
			continue
		}
		reason, err := p.findUnconvertible(ctx, typ)
		if err != nil {
			return fmt.Errorf("check the events of type %s: %w", typ, err)
		}
		if reason != "" {
			s.Action = Refused
			s.Reason = reason
			s.Provisional = false
		}
	}
	return nil
}

// lastUpcast returns the last step that changes how the events that are stored under a type name are read, or nil.
func (p *planner) lastUpcast(steps []*Step, typ string) *Step {
	var names []string
	for name := typ; name != ""; name, _ = p.coming.Renamed(name) {
		names = append(names, name)
	}
	for _, s := range slices.Backward(steps) {
		if s.converts && slices.Contains(names, s.request.Name) {
			return s
		}
	}
	return nil
}

// findUnconvertible describes one of the newest events of a type for which only a planned upcast fails, or returns "".
func (p *planner) findUnconvertible(ctx context.Context, typ string) (reason string, err error) {
	filter := event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{typ}}}}}
	for e, err := range p.c.AllEvents(ctx, filter, client.ReadOptions{Raw: true, Descending: true, Limit: sampledEvents}) {
		if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Code == client.CodeForbidden {
			return "", nil // a team's token may not search all streams; the plan still lists what the node's trials have found
		}
		if err != nil {
			return "", err
		}
		converted := e
		if cause := p.coming.Upcast(&converted, 0); cause != nil && p.coming.MissesUpcast(p.registered, &e) {
			return fmt.Sprintf("the event at position %d cannot be converted: %v. Fix the upcast; with --stop-rows it is registered anyway",
				e.Position, cause), nil
		}
	}
	return "", nil
}
