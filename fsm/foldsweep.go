package fsm

import (
	"maps"

	"cairn/fsm/fold"
)

// countReaders adds to the number of a generation's readers.
func (f *Folds) countReaders(generation uint64, more int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.readers[generation] += more
	if f.readers[generation] == 0 {
		delete(f.readers, generation)
	}
}

// sweep deletes the index records of obsolete projection generations and consumer groups. It waits until a savepoint
// covers the event that made them obsolete, because they could otherwise be active again after a crash. It requests that
// savepoint, because a quiet node would never take one.
func (f *Folds) sweep() error {
	img, err := f.core.acquireImage()
	if err != nil {
		return nil // the machine is being closed
	}
	defer img.release()

	// The order of these reads matters. The catalog is read after applied, so a generation defined by then is in the catalog
	// unless it is obsolete. A generation missing from the catalog was obsolete by position, which is read after the catalog. A
	// crash cannot undo events up to the position named certain.
	_, applied := f.core.Applied()
	_, durable := f.core.Durable()
	certain := min(applied, durable)
	inCatalog := make(map[uint64]bool)
	for _, g := range f.core.Catalog().Generations() {
		inCatalog[g.ID] = true
		inCatalog[g.Origin()] = true
	}

	groups := f.core.Groups()
	_, position := f.core.Applied()
	isObsolete := func(id uint64) bool { return id <= applied && !inCatalog[id] && !groups.Has(id) }
	f.forget(func(id uint64) bool { return id <= certain && isObsolete(id) })

	// Keys begin with the ID of their generation or group, so reading one record per ID finds all IDs.
	for next := uint64(0); ; {
		pairs, _, _, err := img.index.Rows(nil, fold.Keys{Generation: next}.All(), 1, nil)
		if err != nil || len(pairs) == 0 {
			return err
		}
		id := fold.GenerationOf(pairs[0].Key)
		next = id + 1
		obsoleteSince, ok := f.gone[id]
		switch {
		case !isObsolete(id):
			delete(f.gone, id)
		case !ok:
			f.gone[id] = position
		case durable < obsoleteSince:
			f.saveThrough(obsoleteSince)
		case !f.read(id):
			if err := img.index.DropRows(fold.Keys{Generation: id}.All()); err != nil {
				return err
			}
			delete(f.gone, id)
			f.dropCount.Add(1)
		}
	}
}

// forget drops the in-memory bookkeeping of the generations for which ended returns true.
func (f *Folds) forget(ended func(generation uint64) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.progress, func(id, _ uint64) bool { return ended(id) })
	maps.DeleteFunc(f.taken, func(id uint64, _ bool) bool { return ended(id) })
	maps.DeleteFunc(f.erased, func(id, _ uint64) bool { return ended(id) && f.readers[id] == 0 })
	maps.DeleteFunc(f.windows, func(id uint64, _ windowPlan) bool { return ended(id) })
	maps.DeleteFunc(f.batchNext, func(id uint64, _ bool) bool { return ended(id) })
	maps.DeleteFunc(f.dense, func(id uint64, _ bool) bool { return ended(id) })
	maps.DeleteFunc(f.overdrafts, func(o overdraft, _ int) bool { return ended(o.origin) })
	maps.DeleteFunc(f.refused, func(id uint64, _ int) bool { return ended(id) })
	maps.DeleteFunc(f.purgeNeeds, func(id, _ uint64) bool { return ended(id) })
	maps.DeleteFunc(f.catchUps, func(id uint64, _ *catchUp) bool { return ended(id) })
}

// read reports whether a generation has readers.
func (f *Folds) read(generation uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.readers[generation] > 0
}
