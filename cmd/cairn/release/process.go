package release

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/definitions"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm/projection"
)

// planProcess plans the consumer group and the projection that make up a process.
func planProcess(d definitions.Process) planFunc {
	return func(ctx context.Context, p *planner, s *Step) error {
		s.run = func(ctx context.Context) error { return p.c.DefineProcesses(ctx, d.Name, d.Definition) }
		body, err := json.Marshal(d.Definition)
		if err != nil {
			return err
		}
		s.request = api.ReleaseStep{Kind: s.Kind, Name: d.Name, Definition: body}
		if err := p.processGroup(ctx, s, &d); err != nil {
			return err
		}
		if err := p.recheckAbandoned(ctx, s); err != nil || s.Action == Refused {
			return err
		}

		list, err := p.c.Projection(ctx, d.Name)
		switch {
		case client.IsNotFound(err):
			if s.isSettled() {
				s.Action = Change
				s.notef("the projection that lists its instances is missing, and is created")
			}
		case err != nil:
			return err
		case !process.IsList(d.Name, list.Definition):
			return refusal{errors.New("an unrelated projection has this name; delete it, or rename the workflow")}
		case s.isSettled():
			return p.awaitProjection(s, &list)
		}
		return nil
	}
}

// processGroup plans the consumer group that delivers events to a process. An existing group keeps the event types
// that the new definition no longer has.
func (p *planner) processGroup(ctx context.Context, s *Step, d *definitions.Process) error {
	old, status, err := p.currentGroup(ctx, d.Name)
	if err != nil {
		return err
	}
	warnings := definitions.ProcessKeyWarnings(d.Definition.Key)
	if old == nil && len(warnings) > 0 {
		return refusal{fmt.Errorf("%s; if the key is intended, create the workflow with 'cairn workflow define'", warnings[0])}
	}

	var match projection.Match
	if old != nil {
		match = projection.Match{Types: old.Match.Types, Within: old.Match.Within}
		if len(match.Types) == 0 || !reflect.DeepEqual(match, old.Match) {
			return refusal{fmt.Errorf("the group of this name must select events by type alone, but matches %s; rename the workflow", old.MatchForm())}
		}
	}
	if old != nil && p.version < event.ClusterVersionStartTypes && len(d.Definition.Hears) > 0 {
		s.notef("'begins' and 'hears' are compared as one list, because this cluster version does not store the start type")
	}

	needed := process.Types(d.Name, &d.Definition, nil)
	for _, typ := range match.Types {
		if !slices.Contains(needed, typ) {
			s.keepf("keeps hearing %s, which running workers may need", typ)
		}
	}
	match.Types = process.Types(d.Name, &d.Definition, match.Types)

	form := client.GroupDefinition{Key: "tag:" + d.Definition.Key}
	if form.Match, err = json.Marshal(&match); err != nil {
		return err
	}
	next, err := parseGroup(d.Name, &form, old)
	if err != nil {
		return refusal{err}
	}
	if err := p.compareGroups(s, old, next); err != nil {
		return err
	}

	if old != nil && p.version >= event.ClusterVersionStartTypes && status.Begins != d.Definition.Begins {
		s.Action = Change
		s.notef("the start type becomes %s", d.Definition.Begins)
	}
	return nil
}
