package groups

import (
	"context"

	"cairn/client/api"
	"cairn/fsm/group"
	"cairn/httpapi/request"
	"cairn/internal/pattern"
)

// This file checks what a caller with the define permission may do with consumer groups. Package request defines which
// groups a caller owns.

// groupsShare is the quota of consumer groups under one token's name patterns, a tenth of the cluster's limit.
const groupsShare = 1_000

// CheckWork returns an error unless the caller may lease events from the named consumer group.
func CheckWork(x *request.Exchange, name string) error {
	switch {
	case x.Node.MayWork(x.Caller, name):
		return nil
	case !x.Caller.MayDefine(name):
		return x.Access.Missing("work " + name)
	case x.Node.Reads.Groups().Find(name) == nil:
		return errNoGroup(name)
	}
	return x.Access.Beyond("work "+name, "group", name)
}

// MayWork is the route check that the caller may lease events from the consumer group in the URL path.
var MayWork = request.MayUse(CheckWork)

// checkSees returns an error unless the caller may lease from the named group or may read all events.
func checkSees(x *request.Exchange, name string) error {
	if x.Caller.MayReadAll() {
		return nil
	}
	return CheckWork(x, name)
}

var maySeeGroup = request.MayUse(checkSees)

// seesAllGroups reports whether the caller may see each group.
func seesAllGroups(x *request.Exchange) bool { return x.Caller.MayWork("*") || x.Caller.MayReadAll() }

func mayListGroups(x *request.Exchange) error {
	return x.Access.Needs("read *", seesAllGroups(x) || x.Caller.DefinesSome())
}

// MayControl is the route check for modifying a consumer group. It allows admins, the group's owners and, if the group
// does not exist, callers who may define its name.
func MayControl(x *request.Exchange) error {
	if err := request.MayDefineHere(x); err != nil || x.Caller.Rights.Admin {
		return err
	}
	name, err := x.PathName()
	if err != nil {
		return err
	}
	if err := x.Node.AwaitCurrent(x.Within(request.AppendTimeout)); err != nil {
		return err
	}
	return checkOwn(x, x.Node.Reads.Groups().Find(name))
}

// checkOwn returns an error unless the caller may modify g. It succeeds if g is nil, meaning that the group does not
// exist.
func checkOwn(x *request.Exchange, g *group.Group) error {
	if g == nil || request.OwnsGroup(x.Caller, g) {
		return nil
	}
	return x.Access.Beyond("admin", "group", g.Name)
}

// Worked returns the named consumer group if the caller may lease from it. It repeats the route's permission check,
// because the group may have been defined while the request body was being read.
func (s *Service) Worked(ctx context.Context, x *request.Exchange, name string) (*group.Group, error) {
	g, err := s.Named(ctx, name)
	if err == nil {
		err = CheckWork(x, name)
	}
	return g, err
}

// controlled returns the named consumer group if the caller may modify it.
func (s *Service) controlled(ctx context.Context, x *request.Exchange, name string) (*group.Group, error) {
	g, err := s.Named(ctx, name)
	if err == nil {
		err = checkOwn(x, g)
	}
	return g, err
}

// checkDefinition returns an error if definition d exceeds the caller's permissions or quota. old is nil for a new
// group.
func (s *Service) checkDefinition(x *request.Exchange, name string, old *group.Group, d *group.Definition) error {
	if x.Caller.Rights.Admin {
		return nil
	}
	if right := request.MissingForGroup(x.Caller, name, d); right != "" {
		if right == request.MissingForProcesses(x.Caller, name) {
			return x.Access.Lacks(right, "Processes keep their events in these streams. Give them a name whose streams the token may read and append to")
		}
		return x.Access.Unreadable(right)
	}
	for _, rule := range s.Reads.Expiry().Rules() {
		kept := pattern.Both(d.Match.Reach(), []string{rule.Category + "-*"})
		isNew := old == nil || pattern.Beyond(kept, old.Match.Reach()) != ""
		if right := x.Caller.MissingToKeep(kept); right != "" && isNew {
			return x.Access.Lacks(right, "These streams expire, and a group keeps them until it has settled their events. Match fewer streams, or have an admin define the group")
		}
	}
	if old != nil {
		return nil
	}
	var names []string
	for _, g := range s.Reads.Groups().All() {
		names = append(names, g.Name)
	}
	return x.Access.CheckShare("groups", name, names, groupsShare)
}

func errNoGroup(name string) error {
	return request.Problemf(api.CodeNotFound, "there is no group %s: define it with PUT /v1/groups/%s, or 'cairn group put'", name, name)
}
