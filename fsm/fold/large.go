package fold

import (
	"sync"
	"sync/atomic"

	"cairn/fsm/index"
	"cairn/fsm/projection"
)

const (
	// LargeRow is the size in bytes at which a row counts as near its limit.
	LargeRow = projection.MaxState / 4 * 3
	// maxLarge is the number of large rows of a generation at which counting stops.
	maxLarge = 1_000
)

// LargeRows tracks the rows that were near the size limit when this node last changed them. An event that exceeds the
// limit fails the row, or is rejected if the projection has guards.
type LargeRows struct {
	some atomic.Bool // false if no row is tracked, which lets Note skip the lock
	mu   sync.Mutex
	of   map[uint64]map[string]bool // keys of large rows by generation; guarded by mu
}

// Note updates the large rows from records that were written. Any goroutine may call it.
func (l *LargeRows) Note(pairs []index.Pair) {
	for i := range pairs {
		p := &pairs[i]
		large := len(p.Value) >= LargeRow
		if (large || l.some.Load()) && p.Key[kindOffset] == rowPrefix {
			l.set(GenerationOf(p.Key), string(p.Key[kindOffset+1:]), large)
		}
	}
}

func (l *LargeRows) set(generation uint64, key string, large bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	rows := l.of[generation]
	switch {
	case !large:
		delete(rows, key)
	case rows == nil:
		if l.of == nil {
			l.of = make(map[uint64]map[string]bool)
		}
		l.of[generation] = map[string]bool{key: true}
		l.some.Store(true)
	case len(rows) < maxLarge:
		rows[key] = true
	}
}

// Count returns the number of large rows of a generation.
func (l *LargeRows) Count(generation uint64) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.of[generation])
}

// Forget stops tracking the generations that are no longer in c.
func (l *LargeRows) Forget(c *projection.Catalog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for generation := range l.of {
		if !c.HasOrigin(generation) {
			delete(l.of, generation)
		}
	}
	l.some.Store(len(l.of) > 0)
}
