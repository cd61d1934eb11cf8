package trial

import (
	"errors"
	"slices"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/fsm/projection"
)

// simulated is the base of the fake positions that a Sandbox gives its events. Projection builds are identified by position, and no real
// log gets this long, so a simulated build cannot read the rows of a real one.
const simulated = 1 << 62

// Sandbox is a state machine's reader with a private copy of its schemas, projections and consumer groups. It builds no
// rows, and is not safe for concurrent use.
type Sandbox struct {
	fsm.Reader
	catalog  *projection.Catalog
	groups   *group.Registry
	pending  *projection.Pending // see Pending
	position uint64              // position of the last simulated event
}

// NewSandbox returns a Sandbox with the definitions of m, as they will be once all are active.
func NewSandbox(m fsm.Reader) (*Sandbox, error) {
	s := &Sandbox{Reader: m, catalog: m.Catalog(), groups: m.Groups(), position: simulated}
	s.pending, _, _ = s.catalog.Pending()
	return s, s.activate()
}

// Pending returns the schema or release that the Sandbox treats as active although it is not, or nil.
func (s *Sandbox) Pending() *projection.Pending { return s.pending }

// Catalog returns the simulated schemas and projections.
func (s *Sandbox) Catalog() *projection.Catalog { return s.catalog }

// Groups returns the simulated consumer groups.
func (s *Sandbox) Groups() *group.Registry { return s.groups }

// Define applies a command that stores a definition, and activates it at once. The outcome has no positions.
func (s *Sandbox) Define(c event.Command) (event.Outcome, error) {
	err := s.apply(c, nil)
	if errors.As(err, new(*event.Unchanged)) {
		return event.Outcome{Code: event.Duplicate}, nil
	}
	if err == nil {
		err = s.activate()
	}
	if refusal, ok := errors.AsType[*event.Refusal](err); ok {
		return event.Outcome{Code: event.Refused, Reason: refusal.Reason}, nil
	}
	return event.Outcome{Code: event.Accepted}, err
}

// apply applies the result of a function that builds a system command.
func (s *Sandbox) apply(c event.Command, err error) error {
	if err != nil {
		return err
	}
	e := c.Append.Events[0]
	next := *s
	next.position++
	e.Position = next.position
	if e.Stream == event.StreamGroups {
		next.groups, err = s.groups.With(&e)
	} else {
		var events []event.Event
		next.catalog, events, err = s.catalog.Decide(&e, s.ClusterVersion())
		next.position = s.position + uint64(len(events))
	}
	if err == nil {
		*s = next
	}
	return err
}

// activate applies the commands that a rows.Activator would propose.
func (s *Sandbox) activate() error {
	_, _, pendingBuilds := s.catalog.Pending()
	for _, g := range s.catalog.Generations() {
		if g.Live > 0 || slices.Contains(pendingBuilds, g) {
			continue
		}
		if err := s.apply(rows.LiveCommand(g, 0)); err != nil {
			return err
		}
	}
	pending, lacking, _ := s.catalog.Pending()
	if pending == nil {
		return nil
	}
	for _, name := range lacking {
		if err := s.apply(rows.RedefineCommand(s, s.catalog.Newest(name))); err != nil {
			return err
		}
	}
	return s.apply(rows.SchemaLiveCommand(pending, 0, nil, nil))
}
