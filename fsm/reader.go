package fsm

import (
	"context"

	"cairn/event"
	"cairn/fsm/access"
	"cairn/fsm/group"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	"cairn/fsm/streamcache"
)

// Reader is the part of a Machine that queries use. It cannot change replicated state, touch files or stop the machine,
// so HTTP handlers receive a Reader instead of the Machine. The methods are documented on Machine.
type Reader interface {
	// Events.
	View(at uint64) *View
	Stale(ctx context.Context, c *event.Condition, at uint64) (stale bool, checked uint64, err error)
	Applied() (index, position uint64)
	Time() int64
	WaitPosition(ctx context.Context, position uint64) error
	Changed() <-chan struct{}
	Watch(t Topic) *Watch
	Loaded() bool

	// State derived from system events, as of the last applied entry.
	LogID() string
	Ancestors() []event.Ancestor
	ClusterVersion() uint32
	Access() *access.Registry
	AsksCallers(told bool) bool
	Catalog() *projection.Catalog
	Check(a *event.Append) (*event.Outcome, error)
	Groups() *group.Registry
	Resting() bool
	Erasures() *removed.Erasures
	Deletions() *removed.Deletions
	Expiry() *removed.Expiry
	SystemVersions() SystemVersions

	// Progress and caches that are local to this node.
	StreamCache() *streamcache.Cache
	Folds() *Folds
	ProjectionCosts() []ProjectionCost
	Idle(g *group.Group) Idle
	NoteIdle(note func(*Idle), some ...*group.Group)
}
