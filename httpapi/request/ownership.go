package request

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"

	"cairn/client/api"
	"cairn/feature/process"
	"cairn/feature/rows"
	"cairn/fsm/access"
	"cairn/fsm/group"
	"cairn/fsm/projection"
	"cairn/internal/pattern"
)

// A caller owns a projection or consumer group if its define permission matches the name and its other permissions
// cover every stream that the definition can match. Ownership does not depend on who created the definition. A
// definition therefore survives the revocation of its author's token, and a caller loses ownership if an admin widens
// the definition beyond the caller's permissions.

// MayReadProjection reports whether c may read all rows of a projection, either by explicit permission or as its owner.
func (n *Node) MayReadProjection(c *access.Caller, name string) bool {
	return rows.MayRead(n.Reads.Catalog(), c, name)
}

// MayReadRows reports whether c may read every row of a projection whose key begins with prefix, which may be a whole key.
func (n *Node) MayReadRows(c *access.Caller, name, prefix string) bool {
	return c.MayReadRows(name, prefix) || n.MayReadProjection(c, name)
}

// MayWork reports whether c may lease and acknowledge a consumer group's events, either by explicit permission or as
// its owner.
func (n *Node) MayWork(c *access.Caller, name string) bool {
	return c.MayWork(name) || OwnsGroup(c, n.Reads.Groups().Find(name))
}

// OwnsGroup reports whether c owns g: c may define its name, and c's permissions cover the streams of its current and
// earlier definitions. It returns false if g is nil.
func OwnsGroup(c *access.Caller, g *group.Group) bool {
	return g != nil && c.MayDefine(g.Name) && c.MissingToRead(g.Earlier) == "" && MissingForGroup(c, g.Name, g.Definition) == ""
}

// MissingForGroup returns a permission that c lacks for the streams covered by group definition d, or "" if it lacks
// none.
func MissingForGroup(c *access.Caller, name string, d *group.Definition) string {
	if process.GroupOf(name, d.Key, d.Match.Types) == nil {
		return c.MissingToRead(d.Match.Reach())
	}
	// A workflow receives events from every stream in Match.Within, and the server appends to the workflow's streams on
	// its behalf. The caller needs permission for both.
	subscribed := projection.Match{Within: d.Match.Within}
	return cmp.Or(MissingForProcesses(c, name), c.MissingToRead(subscribed.Reach()))
}

// MissingForProcesses returns the read or append permission that c lacks for the named workflow's streams, or "" if it
// has both.
func MissingForProcesses(c *access.Caller, name string) string {
	streams := []string{name + "-*"}
	return cmp.Or(c.MissingToRead(streams), c.MissingToAppend(streams))
}

// Lacks returns a forbidden problem for a missing permission, followed by a formatted explanation.
func (a *Access) Lacks(right, format string, args ...any) *Problem {
	p := a.Missing(right)
	p.Detail += ". " + fmt.Sprintf(format, args...)
	return p
}

// Beyond returns a forbidden problem for a caller who may define name, but whose permissions do not cover the streams
// of the existing definition. The problem does not list those streams, because the caller may not read the definition.
func (a *Access) Beyond(right, kind, name string) *Problem {
	return a.Lacks(right, "The %s %s has one of its names, but reaches streams beyond its rights. Choose another name, or ask an admin", kind, name)
}

// Unreadable returns a forbidden problem for a definition that matches streams which the caller may not read.
func (a *Access) Unreadable(right string) *Problem {
	readable := a.x.Caller.Readable()
	if len(readable) == 0 {
		return a.Lacks(right, "A definition can only match streams that the token may read")
	}
	return a.Lacks(right, `A definition can only match streams that the token may read. Name them in match, for example with "within": ["%s"]`,
		strings.Join(readable, `", "`))
}

// NeedsName returns an error unless the caller is an admin or its define permission matches name.
func (a *Access) NeedsName(name string) error {
	switch {
	case a.x.Caller.MayDefine(name):
		return nil
	case a.x.Caller.DefinesSome():
		return a.Lacks("define "+name, "It may define these names: %s", strings.Join(a.x.Caller.Rights.Define, " "))
	}
	return a.Missing("admin")
}

// MayDefineHere checks that the caller may define the name in the URL path. The handler must still check the streams
// that the definition covers.
func MayDefineHere(x *Exchange) error {
	if !x.Caller.DefinesSome() {
		return MayAdminister(x)
	}
	name, err := x.PathName()
	if err != nil {
		return err
	}
	return x.Access.NeedsName(name)
}

// teamNames returns the name patterns that share a quota with name. They are the define patterns of the caller's oldest
// role that matches name or, without such a role, of the caller's token.
func (a *Access) teamNames(name string) []string {
	for _, number := range a.x.Caller.Roles {
		role := a.x.Node.Reads.Access().Numbered(number)
		if role != nil && pattern.AnyCovers(role.Rights.Define, name) {
			return role.Rights.Define
		}
	}
	return a.x.Caller.Rights.Define
}

// SharingWith returns the elements of names that count against the same team quota as name.
func (a *Access) SharingWith(name string, names []string) []string {
	team := a.teamNames(name)
	return slices.DeleteFunc(slices.Clone(names), func(other string) bool { return !pattern.AnyCovers(team, other) })
}

// CheckShare returns an error if creating name would exceed the team's quota (share) of a limited resource, such as
// projections. names lists the existing resources of that kind.
func (a *Access) CheckShare(kinds, name string, names []string, share int) error {
	own := a.SharingWith(name, names)
	if len(own) < share {
		return nil
	}
	return a.Lacks("admin", "There are %d %s under the names that it may define, which exhausts its quota. Delete one first, or ask an admin", len(own), kinds)
}

// Definers serializes definition requests that share a quota, so that concurrent requests to this node cannot exceed
// it. It is safe for concurrent use.
type Definers struct {
	turns sync.Map // maps a team's joined name patterns to its *semaphore.Weighted
}

// Turn locks the quota that name counts against and returns the unlock function. Admins do not take the lock.
func (d *Definers) Turn(ctx context.Context, x *Exchange, name string) (done func(), err error) {
	if !x.Caller.DefinesSome() {
		return func() {}, nil
	}
	team := strings.Join(x.Access.teamNames(name), "\x00")
	stored, _ := d.turns.LoadOrStore(team, semaphore.NewWeighted(1))
	turn := stored.(*semaphore.Weighted)
	if turn.Acquire(ctx, 1) != nil {
		return nil, Problemf(api.CodeOverloaded, "timed out waiting for other definition requests that share this quota; nothing was written")
	}
	return func() { turn.Release(1) }, nil
}

// Rechecked wraps handle so that the permission check may runs again just before the response is sent. The definition
// may have changed while the request waited, or the first check may have seen stale state. handle must not stream its
// response.
func Rechecked(may func(x *Exchange, name string) error, handle func(x *Exchange, name string) error) func(*Exchange) error {
	return WithName(func(x *Exchange, name string) error {
		if !x.Caller.DefinesSome() {
			return handle(x, name)
		}
		w := &checkedWriter{ResponseWriter: x.Writer, check: func() error { return may(x, name) }}
		x.Writer = w
		defer func() { x.Writer = w.ResponseWriter }()
		err := handle(x, name)
		if w.refusal != nil {
			x.Status = 0 // nothing was sent
			x.Header().Del("Content-Length")
			return w.refusal
		}
		if err != nil && x.Status == 0 { // an error message may also quote protected data
			refusal := w.check()
			if HasCode(refusal, api.CodeForbidden) {
				return refusal
			}
		}
		return err
	})
}

// checkedWriter runs a permission check in WriteHeader and suppresses the response if the check fails.
type checkedWriter struct {
	http.ResponseWriter
	check   func() error
	refusal error
}

func (w *checkedWriter) WriteHeader(status int) {
	w.refusal = w.check()
	if w.refusal == nil {
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *checkedWriter) Write(b []byte) (int, error) {
	if w.refusal != nil {
		return 0, w.refusal
	}
	return w.ResponseWriter.Write(b)
}

// MayUse adapts may for use as Route.Authorize. It lets requests for nonexistent resources through, so the handler must call
// may again.
func MayUse(may func(x *Exchange, name string) error) func(*Exchange) error {
	return WithName(func(x *Exchange, name string) error {
		check := func() error {
			if err := may(x, name); !HasCode(err, api.CodeNotFound) {
				return err
			}
			return nil
		}
		if !x.Caller.DefinesSome() || !x.Caller.MayDefine(name) {
			return check()
		}
		return x.Node.Confirmed(x.Within(AppendTimeout), check)
	})
}
