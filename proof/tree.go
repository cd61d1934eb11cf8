package proof

import (
	"crypto/sha256"

	"github.com/transparency-dev/merkle/compact"
	"github.com/transparency-dev/merkle/rfc6962"
)

// Tree incrementally computes the Merkle tree head of a log from its events. It is not safe for concurrent use.
type Tree struct {
	log    string
	leaves *compact.Range
}

// NewTree returns an empty tree for the given log.
func NewTree(logID string) *Tree {
	f := &compact.RangeFactory{Hash: rfc6962.DefaultHasher.HashChildren}
	return &Tree{log: logID, leaves: f.NewEmptyRange(0)}
}

// Add adds the next event, given the header of its record.
func (t *Tree) Add(header []byte) error {
	return t.leaves.Append(rfc6962.DefaultHasher.HashLeaf(header), nil)
}

// Size returns the number of events added.
func (t *Tree) Size() uint64 { return t.leaves.End() }

// Head returns the head over all events added.
func (t *Tree) Head() (Head, error) {
	root := rfc6962.DefaultHasher.EmptyRoot()
	if t.leaves.End() > 0 {
		var err error
		if root, err = t.leaves.GetRootHash(nil); err != nil {
			return Head{}, err
		}
	}
	return Head{Log: t.log, Size: t.leaves.End(), Root: [sha256.Size]byte(root)}, nil
}
