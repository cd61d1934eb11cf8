package projection

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"cairn/event"
)

// A release is a Pending that has any number of schemas and projections, and that can be abandoned. Its generations are
// built beside the live ones, which decide everything until one event activates the whole release. This file applies the
// events of a release; releasecommands.go derives them from commands.
//
// A single redefinition is abandoned by the same event. It is no Pending, so any number of them can be built at once.

// Release is the part of a Pending that only a release has.
type Release struct {
	Tolerance
	Protected   []string // see event.ReleaseStaged
	StopRows    bool     // see event.ReleaseStaged
	DropDeleted []string // see event.ReleaseStaged
	Edition     int      // see event.ReleaseStaged
	Accept      []string // see event.ReleaseStaged
	Planned     uint64   // see event.ReleaseStaged; never zero
	// members holds the projections that the release defines, each with the unfinished build that it replaced, or nil.
	members map[string]*Generation
}

// Defines reports whether the release has a definition of the named projection. It is false for nil.
func (r *Release) Defines(name string) bool {
	if r == nil {
		return false
	}
	_, ok := r.members[name]
	return ok
}

// Projections returns the names of the projections that the release defines, sorted.
func (r *Release) Projections() []string { return slices.Sorted(maps.Keys(r.members)) }

// EndedRelease is an entry in the immutable list of activated and abandoned releases, newest first.
type EndedRelease struct {
	ID        uint64
	Position  uint64 // position of the event that ended the release
	Abandoned bool
	Reason    string // why the release was abandoned
	// Discarded maps projections to the Generation.Defined of the definition that the abandonment has discarded. It omits
	// those whose build restarts.
	Discarded map[string]uint64
	older     *EndedRelease
}

// Abandoned returns the latest abandonment before a position that has discarded a definition of the projection of g, or nil
// if there is none since g was defined.
func (c *Catalog) Abandoned(g *Generation, before uint64) *EndedRelease {
	for r := c.ended; r != nil && r.Position > g.Defined; r = r.older {
		if r.Position < before && r.Discarded[g.Name] > g.Defined {
			return r
		}
	}
	return nil
}

// Ended returns the outcome of a release, or nil if it is pending or does not exist.
func (c *Catalog) Ended(id uint64) *EndedRelease {
	r := c.ended
	for r != nil && r.ID != id {
		r = r.older
	}
	return r
}

// Staged returns the pending release, or nil.
func (c *Catalog) Staged() *Pending {
	if c.release() == nil {
		return nil
	}
	return c.pending
}

// MustConvert reports whether a release is staged that has upcasts, and that may be activated only if they convert every event.
func (c *Catalog) MustConvert() bool {
	return c.release() != nil && !c.release().StopRows && len(c.ConvertedTypes()) > 0
}

func (c *Catalog) release() *Release {
	if c.pending == nil {
		return nil
	}
	return c.pending.Release
}

// Borrowed returns the builds that do not belong to the staged release, but that it has replaced or that wait for it. They
// are restarted if the release is abandoned, and must then skip the same deleted events. A definition that was written
// for a pending single schema is discarded with it instead.
func (c *Catalog) Borrowed() (all []*Generation) {
	release := c.release()
	_, _, waiting := c.Pending()
	for _, g := range waiting {
		needsPending := c.readsConverted(g) || g.def.CheckPins(c.types) != nil
		if release.Defines(g.Name) {
			g = release.members[g.Name]
		} else if c.Tolerance().Single && g.Defined > c.pending.ID && needsPending {
			continue
		}
		if g != nil {
			all = append(all, g)
		}
	}
	return all
}

// dependsOnRelease reports whether g cannot be defined until the staged release has ended. A single schema delays no
// definition, because applications submit theirs at startup, during its build.
func (c *Catalog) dependsOnRelease(g *Generation) bool {
	return !c.Tolerance().Single && c.readsConverted(g)
}

// readsConverted reports whether the rules of g can be right for only one outcome of the pending schemas. The "*" rules
// of a projection without guards do not count, because the type may never occur in its streams.
func (c *Catalog) readsConverted(g *Generation) bool {
	if c.pending.KeepsData() {
		return false
	}
	return slices.ContainsFunc(c.ConvertedTypes(), func(typ string) bool {
		folds, guarded := g.Concerns(typ)
		isNamed := g.def.Rules(g.Listed(typ)) || len(g.match.Types) > 0
		reads := ReadsOf(typ, []*Generation{g})
		readsData := reads.all || len(reads.data) > 0
		matters := guarded || folds && isNamed
		return g.MayMatchType(typ) && !g.IsPinned(typ) && readsData && matters
	})
}

// Edited returns the position of the last event that changed definitions. Rebuilds and activations do not count.
func (c *Catalog) Edited() uint64 { return c.edited }

func (c *Catalog) stage(body *event.ReleaseStaged, position uint64) (*Catalog, error) {
	if c.pending != nil {
		return nil, event.RefuseForNow("%s is not active yet", c.pending)
	}
	next := *c
	release := &Release{
		Tolerance:   Tolerance{Single: body.Single, AllowsNarrowing: body.AllowsNarrowing},
		Protected:   body.Protected,
		StopRows:    body.StopRows,
		DropDeleted: body.DropDeleted,
		Edition:     body.Edition,
		Accept:      body.Accept,
		Planned:     min(cmp.Or(body.Planned, position), position),
		members:     map[string]*Generation{},
	}
	next.pending = &Pending{ID: position, Release: release}
	return &next, nil
}

func (c *Catalog) stageSchema(body *event.SchemaRegistered, position uint64) (*Catalog, error) {
	if c.release() == nil {
		return nil, event.Refuse("no release is staged")
	}
	next, err := c.withSchema(body, position)
	if err != nil {
		return nil, err
	}
	pending := *c.pending
	pending.Schemas = append(slices.Clip(pending.Schemas), next.newest)
	next.pending = &pending
	return next, nil
}

// withMember returns p with a projection added to its release.
func (p *Pending) withMember(name string, replaced *Generation) *Pending {
	release := *p.Release
	release.members = maps.Clone(release.members)
	release.members[name] = replaced
	next := *p
	next.Release = &release
	return &next
}

// checkEnd returns an error unless the release is pending. It is an *event.Unchanged if the release has already ended in
// the requested way.
func (c *Catalog) checkEnd(id uint64, abandons bool) error {
	ended := c.Ended(id)
	switch {
	case c.release() != nil && c.pending.ID == id:
		return nil
	case ended == nil:
		return event.Refuse("there is no release %d", id)
	case ended.Abandoned == abandons:
		return &event.Unchanged{Position: ended.Position}
	case ended.Abandoned:
		return event.Refuse("release %d was abandoned", id)
	}
	return event.Refuse("release %d is already active: release new definitions to revert it", id)
}

func (c *Catalog) enforceRelease(body *event.ReleaseLive, position uint64) (*Catalog, error) {
	if err := c.checkEnd(body.Release, false /* abandons */); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(body.Later, c.release().Defines) {
		return nil, event.Refuse("all projections of %s must go live together", c.pending)
	}
	next, err := c.activate(body.Keeps, body.Later, position)
	if err != nil {
		return nil, err
	}
	next.ended = &EndedRelease{ID: body.Release, Position: position, older: c.ended}
	return next, nil
}

// abandon discards the pending schemas and every generation that was defined for them, or else a single redefinition.
func (c *Catalog) abandon(body *event.ReleaseAbandoned, position uint64) (*Catalog, error) {
	next := new(*c)
	next.resumable = nil
	var builds []*Generation
	if c.pending != nil && c.pending.ID == body.Release {
		_, _, builds = c.Pending()
		next.resumable = c.Borrowed()
		next.coming = c.types
		next.pending = nil
		next.schemas -= len(c.pending.Schemas)
	} else if g := c.redefinition(body.Release); g != nil {
		builds = []*Generation{g}
	} else {
		return nil, c.checkEnd(body.Release, true /* abandons */)
	}

	discarded := map[string]uint64{}
	for _, g := range builds {
		next = next.with(g.Name, named{live: c.names[g.Name].live})
		resumes := slices.ContainsFunc(next.resumable, func(borrowed *Generation) bool { return borrowed.Name == g.Name })
		if !resumes {
			discarded[g.Name] = g.Defined
		}
	}
	next.edited = position
	next.ended = &EndedRelease{ID: body.Release, Position: position, Abandoned: true, Reason: body.Reason, Discarded: discarded, older: c.ended}
	return next, nil
}

// redefinition returns the build of the definition at a position, if it would replace another one and belongs to no release.
func (c *Catalog) redefinition(position uint64) *Generation {
	for _, g := range c.Generations() {
		live := c.names[g.Name].live
		replacesOther := live != nil && live.Defined != g.Defined
		if g.Defined == position && replacesOther && !c.release().Defines(g.Name) {
			return g
		}
	}
	return nil
}

func (p *Pending) String() string {
	if p.Release != nil && !p.Release.Single {
		return fmt.Sprintf("release %d", p.ID)
	}
	return fmt.Sprintf("schema %d of type %s", p.Schemas[0].Number, p.Schemas[0].Type)
}
