package projections

import (
	"context"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/rows/trial"
	"cairn/fsm/access"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
	"cairn/internal/eventtype"
)

// This file checks what a caller with the define permission may do with projections. Package request defines which
// projections a caller owns.

// projectionsShare is the quota of projections under one token's name patterns, a quarter of the cluster's limit.
const projectionsShare = 32

// mayRead returns an error if the caller may not read all rows of a projection.
func mayRead(x *request.Exchange, name string) error {
	switch {
	case x.Node.MayReadProjection(x.Caller, name):
		return nil
	case !x.Caller.MayDefine(name):
		return x.Access.Missing("projection " + name)
	case x.Node.Reads.Catalog().Newest(name) == nil:
		return request.Problemf(api.CodeNotFound, "projection %q: %v", name, rows.ErrNoProjection)
	}
	return x.Access.Beyond("projection "+name, "projection", name)
}

// maySee returns an error unless the caller may read some rows of a projection, and therefore its definition.
func maySee(x *request.Exchange, name string) error {
	if len(x.Caller.RowPrefixes(name)) > 0 {
		return nil
	}
	return mayRead(x, name)
}

// mayReadRow returns an error if the caller may not read the row in the path.
func mayReadRow(x *request.Exchange, name string) error {
	key, _ := x.PathText("key") // the handler reports an invalid key
	return mayReadUnder(x, name, key)
}

// mayListRows returns an error unless the caller may read all rows with the requested prefix. A wider request is
// rejected, never silently filtered.
func mayListRows(x *request.Exchange, name string) error {
	return mayReadUnder(x, name, x.Request.URL.Query().Get("prefix"))
}

func mayReadUnder(x *request.Exchange, name, prefix string) error {
	if x.Node.MayReadRows(x.Caller, name, prefix) {
		return nil
	}
	if allowed := x.Caller.RowPrefixes(name); len(allowed) > 0 {
		return x.Access.Lacks("projection "+name, "Without it, give a key or prefix that begins with '%s'", strings.Join(allowed, "' or '"))
	}
	return mayRead(x, name)
}

// mayListProjections allows callers who may read all projections or the rows with a key prefix, or may define their own.
func mayListProjections(x *request.Exchange) error {
	return x.Access.Needs("read *", x.Caller.MayReadProjection("*") || access.NamesKeys(&x.Caller.Rights) || x.Caller.DefinesSome())
}

func mayTry(x *request.Exchange) error {
	return x.Access.Needs("read *", x.Caller.MayReadAll() || x.Caller.DefinesSome())
}

// checkReads returns an error if a definition matches streams that the caller may not read.
func checkReads(x *request.Exchange, d *projection.Definition) error {
	if right := x.Caller.MissingToRead(d.Match.Reach()); right != "" {
		return x.Access.Unreadable(right)
	}
	return nil
}

// missingToGuard returns the append permission that the caller lacks to define d's guards, or "" if it lacks none. The
// permission is required because a projection with guards can reject any append that it matches.
func missingToGuard(x *request.Exchange, d *projection.Definition) string {
	if !d.Guarding() {
		return ""
	}
	return x.Caller.MissingToAppend(d.Match.Reach())
}

// owns reports whether the caller may modify the named projection. If the projection does not exist, permission to
// define the name is enough.
func owns(x *request.Exchange, c *projection.Catalog, name string) bool {
	live, next := c.Find(name)
	isForbidden := func(g *projection.Generation) bool {
		return g != nil && x.Caller.MissingToChange(g.Definition().Match.Reach(), g.Guarding()) != ""
	}
	return x.Caller.MayDefine(name) && !isForbidden(live) && !isForbidden(next)
}

// checkOwn returns an error if a projection exists, and the caller may not change it.
func (s *Service) checkOwn(ctx context.Context, x *request.Exchange, name string) error {
	if x.Caller.Rights.Admin {
		return nil
	}
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	if !owns(x, s.Reads.Catalog(), name) {
		return x.Access.Beyond("admin", "projection", name)
	}
	return nil
}

// checkDefinition returns an error if the projection definition in body exceeds the caller's permissions or quota, or
// would delay another team's pending schema.
func (s *Service) checkDefinition(ctx context.Context, x *request.Exchange, name string, body []byte) error {
	if x.Caller.Rights.Admin {
		return nil
	}
	if err := s.checkOwn(ctx, x, name); err != nil {
		return err
	}
	c := s.Reads.Catalog()
	d, err := c.Parse(name, body)
	if err != nil {
		return err
	}
	if err := checkReads(x, d); err != nil {
		return err
	}
	if right := missingToGuard(x, d); right != "" {
		return x.Access.Lacks(right, "Guards refuse appends, so the token must be able to append all types to all streams that they cover. "+
			"Match fewer streams, or leave the guards out")
	}
	if c.Newest(name) == nil {
		if err := x.Access.CheckShare("projections", name, c.Names(), projectionsShare); err != nil {
			return err
		}
	}
	if c.ExceedsShare(d, x.Access.SharingWith(name, c.Names())) {
		return x.Access.Lacks("admin", "Its projections would exceed their share of the space for definitions. Shorten or delete one first, or ask an admin")
	}
	if p := holdsUp(x, c, d); p != nil {
		return request.Problemf(api.CodeOverloaded, "schema %d of type %s is not active yet, and would have to wait for this definition. "+
			"Nothing was written: try again, or leave the type out with match.types", p.Number, p.Type)
	}
	return nil
}

// holdsUp returns another team's pending schema whose activation would have to wait for d to be built, or nil.
func holdsUp(x *request.Exchange, c *projection.Catalog, d *projection.Definition) *schema.Registration {
	pending, _, awaited := c.Pending()
	if pending == nil || c.Defines(d) || slices.Contains(awaited, c.Newest(d.Name)) {
		return nil
	}
	matched := eventtype.NewSet(c.Coming(), d.Match.Types...)
	for _, r := range pending.Schemas {
		if !x.Caller.MayDefine(r.Type) && (matched.Len() == 0 || matched.Has(c.Coming().Identity(r.Type))) {
			return r
		}
	}
	return nil
}

// DefineFor checks the permissions and quota of x's caller and then commits a projection definition.
func (s *Service) DefineFor(ctx context.Context, x *request.Exchange, name string, body []byte) (event.Outcome, error) {
	return s.defineFor(ctx, x, name, body, consent{})
}

func (s *Service) defineFor(ctx context.Context, x *request.Exchange, name string, body []byte, accepts consent) (event.Outcome, error) {
	done, err := s.definers.Turn(ctx, x, name)
	if err != nil {
		return event.Outcome{}, err
	}
	defer done()
	if err := s.checkDefinition(ctx, x, name, body); err != nil {
		return event.Outcome{}, err
	}
	return s.define(ctx, name, body, accepts)
}

// checkAttempt returns an error if the definition in a dry run matches streams that the caller may not read.
func checkAttempt(x *request.Exchange, body []byte) error {
	d, err := projection.ParseDefinition(trial.NameOf(body), body)
	if err != nil {
		return err
	}
	return checkReads(x, d)
}
