// Package nodelog reads workflows from a node's log and state for package process, which applications link and which
// therefore cannot import the state machine. It never appends, and it does not check permissions: package
// httpapi/processes adds both.
package nodelog

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Workflows holds the caches that all workflow reads of a node share. It is safe for concurrent use.
type Workflows struct {
	Reads   fsm.Reader
	Rows    *rows.Reader
	LogTime func() int64 // returns the timestamp that a new event would get
	Logger  *slog.Logger

	Checked CheckedRows
	caches  caches
}

// Of returns the workflow that consumer group g drives, or nil if g is nil or an ordinary group.
func (s *Workflows) Of(g *group.Group) *process.Group { return removal.WorkflowOf(s.Reads, g) }

// EarlierWorkers reports whether workers older than release 0.4 may still be running this workflow.
func (s *Workflows) EarlierWorkers(ctx context.Context, all *process.Group) (bool, error) {
	v := s.Reads.View(0)
	defer v.Close()
	return removal.WorkflowNeeds(v).EarlierWorkers(ctx, all)
}

const (
	cacheTime = time.Minute // lifetime of the workflow history caches
	maxCaches = 8           // limit on caches; each distinct set of client schema versions needs one
)

// caches holds recently read workflow histories, with one cache per set of client schema versions.
type caches struct {
	mu    sync.Mutex
	state string // log ID and versions of the erasure, deletion and schema streams; a change invalidates the caches
	since time.Time
	of    map[string]*process.Cache
}

// CacheFor returns the workflow history cache for schemas. It contains nothing from before the latest erasure, deletion
// or schema change.
func (s *Workflows) CacheFor(schemas string) (*process.Cache, error) {
	v := s.Reads.View(0)
	defer v.Close()
	state := v.LogID()
	for _, stream := range [...]string{event.StreamErasures, event.StreamDeletions, event.StreamTypes} {
		version, err := v.Version(stream)
		if err != nil {
			return nil, err
		}
		state += fmt.Sprint(" ", version)
	}
	c := &s.caches
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == nil || c.state != state || len(c.of) > maxCaches {
		c.state = state
		c.since = time.Now()
		c.of = map[string]*process.Cache{}
	}
	if c.of[schemas] == nil {
		c.of[schemas] = &process.Cache{}
	}
	return c.of[schemas], nil
}

// DropOldCaches discards caches older than cacheTime, so that erased data does not linger in memory.
func (s *Workflows) DropOldCaches() {
	c := &s.caches
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.since) > cacheTime {
		c.of = nil
	}
}
