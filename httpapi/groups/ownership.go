package groups

import (
	"context"
	"math"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/fsm/removed"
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
func (s *Service) checkDefinition(ctx context.Context, x *request.Exchange, name string, old *group.Group, d *group.Definition) error {
	if x.Caller.Rights.Admin {
		return nil
	}
	if right := request.MissingForGroup(x.Caller, name, d); right != "" {
		if right == request.MissingForProcesses(x.Caller, name) {
			return x.Access.Lacks(right, "Workflows keep their events in these streams. Give them a name whose streams the token may read and append to")
		}
		return x.Access.Unreadable(right)
	}
	expiring, err := s.expiringCategories(d.Match.Reach())
	if err != nil {
		return err
	}
	for _, category := range expiring {
		if err := s.checkExpiry(ctx, x, name, old, d, category); err != nil {
			return err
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

// expiringCategories returns the categories that have an expiry rule, including those under shared rules that the stream
// patterns in reach may cover.
func (s *Service) expiringCategories(reach []string) (categories []string, err error) {
	var shared []string
	for _, rule := range s.Reads.Expiry().Rules() {
		if rest, ok := removed.SharedCategory(rule.Category); ok {
			shared = append(shared, rest)
		} else {
			categories = append(categories, rule.Category)
		}
	}
	if len(shared) == 0 {
		return categories, nil
	}

	v := s.Reads.View(0).WithDeleted()
	defer v.Close()
	for _, p := range reach {
		if tenant, _, ok := strings.Cut(event.Category(p), "."); ok {
			for _, rest := range shared {
				categories = append(categories, tenant+"."+rest)
			}
			continue
		}
		// The pattern may span tenants. A workflow is checked against the events of the existing ones.
		names, err := v.Index().Categories(strings.TrimSuffix(p, "*"), "", math.MaxInt)
		if err != nil {
			return nil, err
		}
		for _, n := range names {
			rest, ok := removed.SharedCategory(removed.SharedRule(n.Text))
			if ok && slices.Contains(shared, rest) {
				categories = append(categories, n.Text)
			}
		}
		// A tenant with the name p stands for the future ones, because only a permission for all of p covers it.
		if strings.HasSuffix(p, "*") && event.Category(p) == p {
			for _, rest := range shared {
				categories = append(categories, p+"."+rest)
			}
		}
	}
	return categories, nil
}

// checkExpiry returns an error if d would delay the expiry of streams in category that the caller may not keep, unless
// old already does.
func (s *Service) checkExpiry(ctx context.Context, x *request.Exchange, name string, old *group.Group, d *group.Definition, category string) error {
	kept, err := s.keptBy(ctx, name, d, category)
	right := x.Caller.MissingToKeep(kept)
	if err != nil || right == "" {
		return err
	}
	if old != nil {
		if before, err := s.keptBy(ctx, name, old.Definition, category); err != nil || pattern.Beyond(kept, before) == "" {
			return err
		}
	}
	return x.Access.Lacks(right, "These streams expire, and a group keeps them until it has settled their events. Match fewer streams, or have an admin define the group")
}

// keptBy returns patterns for the streams in category whose expiry a group can delay. A workflow's group covers all
// streams that its team may read, so it counts only if the category has events of a subscribed type.
func (s *Service) keptBy(ctx context.Context, name string, d *group.Definition, category string) (kept []string, err error) {
	reached := pattern.Both(d.Match.Reach(), []string{category + "-*"})
	if len(reached) == 0 || process.GroupOf(name, d.Key, d.Match.Types) == nil {
		return reached, nil
	}
	v := s.Reads.View(0)
	defer v.Close()
	names := s.Reads.Catalog().Types().StoredNames(d.Match.Types)
	subscribed := event.Filter{Category: category, Query: event.Query{Items: []event.QueryItem{{Types: names}}}}
	err = v.Each(ctx, fsm.Selection{Filter: subscribed, Backward: true}, func(e *event.Event) (bool, error) {
		if pattern.AnyCovers(reached, e.Stream) {
			kept = reached
		}
		return kept == nil, nil
	})
	return kept, err
}

func errNoGroup(name string) error {
	return request.Problemf(api.CodeNotFound, "there is no group %s: define it with PUT /v1/groups/%s, or 'cairn group put'", name, name)
}
