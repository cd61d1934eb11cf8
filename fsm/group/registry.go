package group

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"cairn/event"
	"cairn/internal/pattern"
)

// maxGroups limits how many groups there are. Each takes about 1 KiB of memory on every node.
const maxGroups = 10_000

// maxEarlier limits the patterns in Group.Earlier. A longer list is replaced by "*".
const maxEarlier = 512

// Group is an immutable snapshot of a consumer group's definition and status.
type Group struct {
	*Definition
	Name    string
	Begin   uint64 // position of the event that created or last moved the group; prefixes its index keys
	After   uint64 // the group delivers events after this position
	Defined uint64 // position of the newest definition
	Matched uint64 // position of the latest definition that changed the event filter, or 0
	// StartType is the event type that starts the group's workflows, or "" if none was stored.
	StartType string
	// Unsure is the position up to which workers may already have processed events without the group having a record of
	// it. It is set when the group is moved or recreated, and when the log is restored or recovered.
	Unsure uint64
	// Earlier holds the stream patterns that previous definitions since Begin matched. Events of those streams may
	// still be outstanding.
	Earlier []string

	// pausedUntil is the log time until which delivery is paused, or untilResumed for an indefinite pause. pausedBy is
	// the position of the event that set it.
	pausedUntil int64
	pausedBy    uint64
}

const untilResumed = math.MaxInt64

// Paused reports whether delivery is paused at the log time now.
func (g *Group) Paused(now int64) bool { return now < g.pausedUntil }

// PauseLeft returns the remaining duration of the group's pause, or 0 if it is not paused.
func (g *Group) PauseLeft(now int64) time.Duration { return time.Duration(max(0, g.pausedUntil-now)) }

// Registry holds all consumer groups. It is immutable: With returns an updated copy.
type Registry struct {
	groups           map[string]*Group
	begun            map[uint64]*Group // the same groups, keyed by Group.Begin
	stoppedByRestore bool
	timers           bool // at least one timer was ever set
}

// NewRegistry returns a registry without groups.
func NewRegistry() *Registry { return &Registry{} }

// StoppedByRestore reports whether all deliveries and timers are paused because the log was restored or recovered.
func (r *Registry) StoppedByRestore() bool { return r.stoppedByRestore }

// Find returns the group with a name, or nil.
func (r *Registry) Find(name string) *Group { return r.groups[name] }

// Count returns the number of groups.
func (r *Registry) Count() int { return len(r.groups) }

// Has reports whether the index key prefix begin is in use, by a current group (Group.Begin) or as a reserved prefix.
func (r *Registry) Has(begin uint64) bool { return begin <= TimersBegin || r.begun[begin] != nil }

// Timers reports whether a timer was ever set in this log.
func (r *Registry) Timers() bool { return r.timers }

// All returns all groups, ordered by name.
func (r *Registry) All() []*Group {
	all := make([]*Group, 0, len(r.groups))
	for _, name := range slices.Sorted(maps.Keys(r.groups)) {
		all = append(all, r.groups[name])
	}
	return all
}

// With returns a copy of r with the system event e applied. It returns an *event.Refusal if e is invalid, and
// an *event.Unchanged if e has no effect.
func (r *Registry) With(e *event.Event) (*Registry, error) {
	switch e.Type {
	case event.TypeLogRestored:
		return r.restored(e.Position), nil
	case event.TypeWorkResumed:
		if !r.stoppedByRestore {
			return nil, &event.Unchanged{}
		}
		next := *r
		next.stoppedByRestore = false
		return &next, nil
	case event.TypeTimersUsed:
		next := *r
		next.timers = true
		return &next, nil
	case event.TypeGroupDefined:
		return with(r, e, r.define)
	case event.TypeGroupPaused:
		return with(r, e, func(b *event.GroupPaused, position uint64) (*Registry, error) {
			return r.change(b.Name, func(g *Group) error { return g.pause(b, position, e.Time) })
		})
	case event.TypeGroupMoved:
		return with(r, e, func(b *event.GroupMoved, position uint64) (*Registry, error) {
			return r.change(b.Name, func(g *Group) error { return g.move(b, position, e.Time) })
		})
	case event.TypeGroupDeleted:
		return with(r, e, func(b *event.GroupDeleted, _ uint64) (*Registry, error) {
			if r.groups[b.Name] == nil {
				return nil, event.Refuse("there is no group %s", b.Name)
			}
			next := r.clone()
			delete(next.begun, next.groups[b.Name].Begin)
			delete(next.groups, b.Name)
			return next, nil
		})
	}
	return nil, fmt.Errorf("unknown event %s of stream %s: start a newer cairn-node: %w", e.Type, e.Stream, event.ErrMalformed)
}

// move applies an event that moves a paused group to another position.
func (g *Group) move(b *event.GroupMoved, position uint64, now int64) error {
	switch {
	case b.After >= position:
		return event.Refuse("there is no event at position %d", b.After)
	case !g.Paused(now) || g.pausedBy != b.Paused: // workers may hold leases, and a move would deliver those events to other workers too
		return event.Refuse("another client has paused, resumed or moved group %s, or the move took too long: check the group before you move it again", b.Name)
	}

	g.Begin = position
	g.After = b.After
	g.Unsure = position
	g.Earlier = nil
	if g.pausedUntil != untilResumed {
		g.pausedUntil = 0
	}
	return nil
}

// pause applies an event that pauses or resumes a group.
func (g *Group) pause(b *event.GroupPaused, position uint64, now int64) error {
	until := int64(0)
	switch {
	case b.Paused && b.For > 0:
		until = max(g.pausedUntil, now+b.For)
	case b.Paused:
		until = untilResumed
	}
	if until == g.pausedUntil || until == 0 && !g.Paused(now) {
		return &event.Unchanged{Position: g.pausedBy}
	}
	g.pausedUntil = until
	g.pausedBy = position
	return nil
}

// with decodes the data of e, and calls apply with it and the position of e.
func with[B any](r *Registry, e *event.Event, apply func(*B, uint64) (*Registry, error)) (*Registry, error) {
	var body B
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return nil, fmt.Errorf("%s of %s: %w", e.Type, e.Stream, err)
	}
	return apply(&body, e.Position)
}

func (r *Registry) clone() *Registry {
	next := &Registry{groups: maps.Clone(r.groups), begun: maps.Clone(r.begun), stoppedByRestore: r.stoppedByRestore, timers: r.timers}
	if next.groups == nil {
		next.groups = map[string]*Group{}
		next.begun = map[uint64]*Group{}
	}
	return next
}

// restored returns the registry after a restore or recovery at position. It pauses delivery and marks all earlier
// events as possibly processed, because their acknowledgements may have been lost.
func (r *Registry) restored(position uint64) *Registry {
	next := r.clone()
	next.stoppedByRestore = r.stoppedByRestore || len(r.groups) > 0 || r.timers
	for name, old := range r.groups {
		g := *old
		g.Unsure = position
		next.groups[name] = &g
		next.begun[g.Begin] = &g
	}
	return next
}

// change returns a registry in which one group is changed.
func (r *Registry) change(name string, change func(*Group) error) (*Registry, error) {
	old := r.groups[name]
	if old == nil {
		return nil, event.Refuse("there is no group %s", name)
	}
	g := *old
	if err := change(&g); err != nil {
		return nil, err
	}
	next := r.clone()
	delete(next.begun, old.Begin)
	next.groups[name] = &g
	next.begun[g.Begin] = &g
	return next, nil
}

// define creates a group, or changes the definition of an existing one.
func (r *Registry) define(body *event.GroupDefined, position uint64) (*Registry, error) {
	definition, _, err := Parse(body.Name, body.Definition, nil)
	if err != nil {
		return nil, fmt.Errorf("definition of group %s: %w", body.Name, err)
	}
	if r.groups[body.Name] != nil {
		return r.change(body.Name, func(g *Group) error { return g.redefine(body, definition, position) })
	}
	if body.Replaces != nil && *body.Replaces != 0 {
		return nil, event.Refuse("another client has deleted group %s", body.Name)
	}
	if len(r.groups) >= maxGroups {
		return nil, event.Refuse("there are %d groups already, which is the limit: delete one first", maxGroups)
	}

	g := &Group{Definition: definition, Name: body.Name, Begin: position, After: position, Defined: position, StartType: body.Begins}
	if body.After != nil {
		g.After = *body.After
		if g.After >= position {
			return nil, event.Refuse("there is no event at position %d", g.After)
		}
	}
	if body.Again {
		g.Unsure = position
	}

	next := r.clone()
	next.groups[g.Name] = g
	next.begun[g.Begin] = g
	return next, nil
}

// redefine applies a new definition to an existing group. The ordering key can never change, and the event filter only
// if body.NewMatch is set.
func (g *Group) redefine(body *event.GroupDefined, definition *Definition, position uint64) error {
	startType := cmp.Or(body.Begins, g.StartType)
	switch {
	case bytes.Equal(g.Canonical(), definition.Canonical()) && startType == g.StartType:
		return &event.Unchanged{Position: g.Defined}
	case body.Replaces != nil && *body.Replaces != g.Defined:
		return event.Refuse("another client has defined group %s at position %d", body.Name, g.Defined)
	case body.NewMatch && g.Key == definition.Key && !bytes.Equal(g.MatchForm(), definition.MatchForm()):
		g.Matched = position
		g.Earlier = pattern.Either(g.Earlier, g.Match.Reach())
		if len(g.Earlier) > maxEarlier {
			g.Earlier = []string{"*"}
		}
	case g.Key != definition.Key || !bytes.Equal(g.MatchForm(), definition.MatchForm()):
		return event.Refuse("match and key of group %s can't change: define a group with another name, and give it a start", body.Name)
	}
	if g.History != definition.History {
		g.Matched = position
	}
	g.Definition = definition
	g.Defined = position
	g.StartType = startType
	return nil
}
