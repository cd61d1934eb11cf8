package rows

import (
	"context"
	"slices"
	"strings"
	"sync"

	"cairn/fsm/fold"
)

// maxHealthyScopes limits the size of a healthyScopes.
const maxHealthyScopes = 8192

// healthyScopes remembers the positions up to which no row has stopped. Failures are stored in log order, so without it each page of
// one tenant would read the failures of all others. An entry stays valid, because a generation adds failures only at later positions.
type healthyScopes struct {
	mu      sync.RWMutex
	through map[generationPrefix]uint64 // guarded by mu
}

type generationPrefix struct {
	generation uint64
	prefix     string
}

func (h *healthyScopes) get(scope generationPrefix) uint64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.through[scope]
}

func (h *healthyScopes) advance(scope generationPrefix, position uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.through == nil || len(h.through) >= maxHealthyScopes {
		h.through = map[generationPrefix]uint64{}
	}
	scope.prefix = strings.Clone(scope.prefix)
	h.through[scope] = max(h.through[scope], position)
}

// hasStoppedRows reports whether a row in r's scope had stopped as of a page. It disregards the query's filter and index, because
// a stopped row may lack the very state that they select.
func (rd *Reader) hasStoppedRows(ctx context.Context, r *generationReader, page *Page) (bool, error) {
	if slices.ContainsFunc(page.Rows, func(s State) bool { return s.Row.Failed != nil }) {
		return true, nil
	}
	// Most projections have no failure, and then one entry serves all prefixes.
	found, err := rd.hasFailure(ctx, r, "", page.AsOf)
	if err != nil || !found || r.scope.prefix == "" {
		return found, err
	}
	return rd.hasFailure(ctx, r, r.scope.prefix, page.AsOf)
}

// hasFailure reports whether an event up to position through has failed for a row with a key prefix. An event whose key could
// not be computed may belong to any tenant, so it counts only for the empty prefix.
func (rd *Reader) hasFailure(ctx context.Context, r *generationReader, prefix string, through uint64) (bool, error) {
	scope := generationPrefix{r.gen.ID, prefix}
	healthy := rd.healthy.get(scope)
	if healthy >= through {
		return false, nil
	}
	position, err := fold.FindFailure(r.view.State(), r.gen, healthy, func(f fold.Failure) (bool, error) {
		healthy = min(f.Position-1, through)
		counts := strings.HasPrefix(f.Key, prefix) && !r.view.Erasures.Erased(f.Position)
		return counts || f.Position > through, ctx.Err()
	})
	if err == nil && position == 0 {
		healthy = through
	}
	rd.healthy.advance(scope, healthy) // also after a timeout, so that a retry continues the search
	return healthy < through, err
}
