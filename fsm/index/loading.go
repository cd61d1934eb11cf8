package index

import (
	"slices"
	"sync"
	"sync/atomic"
)

// beginLoading preloads all stream versions in the background during startup, because individual lookups are slow on a
// cold disk. Compactions are deferred until the load has finished and the first write arrives, which leaves CPU and
// disk to the startup.
func (x *Index) beginLoading() {
	loading := make(chan *versionCache, 1)
	x.loading, x.pendingVersions = loading, make(map[string]uint64)
	x.janitor.Go(func() {
		loading <- x.loadVersions()
		close(x.loaded)
		select {
		case <-x.writing:
			x.startCompactions()
		case <-x.stop:
		}
	})
}

// writes signals the first write, which enables compactions, because a writer may have to wait for one.
func (x *Index) writes() { x.firstWrite.Do(func() { close(x.writing) }) }

// cache returns the stream version cache, or nil while it is loading.
func (x *Index) cache() *versionCache {
	if x.versions == nil && x.loading == nil {
		x.versions = newVersionCache(x.limits.versionSets)
		x.versions.partial = true
	}
	select {
	case x.versions = <-x.loading:
		for stream, version := range x.pendingVersions {
			x.versions.put(stream, version)
		}
		x.loading, x.pendingVersions = nil, nil
	default:
	}
	return x.versions
}

// knownVersion returns the version of a stream if it is known without reading the store.
func (x *Index) knownVersion(stream string) (version uint64, ok bool) {
	if c := x.cache(); c != nil {
		return c.get(stream)
	}
	version, ok = x.pendingVersions[stream]
	return version, ok
}

// noteVersion caches the current version of a stream.
func (x *Index) noteVersion(stream string, version uint64) {
	if c := x.cache(); c != nil {
		c.put(stream, version)
	} else {
		x.pendingVersions[stream] = version
	}
}

// loadVersions builds a cache of stream versions, in name order, until all streams are loaded or the cache is three
// quarters full. On a read error it returns an empty cache, so that later lookups read from Pebble and report the
// error.
func (x *Index) loadVersions() *versionCache {
	c, all := newVersionCache(x.limits.versionSets), false
	t, err := x.store.streamTables()
	if err == nil {
		all, err = x.fillVersions(c, t)
	}
	if err != nil && !x.stopping() {
		x.store.logger.Warn("the versions of streams were not loaded", "error", err)
	}
	if err != nil { // an aborted load may have cached stale versions
		c = newVersionCache(x.limits.versionSets)
	}
	c.partial = !all
	return c
}

func (x *Index) fillVersions(c *versionCache, t *tables) (all bool, err error) {
	slots := make(chan []versionSlot, 4)
	var used atomic.Uint64
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(slots)
		all, err = x.readVersions(c, t, slots, func() bool { return used.Load() >= c.most*versionWays*3/4 })
	})
	for some := range slots { // inserts mostly miss the CPU cache, so they run in parallel with the reader
		for near := range slices.Chunk(some, batchSize) {
			c.prefetch(near)
			for _, s := range near {
				c.raise(s)
			}
		}
		used.Store(c.used)
	}
	reader.Wait()
	return all, err
}

// loadTogether is the number of cache slots that readVersions sends per batch.
const loadTogether = 1024

// readVersions sends a cache slot for every stream head record in the sstables, until the cache is full. It sends
// either all of a stream's records or none, so no stale version is cached.
func (x *Index) readVersions(c *versionCache, t *tables, slots chan<- []versionSlot, full func() bool) (all bool, err error) {
	some := make([]versionSlot, 0, loadTogether)
	add := func(key, value []byte) error {
		d := decoder{key: key, b: value}
		h, _ := d.fields()
		if d.err != nil {
			return d.err
		}
		if some = append(some, c.slot(string(key[2:]), h.before+h.count)); len(some) == loadTogether { // key[2:] skips prefixHead and the kind byte
			slots <- some
			some = make([]versionSlot, 0, loadTogether)
			if x.stopping() {
				return ErrClosed
			}
		}
		return nil
	}
	done := 1
	for ; done < len(t.cuts) && !full(); done++ {
		if err := t.between(t.cuts[done-1], t.cuts[done], add); err != nil {
			return false, err
		}
	}
	slots <- some // send even if the cache is full, because the batch may hold a stream's newest version
	return done == len(t.cuts), nil
}

func (x *Index) stopping() bool {
	select {
	case <-x.stop:
		return true
	default:
		return false
	}
}
