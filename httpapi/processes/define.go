package processes

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/fsm/group"
	"cairn/fsm/projection"
	"cairn/httpapi/groups"
	"cairn/httpapi/request"
)

// define handles PUT /v1/processes/{name}.
func (s *Service) define(x *request.Exchange, name string) error {
	var d api.ProcessDefinition
	if err := readForm(x, request.MaxDefinition, &d); err != nil {
		return err
	}
	if err := s.Define(x.Within(request.AppendTimeout), x, name, &d); err != nil {
		return err
	}
	x.SetPosition(s.Applied())
	return x.AnswerNothing()
}

// Define creates or extends the consumer group of a workflow, and creates the projection that lists its instances.
func (s *Service) Define(ctx context.Context, x *request.Exchange, name string, d *api.ProcessDefinition) error {
	if err := process.Check(name, d); err != nil {
		return request.Problemf(api.CodeInvalidRequest, "definition of workflow %s: %v", name, err)
	}
	if err := s.groups.CheckInForce(ctx); err != nil {
		return err
	}

	for { // retry if another application version changed the group concurrently
		err := s.defineGroup(request.AsSteps(ctx), x, name, d)
		if err == nil {
			break
		}
		if !request.HasCode(err, api.CodeConditionFailed) {
			return s.ChangeError(err)
		}
	}

	// The projection that lists the workflow's instances is optional, so skip it if the token may not define it.
	live, next := s.Reads.Catalog().Find(name)
	if live == nil && next == nil && x.Caller.MayDefine(name) {
		_, err := s.projections.DefineFor(ctx, x, name, process.List(name))
		if err != nil && !request.HasCode(err, api.CodeForbidden) {
			return s.ChangeError(err)
		}
	}

	live, next = s.Reads.Catalog().Find(name)
	if live == nil && next != nil { // wait, so that the list of instances is readable when the response arrives
		s.projections.AwaitLive(ctx, name, next.ID)
	}
	return nil
}

// defineGroup creates the workflow's consumer group, or adds missing event types to the existing group.
func (s *Service) defineGroup(ctx context.Context, x *request.Exchange, name string, d *api.ProcessDefinition) error {
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	next := api.GroupDefinition{Key: "tag:" + d.Key, Replaces: new(uint64)}
	var oldTypes, oldPatterns []string
	existing := s.Reads.Groups().Find(name)
	if existing != nil {
		if err := cmp.Or(groups.CheckWork(x, name), checkGroup(existing, d)); err != nil {
			return err
		}
		oldTypes = existing.Match.Types
		oldPatterns = existing.Match.Within
		*next.Replaces = existing.Defined
	} else {
		missingRight := request.MissingForProcesses(x.Caller, name)
		if missingRight != "" && x.Caller.MayDefine(name) {
			return x.Access.Lacks(missingRight, "Workflows keep their events in these streams. Give them a name whose streams the token may read and append to")
		}
		if err := s.checkName(ctx, name); err != nil {
			return err
		}
	}

	types := process.Types(name, d, oldTypes)
	mayChange := x.Caller.MayDefine(name) && (existing == nil || request.OwnsGroup(x.Caller, existing))
	newPatterns := oldPatterns
	if mayChange && x.Caller.DefinesSome() {
		newPatterns = readableBy(x.Caller)
	}
	sameTypes := len(types) == len(oldTypes)
	samePatterns := slices.Equal(newPatterns, oldPatterns)
	if sameTypes && samePatterns {
		return s.groups.SetStartType(ctx, existing, d.Begins)
	}
	if !mayChange {
		p := x.Access.Missing("admin")
		p.Detail = fmt.Sprintf("group %s doesn't deliver all events that the workflows subscribe to, and this token can't change it. An admin must run:\ncairn workflow define %[1]s --key %s --begins %s%s",
			name, process.Quote(d.Key), process.Quote(d.Begins), flags("--hears", d.Hears))
		return p
	}

	err := s.putGroup(ctx, x, name, d.Begins, next, projection.Match{Types: types, Within: newPatterns})
	if request.HasCode(err, api.CodeForbidden) && existing != nil && !samePatterns { // widening is not permitted, so keep the previous stream patterns
		if sameTypes {
			return s.groups.SetStartType(ctx, existing, d.Begins)
		}
		err = s.putGroup(ctx, x, name, d.Begins, next, projection.Match{Types: types, Within: oldPatterns})
	}
	return err
}

// putGroup stores the group definition d with the match m.
func (s *Service) putGroup(ctx context.Context, x *request.Exchange, name, startType string, d api.GroupDefinition, m projection.Match) (err error) {
	if d.Match, err = json.Marshal(&m); err != nil {
		return err
	}
	body, err := json.Marshal(d)
	if err != nil {
		return err
	}
	_, err = s.groups.PutWorkflow(ctx, x, name, body, startType)
	return err
}

// readableBy returns the stream patterns that a workflow defined by c may subscribe to, or nil for all streams.
func readableBy(c *access.Caller) []string {
	if c.MayReadAll() {
		return nil
	}
	return c.Readable()
}

// checkGroup returns an error if the existing group g cannot drive workflow d, because it has a different key or does
// not filter by event type alone.
func checkGroup(g *group.Group, d *api.ProcessDefinition) error {
	m := &g.Match
	switch {
	case g.Key != "tag:"+d.Key:
		return request.Problemf(api.CodeInvalidRequest, "group %s has the key %s, and the workflows have tag:%s: give them another name", g.Name, g.Key, d.Key)
	case len(m.Types) == 0 || m.Category != "" || m.StreamPrefix != "" || len(m.Streams) > 0 || len(m.Tags) > 0:
		return request.Problemf(api.CodeInvalidRequest, "group %s must select events by their types alone, but has the match %s. If only these workflows use it, an admin can run:\n"+
			"cairn group put %[1]s --key %[3]s%s --lease %s --attempts %d --on-failure %s",
			g.Name, g.MatchForm(), process.Quote(g.Key), flags("--type", process.Types(g.Name, d, nil)), g.Lease, g.Attempts, g.OnFailure)
	}
	return nil
}

// checkName returns an error if the stream category that the workflow would use already contains unrelated events.
func (s *Service) checkName(ctx context.Context, name string) error {
	v := s.Reads.View(0)
	defer v.Close()
	return v.Each(ctx, fsm.Selection{Filter: event.Filter{Category: name}}, func(e *event.Event) (bool, error) {
		if e.Stream == name {
			return true, nil
		}
		if e.Version > 1 || strings.HasPrefix(e.Type, name+".") {
			return false, nil
		}
		return false, request.Problemf(api.CodeInvalidRequest, "workflows have streams such as %s-71, and other events are in such streams already: give the workflows another name", name)
	})
}

// flags formats a repeated CLI flag, with a leading space.
func flags(name string, values []string) (text string) {
	for _, value := range values {
		text += " " + name + " " + process.Quote(value)
	}
	return text
}
