package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"cairn/jepsen-lite/damage"
)

// aim inflicts one of the combinations that random damage almost never produces. It returns false if the files allow none.
func (t *trial) aim(rng *rand.Rand) (bool, error) {
	if len(t.nodes) == 1 {
		return true, t.hideRollback(rng)
	}
	copies := t.commonSegment(rng)
	if copies == nil {
		return false, nil
	}
	t.mustHeal = true
	if rng.IntN(3) == 0 {
		return true, t.leaveOneCopy(copies, rng)
	}
	return true, t.scatter(copies, rng)
}

// hideRollback rolls back a single node's Raft log and its unsynced frames, and destroys the watermark that would reveal that.
func (t *trial) hideRollback(rng *rand.Rand) (err error) {
	d := t.disks[t.nodes[0].ID]
	marks := []string{"ACKNOWLEDGED", "ACKNOWLEDGED.copy"}[:1+rng.IntN(2)]
	t.faults = append(t.faults, fmt.Sprint("Raft's log rolled back, with garbage in ", marks))
	for _, name := range marks {
		err = errors.Join(err, os.WriteFile(filepath.Join(d.dir, "raft", name), []byte("garbage"), 0o600))
	}
	for path := range d.files {
		if filepath.Ext(path) == ".wal" {
			err = errors.Join(err, damage.Rollback.File(path, d.earlier[path].used, rng))
		}
	}
	for path, synced := range d.synced {
		err = errors.Join(err, os.Truncate(path, synced))
	}
	return err
}

// temptWithStale leaves two disks: the intact one of the stale node, and a current one that has lost its votes and a block of an
// old segment. Only the damaged node has all events and the removals, and it needs the stale node's copy of that segment. It
// returns false if the stale node has sealed no segment.
func (t *trial) temptWithStale(rng *rand.Rand) (bool, error) {
	var sealed []string
	for path := range t.disks[t.stale].files {
		if filepath.Ext(path) == ".seg" {
			sealed = append(sealed, filepath.Base(path))
		}
	}
	if len(sealed) < 2 {
		return false, nil
	}
	slices.Sort(sealed)
	name := sealed[rng.IntN(len(sealed)-1)]

	current := without(t.nodes, t.stale)
	i := rng.IntN(2)
	damaged, lost := current[i], current[1-i]
	t.left = without(t.nodes, lost.ID)
	t.mustFill = true
	t.faults = append(t.faults, t.stale+": stale", lost.ID+": disk lost", damaged.ID+"/raft/stable.db: emptied")
	path := filepath.Join(logDir(damaged), name)
	c := segmentCopy{t.disks[damaged.ID].files[path], damaged.Data, path}
	if len(c.used) < blockSize {
		return true, fmt.Errorf("%s has only %d bytes", path, len(c.used))
	}
	return true, errors.Join(
		os.RemoveAll(lost.Data),
		os.Truncate(filepath.Join(damaged.Data, "raft", "stable.db"), 0),
		t.destroy(c, rng.IntN(len(c.used)/blockSize), rng),
	)
}

// segmentCopy is one node's file of a segment.
type segmentCopy struct {
	file
	dir, path string
}

// commonSegment returns, in random order, the copies of a segment in which the same offset means the same data on all nodes.
func (t *trial) commonSegment(rng *rand.Rand) []segmentCopy {
	const codecOffset, minSize = 12, 1024
	byName := map[string][]segmentCopy{}
	for _, i := range rng.Perm(len(t.nodes)) {
		d := t.disks[t.nodes[i].ID]
		for path, f := range d.files {
			if name := filepath.Base(path); filepath.Ext(name) == ".seg" && f.size >= minSize {
				byName[name] = append(byName[name], segmentCopy{f, d.dir, path})
			}
		}
	}
	maps.DeleteFunc(byName, func(_ string, copies []segmentCopy) bool {
		packed := slices.ContainsFunc(copies, func(c segmentCopy) bool { return c.used[codecOffset] != 0 })
		differ := slices.ContainsFunc(copies, func(c segmentCopy) bool { return !c.equal(copies[0].file) })
		return len(copies) != len(t.nodes) || packed && differ
	})
	if len(byName) == 0 {
		return nil
	}
	return byName[slices.Sorted(maps.Keys(byName))[rng.IntN(len(byName))]]
}

func shortest(copies []segmentCopy) int {
	return len(slices.MinFunc(copies, func(a, b segmentCopy) int { return len(a.used) - len(b.used) }).used)
}

// blockSize is small, like the segments.
const blockSize = 256

// scatter destroys a different block in each copy.
func (t *trial) scatter(copies []segmentCopy, rng *rand.Rand) (err error) {
	blocks := rng.Perm(shortest(copies) / blockSize)
	for i, c := range copies {
		err = errors.Join(err, t.destroy(c, blocks[i], rng))
	}
	return err
}

// leaveOneCopy destroys a block in all copies but one, whose node loses its votes and must rejoin.
func (t *trial) leaveOneCopy(copies []segmentCopy, rng *rand.Rand) error {
	t.faults = append(t.faults, filepath.Base(copies[0].dir)+"/raft/stable.db: deleted")
	err := os.Remove(filepath.Join(copies[0].dir, "raft", "stable.db"))
	block := rng.IntN(shortest(copies) / blockSize)
	for _, c := range copies[1:] {
		err = errors.Join(err, t.destroy(c, block, rng))
	}
	return err
}

// destroy fills a block with zeros or garbage.
func (t *trial) destroy(c segmentCopy, block int, rng *rand.Rand) error {
	t.faults = append(t.faults, fmt.Sprintf("%s/%s: block %d", filepath.Base(c.dir), filepath.Base(c.path), block))
	b := bytes.Clone(c.used)
	values := []int{1, 256}[rng.IntN(2)]
	for i := range blockSize {
		b[block*blockSize+i] = byte(rng.IntN(values))
	}
	return os.WriteFile(c.path, b, 0o600)
}
