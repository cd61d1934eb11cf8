//go:build linux

package disk

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

// Loss counts what a power loss destroyed.
type Loss struct {
	Bytes int64 // unsynced bytes that were lost, and all bytes of lost files
	Files int64 // files that lost their last name
	Names int64 // reverted directory operations: creates, renames, links and removals
}

// PowerLoss puts the disk in a state that a machine could find after a power failure at this time.
// The disk stays mounted and can be used at once. Kill the node first: a process that still runs
// would see files change, and its open files may be stale. Operations that a fault has stalled end
// with ECANCELED and without effect.
//
// Everything that was synced is kept. Of the rest, each with probability keep:
//   - Bytes, in no order: by pages of 4 KiB, and every fourth page by sectors of 512 bytes, so
//     that writes tear. Lost bytes have their durable content again, or are zeros. Bytes that a
//     failed fsync should have written are always lost, unless they were written and synced
//     again.
//   - A file's growth: all of it, or up to some sector, as if a journal had committed in between.
//     Bytes there that were not written are zeros.
//   - A cut (truncate below the synced size): completely or not at all. If the cut is lost,
//     everything written beyond it is lost too.
//   - Names: in each directory the first steps since its last sync, as journals do it. A step can
//     be kept only if the step before it was kept.
//
// The same operations and the same rng give the same state.
func (d *Disk) PowerLoss(rng *rand.Rand, keep float64) (Loss, error) {
	v := d.v
	v.faults.cutPower()
	v.mu.Lock()
	loss, changed, err := v.losePowerLocked(rng, keep)
	v.mu.Unlock()
	// The kernel must drop its cached pages, which still have the lost data. This is done without
	// mu, because it may have to wait for a read.
	for _, n := range changed {
		v.server.InodeNotify(n.id, 0, 0)
	}
	if err != nil {
		return loss, fmt.Errorf("power loss: %w", err)
	}
	return loss, nil
}

// losePowerLocked reverts directory operations first, and then the contents of the files that still have a name. changed
// lists the nodes whose cached pages are outdated.
func (v *volume) losePowerLocked(rng *rand.Rand, keep float64) (loss Loss, changed []*node, err error) {
	wasReachable := v.reachableLocked()
	loss.Names = v.loseNamesLocked(rng, keep)
	isReachable := v.reachableLocked()
	v.relinkLocked(isReachable)

	for _, id := range slices.Sorted(maps.Keys(v.nodes)) {
		n := v.nodes[id]
		if isReachable[n] {
			if n.dir() {
				if !wasReachable[n] {
					n.revived++
				}
				continue
			}
			lost, hit, err := n.crash(rng, keep)
			if err != nil {
				return loss, changed, fmt.Errorf("%s: %w", n.path(), err)
			}
			loss.Bytes += lost
			if hit {
				changed = append(changed, n)
			}
			if n.handles == 0 {
				n.close()
			}
			continue
		}
		if wasReachable[n] && !n.dir() {
			loss.Files++
			loss.Bytes += n.size
		}
		changed = append(changed, n)
		v.vanishLocked(n)
	}
	return loss, changed, nil
}

// loseNamesLocked reverts a random selection of unsynced directory operations, and makes the others durable.
func (v *volume) loseNamesLocked(rng *rand.Rand, keep float64) (undone int64) {
	var unsynced []*op
	firstLost := map[*node]uint64{} // the first lost step of each directory
	for _, id := range slices.Sorted(maps.Keys(v.nodes)) {
		n := v.nodes[id]
		for _, o := range n.pending {
			if o.done {
				continue
			}
			unsynced = append(unsynced, o)
			if firstLost[n] == 0 && rng.Float64() >= keep {
				firstLost[n] = o.seq
			}
		}
	}

	lost := func(o *op) bool {
		return slices.ContainsFunc(o.changes, func(c change) bool { return firstLost[c.dir] != 0 && firstLost[c.dir] <= o.seq })
	}
	// If a step that changed two directories is lost in one, it is lost in the other too, with all
	// later steps there.
	for changed := true; changed; {
		changed = false
		for _, o := range unsynced {
			if !lost(o) {
				continue
			}
			for _, c := range o.changes {
				if firstLost[c.dir] == 0 || firstLost[c.dir] > o.seq {
					firstLost[c.dir] = o.seq
					changed = true
				}
			}
		}
	}

	slices.SortFunc(unsynced, func(a, b *op) int { return cmp.Compare(b.seq, a.seq) })
	for _, o := range unsynced {
		if !o.done && lost(o) {
			v.undoLocked(o)
			undone++
		}
	}

	for _, id := range slices.Sorted(maps.Keys(v.nodes)) {
		n := v.nodes[id]
		if n != nil {
			v.commitLocked(n, v.seq)
		}
	}
	return undone
}

// reachableLocked returns the files and directories that have a path.
func (v *volume) reachableLocked() map[*node]bool {
	found := map[*node]bool{v.root: true}
	var walk func(*node)
	walk = func(dir *node) {
		for _, n := range dir.entries {
			found[n] = true
			if n.dir() {
				walk(n)
			}
		}
	}
	walk(v.root)
	return found
}

// relinkLocked counts all links again.
func (v *volume) relinkLocked(reachable map[*node]bool) {
	for _, n := range v.nodes {
		n.links = 0
	}
	v.root.links = 1
	for dir := range reachable {
		for name, n := range dir.entries {
			n.links++
			n.parent = dir
			n.name = name
		}
	}
}

// crash decides which unsynced changes of the file survive. hit reports whether there were any.
func (f *file) crash(rng *rand.Rand, keep float64) (lost int64, hit bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pages) == 0 && f.size == f.synced {
		return 0, false, nil
	}
	if err := f.openLocked(); err != nil {
		return 0, false, err
	}

	size := f.size
	low := f.low
	truncationLost := f.low < f.synced && rng.Float64() >= keep
	if truncationLost {
		size, low = f.synced, f.synced
	} else if f.size > f.low {
		size = grown(rng, keep, f.low, f.size)
	}

	for _, pageIndex := range slices.Sorted(maps.Keys(f.pages)) {
		p := f.pages[pageIndex]
		// The masks have one bit per sector. Doomed sectors were written before an fsync that failed.
		lostSectors := p.doomed | p.dirty&chance(rng, keep)
		if truncationLost {
			for sector := range int64(sectors) {
				if pageIndex*pageSize+(sector+1)*sectorSize > f.low {
					lostSectors |= 1 << sector
				}
			}
		}
		content, err := f.readPageLocked(pageIndex)
		if err != nil {
			return lost, true, err
		}
		durable := p.before(pageIndex, low)
		beyondEnd := uint8(0)
		for sector := range int64(sectors) {
			if lostSectors&(1<<sector) != 0 {
				copy(content[sector*sectorSize:(sector+1)*sectorSize], durable[sector*sectorSize:])
			}
			if pageIndex*pageSize+sector*sectorSize >= size {
				beyondEnd |= 1 << sector
			}
		}
		lost += f.lostBytes(pageIndex, (p.dirty|p.doomed)&(lostSectors|beyondEnd))
		if _, err := f.f.WriteAt(content, pageIndex*pageSize); err != nil {
			return lost, true, err
		}
	}

	if err := f.f.Truncate(size); err != nil {
		return lost, true, err
	}
	f.size = size
	f.synced = size
	f.low = size
	f.pages = map[int64]*page{}
	return lost, true, nil
}

// grown chooses the size of a file that had grown from durable to size.
func grown(rng *rand.Rand, keep float64, durable, size int64) int64 {
	switch {
	case rng.Float64() < keep:
		return size
	case rng.Float64() < keep:
		some := durable + rng.Int64N(size-durable)
		return max(durable, some&^(sectorSize-1))
	}
	return durable
}

// chance chooses which sectors of a page are lost.
func chance(rng *rand.Rand, keep float64) (gone uint8) {
	if rng.IntN(4) > 0 {
		if rng.Float64() < keep {
			return 0
		}
		return ^uint8(0)
	}
	for s := range sectors {
		if rng.Float64() >= keep {
			gone |= 1 << s
		}
	}
	return gone
}
