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
func (m *Machine) mayAppend(c *event.Command) bool {
	switch by := c.Append.ByNumber; {
	case by != 0:
		return m.state.access.IsValid(by)
	case c.Kind != event.KindSystem:
		return !m.state.access.Required()
	}
	return !m.state.access.Required() || !slices.ContainsFunc(c.Append.Events, m.isAsked)
}

// isAsked reports whether a system event can only result from a client request, and therefore needs an authenticated
// caller. An unchanged projection definition does not, because nodes resubmit definitions on their own to rebuild a
// projection.
func (m *Machine) isAsked(e event.Event) bool {
	if e.Type == event.TypeProjectionDefined {
		return m.state.version < event.ClusterVersionOwnDefinitions || !m.state.catalog.Repeats(&e)
	}
	o, _ := systemTypeOf(&e)
	return o.sender == caller
}

// decideAccess validates an '$access' event and accepts it if it changes the access registry.
func (m *Machine) decideAccess(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position, e.Time, e.ByNumber = m.next(), now, c.Append.ByNumber
	if err := m.state.access.Decide(e, now); err != nil {
		return unaccepted(err, now)
	}
	return m.accept(c, now, nil)
}
