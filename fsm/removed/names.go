package removed

import (
	"hash/crc32"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

// positionByNameHash holds the position of the newest deletion for each hash of a stream name, so its size does not depend
// on the number of streams. The hash is the same on every node.
type positionByNameHash [1 << 15]atomic.Uint64

func (t *positionByNameHash) slot(name string) *atomic.Uint64 {
	return &t[crc32.ChecksumIEEE([]byte(name))%uint32(len(t))]
}

// nameFilter is a Bloom filter of stream names, with two bytes per name and a false positive rate of a few percent. It
// lets Apply skip the deletion lookup for streams that were never deleted. When the filter is full, a layer of twice
// the size is added.
type nameFilter struct {
	layers            [][]uint64 // one bit array per layer
	remainingCapacity int        // remaining capacity of the last layer, in names
}

const (
	firstLayerCapacity = 1 << 10 // in names
	bitsPerName        = 16
)

func (s *nameFilter) add(name string) {
	if s.remainingCapacity == 0 {
		s.remainingCapacity = firstLayerCapacity << len(s.layers)
		s.layers = append(s.layers, make([]uint64, s.remainingCapacity*bitsPerName/64))
	}
	s.remainingCapacity--
	layer := s.layers[len(s.layers)-1]
	for _, bit := range s.bits(name) {
		bit %= uint64(len(layer)) * 64
		layer[bit/64] |= 1 << (bit % 64)
	}
}

// mayContain reports whether a name may have been added.
func (s *nameFilter) mayContain(name string) bool {
	bits := s.bits(name)
	for _, layer := range s.layers {
		size := uint64(len(layer)) * 64
		allSet := true
		for _, bit := range bits {
			bit %= size
			allSet = allSet && layer[bit/64]>>(bit%64)&1 == 1
		}
		if allSet {
			return true
		}
	}
	return false
}

// bits returns three rotations of a name's hash. Each selects one bit, modulo the size of a layer.
func (s *nameFilter) bits(name string) [3]uint64 {
	h := xxhash.Sum64String(name) // checkpoints store the filter, so the hash must not change
	return [...]uint64{h, h>>21 | h<<43, h>>42 | h<<22}
}
