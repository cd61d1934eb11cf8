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
	x.loading = loading
	x.pendingVersions = make(map[string]uint64)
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
		x.loading = nil
		x.pendingVersions = nil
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
	cache := newVersionCache(x.limits.versionSets)
	complete := false
	t, err := x.store.streamTables()
	if err == nil {
		complete, err = x.fillVersions(cache, t)
	}
	if err != nil && !x.stopping() {
		x.store.logger.Warn("the versions of streams were not loaded", "error", err)
	}
	if err != nil { // an aborted load may have cached stale versions
		cache = newVersionCache(x.limits.versionSets)
	}
	cache.partial = !complete
	return cache
}

// fillVersions loads the versions in t into cache. complete is false if the cache became too full to load them all.
func (x *Index) fillVersions(cache *versionCache, t *tables) (complete bool, err error) {
	slots := make(chan []versionSlot, 4)
	var used atomic.Uint64
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(slots)
		complete, err = x.readVersions(cache, t, slots, func() bool { return used.Load() >= cache.most*versionWays*3/4 })
	})
	for batch := range slots { // inserts mostly miss the CPU cache, so they run in parallel with the reader
		for chunk := range slices.Chunk(batch, batchSize) {
			cache.prefetch(chunk)
			for _, s := range chunk {
				cache.raise(s)
			}
		}
		used.Store(cache.used)
	}
	reader.Wait()
	return complete, err
}

// loadTogether is the number of cache slots that readVersions sends per batch.
const loadTogether = 1024

// readVersions sends a cache slot for every stream head record in the sstables, until the cache is full. It sends
// either all of a stream's records or none, so no stale version is cached.
func (x *Index) readVersions(cache *versionCache, t *tables, slots chan<- []versionSlot, full func() bool) (complete bool, err error) {
	batch := make([]versionSlot, 0, loadTogether)
	add := func(key, value []byte) error {
		d := decoder{key: key, b: value}
		h, _ := d.fields()
		if d.err != nil {
			return d.err
		}
		stream := key[headNameOffset:]
		batch = append(batch, cache.slot(string(stream), h.before+h.count))
		if len(batch) < loadTogether {
			return nil
		}

		slots <- batch
		batch = make([]versionSlot, 0, loadTogether)
		if x.stopping() {
			return ErrClosed
		}
		return nil
	}
	nextCut := 1
	for ; nextCut < len(t.cuts) && !full(); nextCut++ {
		if err := t.between(t.cuts[nextCut-1], t.cuts[nextCut], add); err != nil {
			return false, err
		}
	}
	slots <- batch // send even if the cache is full, because the batch may hold a stream's newest version
	return nextCut == len(t.cuts), nil
}

func (x *Index) stopping() bool {
	select {
	case <-x.stop:
		return true
	default:
		return false
	}
}
