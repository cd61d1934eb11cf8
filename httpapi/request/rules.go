package request

import (
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/access"
)

// Missing returns a forbidden problem that names the permission (right) which the caller lacks.
func (a *Access) Missing(right string) *Problem {
	return Problemf(api.CodeForbidden, "token %q lacks a permission: %s", a.x.Caller.Name, right).Text("right", right)
}

// Needs returns nil if has is true, and otherwise a forbidden problem that names the missing permission.
func (a *Access) Needs(right string, has bool) error {
	if has {
		return nil
	}
	return a.Missing(right)
}

func MayAdminister(x *Exchange) error { return x.Access.Needs("admin", x.Caller.Rights.Admin) }

// InStream checks that at least one of the predicates in may permits access to the stream in the URL path. The error
// does not reveal whether the stream exists.
func (a *Access) InStream(verb string, may ...func(*access.Caller, string) bool) error {
	name, err := a.x.PathStream()
	if err != nil {
		return err
	}
	permits := func(check func(*access.Caller, string) bool) bool { return check(a.x.Caller, name) }
	return a.Needs(verb+" "+name, slices.ContainsFunc(may, permits))
}

func MayReadHere(x *Exchange) error { return x.Access.InStream("read", (*access.Caller).MayRead) }
func MayReadSomething(x *Exchange) error {
	return x.Access.Needs("read", x.Caller.Rights.Admin || len(x.Caller.Rights.Read) > 0)
}

func MayReadAll(x *Exchange) error { return x.Access.Needs("read *", x.Caller.MayReadAll()) }

func MayAppendSomewhere(x *Exchange) error {
	return x.Access.Needs("append", x.Caller.Rights.Admin || len(x.Caller.Rights.Append) > 0)
}

// MayAppendEvent returns an error unless the caller may append e's type to e's stream. If a schema renamed the type,
// permission for any of its names is sufficient.
func (a *Access) MayAppendEvent(e *event.Event) error {
	if a.x.Caller.MayAppendType(e.Stream, e.Type) {
		return nil
	}
	if !access.NamesTypes(&a.x.Caller.Rights) {
		return a.Missing(a.x.Caller.MissingAppend(e.Stream, e.Type))
	}
	return a.x.Node.Confirmed(a.x.Request.Context(), func() error {
		for _, name := range a.x.Node.Reads.Catalog().Types().Names(e.Type) {
			if a.x.Caller.MayAppendType(e.Stream, name) {
				return nil
			}
		}
		return a.Missing(a.x.Caller.MissingAppend(e.Stream, e.Type))
	})
}
