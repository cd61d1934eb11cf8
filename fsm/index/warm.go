package index

import (
	"errors"
	"slices"
	"sync"
)

const (
	// warmLeast is the minimum number of uncached streams for which parallel lookups pay off.
	warmLeast = 32
	// warmReaders is how many goroutines look up versions. They mostly wait for the disk, or copy
	// cached data.
	warmReaders = 4
)

// WarmVersions loads the versions of streams into the cache in parallel, ahead of calls to Version. When the index has
// more streams than the cache holds, Apply would otherwise wait for each lookup in turn. For batches of at least
// warmLeast streams, it first waits for the preload of Options.LoadVersions. Only the Apply goroutine may call it.
func (x *Index) WarmVersions(streams []string) error {
	if len(streams) < warmLeast {
		return nil
	}
	<-x.loaded
	unknown := x.unknown(streams)
	slices.Sort(unknown)
	unknown = slices.Compact(unknown)
	if len(unknown) < warmLeast {
		return nil
	}
	found := make([]uint64, len(unknown))
	errs := make([]error, warmReaders)
	var readers sync.WaitGroup
	for r := range warmReaders {
		readers.Go(func() {
			v := x.latest()
			defer v.Close()
			for i := r; i < len(unknown) && errs[r] == nil; i += warmReaders {
				found[i], errs[r] = v.Version(unknown[i])
			}
		})
	}
	readers.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for i, version := range found {
		x.noteVersion(unknown[i], version)
	}
	return nil
}

// unknown returns the streams whose versions are not in the cache.
func (x *Index) unknown(streams []string) (unknown []string) {
	cache := x.cache()
	slots := make([]versionSlot, 0, batchSize)
	for batch := range slices.Chunk(streams, batchSize) {
		slots = slots[:0]
		for _, s := range batch {
			slots = append(slots, cache.slot(s, 0))
		}
		cache.prefetch(slots)
		for i := range slots {
			if _, ok := cache.find(slots[i]); !ok {
				unknown = append(unknown, batch[i])
			}
		}
	}
	return unknown
}
