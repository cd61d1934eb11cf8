package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"sync"

	"github.com/transparency-dev/merkle/compact"
	"github.com/transparency-dev/merkle/proof"

	eventlog "cairn/log"
)

// Proofs consist of the roots of full subtrees of the log's Merkle tree. The subtree at level L and index i covers the
// 2^L events after position i*2^L. For example, level 2 and index 1 cover positions 5 to 8.

// upperLevel is the level of the tree whose roots are cached in memory. Each covers 2^16 leaves.
// The cache takes half a megabyte for a billion events.
const upperLevel = 16

// upper caches the roots of full subtrees of 2^16 leaves. They never change.
type upper struct {
	mu    sync.Mutex
	roots map[uint64][]byte // by index; under mu
}

func (u *upper) get(i uint64) []byte {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.roots[i]
}

func (u *upper) put(i uint64, root []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.roots == nil {
		u.roots = make(map[uint64][]byte)
	}
	u.roots[i] = root
}

// Root returns the root of the Merkle tree over the first size events. The view must have that many.
func (v *View) Root(size uint64) ([]byte, error) {
	if err := v.holds(size); err != nil {
		return nil, err
	}
	hashes, err := v.nodes(compact.RangeNodes(0, size, nil))
	if err != nil {
		return nil, err
	}
	t, err := loadTree(size, hashes)
	if err != nil {
		return nil, err
	}
	return t.root()
}

// Inclusion returns the leaf of the event at a position, and the hashes that prove that it is among
// the first size events, in the order of RFC 6962.
func (v *View) Inclusion(position, size uint64) (leaf []byte, hashes [][]byte, err error) {
	if position == 0 || position > size {
		return nil, nil, fmt.Errorf("position %d of %d: %w", position, size, eventlog.ErrNotFound)
	}
	if err := v.holds(size); err != nil {
		return nil, nil, err
	}
	if leaf, err = v.node(compact.NewNodeID(0, position-1)); err != nil {
		return nil, nil, err
	}
	nodes, err := proof.Inclusion(position-1, size)
	if err != nil {
		return nil, nil, err
	}
	hashes, err = v.prove(nodes)
	return leaf, hashes, err
}

// Consistency returns the RFC 6962 proof that the Merkle tree of size from is a prefix of the tree of size to.
func (v *View) Consistency(from, to uint64) ([][]byte, error) {
	if err := v.holds(to); err != nil {
		return nil, err
	}
	nodes, err := proof.Consistency(from, to)
	if err != nil {
		return nil, err
	}
	return v.prove(nodes)
}

// Subtrees returns the roots of n adjacent full subtrees of 2^level events, from the index-th on.
func (v *View) Subtrees(level uint, index uint64, n int) ([][]byte, error) {
	end := index + uint64(n)
	if level >= 64 || end<<level>>level != end {
		return nil, eventlog.ErrNotFound
	}
	if err := v.holds(end << level); err != nil {
		return nil, err
	}
	ids := make([]compact.NodeID, n)
	for i := range ids {
		ids[i] = compact.NewNodeID(level, index+uint64(i))
	}
	return v.nodes(ids)
}

func (v *View) holds(size uint64) error {
	if size > v.position {
		return fmt.Errorf("%d events, of %d: %w", size, v.position, eventlog.ErrNotFound)
	}
	return nil
}

func (v *View) prove(nodes proof.Nodes) ([][]byte, error) {
	hashes, err := v.nodes(nodes.IDs)
	if err != nil {
		return nil, err
	}
	return nodes.Rehash(hashes, hashChildren)
}

func (v *View) nodes(ids []compact.NodeID) ([][]byte, error) {
	hashes := make([][]byte, len(ids))
	for i, id := range ids {
		var err error
		if hashes[i], err = v.node(id); err != nil {
			return nil, err
		}
	}
	return hashes, nil
}

// node returns the root of a full subtree.
func (v *View) node(id compact.NodeID) ([]byte, error) {
	if root := v.tree[id]; root != nil {
		return root, nil
	}
	root, err := v.compute(id)
	if err != nil {
		return nil, err
	}
	if v.tree == nil {
		v.tree = make(map[compact.NodeID][]byte)
	}
	v.tree[id] = root
	return root, nil
}

// compute computes the root of a small subtree from the records, and the root of a large one from
// the roots that Apply has stored. The subtrees of a proof don't overlap. So a proof needs at most
// 510 records and as many stored roots.
func (v *View) compute(id compact.NodeID) ([]byte, error) {
	switch {
	case id.Level == 0:
		leaf, err := v.image.log.Leaf(id.Index + 1)
		return leaf[:], err
	case id.Level == upperLevel:
		if root := v.image.upper.get(id.Index); root != nil {
			return root, nil
		}
		root, err := v.fromStored(id)
		if err == nil {
			v.image.upper.put(id.Index, root)
		}
		return root, err
	case id.Level >= subtreeLevel && id.Level < upperLevel:
		return v.fromStored(id)
	}
	left, err := v.node(compact.NewNodeID(id.Level-1, 2*id.Index))
	if err != nil {
		return nil, err
	}
	right, err := v.node(compact.NewNodeID(id.Level-1, 2*id.Index+1))
	if err != nil {
		return nil, err
	}
	return hashChildren(left, right), nil
}

// fromStored computes a subtree's root from the roots that Apply has stored. It keeps no intermediate nodes, because the
// first request after a start covers the whole log.
func (v *View) fromStored(id compact.NodeID) ([]byte, error) {
	height := id.Level - subtreeLevel // above the stored roots
	first := id.Index << height
	keys := make([][]byte, 1<<height)
	for i := range keys {
		keys[i] = subtreeKey(first + uint64(i))
	}
	roots, err := v.index.GetAll(keys)
	if err != nil {
		return nil, err
	}
	all := treeFactory.NewEmptyRange(0)
	for i, root := range roots {
		at := first + uint64(i)
		if root == nil {
			return nil, fmt.Errorf("the state lacks the root of events %d to %d: rebuild it from the log with 'cairn rebuild'",
				at<<subtreeLevel+1, (at+1)<<subtreeLevel)
		}
		if err := all.Append(root, nil); err != nil {
			return nil, err
		}
	}
	return all.GetRootHash(nil)
}

// BlockChanged reports whether the 256 events up to position end no longer match the Merkle subtree root that Apply
// stored. end must be a multiple of 256. It detects tampering even if the file checksums were recomputed.
func (m *Machine) BlockChanged(end uint64) (bool, error) {
	v := m.View(0)
	defer v.Close()
	if err := v.holds(end); err != nil {
		return false, err
	}
	storedRoot, err := v.node(compact.NewNodeID(subtreeLevel, end>>subtreeLevel-1))
	if err != nil {
		return false, err
	}
	recomputed := treeFactory.NewEmptyRange(0)
	scan := v.image.log.Scan(end - 1<<subtreeLevel + 1) // much faster than calling Leaf for each event
	defer scan.Close()
	for range 1 << subtreeLevel {
		if !scan.Next() {
			return false, cmp.Or(scan.Err(), eventlog.ErrNotFound)
		}
		leaf := eventlog.Leaf(scan.Header())
		if err := recomputed.Append(leaf[:], nil); err != nil {
			return false, err
		}
	}
	root, err := recomputed.GetRootHash(nil)
	return !bytes.Equal(root, storedRoot), err
}
