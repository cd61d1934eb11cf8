package release

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/definitions"
	"cairn/feature/process"
	"cairn/fsm/group"
	"cairn/internal/jsonparts"
)

// currentGroup returns a consumer group's definition and status. The definition is nil if the group does not exist.
func (p *planner) currentGroup(ctx context.Context, name string) (*group.Definition, client.Group, error) {
	g, err := p.c.Group(ctx, name)
	if client.IsNotFound(err) {
		return nil, g, nil
	}
	if err != nil {
		return nil, g, err
	}
	d, err := parseGroup(name, &g.GroupDefinition, nil)
	if err != nil {
		return nil, g, fmt.Errorf("this release of cairn can't read the cluster's definition: %w", err)
	}
	return d, g, nil
}

// parseGroup is group.Parse for a definition in the form of the API.
func parseGroup(name string, form *client.GroupDefinition, old *group.Definition) (*group.Definition, error) {
	body, err := json.Marshal(form)
	if err != nil {
		return nil, err
	}
	d, _, err := group.Parse(name, body, old)
	return d, err
}

// compareGroups sets the action and the changes that turn old, which may be nil, into next.
func (p *planner) compareGroups(s *Step, old, next *group.Definition) error {
	action := Create
	if old != nil {
		if err := s.compare(old.Canonical(), next.Canonical()); err != nil || len(s.Changes) == 0 {
			return err
		}
		if old.Key != next.Key {
			return refusal{fmt.Errorf("the ordering key is %s and can't be changed; use a new name", old.Key)}
		}
		action = Change
	}
	if err := next.CheckNames(); err != nil {
		return refusal{err}
	}
	if what, version := next.Needs(); p.version < version {
		return refusal{fmt.Errorf("%s cluster version %d; see 'cairn cluster upgrade'", what, version)}
	}
	s.Action = action
	s.Notes = append(s.Notes, next.Warnings()...)
	return nil
}

// planGroup plans a consumer group. If ofProcess is true, an earlier step creates the group.
func planGroup(d definitions.Group, ofProcess bool) planFunc {
	return func(ctx context.Context, p *planner, s *Step) error {
		s.request = api.ReleaseStep{Kind: s.Kind, Name: d.Name, Definition: d.JSON}
		old, status, err := p.currentGroup(ctx, d.Name)
		if err != nil {
			return err
		}
		omitted := old
		if p.edition > 0 && old != nil {
			omitted = defaultsFor(d.Name, old)
		}
		next, start, err := group.Parse(d.Name, d.JSON, omitted)
		if err != nil {
			return refusal{err}
		}
		form := client.GroupDefinition{
			Match:     next.MatchForm(),
			Key:       next.Key,
			Lease:     next.Lease,
			Attempts:  next.Attempts,
			OnFailure: next.OnFailure,
			Replaces:  &status.Defined,
		}
		if next.History || old != nil && old.History { // older nodes reject the field
			form.History = &next.History
		}
		if omitted != old && !ofProcess { // the simulation must see the settings that return to their defaults
			if s.request.Definition, err = json.Marshal(form); err != nil {
				return err
			}
		}
		s.run = func(ctx context.Context) error {
			_, err := p.c.DefineGroup(ctx, d.Name, form)
			return err
		}
		if err := p.compareGroups(s, old, next); err != nil {
			return err
		}
		switch {
		case old != nil:
			if slices.Contains(d.Fields, "start") {
				noteStart(s, start, &status)
			}
			if p.edition == 0 {
				return noteOmitted(s, &d, old)
			}
			return p.recheckAbandoned(ctx, s)
		case ofProcess:
			s.Provisional, s.ofProcess = true, true
		case start.After != nil:
			form.Start = strings.TrimSuffix(fmt.Sprintf("%d@%s", *start.After, start.Log), "@") // the log is optional
		case !slices.Contains(d.Fields, "start"):
			s.notef("delivers only new events; 'start: beginning' includes existing ones")
		}
		if ofProcess {
			return nil
		}
		return p.recheckAbandoned(ctx, s)
	}
}

// noteStart reports a start that differs from that of an existing group. A release never moves a group, because that would
// repeat or skip deliveries.
func noteStart(s *Step, start group.Start, g *client.Group) {
	const note = "'start' applies only to a new group, and this one starts after position %d; 'cairn group seek' moves it"
	switch isNow := start.After == nil; {
	case isNow && g.After == 0, !isNow && *start.After != g.After:
		s.keepf(note, g.After)
	case isNow && g.After != g.Defined: // the position at which the group was created is unknown
		s.notef(note, g.After)
	}
}

// noteOmitted lists the settings that keep their values because the file omits them.
func noteOmitted(s *Step, d *definitions.Group, old *group.Definition) error {
	settings, err := jsonparts.Of(old.Canonical())
	var kept []string
	for _, setting := range settings {
		if !slices.Contains(d.Fields, setting.Name) {
			kept = append(kept, fmt.Sprintf("%s %s", setting.Name, setting.Value))
		}
	}
	if len(kept) > 0 {
		s.notef("keeps omitted settings: %s", strings.Join(kept, ", "))
	}
	inherited, inheritedErr := inheritedSettings(d, old)
	for _, setting := range inherited {
		s.notef("warning: a new cluster would get the default instead of %s %s; state the setting in the file", setting.Name, setting.Value)
	}
	return errors.Join(err, inheritedErr)
}

// impliedGroups returns a definition that omits all settings for each workflow whose group has no file.
func impliedGroups(set *definitions.Set) (groups []definitions.Group) {
	for _, p := range set.Processes {
		if !slices.ContainsFunc(set.Groups, func(g definitions.Group) bool { return g.Name == p.Name }) {
			groups = append(groups, definitions.Group{Document: definitions.Document{Source: p.Source, Name: p.Name, JSON: []byte("{}")}})
		}
	}
	return groups
}

// defaultsFor returns the settings that an existing group would have on a new cluster if its file stated none.
func defaultsFor(name string, old *group.Definition) *group.Definition {
	defaults := group.Defaults()
	if process.GroupOf(name, old.Key, old.Match.Types) != nil {
		defaults.Key, defaults.Match = old.Key, old.Match // the workflow determines them
	}
	return defaults
}

// inheritedSettings returns the settings of an existing group that its file omits, and that differ from their defaults.
func inheritedSettings(d *definitions.Group, old *group.Definition) ([]jsonparts.Part, error) {
	settings, err := jsonparts.Of(old.Canonical())
	defaults, defaultsErr := jsonparts.Of(defaultsFor(d.Name, old).Canonical())
	return slices.DeleteFunc(settings, func(setting jsonparts.Part) bool {
		isDefault := func(p jsonparts.Part) bool { return p.Name == setting.Name && bytes.Equal(p.Value, setting.Value) }
		return slices.Contains(d.Fields, setting.Name) || slices.ContainsFunc(defaults, isDefault)
	}), errors.Join(err, defaultsErr)
}
