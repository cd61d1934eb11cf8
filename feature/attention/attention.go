// Package attention finds the consumer groups, workflows, projections and background tasks that need manual intervention. It only
// reads, and it does not check permissions: package httpapi/admin filters the result for each caller.
package attention

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/feature/rows"
	"cairn/feature/work"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/fsm/projection"
)

const (
	// attentionAge is how long the result of GET /v1/attention is cached. Every open web UI tab polls that route.
	attentionAge = 2 * time.Second
	// attentionShare extends the cache lifetime to this multiple of the last scan's duration, so that a node spends at
	// most about 5% of its time refreshing GET /v1/attention.
	attentionShare = 20
	// groupsPerTurn is the number of consumer groups that one call of Scanner.InTurn counts before other reads can run.
	groupsPerTurn = 1000
)

// Scanner caches the latest scan. It is safe for concurrent use.
type Scanner struct {
	Reads     fsm.Reader
	Groups    *work.Groups
	Decisions *atomic.Uint64                            // counts the changes that invalidate the cache
	InTurn    func(context.Context, func() error) error // runs a large read, sharing the CPU with the others
	// FailingTasks asks all nodes for their failing background tasks.
	FailingTasks func(context.Context) []api.FailingTask

	mu    sync.Mutex // guards the fields below; held during a scan, so concurrent requests wait for its result
	until time.Time  // when the cached result expires
	seen  uint64     // value of Decisions when the cached scan began
	log   string
	found Findings
}

// Findings is a scan result together with the projection and group definitions from before and after the scan.
// Permissions are checked against both, because a definition may have covered more streams during the scan than it does
// now.
type Findings struct {
	api.Attention
	Catalogs [2]*projection.Catalog
	Groups   [2]*group.Registry
}

// worst lists the entry kinds in display order, most severe first. Paused groups come last because pausing is
// deliberate.
var worst = []string{
	api.AttentionTask, api.AttentionNoWorker, api.AttentionParked, api.AttentionRetrying, api.AttentionStopped, api.AttentionFailed, api.AttentionPaused,
}

// Cursor returns a paging cursor that ascends with the entries of a scan. The causes of one group share a cursor, because
// their order changes between scans.
func Cursor(e *api.AttentionEntry) string {
	name := e.Group + e.Projection
	if e.Kind == api.AttentionTask {
		name = e.Node + " " + e.Task
	}
	return strconv.Itoa(slices.Index(worst, e.Kind)) + "-" + name
}

// Scan returns the cached findings or scans again. The caller must not modify the entries.
func (s *Scanner) Scan(ctx context.Context) (Findings, error) {
	wanted := s.Decisions.Load() // read before locking: the response need not reflect changes made while waiting for the lock
	s.mu.Lock()
	defer s.mu.Unlock()
	begun := time.Now()
	seen := s.Decisions.Load()
	if begun.Before(s.until) && s.seen >= wanted && s.log == s.Reads.LogID() {
		return s.found, nil
	}

	found := Findings{Attention: api.Attention{Entries: []api.AttentionEntry{}, Held: s.Reads.Groups().StoppedByRestore()}}
	found.Catalogs[0] = s.Reads.Catalog()
	found.Groups[0] = s.Reads.Groups()
	log := s.Reads.LogID()
	s.addFailingTasks(ctx, &found.Attention)
	begun = time.Now() // waiting for a slow node must not extend the lifetime of the result
	err := s.addGroups(ctx, &found.Attention)
	if err == nil {
		err = s.addStoppedRows(&found.Attention)
	}
	if err == nil {
		err = s.addFailedWorkflows(ctx, &found.Attention)
	}
	found.Catalogs[1] = s.Reads.Catalog()
	found.Groups[1] = s.Reads.Groups()
	slices.SortStableFunc(found.Entries, func(a, b api.AttentionEntry) int {
		return cmp.Compare(slices.Index(worst, a.Kind), slices.Index(worst, b.Kind))
	})
	if err != nil {
		return found, err
	}

	s.until = time.Now().Add(max(attentionAge, attentionShare*time.Since(begun)))
	s.seen = seen
	s.log = log
	s.found = found
	return found, nil
}

// addFailingTasks adds an entry for each background task that keeps failing on any node.
func (s *Scanner) addFailingTasks(ctx context.Context, a *api.Attention) {
	var entries []api.AttentionEntry
	for _, f := range s.FailingTasks(ctx) {
		entries = append(entries, api.AttentionEntry{Kind: api.AttentionTask, Node: f.Node, Task: f.Task, Reason: f.Error, First: f.Since})
	}
	slices.SortFunc(entries, func(a, b api.AttentionEntry) int { return cmp.Compare(Cursor(&a), Cursor(&b)) })
	a.Entries = append(a.Entries, entries...)
}

// addGroups adds an entry for each paused or unattended consumer group with pending events, one for each group whose
// events keep failing, and one for each cause of parked events.
func (s *Scanner) addGroups(ctx context.Context, a *api.Attention) error {
	for after, more := "", true; more; {
		var groups []dispatch.Counted
		err := s.InTurn(ctx, func() (err error) {
			groups, more, err = dispatch.States(ctx, s.Reads, after, groupsPerTurn, s.Groups.LogTime(), nil)
			return err
		})
		if err != nil {
			return err
		}

		for i := range groups {
			g, err := s.Groups.Describe(ctx, &groups[i])
			if err != nil {
				return err
			}
			after = g.Name
			kind := waitingFor(&g)
			if kind != "" {
				a.Entries = append(a.Entries, api.AttentionEntry{
					Kind: kind, Group: g.Name, Events: g.Waiting, First: g.Oldest, LastWorker: g.LastWorker,
				})
			}

			if err := s.addRetrying(ctx, a, &groups[i]); err != nil {
				return err
			}
			if g.Parked == 0 {
				continue
			}
			causes, err := dispatch.Causes(ctx, s.Reads, groups[i].Group)
			if err != nil {
				return err
			}
			a.Entries = append(a.Entries, causes...)
		}
	}
	return nil
}

// addRetrying adds an entry if events of g keep failing.
func (s *Scanner) addRetrying(ctx context.Context, a *api.Attention, g *dispatch.Counted) error {
	if g.State.Waiting+g.State.UnderWay == 0 {
		return nil
	}
	return s.InTurn(ctx, func() error {
		entry, err := dispatch.Retrying(ctx, s.Reads, g.Group)
		if entry.Events > 0 {
			a.Entries = append(a.Entries, entry)
		}
		return err
	})
}

// waitingFor returns why g's pending events are not being delivered (it is paused or has no worker), or "" if neither
// applies.
func waitingFor(g *api.Group) string {
	switch {
	case g.Paused && !g.Oldest.IsZero():
		return api.AttentionPaused
	case g.Unattended:
		return api.AttentionNoWorker
	}
	return ""
}

// addStoppedRows adds an entry for each projection that has rows which stopped because an event could not be applied.
func (s *Scanner) addStoppedRows(a *api.Attention) error {
	catalog := s.Reads.Catalog()
	for _, name := range catalog.Names() {
		live, next := catalog.Find(name)
		first, total, unkeyed, err := rows.Failures(s.Reads, cmp.Or(live, next), 1)
		if err != nil {
			return err
		}
		if total == 0 {
			continue
		}

		e := api.AttentionEntry{
			Kind:       api.AttentionStopped,
			Projection: name,
			Rows:       &api.RowCounts{Failed: uint64(total), Unkeyed: uint64(unkeyed)},
		}
		if len(first) > 0 {
			e.Failure = &first[0]
		}
		a.Entries = append(a.Entries, e)
	}
	return nil
}
