package schema

import (
	"sync"
	"sync/atomic"
)

// A compiled schema takes a hundred times the memory of its text, and there may be thousands. So
// each is compiled when it is first needed. When all of them together become too large, those that
// were not used recently are evicted.

// maxCache is the approximate limit for all compiled schemas and upcasts, in bytes of memory.
const maxCache = 128 << 20

// lazy is a value that is compiled when it is needed.
type lazy[T interface{ size() int }] struct {
	cache *cache
	make  func() (T, error)
	mu    sync.Mutex // held during compilation
	made  atomic.Pointer[made[T]]
}

type made[T any] struct {
	value T
	err   error
	used  atomic.Bool // reference bit: set on access, cleared by the eviction scan
}

func (l *lazy[T]) get() (T, error) {
	m := l.made.Load()
	if m == nil {
		m = l.compile()
	}
	if !m.used.Load() {
		m.used.Store(true)
	}
	return m.value, m.err
}

func (l *lazy[T]) compile() *made[T] {
	l.mu.Lock()
	defer l.mu.Unlock()
	if m := l.made.Load(); m != nil {
		return m
	}
	m := new(made[T])
	m.used.Store(true)
	size := 0
	m.value, m.err = l.make()
	if m.err == nil {
		size = m.value.size()
	}
	l.made.Store(m)
	l.cache.put(l, size)
	return m
}

// evict drops the compiled value, unless it was used since the previous call. It reports whether it dropped the value.
func (l *lazy[T]) evict() (unused bool) {
	if m := l.made.Load(); m.used.Swap(false) {
		return false
	}
	l.made.Store(nil)
	return true
}

// cache bounds the memory of the compiled schemas and upcasts shared by a registry and the copies derived from it. It
// uses second-chance eviction.
type cache struct {
	most  int // capacity in bytes
	mu    sync.Mutex
	items []cached // eviction queue, next candidate first; guarded by mu
	size  int      // current size in bytes; guarded by mu
}

type cached struct {
	item interface{ evict() bool }
	size int
}

func (s *cache) put(item interface{ evict() bool }, size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size += size
	for s.size > s.most && len(s.items) > 0 {
		next := s.items[0]
		s.items = s.items[1:]
		if next.item.evict() {
			s.size -= next.size
		} else {
			s.items = append(s.items, next)
		}
	}
	s.items = append(s.items, cached{item, size})
}
