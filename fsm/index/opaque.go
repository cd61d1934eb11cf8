package index

import "github.com/cockroachdb/pebble/v2"

// No field or method signature that is reachable from an exported type of this package names one of Pebble's large
// types. The Go compiler instantiates every generic type that is reachable from an imported type, through private
// fields too, again in each importing package. Pebble's B-trees and caches would dominate the compile time
// of the small packages above this one. The accessors below are functions because methods would be reachable.

func dbOf(s *store) *pebble.DB                 { return s.db.(*pebble.DB) }
func optionsOf(s *store) *pebble.Options       { return s.options.(*pebble.Options) }
func snapshotOf(c *committed) *pebble.Snapshot { return c.snap.(*pebble.Snapshot) }

// keyIterator is the part of *pebble.Iterator that this package uses.
type keyIterator interface {
	SetBounds(lower, upper []byte)
	SeekPrefixGE(key []byte) bool
	SeekLT(key []byte) bool
	First() bool
	Next() bool
	Last() bool
	Prev() bool
	Valid() bool
	Key() []byte
	Value() []byte
	ValueAndErr() ([]byte, error)
	Error() error
	Close() error
}

// recordsRead returns how many records an iterator has passed, including tombstones and old versions.
func recordsRead(it keyIterator) uint64 {
	return it.(*pebble.Iterator).Stats().InternalStats.PointCount
}

// newKeyIterator opens an iterator over a database or a snapshot. On error the iterator is nil, not a nil pointer.
func newKeyIterator(r pebble.Reader, o *pebble.IterOptions) (keyIterator, error) {
	it, err := r.NewIter(o)
	if err != nil {
		return nil, err
	}
	return it, nil
}
