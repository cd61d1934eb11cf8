package groups

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
	"cairn/internal/pattern"
)

const (
	pathGroup  = "/v1/groups/{name}"
	pathParked = pathGroup + "/parked"
	pathPause  = pathGroup + "/pause"
)

// CheckInForce returns an error if the cluster version does not support consumer groups yet.
func (s *Service) CheckInForce(ctx context.Context) error {
	return s.needsVersion(ctx, "groups need", event.ClusterVersionGroups)
}

// needsVersion returns an error if the cluster version is below version. what starts the message, as in "groups need".
func (s *Service) needsVersion(ctx context.Context, what string, version uint32) error {
	return s.Confirmed(ctx, func() error {
		current := s.Reads.ClusterVersion()
		if current < version {
			return &fsm.RefusedError{Reason: fmt.Sprintf("%s cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'", what, version, current)}
		}
		return nil
	})
}

// Named looks up a consumer group by name. It performs a read barrier before reporting that the group does not exist.
func (s *Service) Named(ctx context.Context, name string) (g *group.Group, err error) {
	err = s.Confirmed(ctx, func() error {
		g = s.Reads.Groups().Find(name)
		if g == nil {
			return errNoGroup(name)
		}
		return nil
	})
	return g, err
}

// defineGroup handles PUT /v1/groups/{name}.
func (s *Service) defineGroup(x *request.Exchange, name string) error {
	body, err := x.Body.ReadJSON(request.MaxDefinition)
	if err != nil {
		return err
	}
	defer body.Release()
	ctx := x.Within(request.AppendTimeout)
	status := http.StatusOK
	existed, err := s.Put(ctx, x, name, body.B)
	if err != nil {
		return s.ChangeError(err)
	}
	if !existed {
		status = http.StatusCreated
	}
	x.Header()["Location"] = []string{x.Prefixed("/v1/groups/" + name)}
	return s.answerGroup(ctx, x, status, name)
}

// Put creates or updates a consumer group, subject to the caller's permissions. It reports whether the group already
// existed.
func (s *Service) Put(ctx context.Context, x *request.Exchange, name string, definition []byte) (existed bool, err error) {
	return s.PutWorkflow(ctx, x, name, definition, "")
}

// PutWorkflow is like Put. If it changes the group, it also stores startType, unless that is empty.
func (s *Service) PutWorkflow(ctx context.Context, x *request.Exchange, name string, definition []byte, startType string) (existed bool, err error) {
	def, start, err := group.Parse(name, definition, nil)
	if err != nil {
		return false, err
	}
	unlockQuota, err := s.definers.Turn(ctx, x, name)
	if err != nil {
		return false, err
	}
	defer unlockQuota()
	if err := s.AwaitCurrent(ctx); err != nil {
		return false, err
	}

	feature, version := def.Needs()
	if err := s.needsVersion(ctx, feature, version); err != nil {
		return false, err
	}
	current := s.Reads.Groups().Find(name)
	if err := checkOwn(x, current); err != nil {
		return true, err
	}
	if current != nil {
		omitted := current.Definition // with "replaces", omitted fields keep their current values
		if start.Replaces == nil {
			omitted = group.Defaults()
			omitted.History = current.History // a worker that predates the setting must not drop waiting events
		}
		if def, start, err = group.Parse(name, definition, omitted); err != nil {
			return true, err
		}
	}
	if current != nil && bytes.Equal(current.Canonical(), def.Canonical()) {
		return true, nil
	}

	if err := cmp.Or(overtaken(name, current, start.Replaces), def.CheckNames(), s.checkDefinition(ctx, x, name, current, def)); err != nil {
		return false, err
	}
	if current != nil {
		if err := s.checkRedefinition(name, current, def, start.Replaces); err != nil {
			return true, err
		}
		existed = true
	} else if start.After != nil {
		start.Log = cmp.Or(start.Log, x.Log)
		if err := s.CheckPositions(ctx, request.Position{N: *start.After, Log: start.Log}); err != nil {
			return false, err
		}
		if err := s.CheckEnd(ctx, *start.After); err != nil {
			return false, err
		}
	}

	body := event.GroupDefined{Name: name, Definition: def.Canonical(), After: start.After}
	if s.Reads.ClusterVersion() >= event.ClusterVersionMatches {
		body.NewMatch = existed
		body.Replaces = start.Replaces
	}
	if s.Reads.ClusterVersion() >= event.ClusterVersionStartTypes {
		body.Begins = startType
	}
	if x.Caller.DefinesSome() { // make the write conditional, in case an admin redefines the group concurrently
		body.Replaces = new(definedAt(current))
	}
	if !existed {
		if body.Again, err = s.wasGroup(name); err != nil {
			return false, err
		}
	}

	_, err = s.Change(ctx, event.StreamGroups, event.TypeGroupDefined, body)
	if errors.As(err, new(*fsm.RefusedError)) && s.AwaitCurrent(ctx) == nil {
		// If a concurrent definition came first, report that conflict, which the client can resolve by reading again.
		err = cmp.Or(overtaken(name, s.Reads.Groups().Find(name), start.Replaces), err)
	}
	return existed, err
}

// checkRedefinition returns an error if def may not replace the definition of the existing group g. replaces is the
// position of the definition that the client means to replace, or nil.
func (s *Service) checkRedefinition(name string, g *group.Group, def *group.Definition, replaces *uint64) error {
	switch {
	case g.Key != def.Key:
		return unchangeable(name, "key", g.Key)
	case !bytes.Equal(g.MatchForm(), def.MatchForm()) && s.Reads.ClusterVersion() < event.ClusterVersionMatches:
		return unchangeable(name, "match", string(g.MatchForm()))
	case replaces == nil && narrows(s.Reads.Catalog().Types(), &g.Match, &def.Match):
		return &group.Error{Path: "match", Message: fmt.Sprintf("may leave out events that group %s matches now, with %s. An outdated application may be redefining it. If this is intended, "+
			"use 'cairn group put', or specify which definition it 'replaces'", name, g.MatchForm())}
	}
	return nil
}

// overtaken returns an error unless g's current definition is at position *replaces (optimistic concurrency). A nil
// replaces skips the check.
func overtaken(name string, g *group.Group, replaces *uint64) error {
	defined := definedAt(g)
	if replaces == nil || *replaces == defined {
		return nil
	}
	return request.Problemf(api.CodeConditionFailed, "group %s has the definition at position %d, and not at %d (0 = there is none): read it again", name, defined, *replaces)
}

// definedAt returns the position of the newest definition of a group, and 0 for nil.
func definedAt(g *group.Group) uint64 {
	if g == nil {
		return 0
	}
	return g.Defined
}

// wasGroup reports whether a deleted consumer group with this name ever delivered events. It returns false if the
// cluster version cannot record that fact.
func (s *Service) wasGroup(name string) (bool, error) {
	if s.Reads.ClusterVersion() < event.ClusterVersionRedelivered {
		return false, nil
	}
	v := s.Reads.View(0)
	defer v.Close()
	version, err := v.Version(event.StreamGroupPrefix + name)
	return version > 0, err
}

// narrows reports whether the filter next may exclude events that old matches.
func narrows(types *schema.Registry, old, next *projection.Match) bool {
	isSubset := func(some, all []string) bool {
		return !slices.ContainsFunc(some, func(text string) bool { return !slices.Contains(all, text) })
	}
	narrowsList := func(old, next []string) bool { return len(next) > 0 && (len(old) == 0 || !isSubset(old, next)) } // an empty list matches everything
	if next.Within != nil && pattern.Beyond(old.Reach(), next.Within) != "" {
		return true
	}
	narrowsCategory := next.Category != "" && next.Category != old.Category
	narrowsPrefix := !strings.HasPrefix(old.StreamPrefix, next.StreamPrefix)
	return narrowsCategory || narrowsPrefix ||
		!isSubset(next.Tags, old.Tags) || narrowsList(old.Types, types.StoredNames(next.Types)) || narrowsList(old.Streams, next.Streams)
}

// unchangeable returns the error for an attempt to change an immutable field of a group definition.
func unchangeable(name, member, value string) error {
	return &group.Error{Path: member, Message: fmt.Sprintf(
		"is %s in group %s, and can't be changed: define a group with another name, which can start at the cursor of this one", value, name)}
}

// readGroup handles GET /v1/groups/{name}.
func (s *Service) readGroup(x *request.Exchange, name string) error {
	if _, err := x.AwaitRead(x.Params()); err != nil {
		return err
	}
	ctx := x.Within(request.MaxTimeout)
	return s.answerGroup(ctx, x, http.StatusOK, name)
}

// deleteGroup handles DELETE /v1/groups/{name}.
func (s *Service) deleteGroup(x *request.Exchange, name string) error {
	ctx := x.Within(request.AppendTimeout)
	if _, err := s.controlled(ctx, x, name); err != nil {
		return err
	}
	if err := s.changeGroup(ctx, name, event.TypeGroupDeleted, event.GroupDeleted{Name: name}); err != nil {
		return err
	}
	x.SetPosition(s.Applied())
	return x.AnswerNothing()
}

// listGroups handles GET /v1/groups.
func (s *Service) listGroups(x *request.Exchange) error {
	p := x.Params()
	after := p.Text("after")
	limit := int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows))
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}

	ctx := x.Within(request.MaxTimeout)
	groups, more, err := dispatch.States(ctx, s.Reads, after, limit, s.LogTime(), func(g *group.Group) bool {
		return seesAllGroups(x) || x.Caller.MayWork(g.Name) || request.OwnsGroup(x.Caller, g)
	})
	if err != nil {
		return err
	}

	size := 0
	for i := 0; i < len(groups)-1; i++ {
		size += len(groups[i].Canonical())
		if size > request.PageBytes/2 { // the response holds a decoded and an encoded copy
			groups = groups[:i+1]
			more = true
		}
	}

	page := api.Groups{Groups: make([]api.Group, len(groups)), Held: s.Reads.Groups().StoppedByRestore()}
	for i := range groups {
		if page.Groups[i], err = s.work.Describe(ctx, &groups[i]); err != nil {
			return err
		}
	}
	if more {
		page.Next = x.NextAfter(groups[len(groups)-1].Name)
	}
	return x.AnswerJSON(http.StatusOK, &page)
}

// answerGroup responds with the consumer group's current definition and state.
func (s *Service) answerGroup(ctx context.Context, x *request.Exchange, status int, name string) error {
	g, err := s.Named(ctx, name)
	if err != nil {
		return err
	}
	x.SetPosition(s.Applied()) // read the position first, because the counts may not reflect later events
	state, err := dispatch.StateOf(ctx, s.Reads, g, s.LogTime())
	if err != nil {
		return err
	}

	description, err := s.work.Describe(ctx, &dispatch.Counted{Group: g, State: state})
	if err != nil {
		return err
	}
	if state.Delayed > 0 {
		if description.Delays, err = dispatch.Delayed(ctx, s.Reads, g, s.LogTime(), maxDelays); err != nil {
			return err
		}
		for i := range description.Delays {
			if !s.MayWork(x.Caller, name) {
				description.Delays[i].Reason = "" // the reason may quote event data, so it requires the work permission
			}
		}
	}
	return x.AnswerJSON(status, &description)
}
