package fsm

import (
	"slices"

	"cairn/event"
	"cairn/fsm/access"
)

// Access returns the registry of tokens and permissions as of the last applied entry, or a later one.
func (m *Machine) Access() *access.Registry { return m.published.get().access }

// AsksCallers reports whether clients must authenticate. They must if the cluster requires tokens, or if this node is
// configured to require them (told) and the cluster is about to. The node's setting is ignored below
// ClusterVersionAccess, where tokens cannot exist.
func (m *Machine) AsksCallers(told bool) bool {
	if m.Access().Required() {
		return true
	}
	version := m.ClusterVersion()
	return told && (version == 0 || version >= event.ClusterVersionAccess)
}

// mayAppend reports whether the command's caller is still authenticated as of this entry. The node that received the
// request may not yet have known that the token was revoked.
func (d *decider) mayAppend(c *event.Command) bool {
	switch by := c.Append.ByNumber; {
	case by != 0:
		return d.state.access.IsValid(by)
	case c.Kind != event.KindSystem:
		return !d.state.access.Required()
	}
	return !d.state.access.Required() || !slices.ContainsFunc(c.Append.Events, d.isAsked)
}

// isAsked reports whether a system event can only result from a client request, and therefore needs an authenticated
// caller. An unchanged projection definition does not, because nodes resubmit definitions on their own to rebuild a
// projection.
func (d *decider) isAsked(e event.Event) bool {
	if e.Type == event.TypeProjectionDefined {
		return d.state.version < event.ClusterVersionOwnDefinitions || !d.state.catalog.Repeats(&e)
	}
	o, _ := systemTypeOf(&e)
	return o.sender == caller
}

// decideAccess validates an '$access' event and accepts it if it changes the access registry.
func (d *decider) decideAccess(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position = d.next()
	e.Time = now
	e.ByNumber = c.Append.ByNumber
	if err := d.state.access.Decide(e, now); err != nil {
		return unaccepted(err, now)
	}
	return d.accept(c, now, nil)
}
